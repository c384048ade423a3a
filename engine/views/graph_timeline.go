package views

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// Bounds of a timeline.
const (
	defaultBuckets = 120
	fewestBuckets  = 10
	mostBuckets    = 800
	stripRows      = 300_000 // ended jobs, and attempts, that one answer looks at
	spanAttempts   = 20_000
)

// TimelineOf tells when the jobs of each card ran, in a strip of buckets, over
// all of the time or the part that is asked for; of one card, a row per job.
func (v *Views) TimelineOf(ctx context.Context, id uid.Workflow, req *heddlev1.TimelineRequest) (*heddlev1.TimelineResponse, error) {
	buckets := int(req.GetBuckets())
	switch {
	case buckets == 0:
		buckets = defaultBuckets
	case buckets < fewestBuckets || buckets > mostBuckets:
		return nil, tables.Invalid("buckets is %d, must be %d to %d", buckets, fewestBuckets, mostBuckets)
	}
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	after, err := paging.ReadToken(req.GetPageToken(), paging.Key{ID: id})
	if err != nil {
		return nil, err
	}
	if after.ID != id {
		return nil, tables.Invalid("page_token %q belongs to another workflow", req.GetPageToken())
	}
	shown, err := v.show(ctx, id, req.GetMaxCards())
	if err != nil {
		return nil, err
	}
	v, done, err := v.still(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	w, err := v.Workflow(ctx, id)
	if err != nil {
		return nil, err
	}
	from, to := w.CreatedAt.AsTime(), shown.now
	if w.FinishedAt != nil {
		to = w.FinishedAt.AsTime()
	}
	to = later(to, from.Add(leastStripTime))
	resp := &heddlev1.TimelineResponse{From: tables.ProtoTime(from), To: tables.ProtoTime(to)}
	if req.Group != nil {
		nodes, next, err := v.members(ctx, shown, req.GetGroup(), tables.NewStateSet(nil), after.Node, int(size))
		if err != nil {
			return nil, err
		}
		if next != 0 {
			resp.NextPageToken = paging.Token(paging.Key{ID: id, Node: next})
		}
		resp.Jobs, err = v.spans(ctx, shown, nodes)
		if err != nil {
			return nil, fmt.Errorf("timeline of workflow %s: %w", id, err)
		}
		return resp, nil
	}
	first, last, err := stripTime(req, from, to)
	if err != nil {
		return nil, err
	}
	t := newStrips(shown.picture, first, last, buckets)
	if err := v.fillStrips(ctx, id, t); err != nil {
		return nil, fmt.Errorf("timeline of workflow %s: %w", id, err)
	}
	if err := v.fillBatches(ctx, id, t, w); err != nil {
		return nil, fmt.Errorf("timeline of workflow %s: %w", id, err)
	}
	resp.Rows = t.done()
	resp.LeftOut = max(w.Jobs.GetSucceeded()+w.Jobs.GetFailed()+w.Jobs.GetCancelled()+w.Jobs.GetSkipped()-stripRows, 0)
	return resp, nil
}

// leastStripTime is how much time strips show at least.
const leastStripTime = time.Millisecond

// stripTime is the time that the strips of a request show. Its end is not part of
// it, so all of a workflow's time ends a microsecond later.
func stripTime(req *heddlev1.TimelineRequest, from, to time.Time) (first, last time.Time, err error) {
	first, last = from, to.Add(time.Microsecond)
	for _, bound := range []struct {
		name  string
		asked *timestamppb.Timestamp
		to    *time.Time
	}{{"from", req.GetFrom(), &first}, {"to", req.GetTo(), &last}} {
		if bound.asked == nil {
			continue
		}
		if err := bound.asked.CheckValid(); err != nil {
			return first, last, tables.Invalid("%s: %v", bound.name, err)
		}
		*bound.to = bound.asked.AsTime()
	}
	if last.Sub(first) < leastStripTime {
		return first, last, tables.Invalid("to is %v, but must be at least a millisecond after from, %v", last, first)
	}
	return first, last, nil
}

// strips are rows under construction. While they are filled, running holds how
// many more run in a bucket than in the one before.
type strips struct {
	picture  *picture
	from, to time.Time
	width    float64 // of a bucket, in seconds
	buckets  int
	rows     []*heddlev1.TimelineRow // by card
}

func newStrips(p *picture, from, to time.Time, buckets int) *strips {
	t := &strips{picture: p, from: from, to: to, width: to.Sub(from).Seconds() / float64(buckets), buckets: buckets, rows: make([]*heddlev1.TimelineRow, len(p.cards))}
	for i := range t.rows {
		t.rows[i] = &heddlev1.TimelineRow{Group: int32(i), Running: make([]int32, buckets), Failed: make([]int32, buckets), Jobs: p.cards[i].Size}
	}
	return t
}

// extend widens the span of a row.
func extend(row *heddlev1.TimelineRow, first, last pgtype.Timestamptz) {
	if first.Valid && (row.FirstStart == nil || first.Time.Before(row.FirstStart.AsTime())) {
		row.FirstStart = tables.ProtoTimeOfColumn(first)
	}
	if last.Valid && (row.LastEnd == nil || last.Time.After(row.LastEnd.AsTime())) {
		row.LastEnd = tables.ProtoTimeOfColumn(last)
	}
}

// change adds to how many run from a bucket on. What changed before the first
// counts from there, what changes behind the last is not seen.
func (t *strips) change(row *heddlev1.TimelineRow, bucket, by int32) {
	if bucket < int32(t.buckets) {
		row.Running[max(bucket, 0)] += by
	}
}

// add takes runs that all began, or all ended, in a bucket.
func (t *strips) add(r *db.FinishedStripsRow) {
	if r.Card < 0 || int(r.Card) >= len(t.rows) {
		return
	}
	row := t.rows[r.Card]
	if r.Ending {
		t.change(row, r.Bucket+1, -int32(r.Jobs))
		if r.Bucket >= 0 && r.Bucket < int32(t.buckets) {
			row.Failed[r.Bucket] += int32(r.Failed)
		}
	} else {
		t.change(row, r.Bucket, int32(r.Jobs))
	}
	extend(row, r.FirstStart, r.LastEnd)
}

// runs takes a job that has begun and not ended.
func (t *strips) runs(lease fsm.Lease) {
	card := t.picture.cardOf(lease.Job.Node)
	if card < 0 {
		return
	}
	began := time.UnixMicro(lease.GrantedAt)
	if began.Before(t.to) {
		t.change(t.rows[card], int32(max(began.Sub(t.from).Seconds(), 0)/t.width), 1)
	}
	extend(t.rows[card], tables.TimeParam(began), pgtype.Timestamptz{})
}

func (t *strips) done() []*heddlev1.TimelineRow {
	for _, row := range t.rows {
		sum := int32(0)
		for i, n := range row.Running {
			sum += n
			row.Running[i] = sum
		}
	}
	return t.rows
}

func (v *Views) fillStrips(ctx context.Context, id uid.Workflow, t *strips) error {
	finished, err := v.rdb.FinishedStrips(ctx, db.FinishedStripsParams{
		WorkflowID: id, Cards: t.picture.grps, Los: t.picture.los, FromAt: tables.TimeParam(t.from), Width: t.width, Buckets: int32(t.buckets), MaxRows: stripRows,
		LastNode: t.picture.nodes,
	})
	if err != nil {
		return err
	}
	for i := range finished {
		t.add(&finished[i])
	}
	attempts, err := v.rdb.AttemptStrips(ctx, db.AttemptStripsParams{
		WorkflowID: id, Cards: t.picture.grps, Los: t.picture.los, FromAt: tables.TimeParam(t.from), Width: t.width, Buckets: int32(t.buckets), MaxRows: stripRows,
		LastNode: t.picture.nodes,
	})
	if err != nil {
		return err
	}
	for i := range attempts {
		r := db.FinishedStripsRow(attempts[i])
		t.add(&r)
	}
	granted := map[int32]int64{}
	for _, lease := range v.leases().Leased(id) {
		t.runs(lease)
		granted[lease.Job.Node] = lease.GrantedAt
	}
	return v.fillFlows(ctx, id, t, granted)
}

// fillBatches gives the rows of single batches their spans.
func (v *Views) fillBatches(ctx context.Context, id uid.Workflow, t *strips, w *heddlev1.Workflow) error {
	known := make(map[int32]*heddlev1.Batch, len(w.Batches))
	for _, b := range w.Batches {
		known[b.Node] = b
	}
	var missing []int32
	for i := range t.picture.cards {
		c := &t.picture.cards[i]
		if c.IsBatch && c.Node != 0 && known[int32(c.Node)] == nil {
			missing = append(missing, int32(c.Node))
		}
	}
	if len(missing) > 0 {
		rows, err := v.rdb.BatchesByNode(ctx, db.BatchesByNodeParams{WorkflowID: id, Nodes: missing})
		if err != nil {
			return err
		}
		for i := range rows {
			known[rows[i].Node] = viewBatch(&rows[i])
		}
	}
	for i := range t.picture.cards {
		if c := &t.picture.cards[i]; c.IsBatch && c.Node != 0 {
			if b := known[int32(c.Node)]; b != nil {
				t.rows[i].FirstStart, t.rows[i].LastEnd = b.StartedAt, b.FinishedAt
			}
		}
	}
	return nil
}

// spans tells of each job when it waited and ran. What is not known is left out:
// when a job was released that has run more than once.
func (v *Views) spans(ctx context.Context, w *shown, nodes []oneNode) ([]*heddlev1.TimelineJob, error) {
	var numbers []int32
	for _, n := range nodes {
		if n.job != nil {
			numbers = append(numbers, n.number)
		}
	}
	attempts := make(map[int32][]db.AttemptsOfRow)
	if len(numbers) > 0 {
		rows, err := v.rdb.AttemptsOf(ctx, db.AttemptsOfParams{WorkflowID: w.id, Nodes: numbers, MaxRows: spanAttempts})
		if err != nil {
			return nil, err
		}
		for _, r := range rows {
			attempts[r.Node] = append(attempts[r.Node], r)
		}
	}
	out := make([]*heddlev1.TimelineJob, 0, len(nodes))
	for _, n := range nodes {
		if n.batch != nil {
			out = append(out, batchSpan(n.batch))
			continue
		}
		job, err := v.viewJob(ctx, n.job, w.now)
		if err != nil {
			return nil, err
		}
		spans := jobSpans(n.job, job, attempts[n.number], w.now)
		if started, err := v.showStart(ctx, n.job, job); err != nil {
			return nil, err
		} else if started {
			spans = flowSpans(job)
		}
		out = append(out, &heddlev1.TimelineJob{Node: n.number, Name: job.Name, Kind: job.Kind, State: job.State, Spans: spans})
	}
	return out, nil
}

func batchSpan(b *db.Batch) *heddlev1.TimelineJob {
	t := &heddlev1.TimelineJob{Node: b.Node, Name: text(b.Name), State: tables.BatchState(b.State, b.Outcome)}
	if b.StartedAt.Valid {
		t.Spans = []*heddlev1.Span{{From: tables.ProtoTimeOfColumn(b.StartedAt), To: tables.ProtoTimeOfColumn(b.FinishedAt), What: "attempt", How: stateWord(t.State)}}
	}
	return t
}

// stateWord is the end of an attempt in a word.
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

// jobSpans orders what is known of a job: its earlier attempts, the delays behind
// them, and how it stands now. run_at of the row is when the latest wait ended,
// or will end. Clocks of two leaders may differ: a span begins no earlier than the
// one before it ended.
func jobSpans(row *viewRow, job *heddlev1.Job, attempts []db.AttemptsOfRow, now time.Time) []*heddlev1.Span {
	var spans []*heddlev1.Span
	var last time.Time // end of what is known so far
	put := func(from, to time.Time, what, how, worker string) {
		from = later(from, last)
		span := &heddlev1.Span{From: tables.ProtoTime(from), What: what, How: how, Worker: worker}
		if !to.IsZero() {
			to = later(to, from)
			span.To = tables.ProtoTime(to)
		}
		spans = append(spans, span)
		last = to
	}
	for _, a := range attempts {
		if a.StartedAt.Valid {
			if !last.IsZero() && a.StartedAt.Time.After(last) {
				put(last, a.StartedAt.Time, "delayed", "", "")
			}
			put(a.StartedAt.Time, a.FinishedAt.Time, "attempt", attemptWords[a.How], a.Worker)
		}
		if a.UndoneAt.Valid { // until then the job had ended
			last = later(a.UndoneAt.Time, last)
		}
	}
	if row.State == tables.StateBlocked {
		return spans
	}
	due := row.RunAt.Time
	if !last.IsZero() && due.After(last) {
		put(last, due, "delayed", "", "")
	} else if last.IsZero() && due.After(now) {
		put(now, due, "delayed", "", "")
	}
	switch {
	case job.StartedAt != nil:
		began := job.StartedAt.AsTime()
		if wait := later(due, last); began.After(wait) {
			put(wait, began, "waiting", "", "")
		}
		var ended time.Time
		if job.FinishedAt != nil {
			ended = job.FinishedAt.AsTime()
		}
		put(began, ended, "attempt", stateWord(job.State), job.Worker)
	case job.Dismissed:
		put(job.FinishedAt.AsTime(), job.FinishedAt.AsTime(), "dismissed", "", "")
	case row.State == tables.StateReleased && !due.After(now):
		put(later(due, last), time.Time{}, "waiting", "", "")
	}
	return spans
}
