package views

import (
	"context"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// addLostCommitsProblem adds a problem if a failover has lately lost commits. Only callers without a scope get it.
func (v *Views) addLostCommitsProblem(ctx context.Context, _ model.ProblemSearch, found *model.Problems) error {
	if !scopeOf(ctx).IsZero() {
		return nil
	}
	noticed, err := v.readDB.MovedAt(ctx, db.MovedAtParams{Moved: model.LostCommits, Since: tables.TimeParam(found.At.Add(-model.LostCommitsNotice))})
	for _, at := range noticed {
		found.All = append(found.All, &heddlev1.Problem{
			Type:    heddlev1.ProblemType_PROBLEM_TYPE_LOST_COMMITS,
			Subject: "postgres",
			Title:   "Postgres has lost commits",
			Cause:   "a failover lost acknowledged work, and some jobs may run twice; follow the checklist in docs/operations/backups.md#what-to-check",
			First:   tables.ProtoTimeOfColumn(at),
			Ongoing: true,
			Path:    "/?problems=all",
		})
	}
	return err
}
