package faults

import (
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/oracle"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// task is what a job of these tests does.
type task = rig.Task

var taskKind = rig.TaskKind(&heddle.Retry{Attempts: 5, Backoff: heddle.Fixed, Initial: 10 * time.Millisecond, Jitter: -1})

// hire starts a worker process.
func hire(t testing.TB, s *server, v *events, name string, slots int, change func(*rig.WorkerConfig)) *process {
	t.Helper()
	c := rig.WorkerConfig{Name: name, URLs: []string{s.url()}, Journal: v.path(name), Slots: slots, StopTimeout: 100 * time.Millisecond, StopGrace: 10 * time.Second}
	if change != nil {
		change(&c)
	}
	p := play(t, rig.WorkerPart, name, c)
	p.killing = func() { v.boss.Write(event{What: oracle.Fault, How: oracle.FaultKill, Target: name}) }
	return p
}
