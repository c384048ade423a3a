package create

import (
	"context"

	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// RunWaits collects rows of the table run_waits.
type RunWaits struct{ rows db.InsertRunWaitsParams }

// AddJob adds a row if the job is a wait for another run.
func (w *RunWaits) AddJob(id uid.Workflow, j *JobRow) {
	if j.target == nil {
		return
	}
	p := &w.rows
	p.Ids = append(p.Ids, id)
	p.Nodes = append(p.Nodes, j.node)
	p.Targets = append(p.Targets, j.target.ID.Workflow)
	p.TargetNodes = append(p.TargetNodes, j.target.ID.Node)
	p.UniqueKeys = append(p.UniqueKeys, j.target.Unique)
	p.Paths = append(p.Paths, j.target.Path)
	p.Reaches = append(p.Reaches, j.target.Reach)
}

// Len returns the number of rows.
func (w *RunWaits) Len() int { return len(w.rows.Nodes) }

// Insert writes the rows with q, and forgets them. Without rows, it runs no statement.
func (w *RunWaits) Insert(ctx context.Context, q *db.Queries) error {
	if w.Len() == 0 {
		return nil
	}
	rows := w.rows
	w.rows = db.InsertRunWaitsParams{}
	return q.InsertRunWaits(ctx, rows)
}
