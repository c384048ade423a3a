package chaos

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/heddle-io/heddle/internal/test/pgtest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// upheaval is a fault after which the database, the log or the clock does not go on from where it was. What was
// acknowledged may be lost then, so the oracle cannot judge the journals. But the workers stay, and everything that is
// still there must end.
type upheaval struct {
	name string
	// prepare comes first. Then the log grows, and strike comes while jobs are running.
	prepare, strike func(context.Context, *World) error
}

// adoption is the name of the only upheaval that puts the cluster on hold.
const adoption = "adopt the database with the other kind of engine"

func upheavals() []upheaval {
	nothing := func(context.Context, *World) error { return nil }
	lag := func(ctx context.Context, w *World) error { return w.Postgres.Lag(ctx) }
	promote := func(ctx context.Context, w *World) error {
		if err := w.Postgres.Failover(ctx, false); err != nil {
			return err
		}
		return w.Postgres.AddStandby(ctx)
	}
	// The offsets are from the real time. They must not add up, because the engine rejects IDs that are over a day off.
	turn := func(offset time.Duration) func(context.Context, *World) error {
		return func(_ context.Context, w *World) error {
			return pgtest.TurnClock(w.Postgres.Direct(), offset)
		}
	}
	return []upheaval{
		{"fail over to a standby that lags", lag, promote},
		{"restore a backup", lag, func(ctx context.Context, w *World) error {
			return w.whileStopped(ctx, func() error { return promote(ctx, w) })
		}},
		{adoption, nothing, func(ctx context.Context, w *World) error {
			return w.whileStopped(ctx, func() error {
				w.Cluster.Discover, w.Cluster.Adopt = !w.Cluster.Discover, true
				var errs []error
				for _, n := range w.Cluster.Nodes {
					errs = append(errs, os.RemoveAll(filepath.Join(w.Dir, n.ID)))
				}
				return errors.Join(errs...)
			})
		}},
		{"set the clock forward, and then back by more", turn(time.Hour), turn(-2 * time.Hour)},
	}
}

// whileStopped ends all nodes in order, does something, and starts them again.
func (w *World) whileStopped(ctx context.Context, do func() error) error {
	for _, n := range w.Cluster.Nodes {
		w.expect(n.Process())
	}
	if err := errors.Join(w.Cluster.Close(), do()); err != nil {
		return err
	}
	_, err := w.Cluster.StartAll(ctx)
	return err
}

// Upheave goes through all upheavals in an order that the seed draws, until lasting has passed, and at least once. The
// world needs a standby and a clock.
func (w *World) Upheave(ctx context.Context, out io.Writer, lasting time.Duration) error {
	r := rand.New(rand.NewPCG(w.Seed, 3))
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: w.Cluster.URLs(), RetryFor: recovery, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		return err
	}
	defer client.Close()
	all := upheavals()
	for begun := time.Now(); ; {
		for _, i := range r.Perm(len(all)) {
			at := time.Now()
			if err := w.upheave(ctx, client, all[i]); err != nil {
				return fmt.Errorf("%s: %w", all[i].name, err)
			}
			fmt.Fprintf(out, "%-58s %8s\n", all[i].name, time.Since(at).Round(100*time.Millisecond))
		}
		if time.Since(begun) >= lasting {
			return nil
		}
	}
}

func (w *World) upheave(ctx context.Context, client *heddle.Client, u upheaval) error {
	ctx, cancel := context.WithTimeout(ctx, 4*recovery)
	defer cancel()
	if err := u.prepare(ctx, w); err != nil {
		return err
	}
	if !w.submitter.Alive() {
		if err := w.Submit(); err != nil {
			return err
		}
	}
	if err := w.AwaitStarts(ctx, 200); err != nil {
		return err
	}
	// The submitter would ask about workflows that are lost.
	if err := w.StopSubmitting(recovery); err != nil {
		return err
	}
	// They take every slot, and as many again are ready.
	long := make([]heddle.Work, 2*w.Workers*w.Slots)
	for i := range long {
		long[i] = taskKind.Job(rig.Task{Busy: 1500})
	}
	if _, err := client.SubmitAll(ctx, long...); err != nil {
		return err
	}
	if err := w.AwaitStarts(ctx, w.Slots); err != nil {
		return err
	}
	if err := u.strike(ctx, w); err != nil {
		return err
	}
	if u.name == adoption {
		if err := client.ResumeCluster(ctx); err != nil {
			return err
		}
	}
	// A few jobs: many would push stuck reports through.
	wf := heddle.NewWorkflow("after")
	first := wf.Batch("first")
	for range w.Workers * w.Slots {
		first.Add(taskKind.Job(rig.Task{Busy: 100}))
	}
	wf.Add(taskKind.Job(rig.Task{})).After(first)
	run, err := client.Submit(ctx, wf)
	if err != nil {
		return err
	}
	if err := errors.Join(w.Settle(ctx, 2*recovery), w.check(ctx)); err != nil {
		return err
	}
	if _, err := run.Wait(ctx); err != nil {
		return fmt.Errorf("the workflow that was submitted afterwards: %w", err)
	}
	return nil
}
