package history

import heddle "github.com/heddle-io/heddle/sdk"

// widens is chance for the shapes that an engine with tiny thresholds updates in several chunks. In other runs it draws
// no number, so that their seeds keep their histories.
func (d dice) widens(percent int) bool { return d.writes == inChunks && d.chance(percent) }

// fillWideBatch adds independent jobs to a batch. A repair resets only such members in chunks.
func (g *generator) fillWideBatch(batch *spec) {
	for range 3 + g.IntN(4) {
		batch.members = append(batch.members, g.newSpec(typeJob, batch))
	}
}

// addWideBatch adds a batch of independent jobs that is likely to fail fast while most of them are queued.
func (g *generator) addWideBatch() {
	batch := g.newSpec(typeBatch, g.root)
	batch.isFragile, batch.failFast = true, g.chance(75)
	batch.concurrency, batch.tolerance = pick(g.dice, 0, 1, 1, 2), pick(g.dice, 0, 0, 1)
	g.fillWideBatch(batch)
	g.finishMember(batch, 0)
}

// addWideAddition adds a job that is likely to fail, and a job that follows it in any case and adds several jobs.
// A downstream retry replaces those in chunks.
func (g *generator) addWideAddition() {
	batch := g.newSpec(typeBatch, g.root)
	batch.concurrency = pick(g.dice, 0, 0, 1, 2)
	source, adder := g.newSpec(typeJob, batch), g.newSpec(typeJob, batch)
	source.isFragile = true
	adder.edges, adder.quorum, adder.addMode = []edge{{source, heddle.Finished}}, 1, addWithThen
	for range 3 + g.IntN(4) {
		g.newAddition(typeJob, adder)
	}
	batch.members = []*spec{source, adder}
	g.finishMember(batch, 0)
}
