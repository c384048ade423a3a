package rig

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"connectrpc.com/connect"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/oracle"
)

// Task is what a job of the kind TaskKind does.
type Task struct {
	// Busy is how long it works, in milliseconds.
	Busy int `json:"busy,omitempty"`
	// Fail is how many attempts fail first; Dead tasks fail for good.
	Fail int  `json:"fail,omitempty"`
	Dead bool `json:"dead,omitempty"`
	// Snooze tasks put themselves off now and then.
	Snooze bool `json:"snooze,omitempty"`
	// Now jobs are added to the batch while it runs, Then jobs with its success.
	Now  int `json:"now,omitempty"`
	Then int `json:"then,omitempty"`
	// Hold is the number of attempts that wait until the worker is told "release".
	Hold int `json:"hold,omitempty"`
	// Step tasks store a new step in each attempt, before they are held.
	Step bool `json:"step,omitempty"`
	// Stuck tasks do not listen to their context while they are held.
	Stuck bool `json:"stuck,omitempty"`
	// Poison kills the worker's process.
	Poison bool `json:"poison,omitempty"`
	// Big is the size of its result in bytes.
	Big int `json:"big,omitempty"`
}

// TaskKind has the name and the arguments of these jobs. Tests choose the retries.
func TaskKind(retry *heddle.Retry) heddle.Kind[Task, string] {
	return heddle.NewKind[Task, string]("task", heddle.JobOptions{Retry: retry})
}

// added are the jobs that tasks add.
var added = TaskKind(&heddle.Retry{Attempts: 12, Backoff: heddle.Fixed, Initial: 50 * time.Millisecond, Jitter: -1})

// OddKind has a handler, and nobody submits it.
var OddKind = heddle.NewKind[heddle.None, heddle.None]("odd")

// WorkerConfig of a worker process. Its journal is written for the oracle.
type WorkerConfig struct {
	Name    string
	URLs    []string
	Journal string
	Slots   int
	Queues  []string
	// StopTimeout and StopGrace as in the SDK.
	StopTimeout, StopGrace time.Duration
}

// playWorker is the worker process.
func playWorker(config func(any) error) error {
	var c WorkerConfig
	if err := config(&c); err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	journal, err := oracle.OpenJournal(c.Journal, c.Name)
	if err != nil {
		return err
	}
	released := make(chan struct{})
	var release sync.Once
	go listen(func(line string) {
		if line == "release" {
			release.Do(func() { close(released) })
		}
	})
	witness := oracle.NewWitness(journal)
	client, err := heddle.NewClient(heddle.ClientConfig{
		Addrs: c.URLs, Interceptors: []connect.Interceptor{witness}, Logger: slog.New(slog.NewTextHandler(os.Stderr, nil)),
	})
	if err != nil {
		return err
	}
	w := heddle.NewWorker(client, heddle.WorkerConfig{
		Name: c.Name, Slots: c.Slots, Queues: c.Queues, StopTimeout: c.StopTimeout, StopGrace: c.StopGrace,
		Middleware: []func(heddle.HandlerFunc) heddle.HandlerFunc{witness.Handler},
	})
	added.Handle(w, func(ctx context.Context, k Task) (string, error) {
		if k.Poison {
			journal.Write(oracle.Event{What: oracle.Fault, How: oracle.FaultKill, Target: c.Name})
			_ = syscall.Kill(os.Getpid(), syscall.SIGKILL)
			select {}
		}
		return k.run(ctx, journal, released)
	})
	handleSale(w, witness)
	handleCrew(w)
	handleBilling(w, journal)
	OddKind.Do(w, func(context.Context, heddle.None) error { return nil })
	return w.Run(ctx)
}

func (k Task) run(ctx context.Context, journal *oracle.Journal, released <-chan struct{}) (string, error) {
	info := heddle.JobInfo(ctx)
	if k.Step {
		_, err := heddle.Step(ctx, fmt.Sprint("attempt ", info.Attempt), func(context.Context) (bool, error) { return true, nil })
		if err != nil {
			return "", err
		}
	}
	if info.Attempt <= k.Hold {
		done := ctx.Done()
		if k.Stuck {
			done = nil
		}
		select {
		case <-released:
		case <-done:
			return "", context.Cause(ctx)
		}
	}
	job := oracle.Job{Workflow: info.WorkflowID, Node: int32(info.Node)}
	if err := k.addNow(ctx, job, journal); err != nil {
		return "", err
	}
	if k.Busy > 0 {
		t := time.NewTimer(time.Duration(k.Busy) * time.Millisecond)
		defer t.Stop()
		select {
		case <-t.C:
		case <-ctx.Done():
			return "", context.Cause(ctx)
		}
	}
	switch {
	case k.Dead:
		return "", heddle.NoRetry(errors.New("dead"))
	case info.Attempt <= k.Fail:
		return "", fmt.Errorf("attempt %d fails", info.Attempt)
	case k.Snooze && rand.IntN(2) == 0:
		return "", heddle.Snooze(20 * time.Millisecond)
	case k.Big > 0:
		return strings.Repeat("x", k.Big), nil
	}
	if k.Then > 0 {
		journal.Write(oracle.GrowsThen(job, k.Then))
		g := heddle.Then(ctx)
		for range k.Then {
			g.Add(added.Job(Task{Busy: 1}))
		}
	}
	return "done", nil
}

func (k Task) addNow(ctx context.Context, job oracle.Job, journal *oracle.Journal) error {
	if k.Now == 0 {
		return nil
	}
	grow := oracle.Event{What: oracle.Growing, Workflow: job.Workflow, Node: job.Node, Key: fmt.Sprintf("now %d", job.Node), Jobs: k.Now}
	journal.Write(grow)
	err := heddle.AddNow(ctx, grow.Key, func(g *heddle.Group) {
		for range k.Now {
			g.Add(added.Job(Task{Busy: 1}))
		}
	})
	if err != nil {
		return fmt.Errorf("add jobs: %w", err)
	}
	grow.What = oracle.Grown
	journal.Write(grow)
	return nil
}
