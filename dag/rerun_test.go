package dag_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/dagtest"
)

// Graphs with few edges have many independent members, which are reset in steps.
var (
	sparse         = dagtest.Shape{Nodes: 12, Edges: 3, Waits: true}
	sparseStopping = dagtest.Shape{Nodes: 12, Edges: 3, Producers: true, Concurrency: true, FailFast: true}
)

// eventOrRerun is randomEvent with reruns, and with more retries.
func eventOrRerun(intn intn, sim *dagtest.Sim) (event dag.Event, start dag.ID) {
	switch intn(8) {
	case 0:
		event = dag.Event{Kind: dag.Rerun, Node: dag.ID(intn(len(sim.Nodes())))}
		for intn(3) == 0 {
			event.Members = append(event.Members, dag.ID(intn(len(sim.Nodes()))))
		}
		return event, 0
	case 1:
		return dag.Event{Kind: dag.Retry, Node: dag.Root, Downstream: intn(3) == 0}, 0
	}
	return randomEvent(intn, sim)
}

func rerunFollowsModel(intn intn) error {
	return followsModelIn(intn, oneOf(intn, full, sparse, racing, stopping, everything), eventOrRerun)
}

// eventOrItemRepair is eventOrRerun with reruns of single items, and with the skips that the rules accept.
func eventOrItemRepair(intn intn, sim *dagtest.Sim) (event dag.Event, start dag.ID) {
	if intn(4) > 0 {
		return eventOrRerun(intn, sim)
	}
	event = dag.Event{Kind: dag.Dismiss, Node: dag.ID(intn(len(sim.Nodes()))), Outcome: dag.Skipped}
	if _, err := sim.Decide(event); err != nil || intn(3) == 0 {
		return dag.Event{Kind: dag.Rerun, Node: event.Node, Only: true}, 0
	}
	return event, 0
}

func itemRepairsFollowModel(intn intn) error {
	return followsModelIn(intn, oneOf(intn, full, sparse, racing, stopping, everything), eventOrItemRepair)
}

func survivesItemRepairsAmongResets(intn intn) error {
	return retriesAmongCascadesIn(intn, oneOf(intn, sparseStopping, stopping, dagtest.Shape{Nodes: 12, Edges: 10}), eventOrItemRepair)
}

func resetsAgreeInSteps(intn intn) error { return cascadesAgreeIn(intn, sparse, eventOrRerun) }

func survivesCommandsAmongResets(intn intn) error {
	return retriesAmongCascadesIn(intn, oneOf(intn, sparseStopping, stopping, dagtest.Shape{Nodes: 12, Edges: 3}), eventOrRerun)
}

// rerun is the model's form of the event, for graphs to which no job has added nodes.
func (m *model) rerun(starts []dag.ID, only bool) bool {
	for _, id := range starts {
		if n := &m.nodes[id]; !n.released || (!n.def.IsBatch && (n.leftOut || (!n.def.Wait && n.outcome == dag.None))) {
			return false
		}
	}
	affected, _ := m.reach(starts, false)
	if only {
		affected = m.reachInItems(starts)
	}
	var restarting []dag.ID
	for _, i := range affected {
		n := &m.nodes[i]
		staysOut := n.leftOut && !n.def.IsBatch && !m.hasChildren(i) && n.outcome&(dag.Succeeded|dag.Skipped) != 0
		if staysOut || !n.released && n.outcome == dag.None {
			continue
		}
		if !n.def.IsBatch && !n.def.Wait && n.outcome == dag.None && n.hadAttempt {
			return false
		}
		for at := n.def.Batch; at != dag.NoBatch; at = m.nodes[at].def.Batch {
			if m.nodes[at].cancelled && !slices.Contains(affected, at) {
				return false
			}
		}
		restarting = append(restarting, i)
	}
	reset := map[dag.ID]bool{}
	for _, i := range restarting {
		m.reset(i, reset)
		n := &m.nodes[i]
		n.released, n.cancelled, n.failedFast, n.obsolete = i == dag.Root, false, false, false
	}
	m.closeOver(reset)
	m.afterRepair(reset, nil)
	m.holdBack(reset, starts, only)
	m.settle()
	return true
}

// reachInItems is reach from some starts, each without the edges that leave its item.
func (m *model) reachInItems(starts []dag.ID) (reached []dag.ID) {
	edges := m.edges
	defer func() { m.edges = edges }()
	for _, start := range starts {
		item := start
		if def := m.nodes[start].def; !def.IsBatch {
			item = def.Batch
		}
		m.edges = slices.DeleteFunc(slices.Clone(edges), func(e dag.Edge) bool { return !m.inside(e.Parent, item) || !m.inside(e.Child, item) })
		nodes, _ := m.reach([]dag.ID{start}, false)
		reached = append(reached, nodes...)
	}
	return slices.Compact(slices.Sorted(slices.Values(reached)))
}

// pipeline plays a graph whose jobs compute results from their inputs, and add further jobs. What a job does depends only
// on its name and on the version of its code.
type pipeline struct {
	sim     *dagtest.Sim
	seed    int
	version func(name string) int
	names   []string // by node; that of an added job begins with that of the job which has added it
	results map[dag.ID]string
	runs    map[dag.ID]int
}

func newPipeline(g *dag.Graph, cascadeLimit int32, seed int) (*pipeline, error) {
	sim, err := dagtest.New(g, cascadeLimit)
	p := &pipeline{sim: sim, seed: seed, version: func(string) int { return 1 }, results: map[dag.ID]string{}, runs: map[dag.ID]int{}}
	for id := range len(g.Nodes) + 1 {
		p.names = append(p.names, fmt.Sprint(id))
	}
	return p, err
}

// choose returns a number below n that depends only on the job and its version.
func (p *pipeline) choose(job dag.ID, what string, n int) int {
	hash := uint32(2166136261)
	for _, b := range fmt.Append(nil, p.seed, p.names[job], what, p.version(p.names[job])) {
		hash = (hash ^ uint32(b)) * 16777619
	}
	return int(hash>>8) % n
}

// work runs the jobs until none is left, also between the steps of cascades.
func (p *pipeline) work(intn intn) error {
	for range 10_000 {
		if err := p.sim.Check(); err != nil {
			return err
		}
		ready, pending := p.sim.Ready(), len(p.sim.Cascades())
		var err error
		switch {
		case pending > 0 && (len(ready) == 0 || intn(2) == 0):
			err = p.sim.Step(intn(pending), 1+intn(3))
		case len(ready) > 0:
			err = p.run(ready[intn(len(ready))])
		default:
			return nil
		}
		if err != nil {
			return err
		}
	}
	return dagtest.ErrEndless
}

func (p *pipeline) run(job dag.ID) error {
	p.runs[job]++
	if err := p.sim.Start(job); err != nil {
		return err
	}
	if err := p.addJobs(job); err != nil {
		return err
	}
	result := fmt.Sprintf("%s v%d", p.names[job], p.version(p.names[job]))
	if p.sim.Node(job).Join == 0 { // any other job may start before some of its parents have ended
		for _, edge := range p.sim.In(job) {
			result += "(" + p.resultOf(edge.Parent) + ")"
		}
	}
	p.results[job] = result
	outcome := [...]dag.Outcome{dag.Succeeded, dag.Succeeded, dag.Succeeded, dag.Succeeded, dag.Failed, dag.Skipped}[p.choose(job, "outcome", 6)]
	_, err := p.sim.Apply(dag.Event{Kind: dag.Report, Node: job, Outcome: outcome})
	return err
}

// addJobs lets some jobs add others to their own batch, directly or in a new one.
func (p *pipeline) addJobs(job dag.ID) error {
	count := p.choose(job, "additions", 10) - 5
	if count <= 0 || strings.Count(p.names[job], "+") > 1 {
		return nil
	}
	batch := p.sim.Node(job).Batch
	added := dag.Graph{Nodes: slices.Repeat([]dag.Def{{Batch: batch}}, count)}
	if p.choose(job, "inner batch", 3) == 0 {
		added.Nodes = append([]dag.Def{{Batch: batch, IsBatch: true}}, slices.Repeat([]dag.Def{{Batch: -1}}, count)...)
	}
	first, err := p.sim.Append(batch, &added, true)
	for i := range added.Nodes {
		p.names = append(p.names, fmt.Sprint(p.names[job], "+", i))
	}
	p.sim.NoteAddition(job, first)
	return err
}

// resultOf returns what a continuation reads of a node: its outcome with its result, or with those of its members.
func (p *pipeline) resultOf(id dag.ID) string {
	n := p.sim.Node(id)
	var parts []string
	if n.Outcome == dag.Succeeded && !n.IsBatch {
		parts = append(parts, p.results[id])
	}
	for _, member := range p.sim.Members(id) {
		if !p.sim.Node(member).Replaced {
			parts = append(parts, p.resultOf(member))
		}
	}
	slices.Sort(parts)
	return fmt.Sprint(n.Outcome, parts)
}

// TestRerun fixes the code of everything from one node on, and reruns that node. The outcomes and results must be those of a
// clean run with the fixed code, the affected jobs must have run once more with new keys, and no other job may be touched.
func TestRerun(t *testing.T) { checkSeeds(t, rerunIsCleanRun) }

func rerunIsCleanRun(intn intn) error {
	g := dagtest.Random(intn, dagtest.Shape{Nodes: 10, Edges: 2 + intn(8), Producers: true, Concurrency: true})
	seed := intn(1000)
	p, err := newPipeline(&g, int32(intn(3)), seed)
	if err != nil {
		return err
	}
	if err := p.work(intn); err != nil {
		return err
	}
	from := dag.ID(intn(len(g.Nodes) + 1))
	if !p.sim.Node(from).Released {
		return nil
	}
	affected, _ := newModel(&g).reach([]dag.ID{from}, false)
	isAffected := func(name string) bool {
		submitted, _, _ := strings.Cut(name, "+")
		return slices.ContainsFunc(affected, func(id dag.ID) bool { return fmt.Sprint(id) == submitted })
	}
	p.version = func(name string) int {
		if isAffected(name) {
			return 2
		}
		return 1
	}
	before, runsBefore := slices.Clone(p.sim.Nodes()), maps.Clone(p.runs)
	newKeys, err := p.rerun(intn, from)
	if err != nil {
		return fmt.Errorf("rerun of %d: %w\n%+v", from, err, g)
	}
	clean, err := newPipeline(&g, 0, seed)
	if err != nil {
		return err
	}
	clean.version = p.version
	if err := clean.work(intn); err != nil {
		return err
	}
	if got, want := p.resultOf(dag.Root), clean.resultOf(dag.Root); got != want {
		return fmt.Errorf("after the rerun of %d:\n%s\nin a clean run:\n%s\n%+v", from, got, want, g)
	}
	for _, was := range before {
		n, runs := p.sim.Node(was.ID), p.runs[was.ID]-runsBefore[was.ID]
		switch {
		case n.IsBatch:
		case !isAffected(p.names[n.ID]) && (runs > 0 || n != was || newKeys[n.ID]):
			return fmt.Errorf("the rerun of %d has touched job %d\n%+v", from, n.ID, g)
		case runs > 1 || runs == 1 && !newKeys[n.ID]:
			return fmt.Errorf("after the rerun of %d, job %d has run %d times; new key: %t\n%+v", from, n.ID, runs, newKeys[n.ID], g)
		}
	}
	return nil
}

// rerun applies a rerun with its steps, and works until the end. It returns the jobs that have got new keys.
func (p *pipeline) rerun(intn intn, from dag.ID) (newKeys map[dag.ID]bool, err error) {
	event, err := p.sim.RerunEvent(from)
	if err != nil {
		return nil, err
	}
	if intn(2) == 0 {
		event.Replaced, event.WithReplaced = p.sim.SplitReplaced(event.Replaced)
	}
	newKeys = map[dag.ID]bool{}
	p.sim.OnChange = func(c dag.Change) { newKeys[c.Node.ID] = newKeys[c.Node.ID] || c.Rerun }
	if _, err := p.sim.Apply(event); err != nil {
		return nil, err
	}
	return newKeys, errors.Join(p.work(intn), p.checkAddedJobsBlockRerun(from))
}

// checkAddedJobsBlockRerun retries a failed job that another has added, and expects the rerun of that other job to be refused.
// It changes nothing.
func (p *pipeline) checkAddedJobsBlockRerun(adder dag.ID) error {
	for _, n := range p.sim.Nodes() {
		if n.IsBatch || n.Replaced || n.Outcome != dag.Failed || !strings.HasPrefix(p.names[n.ID], p.names[adder]+"+") {
			continue
		}
		rerun, err := p.sim.RerunEvent(adder)
		if err != nil {
			return nil
		}
		if _, err := p.sim.Decide(dag.Event{Kind: dag.Retry, Node: n.ID}, rerun); !errors.Is(err, dag.ErrRefused) {
			return fmt.Errorf("job %d is rerun while job %d, which it has added, is under way: %w", adder, n.ID, err)
		}
	}
	return nil
}

// The engine lists the jobs that earlier commands have replaced in every later rerun of their run.
func TestARunningJobThatWasReplacedEarlierRefusesNoRerun(t *testing.T) {
	for _, largeBatches := range [][]dag.ID{nil, {dag.Root}} {
		p := played(t, "a b", "a> x:a b+")
		_, err := p.sim.Apply(dag.Event{Kind: dag.Rerun, Node: p.id("b"), Replaced: []dag.ID{p.id("a")}, WithReplaced: largeBatches})
		if err := errors.Join(err, p.expect("a=N,b=R")); err != nil {
			t.Errorf("with replaced jobs in the large batches %v: %v", largeBatches, err)
		}
	}
}
