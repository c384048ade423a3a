package doubts

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/uid"
)

// mayHaveRunPatterns match the codes and the texts of errors despite which a job may have taken effect.
var mayHaveRunPatterns = slices.Concat(lossPatterns, []string{"%" + errcode.NoResponse + "%", "%" + errtext.CallMayHaveRun + "%"})

// FindRisks returns the rejected approvals in the places of the search, and the jobs whose last errors say that they may
// have taken effect. Find may return some of those jobs too.
func (s *Search) FindRisks(ctx context.Context, q *db.Queries) (rejected, mayHaveRun []uid.Job, err error) {
	isRejected := map[uid.Job]bool{}
	jobs, err := s.find(ctx, q, func(r *ranges) (candidates []email, err error) {
		if len(r.ids) == 0 {
			return nil, nil
		}
		params := db.RiskyFailuresParams{Ids: r.ids, Los: r.los, His: r.his, ApprovalRoute: model.RouteApproval, Undecided: errtext.Undecided, Patterns: mayHaveRunPatterns}
		params.First, params.Last = tables.BoundsOf(r.ids)
		rows, err := q.RiskyFailures(ctx, params)
		for _, row := range rows {
			for i, node := range row.Nodes {
				job := uid.Job{Workflow: row.ID, Node: node}
				candidates, isRejected[job] = append(candidates, email{job: job}), row.AreRejections[i]
			}
		}
		return candidates, err
	})
	for _, job := range jobs {
		if isRejected[job] {
			rejected = append(rejected, job)
		} else {
			mayHaveRun = append(mayHaveRun, job)
		}
	}
	return rejected, mayHaveRun, err
}
