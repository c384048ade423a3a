package views

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// readJobTimelines returns, for each node, the spans in which it waited and ran. For a job with several
// attempts, the time of its first release is no longer stored, so its first wait is left out.
func (v *Views) readJobTimelines(ctx context.Context, w *shownWorkflow, run *heddlev1.Workflow, nodes []nodeRow) ([]*heddlev1.TimelineJob, error) {
	var numbers, waitNumbers []int32
	for _, n := range nodes {
		if n.job != nil {
			numbers = append(numbers, n.number)
		}
		if n.job != nil && n.job.Route < 0 {
			waitNumbers = append(waitNumbers, n.number)
		}
	}
	waits, err := v.readWaitPeriods(ctx, w.id, run, waitNumbers, w.now)
	if err != nil {
		return nil, err
	}
	attempts := make(map[int32][]db.AttemptsOfRow)
	if len(numbers) > 0 {
		rows, err := v.readDB.AttemptsOf(ctx, db.AttemptsOfParams{WorkflowID: w.id, Nodes: numbers, MaxRows: maxTimelineAttempts})
		if err != nil {
			return nil, err
		}
		for _, r := range rows {
			attempts[r.Node] = append(attempts[r.Node], r)
		}
	}
	out := make([]*heddlev1.TimelineJob, 0, len(nodes))
	paths := batchPathFields{}
	for _, n := range nodes {
		if n.batch != nil {
			timeline := batchTimeline(n.batch)
			paths.add(w.id, n.batch.Parent, &timeline.BatchPath)
			out = append(out, timeline)
			continue
		}
		job, err := v.jobFromRow(ctx, n.job, w.now)
		if err != nil {
			return nil, err
		}
		spans := jobSpans(n.job, job, attempts[n.number], w.now)
		isStartedFlow, err := v.showFlowStart(ctx, n.job, job)
		if err != nil {
			return nil, err
		}
		if isStartedFlow {
			spans = flowSpans(job)
		}
		if wait, isKnown := waits[n.number]; isKnown {
			spans = []*heddlev1.Span{{From: tables.ProtoTime(wait.from), To: job.GetFinishedAt(), What: "waiting"}}
		} else if n.job.Route < 0 {
			spans = nil
		}
		timeline := &heddlev1.TimelineJob{Node: n.number, Name: job.Name, Kind: job.Kind, State: job.State, Spans: spans}
		paths.add(w.id, job.GetBatch(), &timeline.BatchPath)
		out = append(out, timeline)
	}
	return out, paths.fill(ctx, v.readDB)
}

func batchTimeline(b *db.Batch) *heddlev1.TimelineJob {
	timeline := &heddlev1.TimelineJob{Node: b.Node, Name: textOrEmpty(b.Name), State: tables.BatchState(b.State, b.Outcome)}
	if b.StartedAt.Valid {
		timeline.Spans = []*heddlev1.Span{{
			From: tables.ProtoTimeOfColumn(b.StartedAt),
			To:   tables.ProtoTimeOfColumn(b.FinishedAt),
			What: "attempt",
			How:  stateWord(timeline.State),
		}}
	}
	return timeline
}

// stateWord returns the word for an outcome, or "running" for any open state.
func stateWord(s heddlev1.State) string {
	switch s {
	case heddlev1.State_STATE_SUCCEEDED:
		return "succeeded"
	case heddlev1.State_STATE_FAILED:
		return "failed"
	case heddlev1.State_STATE_CANCELLED:
		return "cancelled"
	case heddlev1.State_STATE_SKIPPED:
		return "skipped"
	}
	return "running"
}

// jobSpans returns the timeline of a job: its earlier attempts, the delays after them, and its
// present state. The row's run_at is when the latest delay ended, or will end. The clocks of two
// leaders may differ, so a span is made to begin no earlier than the one before it ended.
func jobSpans(row *jobRow, job *heddlev1.Job, attempts []db.AttemptsOfRow, now time.Time) []*heddlev1.Span {
	var spans []*heddlev1.Span
	var last time.Time // the end of the latest span
	addSpan := func(from, to time.Time, what, how, worker string) {
		from = laterOf(from, last)
		span := &heddlev1.Span{From: tables.ProtoTime(from), What: what, How: how, Worker: worker}
		if !to.IsZero() {
			to = laterOf(to, from)
			span.To = tables.ProtoTime(to)
		}
		spans = append(spans, span)
		last = to
	}
	for _, a := range attempts {
		if a.StartedAt.Valid {
			if !last.IsZero() && a.StartedAt.Time.After(last) {
				addSpan(last, a.StartedAt.Time, "delayed", "", "")
			}
			addSpan(a.StartedAt.Time, a.FinishedAt.Time, "attempt", attemptWords[a.How], a.Worker)
		}
		if a.UndoneAt.Valid { // the job had ended, and was not delayed, until a command took that back
			last = laterOf(a.UndoneAt.Time, last)
		}
	}
	if row.State == tables.StateBlocked {
		return spans
	}
	due := row.RunAt.Time
	if !last.IsZero() && due.After(last) {
		addSpan(last, due, "delayed", "", "")
	} else if last.IsZero() && due.After(now) {
		addSpan(now, due, "delayed", "", "")
	}
	switch {
	case job.StartedAt != nil:
		began := job.StartedAt.AsTime()
		if wait := laterOf(due, last); began.After(wait) {
			addSpan(wait, began, "waiting", "", "")
		}
		var ended time.Time
		if job.FinishedAt != nil {
			ended = job.FinishedAt.AsTime()
		}
		addSpan(began, ended, "attempt", stateWord(job.State), job.Worker)
	case job.Dismissed:
		addSpan(job.FinishedAt.AsTime(), job.FinishedAt.AsTime(), "dismissed", "", "")
	case row.State == tables.StateReleased && !due.After(now):
		addSpan(laterOf(due, last), time.Time{}, "waiting", "", "")
	}
	return spans
}
