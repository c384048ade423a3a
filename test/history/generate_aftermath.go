package history

import heddle "github.com/heddle-io/heddle/sdk"

// featureAftermath selects graphs that are built around one failure. Random edges rarely form a long failure branch.
const featureAftermath = "aftermath"

// addAftermath adds a node that is likely to fail, and the steps that follow its failure.
func (g *generator) addAftermath() {
	batch, depth := g.root, 0
	if g.chance(20) {
		batch, depth = g.newSpec(typeBatch, g.root), 1
		batch.concurrency = pick(g.dice, 0, 1, 2)
		defer g.finishMember(batch, 0)
	}
	if g.chance(20) {
		g.addMember(batch, 2)
	}
	if depth == 0 && g.chance(15) {
		g.addStoppedTest()
		return
	}
	source := g.newSpec(pick(g.dice, typeJob, typeJob, typeJob, typeJob, typeJob, typeBatch, g.drawType(batch, 2)), batch)
	source.isFragile = true
	g.drawEdges(source)
	g.finishMember(source, 1)
	if g.chance(15) {
		g.addStoppedRefunds(source)
		return
	}
	on := pick(g.dice, heddle.Failed, heddle.Failed, heddle.Failed, heddle.Failed|heddle.Cancelled, heddle.NotSucceeded, heddle.Finished, heddle.Always)
	if source.tolerance > 0 && g.chance(50) {
		on = heddle.Succeeded
	}
	previous := g.addStep(batch, depth, edge{source, on})
	for range pick(g.dice, 0, 0, 1, 1, 2) {
		previous = g.addStep(batch, depth, g.drawLink(previous))
	}
}

// addStoppedTest adds a FailFast batch with a job that is likely to fail, a job that it stops, and the cleanup of that job.
func (g *generator) addStoppedTest() {
	batch := g.newSpec(typeBatch, g.root)
	batch.failFast = true
	fragile, stopped, cleanup := g.newSpec(typeJob, batch), g.newSpec(typeJob, batch), g.newSpec(typeJob, batch)
	fragile.isFragile = true
	cleanup.cleanup, cleanup.isAftermath = true, true
	cleanup.edges, cleanup.quorum = []edge{{stopped, heddle.Always}}, 1
	stopped.timer = pick(g.dice, 0, longTimer)
	for _, s := range []*spec{fragile, stopped, cleanup} {
		g.finishMember(s, 1)
	}
	g.finishMember(batch, 0)
}

// addStoppedRefunds adds a failure branch that is likely to fail fast before all its members have started.
func (g *generator) addStoppedRefunds(source *spec) {
	batch := g.newSpec(typeBatch, source.batch)
	batch.isAftermath, batch.failFast, batch.concurrency = true, true, 1
	batch.edges, batch.quorum = []edge{{source, heddle.Failed}}, 1
	for range 3 {
		refund := g.newSpec(typeJob, batch)
		refund.isFragile = true
		g.finishMember(refund, 1)
	}
	g.finishMember(batch, 0)
}

func (g *generator) drawLink(previous *spec) edge {
	if g.chance(80) {
		return edge{previous, heddle.Succeeded}
	}
	return edge{previous, pick(g.dice, heddle.Finished, heddle.Always, heddle.Failed)}
}

// addStep adds a node of the aftermath. It is mostly a job, or a batch whose members are either independent or a chain.
func (g *generator) addStep(batch *spec, depth int, edges ...edge) *spec {
	typ := pick(g.dice, typeJob, typeJob, g.drawType(batch, 2))
	if depth < 2 && len(g.byName) < 8 && g.chance(45-25*depth) {
		typ = typeBatch
	}
	s := g.newSpec(typ, batch)
	s.isAftermath, s.edges, s.quorum = true, edges, len(edges)
	s.cleanup = !s.isWait() && len(edges) > 0 && g.uses("cleanup", 15)
	s.producer = s.typ == typeJob && len(edges) == 0 && len(batch.members) == 0 && g.uses("producer", 25)
	if s.isBatch() {
		g.fillStep(s, depth+1)
	}
	g.finishMember(s, depth)
	if s.typ == typeJob && s.additions == nil && g.chance(15) {
		g.drawAdditions(s, 25)
	}
	return s
}

func (g *generator) fillStep(batch *spec, depth int) {
	batch.failFast = g.uses("fail fast", 50)
	if g.uses("concurrency", 50) {
		batch.concurrency = pick(g.dice, 1, 1, 2)
	}
	if g.widens(50) {
		g.fillWideBatch(batch)
		return
	}
	isChain := g.chance(40)
	previous := g.addStep(batch, depth)
	for range 1 + g.IntN(2) {
		if isChain && !previous.producer {
			previous = g.addStep(batch, depth, g.drawLink(previous))
		} else {
			previous = g.addStep(batch, depth)
		}
	}
}
