package api

import (
	"context"
	"errors"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// checkMove checks that a move has a valid destination in the caller's scope, and that no other action has one.
func checkMove(ctx context.Context, action heddlev1.Action, to *heddlev1.Move) error {
	switch {
	case action != heddlev1.Action_ACTION_MOVE && to != nil:
		return wire.Invalid("move", "is set, but the action is %v; use ACTION_MOVE, or omit it", action)
	case action != heddlev1.Action_ACTION_MOVE:
		return nil
	case to.GetQueue() == "" && to.GetPriority() == 0:
		return wire.Invalid("move", "has no destination; set queue, priority or both")
	case to.GetQueue() == model.WaitQueue:
		return wire.Invalid("move.queue", "%q is reserved for the engine and has no workers; name another queue", to.GetQueue())
	}
	err := errors.Join(wire.OptionalText("move.queue", to.GetQueue()), wire.Between("move.priority", to.GetPriority(), 0, 4))
	if err != nil || to.GetQueue() == "" {
		return err
	}
	return scopedCaller{Caller: access.From(ctx)}.checkQueue(to.GetQueue())
}
