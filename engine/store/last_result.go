package store

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/schedule/recur"
	"github.com/heddle-io/heddle/internal/uid"
)

// LastResult returns the result with which a job of this kind and name has last ended, in a successful run of the asker's
// schedule. The empty name stands for any. From then on, retention keeps the run that has that result.
func (s *Store) LastResult(ctx context.Context, asker uid.Job, kind, name string) (*heddlev1.LastResultResponse, error) {
	schedules, err := s.queries.AskForLastResult(ctx, db.AskForLastResultParams{Run: asker.Workflow, Kind: kind, Name: name})
	if err != nil {
		return nil, fmt.Errorf("find the schedule of run %s: %w", asker.Workflow, err)
	}
	res := &heddlev1.LastResultResponse{Scheduled: len(schedules) > 0}
	if !res.Scheduled {
		return res, nil
	}
	jobs, err := s.queries.LastResults(ctx, db.LastResultsParams{Schedule: schedules[0], Kind: kind, Name: name})
	if err != nil {
		return nil, fmt.Errorf("read the last result of %q: %w", kind, err)
	}
	if len(jobs) == 0 {
		return res, nil
	}
	res.WorkflowId = jobs[0].WorkflowID.String()
	res.Ambiguous = recur.IsLastResultAmbiguous(asker.Node, jobs[0].Node, len(jobs))
	if !res.Ambiguous {
		res.Result = jobs[0].Result
	}
	return res, nil
}
