// Package doubts finds the failed and cancelled emails that may have been delivered. It starts no goroutine.
package doubts

import (
	"context"
	"math"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/uid"
)

// lossPatterns match the codes and the texts of errors after which nobody knows what an attempt has done.
var lossPatterns = []string{"%" + errcode.Lost + "%", "%the worker %was lost%", "%" + errtext.LostAttempt + "%"}

// Search is a list of the places in which to look.
type Search struct{ params db.EmailsInDoubtParams }

// AddRange adds the nodes of a run from first to last. It joins consecutive ranges.
func (s *Search) AddRange(run uid.Workflow, first, last dag.ID) {
	p := &s.params
	if i := len(p.Ids) - 1; i >= 0 && p.Ids[i] == run && p.His[i] == int32(first)-1 {
		p.His[i] = int32(last)
		return
	}
	p.Ids, p.Los, p.His = append(p.Ids, run), append(p.Los, int32(first)), append(p.His, int32(last))
}

// AddRun adds all nodes of a run.
func (s *Search) AddRun(run uid.Workflow) { s.AddRange(run, 1, math.MaxInt32) }

// Find returns the jobs in those places whose emails may have been delivered.
func (s *Search) Find(ctx context.Context, q *db.Queries) (jobs []uid.Job, err error) {
	p := s.params
	if len(p.Ids) == 0 {
		return nil, nil
	}
	p.Phrase, p.LossPatterns = errcode.MayHaveBeenDelivered, lossPatterns
	p.First, p.Last = tables.BoundsOf(p.Ids)
	rows, err := q.EmailsInDoubt(ctx, p)
	for _, row := range rows {
		for _, node := range row.Nodes {
			jobs = append(jobs, uid.Job{Workflow: row.ID, Node: node})
		}
	}
	return jobs, err
}
