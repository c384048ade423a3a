package lead

import (
	"context"
	"errors"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

// moveCascades hands down to the members of huge batches what their batch has
// met, a chunk per transaction.
func (w *Leader) moveCascades(ctx context.Context) {
	loop := w.begin(ctx, "cascade")
	for {
		var more bool
		again, stop := loop.try(ctx, func() (err error) {
			more, err = w.stepCascade(ctx)
			return err
		})
		switch {
		case stop:
			return
		case again || more:
		case !pace.Wait(ctx, w.wakes.cascades, cascadePoll):
			return
		}
	}
}

// stepCascade moves one chunk. The workflow is held while its leased jobs are
// told apart from the others, so that no grant slips in between.
func (w *Leader) stepCascade(ctx context.Context) (more bool, err error) {
	reign, leading := w.cfg.Reign()
	if !leading {
		return false, ctx.Err()
	}
	var releases []func()
	defer func() {
		for _, release := range releases {
			release()
		}
	}()
	leased := func(id uid.Workflow) (store.Leases, error) {
		release, leases, err := w.node.HoldWorkflow(ctx, id)
		if err != nil {
			return nil, err // the reign ends; it is not fenced yet
		}
		releases = append(releases, release)
		return leases, nil
	}
	mark := w.node.Begin()
	// Not ctx: a COMMIT must not be cut, and the fence ends what comes too late.
	eff, more, err := w.store.AdvanceCascades(context.WithoutCancel(ctx), reign, leased)
	w.settle(mark, &eff, err)
	if errors.Is(err, model.ErrDoubt) {
		w.node.Fenced(reign.Epoch)
	}
	return more, err
}
