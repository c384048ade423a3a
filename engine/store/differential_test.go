package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/dagtest"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/rules/conflict"
	"github.com/heddle-io/heddle/internal/uid"
)

// twin drives one graph through the database and through the rules in memory,
// which must agree on every row after every event (I1 to I4).
type twin struct {
	t     *rapid.T
	s     *opened
	reign model.Reign
	id    uid.Workflow
	sim   *dagtest.Sim
	held  map[dag.ID]model.Finish // jobs under a lease, as granted
	past  []model.Finish          // ends that were written
	log   []string
	// added has the nodes that each job has returned, until they count as replaced.
	added    map[dag.ID][]dag.ID
	replaced []dag.ID
	// hadAttempt has the jobs that have reported anything but a snooze.
	hadAttempt map[dag.ID]bool
}

func TestDifferential(t *testing.T) {
	s := openStore(t)
	reign := newReign(t, s)
	for _, c := range []struct {
		limit, chunk int32
		nodes        int
	}{{0, 2, 12}, {2, 2, 12}, {1, 9, 30}} {
		t.Run(fmt.Sprintf("cascades from %d on by %d", c.limit, c.chunk), func(t *testing.T) {
			s.shrinkWrites(c.limit, c.chunk)
			check(t, func(rt *rapid.T) { runTwin(rt, s, reign, c.nodes) })
		})
	}
}

func runTwin(rt *rapid.T, s *opened, reign model.Reign, nodes int) {
	intn := func(n int) int { return rapid.IntRange(0, n-1).Draw(rt, "n") }
	shape := dagtest.Shape{Nodes: nodes, Edges: nodes + 2, Waits: true, Races: true}
	if intn(2) == 0 {
		shape.Edges = nodes / 3 // with more, few members are ready at once
		shape.Producers, shape.FailFast, shape.Concurrency = true, true, true
	} else if intn(2) == 0 {
		shape.Edges = 2 // most members are then independent
	}
	g := dagtest.Random(intn, shape)
	sortEdges(&g)
	sim, err := dagtest.New(&g, s.thresholds.CascadeLimit)
	if err != nil {
		rt.Fatalf("simulate: %v", err)
	}
	tw := &twin{t: rt, s: s, reign: reign, id: newID(), sim: sim, held: map[dag.ID]model.Finish{}, added: map[dag.ID][]dag.ID{}}
	tw.hadAttempt = map[dag.ID]bool{}
	sim.HadAttempt = func(id dag.ID) bool { return tw.hadAttempt[id] }
	out := s.Submit(context.Background(), []model.Submission{submissionOf(tw.id, &g)})
	if out[0].Err != nil {
		rt.Fatalf("submit %+v: %v", g, out[0].Err)
	}
	tw.compare("submit")
	// The store never forgets what it has read ahead here, so its hops assume rows that other events have changed.
	restoreMemory := func() {}
	for range 5 + intn(25) {
		if s.hops.runs[tw.id] != nil {
			restoreMemory = saveHopMemory(s, tw.id)
		}
		restoreMemory()
		tw.event(intn)
	}
	for len(sim.Cascades()) > 0 {
		tw.step(false)
	}
}

// sortEdges puts edges in the order in which their index has them: while a
// start goes down a batch in chunks, it decides whether a member whose last
// parent ends in the same event is released at once or by its chunk.
func sortEdges(g *dag.Graph) {
	slices.SortFunc(g.Edges, func(a, b dag.Edge) int {
		return cmp.Or(cmp.Compare(a.Parent, b.Parent), cmp.Compare(a.Child, b.Child))
	})
}

// event draws one event and has both sides take it.
func (tw *twin) event(intn func(int) int) {
	node := dag.ID(intn(len(tw.sim.Nodes())))
	switch intn(20) {
	case 17:
		tw.command(dag.Event{Kind: dag.Retry}, func(ctx context.Context) error {
			_, _, err := tw.s.Retry(ctx, tw.reign, tw.id, model.Retry{IncludeOmitted: true, Despite: despiteAll}, leasesOf(tw.leased()...))
			return err
		})
	case 18:
		tw.endTimer()
	case 14, 15:
		only := intn(2) == 0
		tw.command(dag.Event{Kind: dag.Rerun, Node: node, Only: only}, func(ctx context.Context) error {
			_, _, err := tw.s.Rerun(ctx, tw.reign, tw.id, model.Rerun{Nodes: []dag.ID{node}, Only: only}, leasesOf(tw.leased()...))
			return err
		})
	case 0, 1, 2:
		for _, id := range tw.sim.Ready() {
			if intn(3) > 0 && !tw.sim.Node(id).Wait { // no worker ever holds a wait
				tw.start(id)
			}
		}
	case 3, 4, 5:
		tw.report(intn)
	case 6:
		force := intn(2) == 0
		tw.command(dag.Event{Kind: dag.Cancel, Node: node, Force: force}, func(ctx context.Context) error {
			_, err := tw.s.Cancel(ctx, tw.reign, tw.id, node, force, leasesOf(tw.leased()...))
			return err
		})
	case 7:
		downstream := intn(2) == 0
		tw.command(dag.Event{Kind: dag.Retry, Node: node, Downstream: downstream}, func(ctx context.Context) error {
			_, _, err := tw.s.Retry(ctx, tw.reign, tw.id, model.Retry{Nodes: []dag.ID{node}, Downstream: downstream, IncludeOmitted: true, Despite: despiteAll}, leasesOf(tw.leased()...))
			return err
		})
	case 19:
		if !tw.sim.Node(node).IsBatch {
			tw.command(dag.Event{Kind: dag.Dismiss, Node: node, Outcome: dag.Skipped}, func(ctx context.Context) error {
				_, _, err := tw.s.Dismiss(ctx, tw.reign, tw.id, model.Dismissal{Node: node, Skip: true, Despite: despiteAll}, leasesOf(tw.leased()...))
				return err
			})
		}
	case 8:
		tw.command(dag.Event{Kind: dag.Dismiss, Node: node}, func(ctx context.Context) error {
			_, _, err := tw.s.Dismiss(ctx, tw.reign, tw.id, model.Dismissal{Node: node, Result: []byte("1"), Despite: despiteAll}, leasesOf(tw.leased()...))
			return err
		})
	case 9:
		if intn(2) == 0 && !tw.sim.Node(node).HasFailuresWithoutHold() { // the store accepts that without asking the rules
			tw.command(dag.Event{Kind: dag.GiveUp, Node: node}, func(ctx context.Context) error {
				_, err := tw.s.GiveUp(ctx, tw.reign, tw.id, node)
				return err
			})
		} else {
			tw.command(dag.Event{Kind: dag.Seal, Node: node}, func(ctx context.Context) error {
				_, err := tw.s.Seal(ctx, tw.reign, tw.id, node)
				return err
			})
		}
	case 10:
		g := tw.appended(intn, node)
		first := dag.ID(len(tw.sim.Nodes()))
		nodes, edges, simErr := g.Grow(dag.Into{Batch: node, First: first}, dag.Limits{})
		if simErr == nil {
			_, simErr = tw.sim.Apply(dag.Event{Kind: dag.Append, Node: node, New: nodes, Edges: edges})
		}
		got, _, _, _, err := tw.s.Append(context.Background(), AppendRequest{ID: tw.id, Batch: node, Chunk: *chunkOf(&g)})
		tw.agree("append", simErr, err)
		if err == nil && got != first {
			tw.t.Fatalf("appended from %d on, want %d", got, first)
		}
	case 12, 13:
		tw.command(dag.Event{Kind: dag.LeaveOut, Node: node}, func(ctx context.Context) error {
			_, _, err := tw.s.LeaveOut(ctx, tw.reign, tw.id, model.LeaveOut{Jobs: []dag.ID{node}, Reason: "gone"}, leasesOf(tw.leased()...))
			return err
		})
	case 11, 16:
		if len(tw.sim.Cascades()) > 0 {
			tw.step(intn(2) == 0)
		}
	}
}

// endTimer ends a released wait through a flush, as the leader ends a sleep.
func (tw *twin) endTimer() {
	ready := tw.sim.Ready()
	if i := slices.IndexFunc(ready, func(id dag.ID) bool { return tw.sim.Node(id).Wait }); i >= 0 {
		event := dag.Event{Kind: dag.Report, Node: ready[i], Outcome: dag.Succeeded}
		tw.command(event, func(ctx context.Context) error {
			return (&storeEngine{ctx: ctx, s: tw.s, reign: tw.reign, id: tw.id}).report(event)
		})
	}
}

// compareBlockers returns an error unless the table waiters has exactly the waiters of a simulation.
func compareBlockers(s *opened, id uid.Workflow, sim *dagtest.Sim) error {
	var got, want []int32
	for _, n := range sim.Nodes() {
		if n.AwaitsUpstream {
			want = append(want, int32(n.ID), int32(sim.Blocker(n.ID)))
		}
	}
	const pairs = `SELECT array_agg(ARRAY[node, blocker] ORDER BY node) FROM waiters WHERE workflow_id = $1`
	if err := s.mainPool.QueryRow(context.Background(), pairs, id).Scan(&got); err != nil {
		return err
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("the pairs of waiter and blocker are %v, want %v", got, want)
	}
	return nil
}

// appended draws a small graph for a batch, with parents that exist.
func (tw *twin) appended(intn func(int) int, batch dag.ID) dag.Graph {
	g := dagtest.Random(intn, dagtest.Shape{Nodes: 3, Edges: 2})
	for i := range g.Nodes {
		if g.Nodes[i].Batch == dag.Root {
			g.Nodes[i].Batch = batch
		} else {
			g.Nodes[i].Batch = -g.Nodes[i].Batch
		}
	}
	for i := range g.Edges {
		g.Edges[i].Parent, g.Edges[i].Child = -g.Edges[i].Parent, -g.Edges[i].Child
	}
	if intn(2) == 0 {
		parent := dag.ID(intn(len(tw.sim.Nodes())))
		g.Edges = append(g.Edges, dag.Edge{Parent: parent, Child: -1, On: dag.Outcome(1 + intn(15))})
		g.Nodes[0].Join = 0
	}
	slices.SortFunc(g.Edges, func(a, b dag.Edge) int {
		return cmp.Or(cmp.Compare(-a.Parent, -b.Parent), cmp.Compare(-a.Child, -b.Child))
	})
	return g
}

func (tw *twin) leased() []int32 {
	var nodes []int32
	for id := range tw.held {
		nodes = append(nodes, int32(id))
	}
	return nodes
}

// start leases a job, as a grant does: from its row.
func (tw *twin) start(id dag.ID) {
	if err := tw.sim.Start(id); err != nil {
		tw.t.Fatal(err)
	}
	f := model.Finish{Job: uid.Job{Workflow: tw.id, Node: int32(id)}, Worker: "w"}
	row := tw.s.mainPool.QueryRow(context.Background(), `SELECT turn, coalesce(batch, -1), coalesce(flags, 0) FROM jobs WHERE workflow_id = $1 AND node = $2 AND state = 1`, tw.id, int32(id))
	if err := row.Scan(&f.Turn, &f.Batch, &f.Flags); err != nil {
		tw.t.Fatalf("the row of job %d: %v", id, err)
	}
	tw.held[id] = f
	tw.log = append(tw.log, fmt.Sprintf("start %d", id))
}

// report ends some of the leases in one flush, perhaps with an old end or two
// among them.
func (tw *twin) report(intn func(int) int) {
	var items []model.Finish
	var reports, thens []dag.Event
	var want []bool // refused
	var retried, ended []dag.ID
	ids := tw.leased()
	slices.Sort(ids)
	next := dag.ID(len(tw.sim.Nodes()))
	// Returned graphs that the rules refuse change nothing: one at a time.
	returned := false
	for _, node := range ids {
		if intn(3) == 0 {
			continue
		}
		id := dag.ID(node)
		f := tw.held[id]
		n := tw.sim.Node(id)
		refused := false
		switch what := intn(11); {
		case what == 10:
			f.Ending = model.EndSkipped
			reports = append(reports, dag.Event{Kind: dag.Report, Node: id, Outcome: dag.Skipped})
		case what < 4:
			f.Ending = model.EndSucceeded
			reports = append(reports, dag.Event{Kind: dag.Report, Node: id, Outcome: dag.Succeeded})
		case what < 6:
			f.Ending = model.EndFailed
			reports = append(reports, dag.Event{Kind: dag.Report, Node: id, Outcome: dag.Failed})
		case what == 6:
			f.Ending = model.EndCancelled
			reports = append(reports, dag.Event{Kind: dag.Report, Node: id, Outcome: dag.Cancelled})
		case what == 7 && !returned && !n.Replaced:
			returned = true
			f.Ending = model.EndSucceeded
			g := tw.appended(intn, n.Batch)
			f.Then = chunkOf(&g)
			nodes, edges, err := g.Grow(dag.Into{Batch: n.Batch, First: next}, dag.Limits{})
			events := []dag.Event{
				dag.AddedBy(n, true, nodes, edges),
				{Kind: dag.Report, Node: id, Outcome: dag.Succeeded},
			}
			if err == nil {
				_, err = tw.sim.Decide(events...)
			}
			refused = err != nil
			if !refused {
				thens = append(thens, events...)
				for i := range nodes {
					tw.added[id] = append(tw.added[id], next+dag.ID(i))
				}
			}
		default:
			f.Ending, f.WillRetry = model.EndFailed, true
			if what == 9 {
				f.Ending = model.EndSnoozed
			}
			if n.Cancelled || n.Stopped || n.Replaced {
				reports = append(reports, dag.Event{Kind: dag.Report, Node: id, Outcome: dag.Cancelled})
			} else {
				retried = append(retried, id)
			}
		}
		items = append(items, f)
		want = append(want, refused)
		if !refused {
			ended = append(ended, id)
			tw.hadAttempt[id] = tw.hadAttempt[id] || !f.Ending.Uncounted()
		}
	}
	if len(items) == 0 {
		return
	}
	// A row that was told to cancel is found out only when its update finds
	// nothing: those ends are written after the others.
	slices.SortStableFunc(reports, func(a, b dag.Event) int { return tw.late(items, a) - tw.late(items, b) })
	tw.simulate(reports, thens, items)
	if len(thens) > 0 && len(tw.sim.Nodes()) > int(next) {
		tw.sim.NoteAddition(thens[1].Node, next)
	}
	for _, id := range retried {
		tw.sim.Stop(id)
	}
	answers, _, err := tw.s.Flush(context.Background(), tw.reign, items)
	if err != nil {
		tw.t.Fatalf("flush %+v after %v: %v", items, tw.log, err)
	}
	for i, a := range answers {
		if a.Stale || (a.Err != nil) != want[i] {
			tw.t.Fatalf("item %+v: answered %+v, refused should be %v; after %v", items[i], a, want[i], tw.log)
		}
	}
	for _, id := range ended {
		delete(tw.held, id)
	}
	tw.log = append(tw.log, fmt.Sprintf("flush %+v", items))
	for i, f := range items {
		if !want[i] {
			tw.past = append(tw.past, f)
		}
	}
	tw.compare("flush")
	tw.repeat(items, want)
}

// late tells whether an end is written by a second transaction of its flush.
func (tw *twin) late(items []model.Finish, e dag.Event) int {
	for _, f := range items {
		if dag.ID(f.Job.Node) == e.Node && f.WillRetry {
			return 1
		}
	}
	return 0
}

// simulate applies the reports as the flush does: in one decision, the returned
// graph last, and the late ones in one of their own.
func (tw *twin) simulate(reports, thens []dag.Event, items []model.Finish) {
	k := slices.IndexFunc(reports, func(e dag.Event) bool { return tw.late(items, e) == 1 })
	if k < 0 {
		k = len(reports)
	}
	for _, events := range [][]dag.Event{append(slices.Clone(reports[:k]), thens...), reports[k:]} {
		if len(events) == 0 {
			continue
		}
		if _, err := tw.sim.Apply(events...); err != nil {
			tw.t.Fatalf("simulate %+v: %v", events, err)
		}
	}
}

// repeat sends a flush once more, as after a commit in doubt: all of it is
// answered as done and nothing changes.
func (tw *twin) repeat(items []model.Finish, refused []bool) {
	var again []model.Finish
	for i := range items {
		if !refused[i] {
			again = append(again, items[i])
		}
	}
	answers, eff, err := tw.s.Flush(context.Background(), tw.reign, again)
	if err != nil {
		tw.t.Fatalf("repeated flush: %v", err)
	}
	for i, a := range answers {
		if a != (model.Flushed{}) {
			tw.t.Fatalf("repeated flush of %+v: answered %+v; after %v", again[i], a, tw.log)
		}
	}
	if len(eff.Ready)+len(eff.Gone)+len(eff.CancelRequests) > 0 {
		tw.t.Fatalf("repeated flush: %+v", eff)
	}
	tw.compare("repeated flush")
}

func (tw *twin) command(e dag.Event, run func(context.Context) error) {
	storeErr := run(context.Background())
	if errors.Is(storeErr, model.ErrBeingUpdated) && len(tw.sim.Cascades()) > 0 {
		tw.compare(fmt.Sprintf("%+v, which has to wait", e))
		return
	}
	if conflictOf(storeErr) == conflict.BranchContinues {
		if decision, err := tw.sim.Decide(e); err != nil || len(decision.Started.Nodes) == 0 {
			tw.t.Fatalf("%+v: the store says %v, but the rules see no failure branch: %v; after %v", e, storeErr, err, tw.log)
		}
		tw.compare(fmt.Sprintf("%+v, which is refused", e))
		return
	}
	before := slices.Clone(tw.sim.Nodes())
	events := []dag.Event{e}
	added, replaced := maps.Clone(tw.added), slices.Clone(tw.replaced)
	if decision, err := tw.sim.Decide(e); err == nil && (e.Downstream || e.Kind == dag.Rerun) {
		tw.replaceAdditions(decision, before)
		events = tw.withReplaced(e)
	}
	decision, simErr := tw.sim.Apply(events...)
	tw.replaceAdditions(decision, before)
	if simErr != nil {
		tw.added, tw.replaced = added, replaced
	}
	tw.agree(fmt.Sprintf("%+v", e), simErr, storeErr)
}

// withReplaced completes a rerun, or a retry with downstream, so that it drops the nodes that are replaced.
func (tw *twin) withReplaced(e dag.Event) []dag.Event {
	listed := slices.Sorted(slices.Values(tw.replaced))
	isUnderWay := func(id dag.ID) bool {
		n := tw.sim.Node(id)
		return !n.IsBatch && !n.Wait && n.State == dag.Released
	}
	takesBack := e.Kind == dag.Rerun && slices.ContainsFunc(listed, isUnderWay) && !slices.ContainsFunc(listed, func(id dag.ID) bool { return tw.sim.Node(id).Running })
	if limit := tw.s.thresholds.CascadeLimit; limit > 0 && len(listed) > int(limit) && !takesBack {
		listed, e.WithReplaced = tw.sim.SplitReplaced(listed)
	}
	if e.Kind == dag.Rerun || len(tw.replaced) == 0 {
		e.Replaced = listed
		return []dag.Event{e}
	}
	return []dag.Event{e, {Kind: dag.Drop, Members: listed, WithReplaced: e.WithReplaced}}
}

// replaceAdditions finds the jobs whose inputs a decision changes, and marks the nodes that they returned as replaced.
func (tw *twin) replaceAdditions(decision dag.Decision, before []dag.Node) {
	for _, change := range decision.Changes {
		if change.OtherInputs(&before[change.Node.ID]) {
			tw.replaceAdditionsOf(change.Node.ID)
		}
	}
}

func (tw *twin) replaceAdditionsOf(job dag.ID) {
	nodes := tw.added[job]
	delete(tw.added, job)
	tw.replaced = append(tw.replaced, nodes...)
	for _, node := range nodes {
		tw.replaceAdditionsOf(node)
	}
}

// agree checks that both sides refused or both did not, and compares.
func (tw *twin) agree(what string, simErr, err error) {
	tw.log = append(tw.log, what)
	if (simErr == nil) != (err == nil) {
		tw.t.Fatalf("%s: the rules say %v, the store says %v; after %v", what, simErr, err, tw.log)
	}
	if err != nil && !isCallersFault(err) {
		tw.t.Fatalf("%s: %v", what, err)
	}
	tw.compare(what)
}

// step goes on with the oldest cascade, or also with those behind it that fit into
// the step. Other runs in the same database leave theirs, so it is the oldest of
// this graph.
func (tw *twin) step(alone bool) {
	var nodes []int32
	for _, id := range tw.sim.Cascades() {
		nodes = append(nodes, int32(id))
	}
	needsReset := func(id int32) bool { n := tw.sim.Node(dag.ID(id)); return n.NeedsResetStep() }
	switch firstReset := slices.IndexFunc(nodes, needsReset); {
	case firstReset == 0: // the two sides cut its chunks differently, so it is done in one
		nodes = nodes[:1]
		defer func(chunk int32) { tw.s.thresholds.CascadeChunk = chunk }(tw.s.thresholds.CascadeChunk)
		tw.s.thresholds.CascadeChunk = 1000
	case alone:
		nodes = nodes[:1]
	case firstReset > 0:
		nodes = nodes[:firstReset]
	}
	_, stepped, err := tw.s.advanceCascadesOf(context.Background(), tw.reign, tw.id, nodes, func(uid.Workflow) (Leases, error) { return leasesOf(tw.leased()...), nil })
	if err != nil {
		tw.t.Fatalf("step: %v", err)
	}
	if len(stepped) == 0 || stepped[0] != dag.ID(nodes[0]) {
		tw.t.Fatalf("of the cascades %v a step has taken %v", nodes, stepped)
	}
	// The steps of one transaction are one decision, so they share the limit on how far it descends into batches.
	var events []dag.Event
	for _, node := range stepped {
		events = append(events, tw.sim.NextStep(slices.Index(tw.sim.Cascades(), node), int(tw.s.thresholds.CascadeChunk)))
	}
	if _, err := tw.sim.Apply(events...); err != nil {
		tw.t.Fatal(err)
	}
	tw.log = append(tw.log, fmt.Sprintf("step %d of %d", stepped, nodes))
	tw.compare("step")
}

// compare checks every row against the simulation.
func (tw *twin) compare(after string) {
	got, err := readGraph(tw.s, tw.id)
	if err != nil {
		tw.t.Fatalf("read back after %s: %v", after, err)
	}
	want := tw.sim.Nodes()
	for i := range want {
		w := normal(want[i])
		g, ok := got[dag.ID(i)]
		g = normal(g)
		if !ok || g != w {
			tw.t.Fatalf("node %d after %s (found %v):\n got %+v\nwant %+v\nevents %v", i, after, ok, g, w, tw.log)
		}
	}
	if len(got) != len(want) {
		tw.t.Fatalf("%d rows of %d nodes after %s", len(got), len(want), after)
	}
	if err := compareBlockers(tw.s, tw.id, tw.sim); err != nil {
		tw.t.Fatalf("%v after %s; events %v", err, after, tw.log)
	}
	since := map[dag.ID]time.Time{}
	rows, _ := tw.s.mainPool.Query(context.Background(), `SELECT node, created_at FROM cascades WHERE workflow_id = $1`, tw.id)
	for rows.Next() {
		var id int32
		var at time.Time
		if err := rows.Scan(&id, &at); err != nil {
			tw.t.Fatal(err)
		}
		since[dag.ID(id)] = at
	}
	// Those that one transaction has begun are equally old.
	cascades := tw.sim.Cascades()
	agree := len(since) == len(cascades)
	for i, id := range cascades {
		at, there := since[id]
		agree = agree && there && (i == 0 || !at.Before(since[cascades[i-1]]))
	}
	if !agree {
		tw.t.Fatalf("cascades %v, want %v after %s; events %v", since, cascades, after, tw.log)
	}
}

// normal leaves out what no row keeps: leases, and the counters of nodes that
// are not blocked; and which parent would have released a node that never was.
func normal(n dag.Node) dag.Node {
	n.Running = false
	if n.State != dag.Blocked {
		n.Need, n.Slack = 0, 0
	}
	if n.State == dag.Ended && !n.Released {
		n.ReleasedBy = 0
	}
	if !n.IsBatch || n.ID == dag.Root {
		n.Lo, n.Hi = 0, 0
	}
	return n
}

// readGraph reads all rows of a graph back as nodes.
func readGraph(s *opened, id uid.Workflow) (map[dag.ID]dag.Node, error) {
	ctx := context.Background()
	tx, err := s.urgentPool.Begin(ctx)
	if err != nil {
		return nil, err
	}
	defer tx.Rollback(ctx)
	w := joinTx(tx)
	graphs := &graphSet{byID: map[uid.Workflow]*graph{}}
	graphs.queueLocks(w, []uid.Workflow{id})
	var twice error
	seen := map[dag.ID]bool{}
	put := func(r db.NodeView) {
		node := graphs.get(id).putNode(r)
		if seen[node] {
			twice = fmt.Errorf("node %d has two rows", node)
		}
		seen[node] = true
	}
	var numbers []int32
	var ids []uid.Workflow
	for i := range int32(200) {
		numbers, ids = append(numbers, i), append(ids, id)
	}
	queueQuery(w, db.NodesByNumberQuery, ids, numbers).forEach(put)
	if err := errors.Join(w.send(ctx), twice); err != nil {
		return nil, err
	}
	nodes := map[dag.ID]dag.Node{}
	for node, row := range graphs.get(id).rows {
		nodes[node] = row.before
	}
	return nodes, nil
}
