package lead

import (
	"context"
	"errors"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

// runCascades hands down to the members of huge batches what their batch has
// met, a chunk per transaction.
func (l *Leader) runCascades(ctx context.Context) {
	loop := l.newStaggeredLoop(ctx, "cascade")
	for {
		var more bool
		failed, stop := loop.try(ctx, func() (err error) {
			more, err = l.advanceCascade(ctx)
			return err
		})
		switch {
		case stop:
			return
		case failed || more:
		case !pace.Wait(ctx, l.wakes.cascades, cascadePoll):
			return
		}
	}
}

// advanceCascade moves one chunk. The workflow is held while its leased jobs are
// told apart from the others, so that no grant slips in between.
func (l *Leader) advanceCascade(ctx context.Context) (more bool, err error) {
	reign, leading := l.cfg.Reign()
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
		release, leases, err := l.node.HoldWorkflow(ctx, id)
		if err != nil {
			return nil, err // the reign ends; it is not fenced yet
		}
		releases = append(releases, release)
		return leases, nil
	}
	mark := l.node.Begin()
	// Not ctx: a COMMIT must not be cut, and the fence ends what comes too late.
	eff, more, err := l.store.AdvanceCascades(context.WithoutCancel(ctx), reign, leased)
	l.afterTx(mark, &eff, err)
	if errors.Is(err, model.ErrDoubt) {
		l.node.Fenced(reign.Epoch)
	}
	return more, err
}
