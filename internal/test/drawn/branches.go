package drawn

// BranchSeeds is the first of the seeds whose programs have branches that run side by side. Only a Peer can play them.
const BranchSeeds = 2 * BasicSeeds

const (
	// These two run body and otherwise side by side.
	opPromiseAll  op = "promiseAll"
	opPromiseRace op = "promiseRace"
	// opLabel is a step that has the same name in both branches, and checks that it gets its own answer.
	opLabel op = "label"
	// opStepOfTurn has the turns of its loops in its name, because the loser of a race may still run in the next turn.
	opStepOfTurn op = "stepOfTurn"
	// These two have their undo function as an option of the call.
	opStepWithUndo  op = "stepWithUndo"
	opChildWithUndo op = "childWithUndo"
)

// branches draws a statement with two branches. Releases add, move and remove it as a whole.
func (a *author) branches() *statement {
	s := a.statement([]op{opPromiseAll, opPromiseRace}[a.IntN(2)])
	s.body = a.branch(s.name + " label")
	s.otherwise = a.branch(s.name + " label")
	return s
}

func (a *author) branch(labelName string) block {
	ops := []op{opStepOfTurn, opChild, opChild, opMap, opSleep, opStepWithUndo, opChildWithUndo}
	var b block
	for range 1 + a.IntN(2) {
		s := a.statement(ops[a.IntN(len(ops))])
		s.fails = a.oneIn(10)
		b = append(b, s)
		if a.oneIn(2) {
			label := a.statement(opLabel)
			label.name = labelName
			b = append(b, label)
		}
	}
	return b
}
