package views

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// WorkedIn returns the workflows of those jobs of which one of the workers has ended an attempt.
// workers maps the name of each worker to the time from which its attempts count. A job with node 0
// stands for all jobs of its workflow.
func (v *Views) WorkedIn(ctx context.Context, jobs []uid.Job, workers map[string]time.Time) ([]uid.Workflow, error) {
	var p db.WorkedInParams
	for _, job := range jobs {
		last := job.Node
		if last == 0 {
			last = math.MaxInt32
		}
		p.Ids = append(p.Ids, job.Workflow)
		p.Firsts = append(p.Firsts, job.Node)
		p.Lasts = append(p.Lasts, last)
	}
	for name, since := range workers {
		p.Workers = append(p.Workers, name)
		p.Since = append(p.Since, pgtype.Timestamptz{Time: since, Valid: true})
	}
	p.First, p.Last = tables.BoundsOf(p.Ids)
	ids, err := v.readDB.WorkedIn(ctx, p)
	if err != nil {
		return nil, fmt.Errorf("find the jobs of workers: %w", err)
	}
	return ids, nil
}
