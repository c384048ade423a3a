package lead

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

// signalPoll is how often the leader looks for kept signals that nobody told of.
const signalPoll = time.Minute

// Signal implements api.Commander.
func (c commander) Signal(ctx context.Context, job uid.Job, s model.Signal) (a model.Signalled, err error) {
	if s.Reject == "" && !s.Decided && s.Link == nil {
		first := store.FirstSignal{Job: job, Name: s.Name, By: access.From(ctx).Name, Value: s.Value}
		a.State, err = c.w.signals.do(first, len(s.Value), c.w.writeSignals)
		if err != nil || a.State != heddlev1.State_STATE_UNSPECIFIED {
			return a, err
		}
	}
	err = c.w.command(ctx, job.Workflow, func(ctx context.Context, reign model.Reign, _ store.Leases) (eff model.Effects, err error) {
		a, eff, err = c.w.cfg.Waits.Send(ctx, reign, job, s)
		return eff, err
	})
	return a, err
}

func (w *Leader) writeSignals(signals []store.FirstSignal) ([]heddlev1.State, error) {
	reign, leading := w.cfg.Reign()
	if !leading {
		return nil, api.ErrNotLeader
	}
	ctx, cancel := context.WithTimeout(context.Background(), commandTime)
	defer cancel()
	mark := w.node.Begin()
	states, eff, err := w.store.FirstSignals(ctx, reign, signals)
	w.settle(mark, &eff, err)
	return states, w.commandError(reign, err)
}

// Link implements api.Commander.
func (c commander) Link(ctx context.Context, job uid.Job, hash []byte, madeFor string) error {
	return c.w.command(ctx, job.Workflow, func(ctx context.Context, reign model.Reign, _ store.Leases) (model.Effects, error) {
		return model.Effects{}, c.w.cfg.Waits.Link(ctx, reign, job, hash, madeFor)
	})
}

// waiting are the workflows in which nodes have begun to wait for signals: some may have
// been kept for them.
type waiting struct {
	mu   sync.Mutex
	in   []uid.Workflow
	all  bool // too many to name
	wake chan struct{}
}

// add notes the waits that a transaction has released.
func (l *waiting) add(eff *model.Effects) {
	var in []uid.Workflow
	for i := range eff.Ready {
		if r := &eff.Ready[i]; model.AwaitsSignal(r.Lane.Route) && (len(in) == 0 || in[len(in)-1] != r.Job.Workflow) {
			in = append(in, r.Job.Workflow)
		}
	}
	all := false
	for i := range eff.Lanes {
		all = all || model.AwaitsSignal(eff.Lanes[i].Route)
	}
	if len(in) == 0 && !all {
		return
	}
	l.mu.Lock()
	l.in, l.all = append(l.in, in...), l.all || all
	l.mu.Unlock()
	pace.Wake(l.wake)
}

// next takes what add has noted. all: no workflow is named.
func (l *waiting) next() (in []uid.Workflow, all bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	in, all = l.in, l.all
	l.in, l.all = nil, false
	return in, all
}

// takeSignals ends nodes that have begun to wait by the signals that came before.
func (w *Leader) takeSignals(ctx context.Context) {
	loop := w.begin(ctx, "delivery of kept signals")
	var looked time.Time // at all: an earlier leader may have released waits and told nobody
	for {
		in, all := w.waiting.next()
		all = all || time.Since(looked) >= signalPoll
		if all {
			in = nil
		}
		began := time.Now()
		again, stop := loop.try(ctx, func() error { return w.takeKept(ctx, loop, in, all) })
		switch {
		case stop:
			return
		case again:
			looked = time.Time{}
			continue
		case all:
			looked = began
		}
		if !pace.Wait(ctx, w.waiting.wake, signalPoll) {
			return
		}
	}
}

func (w *Leader) takeKept(ctx context.Context, loop *loop, in []uid.Workflow, all bool) error {
	if len(in) == 0 && !all {
		return nil
	}
	slices.SortFunc(in, uid.Compare)
	jobs, err := w.cfg.Waits.Kept(ctx, slices.Compact(in))
	if err != nil {
		return err
	}
	var failed error // one that cannot be delivered does not stop the others
	for _, job := range jobs {
		err := w.command(ctx, job.Workflow, func(ctx context.Context, reign model.Reign, _ store.Leases) (model.Effects, error) {
			return w.cfg.Waits.Take(ctx, reign, job)
		})
		switch {
		case err == nil, errors.Is(err, model.ErrNotFound):
			loop.progress()
		case ctx.Err() != nil, passes(err):
			return err
		default:
			failed = err
		}
	}
	return failed
}
