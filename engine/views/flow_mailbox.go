package views

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxUnreadSignals bounds the signals for which a flow shows its unread messages.
const maxUnreadSignals = 100

// readUnreadSignals counts the unread messages of a flow by signal.
func (v *Views) readUnreadSignals(ctx context.Context, id uid.Job) ([]*heddlev1.UnreadSignal, error) {
	rows, err := v.readDB.UnreadSignals(ctx, db.UnreadSignalsParams{ID: id.Workflow, Node: id.Node, MaxRows: maxUnreadSignals})
	if err != nil {
		return nil, fmt.Errorf("unread messages of flow %s: %w", id, err)
	}
	signals := make([]*heddlev1.UnreadSignal, len(rows))
	for i, r := range rows {
		signals[i] = &heddlev1.UnreadSignal{
			Signal:   r.Signal,
			Messages: r.Messages,
			Bytes:    r.Bytes,
			Oldest:   tables.ProtoTimeOfColumn(r.Oldest),
			Filling:  r.Filling,
		}
	}
	return signals, nil
}
