package sdktest

import (
	"context"
	"slices"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// A resident function begins again when its calls have doubled, after a deploy, and always with CheckFlows.
func TestWhenAResidentFunctionBegins(t *testing.T) {
	kind := heddle.NewFlowKind[heddle.None, heddle.None]("ticker").Resident()
	var begunAt []int
	hour, open, undone := 0, 0, false
	tick := func(f *heddle.Flow, _ heddle.None) error {
		if open > 0 {
			t.Error("the function begins before its deferred functions have run")
		}
		open++
		defer func() { open-- }()
		begunAt = append(begunAt, hour)
		f.Undo(func() error {
			return heddle.DoStep(f, "stop", func(context.Context) error { undone = true; return nil })
		})
		for {
			f.Sleep("tick", time.Hour)
		}
	}
	e := New(t)
	advanceTo := func(last int) {
		for hour < last {
			hour++
			e.Advance(time.Hour)
		}
	}
	kind.Do(e, tick)
	run := e.Submit(kind.Job(heddle.None{}))
	e.Drain()
	advanceTo(20)
	kind.Do(e, tick)
	advanceTo(30)
	e.CheckFlows()
	advanceTo(32)
	if want := []int{0, 1, 2, 4, 8, 16, 21, 31, 32}; !slices.Equal(begunAt, want) {
		t.Errorf("the function has begun in the hours %v, want %v", begunAt, want)
	}
	run.Cancel()
	e.Drain()
	if !undone {
		t.Error("the undo function has not run")
	}
}
