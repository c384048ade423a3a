package views

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// recentSubmissions is how long after its last submission a token counts as in use. It outlasts a monthly job.
const recentSubmissions = 32 * 24 * time.Hour

// addExpiryProblems adds a problem for each token and certificate whose end will stop work.
func (v *Views) addExpiryProblems(ctx context.Context, search model.ProblemSearch, found *model.Problems) error {
	scope := scopeOf(ctx)
	isOutside := func(queue string) bool { return !scope.HasQueue(queue) }
	for _, e := range search.Expiries {
		if !scope.IsZero() && (len(e.Queues) == 0 || slices.ContainsFunc(e.Queues, isOutside)) {
			continue
		}
		if e.OnlyIfSubmitting {
			isInUse, err := v.readDB.HasSubmittedSince(ctx, db.HasSubmittedSinceParams{Author: e.Subject, Since: tables.TimeParam(found.At.Add(-recentSubmissions))})
			if err != nil {
				return err
			}
			if !isInUse {
				continue
			}
		}
		title := e.What + " expires soon"
		validity := "it is valid until"
		if !found.At.Before(e.At) {
			title = e.What + " has expired"
			validity = "it was valid until"
		}
		found.All = append(found.All, &heddlev1.Problem{
			Type:    heddlev1.ProblemType_PROBLEM_TYPE_EXPIRY,
			Subject: e.Subject,
			Title:   title,
			Cause:   fmt.Sprintf("%s %s; %s", validity, e.At.UTC().Format(time.RFC3339), e.WayOut),
			First:   tables.ProtoTime(e.WarnFrom),
			Ongoing: true,
			Path:    "/?problems=all",
		})
	}
	return nil
}
