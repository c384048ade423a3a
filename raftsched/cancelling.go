package raftsched

import (
	"context"
	"fmt"
	"maps"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// CancelStore is an optional part of a Store that cancels large batches in several transactions. Between those
// transactions, the remaining jobs still look ready, so the scheduler holds their workflow.
type CancelStore interface {
	// Cancelling reads the workflows in which a cancellation has not yet reached all of its jobs.
	Cancelling(ctx context.Context) ([]uid.Workflow, error)
}

// ReleaseCancelHolds resumes dispatching for the workflows whose cancellations have reached all of their jobs.
// Call it after a takeover, and repeatedly while a cancellation is pending. It does nothing on a node that does not lead.
func (n *Node) ReleaseCancelHolds(ctx context.Context) error {
	r := n.reign.Load()
	if r == nil {
		return nil
	}
	// Copy the holds first, because the read may miss the cancellation behind a newer hold.
	holds, err := queryLoop(ctx, r, func(l *loop) map[uid.Workflow]dispatch.HoldID { return maps.Clone(l.cancelHolds) })
	if err != nil || len(holds) == 0 {
		return err
	}
	cancelling, err := n.readCancelling(ctx)
	if err != nil {
		return err
	}
	for _, id := range cancelling {
		delete(holds, id)
	}
	r.post(func(l *loop) {
		for id, hold := range holds {
			if l.cancelHolds[id] == hold {
				delete(l.cancelHolds, id)
				l.dispatcher.ReleaseHold(hold)
			}
		}
	})
	return nil
}

func (n *Node) readCancelling(ctx context.Context) ([]uid.Workflow, error) {
	store, ok := n.store.(CancelStore)
	if !ok {
		return nil, nil
	}
	workflows, err := store.Cancelling(ctx)
	if err != nil {
		return nil, fmt.Errorf("read pending cancellations: %w", err)
	}
	return workflows, nil
}

// holdCancelling holds workflows until ReleaseCancelHolds. It replaces an existing hold, so that a concurrent
// ReleaseCancelHolds cannot end the new one.
func (l *loop) holdCancelling(workflows []uid.Workflow) {
	for _, id := range workflows {
		previous, wasHeld := l.cancelHolds[id]
		l.cancelHolds[id] = l.dispatcher.HoldWorkflow(id)
		if wasHeld {
			l.dispatcher.ReleaseHold(previous)
		}
	}
}
