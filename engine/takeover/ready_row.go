package takeover

import (
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// ReadyRow converts the row of a ready job into the form that the dispatcher needs. The result has its own copies of
// all bytes, so it stays valid after the view.
func ReadyRow(row db.ReadyView) dispatch.Row {
	return dispatch.Row{
		Job:           uid.Job{Workflow: row.WorkflowID(), Node: row.Node()},
		Lane:          dispatch.Lane{Route: row.Route(), Key: row.Key()},
		Priority:      row.Priority(),
		RunAt:         row.RunAt(),
		ExpiresAt:     row.ExpiresAt(),
		DeadlineAt:    row.DeadlineAt(),
		Turn:          row.Turn(),
		Attempt:       row.Attempt(),
		Losses:        row.Losses(),
		MaxAttempts:   row.MaxAttempts(),
		Batch:         row.BatchOr(-1),
		Flags:         row.Flags(),
		Name:          row.Name(),
		Args:          row.Args(),
		Opts:          row.Opts(),
		ArgsElsewhere: tables.ArgsBytesInPayloads(row.Flags()),
	}
}
