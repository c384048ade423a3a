package views

import (
	"cmp"
	"context"
	"slices"
	"sort"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// These constants bound the reads of a causeFinder.
const (
	maxCauseQueries = 5000
	maxCauseEdges   = 20_000 // per query
	// maxDepthToRepair is how far upstream a search looks for repaired work, through nodes that have run.
	maxDepthToRepair = 20
)

// nodeEvent is an event that a node can wait for. A node's cause is the last such event.
// The zero value means the start of the run.
type nodeEvent struct {
	node int32
	// at is when the node finished, or when it added the waiting node with AddNow. If isStart is set, the node is a
	// batch, and at is when it started.
	at      time.Time
	isStart bool
	// skippedAt is when the last skipped node in between finished. It is later than at if a hold has delayed the skip.
	skippedAt time.Time
	// isTimeUnknown is set if a repair has overwritten the time of the event.
	isTimeUnknown bool
}

// keepLater replaces the event if another one is later.
func (c *nodeEvent) keepLater(other nodeEvent) {
	if c.node == 0 || other.at.After(c.at) {
		c.node, c.at, c.isStart = other.node, other.at, other.isStart
	}
	c.skippedAt = laterOf(c.skippedAt, other.skippedAt)
	c.isTimeUnknown = c.isTimeUnknown || other.isTimeUnknown
}

// timedNode is a job or batch as a causeFinder sees it.
type timedNode struct {
	db.NodeTimesRow
	parents          []int32
	areParentsLoaded bool
	needsSuccesses   bool        // the loaded edges into it are satisfied only by successes
	revertedEnds     []time.Time // when it had finished before repairs
}

// lastEndUntil returns the last time, not after a given one, at which the node finished. It is zero if none is recorded.
func (n *timedNode) lastEndUntil(until time.Time) (last time.Time) {
	for _, end := range append(slices.Clip(n.revertedEnds), n.FinishedAt.Time) {
		if !end.After(until) {
			last = laterOf(last, end)
		}
	}
	return last
}

func (n *timedNode) wasPassedOverAt(end time.Time) bool {
	return n.IsPassedOver && end.Equal(n.FinishedAt.Time)
}

// readyBy returns a time by which a job was ready, or a batch had started. It is not after until.
func (n *timedNode) readyBy(until time.Time) time.Time {
	bounds := []time.Time{n.RunAt.Time, n.FinishedAt.Time, until}
	if n.IsBatch {
		bounds[0] = n.StartedAt.Time
	}
	return slices.MinFunc(slices.DeleteFunc(bounds, time.Time.IsZero), time.Time.Compare)
}

func (n *timedNode) finishedBefore(at time.Time) bool {
	return n.FinishedAt.Valid && n.FinishedAt.Time.Before(at)
}

// causeFinder finds what the nodes of one run have waited for. See "What a node waited for" in DESIGN.md.
type causeFinder struct {
	q       *db.Queries
	id      uid.Workflow
	run     *heddlev1.Workflow
	now     time.Time
	repairs []time.Time // in ascending order
	// additions are in the order of their nodes. They are needed only to find the jobs that have added nodes.
	additions []db.AdditionsRow
	nodes     map[int32]*timedNode // nil for a node that does not exist
	queries   int
}

func (v *Views) newCauseFinder(ctx context.Context, id uid.Workflow, run *heddlev1.Workflow, now time.Time) (*causeFinder, error) {
	f := &causeFinder{q: v.readDB, id: id, run: run, now: now, nodes: map[int32]*timedNode{0: nil}}
	if run.GetLastRepair() == nil {
		return f, nil
	}
	times, err := v.readDB.RepairTimes(ctx, db.RepairTimesParams{ID: id, MaxRows: v.thresholds.RepairEntries})
	for _, at := range times {
		f.repairs = append(f.repairs, at.Time)
	}
	slices.SortFunc(f.repairs, time.Time.Compare)
	return f, err
}

// isExhausted reports whether searches now stop early, so that their results are unreliable.
func (f *causeFinder) isExhausted() bool { return f.queries >= maxCauseQueries }

// repairsUntil returns the times of the repairs that are not after a time.
func (f *causeFinder) repairsUntil(at time.Time) []time.Time {
	return f.repairs[:sort.Search(len(f.repairs), func(i int) bool { return f.repairs[i].After(at) })]
}

// additionOf returns the addition in which a job added a node. It is the zero value for any other node.
func (f *causeFinder) additionOf(node int32) db.AdditionsRow {
	next := sort.Search(len(f.additions), func(i int) bool { return f.additions[i].FirstNode > node })
	if next == 0 || node >= f.additions[next-1].FirstNode+f.additions[next-1].Nodes {
		return db.AdditionsRow{}
	}
	return f.additions[next-1]
}

// load reads those nodes that it has not read yet.
func (f *causeFinder) load(ctx context.Context, nodes ...int32) error {
	var missing []int32
	for _, node := range nodes {
		if _, isKnown := f.nodes[node]; !isKnown {
			f.nodes[node] = nil
			missing = append(missing, node)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	f.queries++
	rows, err := f.q.NodeTimes(ctx, db.NodeTimesParams{ID: f.id, Nodes: missing})
	var reset []int32
	for _, row := range rows {
		f.nodes[row.Node] = &timedNode{NodeTimesRow: row}
		if row.WasReset && !row.IsBatch {
			reset = append(reset, row.Node)
		}
	}
	if err != nil || len(reset) == 0 {
		return err
	}
	ends, err := f.q.RevertedEnds(ctx, db.RevertedEndsParams{ID: f.id, Nodes: reset})
	for _, end := range ends {
		f.nodes[end.Node].revertedEnds = append(f.nodes[end.Node].revertedEnds, end.FinishedAt.Time)
	}
	return err
}

// loadWithUpstream reads some nodes, and what directly precedes them: their parents, batches and producers.
func (f *causeFinder) loadWithUpstream(ctx context.Context, nodes ...int32) error {
	if err := f.load(ctx, nodes...); err != nil {
		return err
	}
	if err := f.loadParents(ctx, nodes); err != nil {
		return err
	}
	var upstream []int32
	for _, node := range nodes {
		if n := f.nodes[node]; n != nil {
			upstream = append(append(upstream, n.parents...), n.ReleasedBy, n.Batch, f.additionOf(node).ByNode)
		}
	}
	return f.load(ctx, upstream...)
}

// loadParents reads the edges into those nodes for which ReleasedBy may not tell the whole story. If there are too many
// edges, it leaves the later nodes for another call.
func (f *causeFinder) loadParents(ctx context.Context, nodes []int32) error {
	jobs := f.run.GetJobs()
	isUneventful := f.run.GetLastRepair() == nil && jobs.GetFailed()+jobs.GetCancelled()+jobs.GetSkipped() == 0
	children := slices.DeleteFunc(slices.Clone(nodes), func(node int32) bool {
		n := f.nodes[node]
		if n == nil || n.areParentsLoaded {
			return true
		}
		// A join does not need all its parents, so one that finished last may be irrelevant.
		isDecidedJoin := n.IsJoin && (n.ReleasedBy != 0 || !n.WasReset)
		return !n.IsPassedOver && (isUneventful || isDecidedJoin)
	})
	if len(children) == 0 {
		return nil
	}
	f.queries++
	edges, err := f.q.EdgesUp(ctx, db.EdgesUpParams{WorkflowID: f.id, Nodes: children, MaxRows: maxCauseEdges})
	for _, edge := range edges {
		child := f.nodes[edge.Child]
		child.needsSuccesses = (child.needsSuccesses || len(child.parents) == 0) && dag.Outcome(edge.OnSet) == dag.Succeeded
		child.parents = append(child.parents, edge.Parent)
	}
	for _, child := range children {
		f.nodes[child].areParentsLoaded = len(edges) < maxCauseEdges || child <= edges[len(edges)-1].Child
	}
	return err
}

// causeOfStart returns what a job waited for before it became ready, or a batch before it started. If the node has been
// reset, until selects the execution.
func (f *causeFinder) causeOfStart(ctx context.Context, n *timedNode, until time.Time) (nodeEvent, error) {
	search := causeSearch{causeFinder: f, until: n.readyBy(until), start: n}
	if repairs := f.repairsUntil(search.until); len(repairs) > 0 {
		search.repairedAt = repairs[len(repairs)-1]
	}
	return search.run(ctx)
}

// causeOfCompletion returns what a batch waited for last before it finished at a time. Its members lie between the nodes
// lo and hi. For a batch without members, it returns the zero value.
func (f *causeFinder) causeOfCompletion(ctx context.Context, batch, lo, hi int32, finishedAt time.Time) (nodeEvent, error) {
	search := causeSearch{causeFinder: f, until: finishedAt}
	params := db.LastFinishedMemberParams{ID: f.id, Batch: batch, Lo: lo, Hi: hi, Until: tables.TimeParam(finishedAt)}
	for _, params.WithPassedOver = range []bool{true, false} {
		f.queries++
		last, err := f.q.LastFinishedMember(ctx, params)
		if err == nil {
			err = f.load(ctx, last...)
		}
		if err != nil {
			return nodeEvent{}, err
		}
		if len(last) == 0 {
			break
		}
		member := f.nodes[last[0]]
		if end := member.lastEndUntil(finishedAt); !member.wasPassedOverAt(end) {
			search.found = nodeEvent{node: member.Node, at: end}
			break
		}
		search.start = member
	}
	if search.start == nil {
		return search.found, nil
	}
	return search.run(ctx)
}

// causeSearch is one breadth-first search upstream from a node, for the latest event until a given time.
type causeSearch struct {
	*causeFinder
	start *timedNode
	until time.Time
	// repairedAt is the latest repair until then. The search continues through the nodes that had finished before it,
	// because the start node has waited for any repaired work upstream of them.
	repairedAt time.Time
	found      nodeEvent
	next       []int32
	depth      int
	// hasRun has the visited nodes. It is true for those that the search crosses only because of the repair.
	hasRun map[int32]bool
}

func (s *causeSearch) run(ctx context.Context) (nodeEvent, error) {
	s.hasRun = map[int32]bool{}
	s.continueAt(s.start, false)
	for len(s.next) > 0 && !s.isExhausted() {
		level := s.next
		s.next = nil
		s.depth++
		if err := s.loadWithUpstream(ctx, level...); err != nil {
			return nodeEvent{}, err
		}
		for _, node := range level {
			n := s.nodes[node]
			s.considerParents(n)
			s.considerProducer(n)
			if err := s.considerBatch(ctx, n); err != nil {
				return nodeEvent{}, err
			}
		}
	}
	return s.found, nil
}

func (s *causeSearch) continueAt(n *timedNode, hasRun bool) {
	if _, isVisited := s.hasRun[n.Node]; !isVisited && (!hasRun || s.depth <= maxDepthToRepair) {
		s.hasRun[n.Node] = hasRun
		s.next = append(s.next, n.Node)
	}
}

func (s *causeSearch) considerParents(n *timedNode) {
	for _, node := range append(slices.Clip(n.parents), n.ReleasedBy) {
		parent := s.nodes[node]
		if parent == nil {
			continue
		}
		end := parent.lastEndUntil(s.until)
		isReleaser := node == n.ReleasedBy && !s.hasRun[n.Node]
		switch {
		case parent.wasPassedOverAt(end):
			s.found.skippedAt = laterOf(s.found.skippedAt, end)
			s.continueAt(parent, false)
		case !end.IsZero():
			s.found.keepLater(nodeEvent{node: node, at: end})
			if end.Before(s.repairedAt) {
				s.continueAt(parent, true)
			}
		case parent.WasReset && parent.Route > 0: // an earlier end of a job is recorded unless it was a skip
			s.found.isTimeUnknown = s.found.isTimeUnknown || isReleaser
			s.continueAt(parent, false)
		case isReleaser:
			s.found.keepLater(nodeEvent{node: node, at: s.until, isTimeUnknown: true})
		}
	}
}

// considerProducer considers the job that added a node. If the node's batch is part of the same addition, that batch leads to the job.
func (s *causeSearch) considerProducer(n *timedNode) {
	added := s.additionOf(n.Node)
	producer := s.nodes[added.ByNode]
	if producer == nil || n.Batch >= added.FirstNode {
		return
	}
	at := added.AddedAt.Time
	if !added.AtOnce {
		at = producer.lastEndUntil(cmp.Or(at, s.now))
	}
	s.found.keepLater(nodeEvent{node: producer.Node, at: cmp.Or(at, s.until)}) // an earlier release has not recorded the time
	if !s.repairedAt.IsZero() {                                                // added nodes wait for repairs upstream of their producer
		s.continueAt(producer, true)
	}
}

func (s *causeSearch) considerBatch(ctx context.Context, n *timedNode) error {
	batch := s.nodes[n.Batch]
	if batch == nil {
		return nil
	}
	if !batch.StartedAt.Valid {
		s.continueAt(batch, false)
		return nil
	}
	start := nodeEvent{node: batch.Node, at: batch.StartedAt.Time}
	wasReopened := batch.WasReset && slices.ContainsFunc(s.repairs, start.at.Equal)
	if wasReopened || start.at.Before(s.repairedAt) {
		s.continueAt(batch, true)
	}
	if releaser := s.nodes[n.ReleasedBy]; s.hasRun[n.Node] || (releaser != nil && !releaser.IsPassedOver) {
		return nil
	}
	var err error
	if wasReopened { // that has overwritten its start time, so it gets the time of its own cause
		start, err = s.causeOfStart(ctx, batch, s.until)
	}
	start.node, start.isStart = batch.Node, true
	if !start.isTimeUnknown || s.found.node == 0 {
		s.found.keepLater(start)
	}
	return err
}
