package history

import (
	"fmt"
	"math/rand/v2"
	"slices"

	heddle "github.com/heddle-io/heddle/sdk"
)

// writeMode says how the engine writes a change to a batch of a few jobs.
type writeMode int

const (
	inOneTransaction writeMode = iota
	// inChunks is for an engine with tiny thresholds. Its runs have wider batches, and commands that race.
	inChunks
)

// dice makes the random choices of one run.
type dice struct {
	*rand.Rand
	features map[string]bool
	writes   writeMode
}

func newDice(seed uint64) dice {
	return dice{Rand: rand.New(rand.NewPCG(seed, 0)), features: map[string]bool{}}
}

func (d dice) chance(percent int) bool { return d.IntN(100) < percent }

// uses is chance for a feature. Each run has only half of the features, so that those meet often, and histories stay short.
func (d dice) uses(feature string, percent int) bool {
	if _, decided := d.features[feature]; !decided {
		d.features[feature] = d.chance(50)
	}
	return d.features[feature] && d.chance(percent)
}

func pick[T any](d dice, choices ...T) T { return choices[d.IntN(len(choices))] }

// graph is a random workflow.
type graph struct {
	root   *spec
	byName map[string]*spec
}

type generator struct {
	dice
	graph
	// complete has the nodes that a new node may depend on. A batch is added after its members, which rules out cycles.
	complete []*spec
}

func generateGraph(d dice) graph {
	g := generator{dice: d, graph: graph{root: &spec{typ: typeBatch}, byName: map[string]*spec{}}}
	if g.uses("tolerance", 20) {
		g.root.tolerance = 1
	}
	size := 3 + g.IntN(3)
	switch {
	case g.widens(20):
		g.addWideBatch()
		size = g.IntN(3)
	case g.widens(15):
		g.addWideAddition()
		size = g.IntN(2)
	case g.chance(10):
		g.addCustomers()
		size = g.IntN(2)
	case g.uses(featureAftermath, 100):
		g.addAftermath()
		size = g.IntN(2)
	}
	for range size {
		g.addMember(g.root, 0)
	}
	return g.graph
}

func (g *generator) newSpec(typ nodeType, batch *spec) *spec {
	s := &spec{name: fmt.Sprintf("%c%d", typ[0], len(g.byName)+1), typ: typ, batch: batch}
	s.isFragile, s.isAftermath = batch.isFragile, batch.isAftermath
	s.isInDoubt = s.isWork() && g.uses("email in doubt", 25)
	g.byName[s.name] = s
	return s
}

func (g *generator) addMember(batch *spec, depth int) {
	s := g.newSpec(g.drawType(batch, depth), batch)
	s.producer = s.typ == typeJob && depth > 0 && g.uses("producer", 15)
	if !s.producer {
		s.cleanup = !s.isWait() && len(g.complete) > 1 && g.uses("cleanup", 35)
		s.hold = g.uses("hold", 12)
		g.drawEdges(s)
	}
	g.finishMember(s, depth)
}

// finishMember draws the members or options of a node that has its edges, and adds the node to its batch.
func (g *generator) finishMember(s *spec, depth int) {
	switch s.typ {
	case typeBatch:
		if s.members == nil {
			g.fillBatch(s, depth+1)
		}
	case typeSleep:
		s.timer = pick(g.dice, shortTimer, shortTimer, shortTimer, longTimer)
	case typeJob:
		s.hasStep = g.uses("step", 30)
		if len(s.edges) > 0 && g.uses("delay", 30) {
			s.timer = pick(g.dice, shortTimer, longTimer, longTimer, longTimer)
		}
		if s.producer || g.uses("addition", 15) || (slices.ContainsFunc(s.edges, acceptsFailure) && g.uses("addition", 40)) {
			g.drawAdditions(s, 40)
		}
	}
	s.batch.members = append(s.batch.members, s)
	if !s.producer {
		g.complete = append(g.complete, s)
	}
}

func (g *generator) drawType(batch *spec, depth int) nodeType {
	switch {
	case depth < 2 && len(g.byName) < 8 && g.chance(30-15*depth):
		return typeBatch
	case g.uses("sleep", 8), batch.concurrency > 0 && g.uses("sleep", 30):
		return typeSleep
	case g.uses("signal", 12):
		return pick(g.dice, typeSignal, typeApproval)
	case g.uses("flow", 15):
		return typeFlow
	}
	return typeJob
}

func (g *generator) fillBatch(batch *spec, depth int) {
	batch.failFast = g.uses("fail fast", 70)
	if g.uses("tolerance", 50) {
		batch.tolerance = 1
	}
	size := 1 + g.IntN(3)
	if g.uses("concurrency", 70) {
		batch.concurrency = pick(g.dice, 1, 1, 2)
	}
	if g.widens(50) {
		g.fillWideBatch(batch)
		return
	}
	if batch.failFast || batch.concurrency > 0 {
		size = 3 + g.IntN(2)
	}
	for range size {
		g.addMember(batch, depth)
	}
}

func (g *generator) drawAdditions(adder *spec, nestedPercent int) {
	adder.addMode = pick(g.dice, addWithThen, addWithThen, addAtStart, addAtEnd)
	count := pick(g.dice, 1, 1, 2)
	if nestedPercent > 0 && g.widens(40) {
		count, nestedPercent = 3+g.IntN(2), 10
	}
	for range count {
		added := g.newAddition(typeJob, adder)
		if g.chance(nestedPercent) {
			g.drawAdditions(added, 0)
		}
	}
	if g.uses("added wait", 25) {
		g.drawAddedWait(adder)
	}
}

func (g *generator) newAddition(typ nodeType, adder *spec) *spec {
	added := g.newSpec(typ, adder.batch)
	added.adder, added.isAftermath = adder, adder.isAftermath
	adder.additions = append(adder.additions, added)
	return added
}

func (g *generator) drawEdges(s *spec) {
	count := pick(g.dice, 0, 1, 1, 1, 1, 2, 2, 3)
	if s.batch != g.root && !s.batch.failFast && !s.cleanup && g.chance(50) {
		count = 0
	}
	crossesBatches := g.uses("edges across batches", 30)
	candidates := slices.DeleteFunc(slices.Clone(g.complete), func(parent *spec) bool {
		return parent.batch != s.batch && !crossesBatches || !mayDependOn(s, parent)
	})
	for range min(count, len(candidates)) {
		i := max(g.IntN(len(candidates)), g.IntN(len(candidates))) // recent nodes make longer chains
		s.edges = append(s.edges, edge{candidates[i], g.drawCondition(s)})
		candidates = slices.Delete(candidates, i, i+1)
	}
	s.quorum = len(s.edges)
	if s.quorum > 1 && g.uses("join", 60) {
		s.quorum = 1 + g.IntN(s.quorum-1)
	}
}

func (g *generator) drawCondition(s *spec) heddle.Outcome {
	switch {
	case s.cleanup && g.chance(80):
		return heddle.Always
	case g.uses("failure branch", 40), s.batch.failFast && g.chance(35):
		return pick(g.dice, heddle.Failed, heddle.Failed, heddle.Failed|heddle.Cancelled, heddle.NotSucceeded)
	case g.uses("any condition", 15):
		return heddle.Outcome(1 + g.IntN(int(heddle.Always)))
	}
	return pick(g.dice, heddle.Succeeded, heddle.Succeeded, heddle.Succeeded, heddle.Finished, heddle.Always)
}

func acceptsFailure(e edge) bool { return e.on&heddle.Failed != 0 }

// mayDependOn reports whether Submit accepts an edge: none may enter a batch that occupies a Concurrency slot.
func mayDependOn(child, parent *spec) bool {
	for b := child.batch; b.batch != nil; b = b.batch {
		if b.batch.concurrency > 0 && !b.contains(parent) {
			return false
		}
	}
	return true
}
