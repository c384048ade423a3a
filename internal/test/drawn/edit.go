package drawn

import (
	"maps"
	"slices"
)

// edit is a way in which a release changes the code.
type edit int

const (
	addWork edit = iota
	addUndo      // for work that is there
	addWait
	addCheck
	addPanic
	remove
	move
	rename
	renameField
	changeLimit
	changeTurns
	addSince     // new work, wrapped in Since
	replaceSince // other work for the same effect, wrapped in Since
	limitSince   // another limit, wrapped in Since
	edits
)

// blocks returns all blocks of the code, in an order that depends on nothing else.
func (c *code) blocks() []*block {
	var all []*block
	var walk func(b *block)
	walk = func(b *block) {
		all = append(all, b)
		for _, s := range *b {
			if s.op == opLoop || s.op == opBranch {
				walk(&s.body)
			}
			if s.op == opBranch {
				walk(&s.otherwise)
			}
		}
	}
	for _, id := range slices.Sorted(maps.Keys(c.flows)) {
		walk(c.flows[id])
	}
	return all
}

// apply makes an edit at a random place. It reports false if the edit does not fit there.
func (a *author) apply(c *code, e edit, made map[edit]bool) bool {
	b := c.flows[0]
	if all := c.blocks(); a.oneIn(2) {
		b = all[a.IntN(len(all))]
	}
	gap := a.IntN(len(*b) + 1)
	switch e {
	case addWork:
		work := a.work()
		made[addWait] = made[addWait] || work.op == opRace || work.op == opPromiseAll || work.op == opPromiseRace
		*b = slices.Insert(*b, gap, a.workWithUndo(work)...)
	case addWait:
		*b = slices.Insert(*b, gap, a.wait())
	case addCheck:
		*b = slices.Insert(*b, gap, a.statement(opCheck))
	case addPanic:
		*b = slices.Insert(*b, gap, a.statement(opPanic))
	case addSince:
		since := a.statement(opSince)
		since.body = a.workWithUndo(a.work())
		*b = slices.Insert(*b, gap, since)
	case renameField:
		field := []*bool{&c.renamed.args, &c.renamed.messages, &c.renamed.results}[a.IntN(3)]
		*field = !*field
	default:
		return gap < len(*b) && a.change(b, gap, e)
	}
	return true
}

// change makes an edit of the statement at an index.
func (a *author) change(b *block, i int, e edit) bool {
	s := (*b)[i]
	switch {
	case e == remove:
		*b = slices.Delete(*b, i, i+1)
	case e == move:
		*b = slices.Delete(*b, i, i+1)
		*b = slices.Insert(*b, a.IntN(len(*b)+1), s)
	case e == addUndo && (s.op == opStep || s.op == opChild):
		*b = slices.Insert(*b, i+1, a.undoOf(s))
	case e == rename && slices.Contains([]op{opStep, opChild, opTell, opDetach, opMap, opSleep, opAwait}, s.op):
		s.name += "b"
	case e == changeLimit && s.op == opReceive:
		s.n = otherLimit(s.n)
	case e == limitSince && s.op == opReceive && len(s.body) == 0:
		since := a.statement(opSince)
		since.n = otherLimit(s.n)
		s.body = block{since}
	case e == changeTurns && s.op == opLoop && !s.inner:
		s.n += 2*a.IntN(2) - 1
	case e == replaceSince && (s.op == opStep || s.op == opChild):
		other := *s
		other.name += "new"
		since := a.statement(opSince)
		since.body, since.otherwise = block{&other}, block{s}
		(*b)[i] = since
	default:
		return false
	}
	return true
}

// otherLimit returns a limit that decides otherwise about some of the amounts that senders post.
func otherLimit(limit int) int {
	if limit == 100 {
		return 500
	}
	return 100
}

// release returns the code after one to three edits, and notes their sorts in made.
func (a *author) release(old *code, made map[edit]bool) *code {
	c := old.clone()
	for left, tries := 1+a.IntN(5)/3+a.IntN(8)/7, 0; left > 0; tries++ {
		e := a.sorts[a.IntN(len(a.sorts))]
		if tries > 20 { // the code has nothing that those edits could change
			e = edit(a.IntN(int(edits)))
		}
		// A call that is both moved and renamed is one that was removed and one that was added. Nobody can tell.
		renames, moves := made[rename] || made[replaceSince] || e == rename || e == replaceSince, made[move] || e == move
		if !(renames && moves) && a.apply(c, e, made) {
			made[e] = true
			left--
		}
	}
	if a.isSaga {
		a.addSignals(c)
	}
	return c
}
