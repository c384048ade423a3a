package views

import (
	"context"
	"fmt"
	"math"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// These constants bound a timeline.
const (
	defaultBuckets      = 120
	minBuckets          = 10
	maxBuckets          = 800
	maxTimelineRows     = 300_000 // ended jobs that one response counts, and attempts
	maxTimelineAttempts = 20_000  // attempts that are read for a page of jobs
)

// TimelineOf returns when the jobs of a workflow ran. It has a strip for each card, which divides
// the time into buckets and counts the running jobs in each. If the request names a card, it returns
// a page of that card's jobs instead, each with the spans in which it waited and ran.
func (v *Views) TimelineOf(ctx context.Context, id uid.Workflow, req *heddlev1.TimelineRequest) (*heddlev1.TimelineResponse, error) {
	buckets := int(req.GetBuckets())
	switch {
	case buckets == 0:
		buckets = defaultBuckets
	case buckets < minBuckets || buckets > maxBuckets:
		return nil, tables.Invalid("buckets is %d, must be %d to %d", buckets, minBuckets, maxBuckets)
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
	shown, err := v.loadShownCards(ctx, id, req)
	if err != nil {
		return nil, err
	}
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	w, err := v.Workflow(ctx, id)
	if err != nil {
		return nil, err
	}
	from := w.CreatedAt.AsTime()
	to := shown.now
	if w.FinishedAt != nil {
		to = w.FinishedAt.AsTime()
	}
	to = laterOf(to, from.Add(minTimelinePeriod))
	resp := &heddlev1.TimelineResponse{From: tables.ProtoTime(from), To: tables.ProtoTime(to), Current: w.GetCurrent(), LastRepair: w.GetLastRepair()}
	if req.Group != nil {
		nodes, next, err := v.readCardMembers(ctx, shown, req.GetGroup(), tables.NewStateSet(nil), after.Node, int(size))
		if err != nil {
			return nil, err
		}
		if next != 0 {
			resp.NextPageToken = paging.Token(paging.Key{ID: id, Node: next})
		}
		resp.Jobs, err = v.readJobTimelines(ctx, shown, w, nodes)
		if err != nil {
			return nil, fmt.Errorf("timeline of workflow %s: %w", id, err)
		}
		return resp, nil
	}
	first, last, err := timelinePeriod(req, from, to)
	if err != nil {
		return nil, err
	}
	timeline := newTimelineBuilder(shown.cardSet, first, last, buckets)
	if err := v.addJobsToTimeline(ctx, id, timeline); err != nil {
		return nil, fmt.Errorf("timeline of workflow %s: %w", id, err)
	}
	if err := v.addWaitsToTimeline(ctx, shown, w, timeline); err != nil {
		return nil, fmt.Errorf("timeline of workflow %s: %w", id, err)
	}
	if err := v.addBatchesToTimeline(ctx, id, timeline); err != nil {
		return nil, fmt.Errorf("timeline of workflow %s: %w", id, err)
	}
	if req.GetWithRunTimes() {
		if err := v.addRunTimesToTimeline(ctx, id, timeline); err != nil {
			return nil, fmt.Errorf("timeline of workflow %s: %w", id, err)
		}
	}
	resp.Rows = timeline.finish()
	resp.LeftOut = max(w.Jobs.GetSucceeded()+w.Jobs.GetFailed()+w.Jobs.GetCancelled()+w.Jobs.GetSkipped()-maxTimelineRows, 0)
	return resp, nil
}

// minTimelinePeriod is the shortest period that a timeline shows.
const minTimelinePeriod = time.Millisecond

// timelinePeriod returns the period that a request asks for, by default the workflow's time between from
// and to. The end of the period is exclusive, so the default ends a microsecond after to.
func timelinePeriod(req *heddlev1.TimelineRequest, from, to time.Time) (first, last time.Time, err error) {
	first = from
	last = to.Add(time.Microsecond)
	for _, bound := range []struct {
		name   string
		asked  *timestamppb.Timestamp
		target *time.Time
	}{{"from", req.GetFrom(), &first}, {"to", req.GetTo(), &last}} {
		if bound.asked == nil {
			continue
		}
		if err := bound.asked.CheckValid(); err != nil {
			return first, last, tables.Invalid("%s: %v", bound.name, err)
		}
		*bound.target = bound.asked.AsTime()
	}
	if last.Sub(first) < minTimelinePeriod {
		return first, last, tables.Invalid("to is %v, but must be at least a millisecond after from, %v", last, first)
	}
	return first, last, nil
}

// timelineBuilder builds the rows of a timeline, one for each card. Until finish is called, Running[i] of
// a row is only the difference from the bucket before.
type timelineBuilder struct {
	cardSet       *cardSet
	from, to      time.Time
	bucketSeconds float64 // the width of one bucket
	buckets       int
	rows          []*heddlev1.TimelineRow // by card
}

func newTimelineBuilder(cs *cardSet, from, to time.Time, buckets int) *timelineBuilder {
	timeline := &timelineBuilder{
		cardSet:       cs,
		from:          from,
		to:            to,
		bucketSeconds: to.Sub(from).Seconds() / float64(buckets),
		buckets:       buckets,
		rows:          make([]*heddlev1.TimelineRow, len(cs.cards)),
	}
	for i := range timeline.rows {
		timeline.rows[i] = &heddlev1.TimelineRow{
			Group:   int32(i),
			Running: make([]int32, buckets),
			Failed:  make([]int32, buckets),
			Jobs:    cs.cards[i].Size,
		}
	}
	return timeline
}

// widenRow widens the period of a row to include first and last. Either may be null.
func widenRow(row *heddlev1.TimelineRow, first, last pgtype.Timestamptz) {
	if first.Valid && (row.FirstStart == nil || first.Time.Before(row.FirstStart.AsTime())) {
		row.FirstStart = tables.ProtoTimeOfColumn(first)
	}
	if last.Valid && (row.LastEnd == nil || last.Time.After(row.LastEnd.AsTime())) {
		row.LastEnd = tables.ProtoTimeOfColumn(last)
	}
}

// bucketOf returns the bucket of a time. It is -1 before the first bucket, and their number after the last.
func (t *timelineBuilder) bucketOf(at time.Time) int32 {
	return int32(min(max(math.Floor(at.Sub(t.from).Seconds()/t.bucketSeconds), -1), float64(t.buckets)))
}

// changeRunning changes the number of running jobs from a bucket on. A change before the first bucket
// counts in the first, and one after the last is ignored.
func (t *timelineBuilder) changeRunning(row *heddlev1.TimelineRow, bucket, by int32) {
	if bucket < int32(t.buckets) {
		row.Running[max(bucket, 0)] += by
	}
}

// addEnded counts attempts that all began, or all ended, in the same bucket.
func (t *timelineBuilder) addEnded(r *db.FinishedStripsRow) {
	if r.Card < 0 || int(r.Card) >= len(t.rows) {
		return
	}
	row := t.rows[r.Card]
	if r.Ending {
		t.changeRunning(row, r.Bucket+1, -int32(r.Jobs))
		if r.Bucket >= 0 && r.Bucket < int32(t.buckets) {
			row.Failed[r.Bucket] += int32(r.Failed)
		}
	} else {
		t.changeRunning(row, r.Bucket, int32(r.Jobs))
	}
	widenRow(row, r.FirstStart, r.LastEnd)
}

// addRunning counts a job that is running now.
func (t *timelineBuilder) addRunning(lease fsm.Lease) {
	card := t.cardSet.cardOf(lease.Job.Node)
	if card < 0 {
		return
	}
	began := time.UnixMicro(lease.GrantedAt)
	if began.Before(t.to) {
		t.changeRunning(t.rows[card], int32(max(began.Sub(t.from).Seconds(), 0)/t.bucketSeconds), 1)
	}
	widenRow(t.rows[card], tables.TimeParam(began), pgtype.Timestamptz{})
}

// finish sums up the differences in each row, and returns the rows.
func (t *timelineBuilder) finish() []*heddlev1.TimelineRow {
	for _, row := range t.rows {
		sum := int32(0)
		for i, n := range row.Running {
			sum += n
			row.Running[i] = sum
		}
	}
	return t.rows
}

// addJobsToTimeline counts the ended jobs, the earlier attempts, the running jobs and the flows of a workflow in its timeline.
func (v *Views) addJobsToTimeline(ctx context.Context, id uid.Workflow, timeline *timelineBuilder) error {
	finished, err := v.readDB.FinishedStrips(ctx, db.FinishedStripsParams{
		WorkflowID: id,
		Cards:      timeline.cardSet.rangeCards,
		Los:        timeline.cardSet.rangeStarts,
		FromAt:     tables.TimeParam(timeline.from),
		Width:      timeline.bucketSeconds,
		Buckets:    int32(timeline.buckets),
		MaxRows:    maxTimelineRows,
		LastNode:   timeline.cardSet.lastNode,
	})
	if err != nil {
		return err
	}
	for i := range finished {
		timeline.addEnded(&finished[i])
	}
	attempts, err := v.readDB.AttemptStrips(ctx, db.AttemptStripsParams{
		WorkflowID: id,
		Cards:      timeline.cardSet.rangeCards,
		Los:        timeline.cardSet.rangeStarts,
		FromAt:     tables.TimeParam(timeline.from),
		Width:      timeline.bucketSeconds,
		Buckets:    int32(timeline.buckets),
		MaxRows:    maxTimelineRows,
		LastNode:   timeline.cardSet.lastNode,
	})
	if err != nil {
		return err
	}
	for i := range attempts {
		r := db.FinishedStripsRow(attempts[i])
		timeline.addEnded(&r)
		if r.Ending && r.Card >= 0 && int(r.Card) < len(timeline.rows) {
			timeline.rows[r.Card].FailedAttempts += int32(r.Failed)
		}
	}
	granted := map[int32]int64{}
	for _, lease := range v.leases().Leased(id) {
		timeline.addRunning(lease)
		granted[lease.Job.Node] = lease.GrantedAt
	}
	return v.addFlowsToTimeline(ctx, id, timeline, granted)
}

// addRunTimesToTimeline sets the time for which the jobs of each card were running.
func (v *Views) addRunTimesToTimeline(ctx context.Context, id uid.Workflow, timeline *timelineBuilder) error {
	times, err := v.readDB.RunTimesOfCards(ctx, db.RunTimesOfCardsParams{
		WorkflowID: id,
		Cards:      timeline.cardSet.rangeCards,
		Los:        timeline.cardSet.rangeStarts,
		LastNode:   timeline.cardSet.lastNode,
		MaxRows:    maxTimelineRows,
		FlowFlag:   tables.FlagFlow,
	})
	for _, t := range times {
		if t.Card >= 0 && int(t.Card) < len(timeline.rows) {
			timeline.rows[t.Card].RunTime = durationpb.New(time.Duration(t.Seconds * float64(time.Second)))
		}
	}
	return err
}

// addBatchesToTimeline sets the first start and the last end in the row of each card with batches.
func (v *Views) addBatchesToTimeline(ctx context.Context, id uid.Workflow, timeline *timelineBuilder) error {
	cs := timeline.cardSet
	groups, err := v.readDB.GroupBatchCounts(ctx, db.GroupBatchCountsParams{WorkflowID: id, Los: cs.rangeStarts, Cards: cs.rangeCards})
	for _, g := range groups {
		if cs.hasCard(g.Card) && cs.cards[g.Card].IsBatch {
			widenRow(timeline.rows[g.Card], g.FirstStart, g.LastEnd)
		}
	}
	return err
}
