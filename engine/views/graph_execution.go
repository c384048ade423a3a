package views

import (
	"context"
	"iter"
	"maps"
	"slices"
	"sort"
	"time"

	"github.com/jackc/pgx/v5/pgtype"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/heddle-io/heddle/dag/layout"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// cardFigures computes Card.Current for all cards of a graph.
//
// The repairs of a run divide its jobs by their start times. Between two repairs, a card counts as active from the first
// start to the last completion of its jobs. So its duration omits the wait for a repair even if the run never finished.
type cardFigures struct {
	*shownWorkflow
	run     *heddlev1.Workflow
	cards   []*heddlev1.Card
	repairs []pgtype.Timestamptz // in ascending order
	active  []map[int]period     // by card, and by the number of earlier repairs
	// mayLackBatches is true if the run may have more batches than it lists.
	mayLackBatches bool
	resolved       []int32 // the failed jobs that were resolved
}

func (v *Views) newCardFigures(ctx context.Context, shown *shownWorkflow, run *heddlev1.Workflow, cards []*heddlev1.Card) (*cardFigures, error) {
	f := &cardFigures{shownWorkflow: shown, run: run, cards: cards, mayLackBatches: len(run.GetBatches()) >= int(v.thresholds.BatchesOfWorkflow)}
	for _, card := range cards {
		card.Current = &heddlev1.Execution{Jobs: &heddlev1.Counts{}}
		f.active = append(f.active, map[int]period{})
	}
	if run.GetLastRepair() == nil {
		return f, nil
	}
	var err error
	f.repairs, err = v.readDB.RepairTimes(ctx, db.RepairTimesParams{ID: shown.id, MaxRows: v.thresholds.RepairEntries})
	slices.SortFunc(f.repairs, func(a, b pgtype.Timestamptz) int { return a.Time.Compare(b.Time) })
	return f, err
}

// outwardsFrom yields a card, and then the boxes around it. It yields nothing for noCard.
func (f *cardFigures) outwardsFrom(group int32) iter.Seq[*heddlev1.Card] {
	return func(yield func(*heddlev1.Card) bool) {
		for at := group; at >= 0 && yield(f.cards[at]); {
			at = f.cards[at].GetBox()
		}
	}
}

func (f *cardFigures) addJobs(group int32, state heddlev1.State, jobs int64, areProducers bool) {
	for card := range f.outwardsFrom(group) {
		card.Current.Jobs.Total += jobs
		tables.AddToCounts(card.GetCurrent().GetJobs(), state, jobs)
		if areProducers {
			return
		}
	}
}

// addActivity records work on a card. end is null if the work is unfinished.
func (f *cardFigures) addActivity(group int32, start time.Time, end pgtype.Timestamptz) {
	added := period{start, model.Never}
	if end.Valid {
		added.to = end.Time
	}
	repairsBefore := sort.Search(len(f.repairs), func(i int) bool { return f.repairs[i].Time.After(start) })
	for card := range f.outwardsFrom(group) {
		p, exists := f.active[card.GetGroup()][repairsBefore]
		if !exists || start.Before(p.from) {
			p.from = start
		}
		p.to = laterOf(p.to, added.to)
		f.active[card.GetGroup()][repairsBefore] = p
	}
}

// finish completes the figures, once the cards have their states and all activity has been added.
func (f *cardFigures) finish() {
	if cs := f.cardSet; cs.merged != "" && cs.merged != string(layout.ByShape) || cs.lastNode > cs.lastLaidOut {
		f.countBoxesByBatches()
	}
	for _, node := range f.run.GetOutOfDate() {
		for card := range f.outwardsFrom(f.cardSet.cardOf(node)) {
			card.Current.OutOfDate++
		}
	}
	for _, card := range f.cards {
		f.setTimesOf(card)
		current := card.GetCurrent()
		current.Tolerated = max(min(current.GetTolerated(), current.GetJobs().GetFailed()-current.GetResolved()), 0)
	}
}

// countBoxesByBatches counts the jobs in boxes from the items of their batches. It is for large graphs, in which a
// batch's jobs may be on a card outside its box.
func (f *cardFigures) countBoxesByBatches() {
	if f.mayLackBatches {
		return
	}
	batches := f.run.GetBatches()
	jobsIn := make(map[int32]*heddlev1.Counts, len(batches))
	for _, b := range batches {
		jobsIn[b.GetNode()] = proto.CloneOf(b.GetItems())
	}
	for _, b := range slices.Backward(batches) { // a batch comes before those inside it
		group := f.cardSet.cardOf(b.GetNode())
		if group == noCard {
			continue
		}
		jobs := jobsIn[b.GetNode()]
		if card := f.cards[group]; card.GetNode() != 0 {
			card.Current.Jobs = jobs
		}
		if outer := jobsIn[b.GetParent()]; outer != nil { // its jobs take its place as an item
			outer.Total--
			tables.AddToCounts(outer, b.GetState(), -1)
			addCounts(outer, jobs)
		}
	}
}

func addCounts(sum, c *heddlev1.Counts) {
	fields := sum.ProtoReflect()
	for field, n := range c.ProtoReflect().Range {
		fields.Set(field, protoreflect.ValueOfInt64(fields.Get(field).Int()+n.Int()))
	}
}

func (f *cardFigures) setTimesOf(card *heddlev1.Card) {
	active := unionOf(slices.Collect(maps.Values(f.active[card.GetGroup()])))
	if len(active) == 0 {
		return
	}
	c := card.GetCounts()
	hasFinished := c.GetTotal() == c.GetSucceeded()+c.GetFailed()+c.GetCancelled()+c.GetSkipped()
	end := active[len(active)-1].to
	if repair := f.run.GetLastRepair().GetAt().AsTime(); !hasFinished && repair.After(end) { // its retried jobs have yet to start
		active, end = append(active, period{repair, model.Never}), model.Never
	}
	idle := unionOf(slices.Concat(active.gaps(), idlePeriodsOf(f.run)))
	setTimes(card.GetCurrent(), period{active[0].from, end}, idle, hasFinished && end.Before(model.Never))
}

// countResolvedOnCards examines as many failed jobs as the list of a run's causes does.
func (v *Views) countResolvedOnCards(ctx context.Context, f *cardFigures) error {
	if f.run.GetJobs().GetFailed() == 0 {
		return nil
	}
	withDecisions, err := v.readDB.RunsWithDecisions(ctx, []uid.Workflow{f.id})
	if err != nil || len(withDecisions) == 0 {
		return err
	}
	nodes := []int32{1}
	if !f.cardSet.isLoneJob {
		nodes, err = v.readDB.FailedWithin(ctx, db.FailedWithinParams{WorkflowID: f.id, Lo: 1, Hi: f.cardSet.lastNode, MaxRows: maxGroupedRows})
		if err != nil {
			return err
		}
	}
	failed := make([]uid.Job, len(nodes))
	for i, node := range nodes {
		failed[i] = uid.Job{Workflow: f.id, Node: node}
	}
	resolved, err := resolvedAmong(ctx, v.readDB, failed)
	for job := range resolved {
		f.resolved = append(f.resolved, job.Node)
		for card := range f.outwardsFrom(f.cardSet.cardOf(job.Node)) {
			card.Current.Resolved++
		}
	}
	return err
}

// countToleratedOnCards counts the tolerated failures that were not resolved. It stops once it has examined MaxFailures groups
// of other failures.
func (v *Views) countToleratedOnCards(ctx context.Context, f *cardFigures) error {
	if !slices.ContainsFunc(f.cards, func(c *heddlev1.Card) bool { return c.GetCurrent().GetJobs().GetFailed() > 0 }) {
		return nil
	}
	all, err := v.readDB.FailedJobGroups(ctx, db.FailedJobGroupsParams{ID: f.id, LastNode: f.cardSet.lastNode, Los: f.cardSet.rangeStarts, Resolved: f.resolved})
	if err != nil {
		return err
	}
	all = slices.DeleteFunc(all, func(g db.FailedJobGroupsRow) bool { return f.cardSet.cardOf(g.Node) == noCard })
	others := 0
	for groups := range slices.Chunk(all, v.thresholds.MaxFailures) {
		fs := &failures{}
		for _, g := range groups {
			fs.all = append(fs.all, firstOfGroup(uid.Job{Workflow: f.id, Node: g.Node}, g.Batch, g.Flags))
		}
		if err := fs.readTolerance(ctx, v.readDB); err != nil {
			return err
		}
		for i, g := range groups {
			if failed := &fs.all[i]; failed.isTolerated {
				f.addTolerated(fs, failed, g.Jobs)
			} else {
				others++
			}
		}
		if others >= v.thresholds.MaxFailures {
			break
		}
	}
	return nil
}

// addTolerated counts jobs on the card of the first one, and on the cards of its batches. In a large graph, those need not be
// the boxes around that card.
func (f *cardFigures) addTolerated(fs *failures, first *failure, jobs int64) {
	var counted []*heddlev1.Card
	for id := range fs.outwardsFrom(first) {
		group := f.cardSet.cardOf(id.Node)
		if group == noCard || id != first.job && f.cards[group].GetNode() != id.Node {
			continue
		}
		for card := range f.outwardsFrom(group) {
			if !slices.Contains(counted, card) {
				card.Current.Tolerated += jobs
				counted = append(counted, card)
			}
			if first.node.flags&tables.FlagProducer != 0 { // as in addJobs
				return
			}
		}
	}
}
