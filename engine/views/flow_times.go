package views

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// The row of a flow has only the start of its last round. People expect a flow to start with its
// first call, so the functions in this file correct its times.

// callTimeField is the number of the field at_us in a heddle.v1.Call.
const callTimeField = 5

// readCallTime decodes the time at which a call was made from the first bytes of its encoding.
func readCallTime(head []byte) (at time.Time, ok bool) {
	for len(head) > 0 {
		number, typ, n := protowire.ConsumeTag(head)
		if n < 0 {
			break
		}
		if number == callTimeField {
			us, m := protowire.ConsumeVarint(head[n:])
			return time.UnixMicro(int64(us)), m > 0
		}
		m := protowire.ConsumeFieldValue(number, typ, head[n:])
		if m < 0 {
			break
		}
		head = head[n+m:]
	}
	return at, false
}

// showFlowStart sets the start of a flow to the time of its first call. It reports whether the job is a flow that has made a call.
func (v *Views) showFlowStart(ctx context.Context, row *jobRow, job *heddlev1.Job) (bool, error) {
	if row.Flags&tables.FlagFlow == 0 || job.Dismissed {
		return false, nil
	}
	rows, err := v.readDB.FlowStarts(ctx, db.FlowStartsParams{WorkflowID: row.WorkflowID, Lo: row.Node, Hi: row.Node, MaxRows: 1})
	if err != nil || len(rows) == 0 {
		return false, err
	}
	at, ok := readCallTime(rows[0].Head)
	if ok && (job.StartedAt == nil || at.Before(job.StartedAt.AsTime())) {
		job.StartedAt = tables.ProtoTime(at)
	}
	return ok, nil
}

// flowSpans returns the timeline of a flow that has started, which is a single span.
func flowSpans(job *heddlev1.Job) []*heddlev1.Span {
	return []*heddlev1.Span{{From: job.StartedAt, To: job.FinishedAt, What: "attempt", How: stateWord(job.State)}}
}

// addFlowsToTimeline adds to a timeline the time from each flow's first call to its last round. The
// timeline has the last rounds already. granted has the starts of the running rounds by node, in microseconds.
func (v *Views) addFlowsToTimeline(ctx context.Context, id uid.Workflow, timeline *timelineBuilder, granted map[int32]int64) error {
	rows, err := v.readDB.FlowStarts(ctx, db.FlowStartsParams{WorkflowID: id, Lo: 1, Hi: timeline.cardSet.lastNode, MaxRows: maxTimelineRows})
	if err != nil {
		return err
	}
	for _, r := range rows {
		card := timeline.cardSet.cardOf(r.Node)
		began, ok := readCallTime(r.Head)
		if card < 0 || !ok {
			continue
		}
		until := int32(timeline.buckets)
		switch {
		case r.StartedAt.Valid:
			until = timeline.bucketOf(r.StartedAt.Time)
		case r.FinishedAt.Valid:
			until = timeline.bucketOf(r.FinishedAt.Time) + 1
			widenRow(timeline.rows[card], pgtype.Timestamptz{}, r.FinishedAt)
		case granted[r.Node] != 0:
			until = timeline.bucketOf(time.UnixMicro(granted[r.Node]))
		}
		timeline.changeRunning(timeline.rows[card], min(timeline.bucketOf(began), until), 1)
		timeline.changeRunning(timeline.rows[card], until, -1)
		widenRow(timeline.rows[card], tables.TimeParam(began), pgtype.Timestamptz{})
	}
	return nil
}
