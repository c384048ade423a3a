package lead

import (
	"context"
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/unique"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
)

// replace lets a submission take the place of a run that has not started, or has the
// leader do it.
func (w *Leader) replace(ctx context.Context, holder uid.Workflow, sub *model.Submission) (run uid.Workflow, err error) {
	if _, leading := w.cfg.Reign(); !leading {
		place, _ := w.cfg.Leadership.Leader()
		if place.ForwardURL() == "" {
			return run, api.ErrNotLeader
		}
		ctx, cancel := context.WithTimeout(ctx, commandTime)
		defer cancel()
		run, err = w.cfg.Replace(ctx, place.ForwardURL(), holder, sub.Unique.Body, access.From(ctx).Name)
	} else {
		run, err = commander{w}.Replace(ctx, holder, sub)
	}
	if errors.Is(err, model.ErrNotFound) || errors.Is(err, model.ErrRefused) { // it is still to be created, or has ended
		pace.Wake(w.wakes.inbox)
		err = unique.ErrMoved
	}
	return run, err
}

// Replace implements api.Commander.
func (c commander) Replace(ctx context.Context, holder uid.Workflow, sub *model.Submission) (run uid.Workflow, err error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commandTime)
	defer cancel()
	ctx = access.WithNote(ctx, "replaced by another submission with the same unique key")
	err = c.w.tryCommand(ctx, holder, func(ctx context.Context, reign model.Reign, leased store.Leases) (eff model.Effects, err error) {
		run, eff, err = c.w.store.Replace(ctx, reign, holder, sub, leased)
		return eff, err
	})
	pace.Wake(c.w.wakes.inbox)
	if errors.Is(err, unique.ErrMoved) {
		err = fmt.Errorf("%w: %w", model.ErrNotFound, err)
	}
	return run, err
}
