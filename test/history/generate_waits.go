package history

import heddle "github.com/heddle-io/heddle/sdk"

// addCustomers adds a batch with a nested batch for each customer, in which a job adds a wait. If a command repeats that
// wait after the nested batch has finished, the nested batch mostly needs a Concurrency slot again.
func (g *generator) addCustomers() {
	customers := g.newSpec(typeBatch, g.root)
	customers.concurrency = pick(g.dice, 0, 1, 1, 1, 2)
	for range pick(g.dice, 1, 1, 2) {
		customer := g.newSpec(typeBatch, customers)
		adder := g.newSpec(typeJob, customer)
		adder.addMode = pick(g.dice, addWithThen, addWithThen, addAtStart, addAtEnd)
		g.drawAddedWait(adder)
		customer.members = []*spec{adder}
		g.complete = append(g.complete, adder)
		if g.chance(25) {
			g.addMember(customer, 2)
		}
		g.finishMember(customer, 1)
	}
	g.finishMember(customers, 0)
}

// drawAddedWait lets a job add a wait for a signal or an approval, and often a job that follows the wait.
func (g *generator) drawAddedWait(adder *spec) {
	wait := g.newAddition(pick(g.dice, typeSignal, typeApproval), adder)
	if g.chance(60) {
		next := g.newAddition(typeJob, adder)
		next.edges, next.quorum = []edge{{wait, heddle.Succeeded}}, 1
	}
}
