// Package reach decides which runs a restricted caller may read, join or change. It reads the table run_owners and the
// jobs of the runs.
//
// The API asks it about the ids in a request. The store asks it about the holders of unique keys, inside the transaction
// that has found them, because a key can change hands at any time. The package starts no goroutine.
package reach

import (
	"context"
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// Decide returns the answers to claims, in their order. It needs one statement for all runs that their callers own,
// and none if there are no claims.
func Decide(ctx context.Context, q *db.Queries, claims []model.Claim) ([]model.Reach, error) {
	if len(claims) == 0 {
		return nil, nil
	}
	var params db.ReadOwnershipParams
	for _, claim := range claims {
		params.Ids = append(params.Ids, claim.Run)
		params.Callers = append(params.Callers, claim.By.Caller)
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	rows, err := q.ReadOwnership(ctx, params)
	if err != nil {
		return nil, fmt.Errorf("read the owners of %d runs: %w", len(claims), err)
	}
	answers := make([]model.Reach, len(claims))
	firstIndex := map[model.Claim]int{} // a request may name one large run many times
	for i, claim := range claims {
		if first, isRepeat := firstIndex[claim]; isRepeat {
			answers[i] = answers[first]
			continue
		}
		firstIndex[claim] = i
		answers[i], err = decideOne(ctx, q, claim, &rows[i])
		if err != nil {
			return nil, fmt.Errorf("compare run %s with the scope of %s: %w", claim.Run, claim.By.Caller, err)
		}
	}
	return answers, nil
}

func decideOne(ctx context.Context, q *db.Queries, claim model.Claim, run *db.ReadOwnershipRow) (model.Reach, error) {
	caller := claim.By
	switch {
	case !run.IsStored && !run.InInbox:
		return model.NoSuchRun, nil
	case run.Owned && !claim.NeedsScope:
		return model.InReach, nil
	}
	if claim.AsHandler && caller.RunsJobs {
		hasJob, err := q.HasOpenJobInQueues(ctx, db.HasOpenJobInQueuesParams{Run: run.Run, Queues: likePatterns(caller.Queues)})
		if err != nil {
			return model.OutOfReach, err
		}
		if hasJob {
			return model.InReach, nil
		}
	}
	if !caller.SeesScope {
		return model.OutOfReach, nil
	}
	found, err := q.CompareRunsWithScope(ctx, db.CompareRunsWithScopeParams{
		Run: run.Run, LiveRun: run.LiveRun, Queues: likePatterns(caller.Queues), Tenant: caller.Tenant,
	})
	switch {
	case err != nil, found.HasJobsOutside:
		return model.OutOfReach, err
	case found.HasJobs, run.Owned:
		return model.InReach, nil
	case run.InInbox:
		return model.InInbox, nil
	}
	return model.OutOfReach, nil
}

var toLikePattern = strings.NewReplacer(`\`, `\\`, "%", `\%`, "_", `\_`, "*", "%")

// likePatterns converts the queues of a scope to patterns for LIKE.
func likePatterns(queues []string) []string {
	if len(queues) == 0 {
		return []string{"%"}
	}
	patterns := make([]string, len(queues))
	for i, queue := range queues {
		patterns[i] = toLikePattern.Replace(queue)
	}
	return patterns
}
