package lead

import (
	"context"
	"errors"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

// runCascades passes changes on to the members of batches, and lets the parts of large additions join theirs.
// It does one chunk per transaction, until ctx ends.
func (l *Leader) runCascades(ctx context.Context) {
	loop := l.newStaggeredLoop(ctx, "cascade")
	var more bool
	for {
		failed, stop := loop.try(ctx, func() error {
			moreCascades, cascadeErr := l.advanceCascade(ctx)
			releaseErr := l.node.ReleaseCancelHolds(ctx)
			moreParts, partErr := l.joinNextPart(ctx)
			if more && !moreCascades && !moreParts {
				pace.Wake(l.wakes.operations) // one may be waiting for these chunks
			}
			more = moreCascades || moreParts
			return errors.Join(cascadeErr, releaseErr, partErr)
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

// advanceCascade does the next chunk of a cascade, and reports whether there is more to do. Once the store has asked for
// the leases, the dispatcher grants no job of the workflow. Otherwise the transaction could end a job as not running that has just been leased.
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
			return nil, err // the reign is ending
		}
		releases = append(releases, release)
		return leases, nil
	}
	mark := l.node.Begin()
	// The end of ctx must not interrupt the COMMIT, which would leave it in doubt. The fence stops a transaction that
	// comes too late.
	eff, more, err := l.store.AdvanceCascades(context.WithoutCancel(ctx), reign, leased)
	l.afterTx(mark, &eff, err)
	if errors.Is(err, model.ErrDoubt) {
		l.node.Fenced(reign.Epoch)
	}
	return more, err
}

// joinNextPart adds the next part of a large addition to its batches, and reports whether there was one.
func (l *Leader) joinNextPart(ctx context.Context) (more bool, err error) {
	reign, leading := l.cfg.Reign()
	if !leading {
		return false, ctx.Err()
	}
	mark := l.node.Begin()
	eff, more, err := l.store.JoinNextPart(context.WithoutCancel(ctx), reign) // see advanceCascade
	l.afterTx(mark, &eff, err)
	if errors.Is(err, model.ErrDoubt) {
		l.node.Fenced(reign.Epoch)
	}
	return more, err
}
