package schedule

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// backoff describes a run in which nothing happens until the next attempt of one job is due.
type backoff db.RunsInBackoffRow

// findBackoffs returns the backoffs of those runs that are only waiting for a job's next attempt.
func findBackoffs(ctx context.Context, q *db.Queries, runs []uid.Workflow) (map[uid.Workflow]backoff, error) {
	if len(runs) == 0 {
		return nil, nil
	}
	rows, err := q.RunsInBackoff(ctx, runs)
	if err != nil {
		return nil, fmt.Errorf("find scheduled runs that are waiting to retry: %w", err)
	}
	out := make(map[uid.Workflow]backoff, len(rows))
	for _, r := range rows {
		out[r.ID] = backoff(r)
	}
	return out, nil
}

func (b backoff) String() string {
	due := b.RunAt.Time.UTC().Format(time.DateTime + " UTC")
	if name, isFlow := strings.CutPrefix(b.Kind, flow.Prefix); isFlow { // a flow has no limit of attempts
		return fmt.Sprintf("the next replay of its flow %s is due at %s", name, due)
	}
	return fmt.Sprintf("attempt %d of %d of its job %s is due at %s", b.Attempt+1, b.MaxAttempts, b.Kind, due)
}

// blockedMessage says what the backoff means for the schedule, and what to do.
func (b backoff) blockedMessage() string {
	return fmt.Sprintf("no run can start while run %s waits to retry: %s; run that job now or cancel the run; to prevent this, give the scheduled work a deadline or fewer attempts", b.ID, b)
}

// delaysSchedule reports whether the run has kept a time from starting, or is about to.
func (b backoff) delaysSchedule(v *heddlev1.ScheduleView) bool {
	fires, next := v.GetFires(), v.GetNext()
	lastWasSkipped := len(fires) > 0 && fires[0].GetFate() == heddlev1.Fate_FATE_SKIPPED
	nextComesBeforeRetry := len(next) > 0 && next[0].GetAt().AsTime().Before(b.RunAt.Time)
	return v.GetWaiting() > 0 || lastWasSkipped || nextComesBeforeRetry
}

// explainSkips gives a reason to the times that are skipped or waiting because an earlier run is in a backoff, and
// notes their schedules as blocked. A backoff can last for hours, and would otherwise look like a run that is busy.
func (t *tick) explainSkips(ctx context.Context, q *db.Queries, decided []decidedSchedule) error {
	isKeptFromStarting := func(f heddlev1.Fate) bool { return f == heddlev1.Fate_FATE_SKIPPED || f == heddlev1.Fate_FATE_WAITING }
	var runs []uid.Workflow
	for _, d := range decided {
		for _, f := range d.decision.Fires {
			if isKeptFromStarting(f.Fate) && len(d.situation.Going) > 0 && d.situation.Rules.WaitsForRuns() {
				runs = append(runs, d.situation.Going[0].ID)
				break
			}
		}
	}
	backoffs, err := findBackoffs(ctx, q, runs)
	if err != nil || len(backoffs) == 0 {
		return err
	}
	t.blocked = map[string]string{}
	for _, d := range decided {
		if len(d.situation.Going) == 0 {
			continue
		}
		b, inBackoff := backoffs[d.situation.Going[0].ID]
		for i := range d.decision.Fires {
			if f := &d.decision.Fires[i]; inBackoff && isKeptFromStarting(f.Fate) {
				f.Reason = "an earlier run was waiting to retry: " + b.String()
				t.blocked[d.row.name] = b.blockedMessage()
			}
		}
	}
	return nil
}
