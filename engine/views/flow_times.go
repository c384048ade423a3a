package views

import (
	"context"
	"math"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// The row of a flow knows only when its last round started. To people, a flow runs from its first call on.

// callAt is the number of the field at_us in a heddle.v1.Call.
const callAt = 5

// madeAt reads when a call was made from the beginning of its bytes.
func madeAt(head []byte) (at time.Time, ok bool) {
	for len(head) > 0 {
		number, typ, n := protowire.ConsumeTag(head)
		if n < 0 {
			break
		}
		if number == callAt {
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

// showStart lets a flow that has made calls start with the first one, and reports whether it has.
func (v *Views) showStart(ctx context.Context, row *viewRow, job *heddlev1.Job) (bool, error) {
	if row.Flags&tables.FlagFlow == 0 || job.Dismissed {
		return false, nil
	}
	rows, err := v.rdb.FlowStarts(ctx, db.FlowStartsParams{WorkflowID: row.WorkflowID, Lo: row.Node, Hi: row.Node, MaxRows: 1})
	if err != nil || len(rows) == 0 {
		return false, err
	}
	at, ok := madeAt(rows[0].Head)
	if ok && (job.StartedAt == nil || at.Before(job.StartedAt.AsTime())) {
		job.StartedAt = tables.ProtoTime(at)
	}
	return ok, nil
}

// flowSpans is the one span of a flow that has started.
func flowSpans(job *heddlev1.Job) []*heddlev1.Span {
	return []*heddlev1.Span{{From: job.StartedAt, To: job.FinishedAt, What: "attempt", How: stateWord(job.State)}}
}

// fillFlows adds the time of flows before their last rounds, which the strips have already.
// granted has the starts of the rounds that are running.
func (v *Views) fillFlows(ctx context.Context, id uid.Workflow, t *strips, granted map[int32]int64) error {
	rows, err := v.rdb.FlowStarts(ctx, db.FlowStartsParams{WorkflowID: id, Lo: 1, Hi: t.picture.nodes, MaxRows: stripRows})
	if err != nil {
		return err
	}
	bucket := func(at time.Time) int32 {
		return int32(min(max(math.Floor(at.Sub(t.from).Seconds()/t.width), -1), float64(t.buckets)))
	}
	for _, r := range rows {
		card := t.picture.cardOf(r.Node)
		began, ok := madeAt(r.Head)
		if card < 0 || !ok {
			continue
		}
		until := int32(t.buckets)
		switch {
		case r.StartedAt.Valid:
			until = bucket(r.StartedAt.Time)
		case r.FinishedAt.Valid:
			until = bucket(r.FinishedAt.Time) + 1
			extend(t.rows[card], pgtype.Timestamptz{}, r.FinishedAt)
		case granted[r.Node] != 0:
			until = bucket(time.UnixMicro(granted[r.Node]))
		}
		t.change(t.rows[card], min(bucket(began), until), 1)
		t.change(t.rows[card], until, -1)
		extend(t.rows[card], tables.TimeParam(began), pgtype.Timestamptz{})
	}
	return nil
}
