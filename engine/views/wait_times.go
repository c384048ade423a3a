package views

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// No row stores when a wait node started, since no worker runs it. The functions in this file derive that time.

// maxTimelineWaits bounds the waits that a timeline shows.
const maxTimelineWaits = 20_000

// waitPeriod is the time in which a wait node was waiting. to is null if it still is.
type waitPeriod struct {
	from time.Time
	to   pgtype.Timestamptz
}

func isWaitKind(kind string) bool {
	return slices.Contains([]string{model.KindSleep, model.KindSignal, model.KindApproval, model.KindEnded}, kind)
}

// readWaitPeriods returns the periods of the waits among some nodes. It omits those that have not started, and those whose
// start is unknown.
func (v *Views) readWaitPeriods(ctx context.Context, id uid.Workflow, run *heddlev1.Workflow, nodes []int32, now time.Time) (map[int32]waitPeriod, error) {
	if len(nodes) == 0 {
		return nil, nil
	}
	f, err := v.newCauseFinder(ctx, id, run, now)
	if err != nil {
		return nil, err
	}
	if err := f.load(ctx, nodes...); err != nil {
		return nil, err
	}
	started := slices.DeleteFunc(slices.Clone(nodes), func(node int32) bool {
		n := f.nodes[node]
		return n == nil || n.Route >= 0 || n.IsBlocked || (n.IsPassedOver && n.Flags&tables.FlagReleased == 0)
	})
	if len(started) == 0 {
		return nil, nil
	}
	if err := f.loadWithUpstream(ctx, started...); err != nil {
		return nil, err
	}
	added, err := v.readDB.AdditionTimes(ctx, db.AdditionTimesParams{Ids: slices.Repeat([]uid.Workflow{id}, len(started)), Nodes: started})
	if err != nil {
		return nil, err
	}
	addedAt := make(map[int32]pgtype.Timestamptz, len(added))
	for _, a := range added {
		addedAt[a.Node] = a.AddedAt
	}
	waits := make(map[int32]waitPeriod, len(started))
	for _, node := range started {
		wait := f.nodes[node]
		released, err := f.causeOfStart(ctx, wait, now)
		if err != nil {
			return nil, err
		}
		if at, wasAdded := addedAt[node]; wasAdded {
			released.keepLater(nodeEvent{node: node, at: at.Time, isTimeUnknown: !at.Valid})
		}
		if start, isKnown := f.startOfWait(wait, released); isKnown {
			waits[node] = waitPeriod{start, wait.FinishedAt}
		}
	}
	return waits, nil
}

// startOfWait returns the time of a wait's cause, or of the repair that restarted it. Failing that, it goes by the wait's length.
func (f *causeFinder) startOfWait(wait *timedNode, released nodeEvent) (start time.Time, isKnown bool) {
	runStart, end := f.run.GetCurrent().GetStartedAt().AsTime(), cmp.Or(wait.FinishedAt.Time, f.now)
	start = laterOf(laterOf(released.at, released.skippedAt), runStart)
	batch := f.nodes[wait.Batch]
	isCall := batch != nil && !batch.IsBatch
	isKnown = !released.isTimeUnknown && !f.isExhausted() && !isCall
	if by := f.nodes[released.node]; by != nil && by.WasReset && !released.isStart {
		// The wait may have started before that node was repaired, unless it needed the node's success.
		isKnown = isKnown && wait.needsSuccesses && by.Node == wait.ReleasedBy
	}
	if repairs := f.repairsUntil(end); wait.WasReset && len(repairs) > 0 && repairs[len(repairs)-1].After(start) {
		start = repairs[0]
		isKnown = isKnown && len(repairs) == 1 // any of several may have reset it
	}
	var options heddlev1.JobOptions
	if !isKnown && proto.Unmarshal(wait.WaitOptions, &options) == nil && options.GetDelay() != nil {
		start, isKnown = wait.RunAt.Time.Add(-options.GetDelay().AsDuration()), true
	}
	return start, isKnown && !start.Before(runStart) && !start.After(end)
}

// showWaitStart sets the start of a wait.
func (v *Views) showWaitStart(ctx context.Context, row *jobRow, job *heddlev1.Job, now time.Time) error {
	if row.Route >= 0 || row.State == tables.StateBlocked {
		return nil
	}
	run, err := v.readWorkflow(ctx, row.WorkflowID)
	if err != nil {
		return err
	}
	waits, err := v.readWaitPeriods(ctx, row.WorkflowID, run, []int32{row.Node}, now)
	if wait, isKnown := waits[row.Node]; isKnown {
		job.StartedAt = tables.ProtoTime(wait.from)
	}
	return err
}

// addWaitsToCards gives times to the cards with a single wait.
func (v *Views) addWaitsToCards(ctx context.Context, f *cardFigures) error {
	var nodes []int32
	for _, card := range f.cards {
		if isWaitKind(card.GetKind()) && card.GetNode() != 0 && card.GetCounts().GetBlocked()+card.GetCounts().GetSkipped() == 0 {
			nodes = append(nodes, card.GetNode())
		}
	}
	waits, err := v.readWaitPeriods(ctx, f.id, f.run, nodes, f.now)
	for node, wait := range waits {
		f.addActivity(f.cardSet.cardOf(node), wait.from, wait.to)
	}
	return err
}

// addWaitsToTimeline counts each wait as running while it was waiting.
func (v *Views) addWaitsToTimeline(ctx context.Context, shown *shownWorkflow, run *heddlev1.Workflow, timeline *timelineBuilder) error {
	cs := shown.cardSet
	var nodes []int32
	for i, card := range cs.rangeCards {
		if !cs.hasCard(card) || !isWaitKind(cs.cards[card].Kind) {
			continue
		}
		last := cs.lastNode
		if i+1 < len(cs.rangeStarts) {
			last = min(last, cs.rangeStarts[i+1]-1)
		}
		for node := cs.rangeStarts[i]; node <= last && len(nodes) < maxTimelineWaits; node++ {
			nodes = append(nodes, node)
		}
	}
	waits, err := v.readWaitPeriods(ctx, shown.id, run, nodes, shown.now)
	for node, wait := range waits {
		row := timeline.rows[cs.cardOf(node)]
		timeline.changeRunning(row, timeline.bucketOf(wait.from), 1)
		if wait.to.Valid {
			timeline.changeRunning(row, timeline.bucketOf(wait.to.Time)+1, -1)
		}
		widenRow(row, tables.TimeParam(wait.from), wait.to)
	}
	return err
}
