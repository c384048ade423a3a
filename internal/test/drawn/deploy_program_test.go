package drawn_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// Releases 0 to 3 of a program have that many changes. Two more releases clean up after them.
const (
	changeCount        = 3
	withAllChanges     = changeCount
	withoutOldBranches = changeCount + 1
	withoutSince       = changeCount + 2
)

var changeNames = [changeCount]string{"first", "second", "third"}

// line is a call in the function of a flow.
type line struct {
	call   string // "step", "child", "sleep" or "since"
	name   string
	effect string // what a step or child writes into the ledger
	// change is the number of the change that the line belongs to, or 0. isNew selects the branch of that change.
	change  int
	isNew   bool
	hasUndo bool
}

// answers has a bit for each change whose new branch a flow takes.
type answers uint

func bitOf(change int) answers { return 1 << (change - 1) }

func (l line) runsWith(a answers) bool { return l.change == 0 || (a&bitOf(l.change) != 0) == l.isNew }

// program has the lines of all releases of a flow.
type program []line

func drawProgram(random *rand.Rand) (p program) {
	calls := []string{"step", "step", "child", "sleep", "sleep"}
	for i := range 8 + random.IntN(5) {
		name := fmt.Sprint("c", i)
		p = append(p, line{call: calls[random.IntN(len(calls))], name: name, effect: name, hasUndo: random.IntN(3) == 0})
	}
	for i, name := range changeNames {
		since := random.IntN(len(p) - 2)
		p = slices.Insert(p, since, line{call: "since", name: name, change: i + 1})
		for number := range 1 + random.IntN(3) {
			p = p.withEdit(random, since, number)
		}
	}
	return p
}

// withEdit edits a line below the Since at an index, as part of its change. number distinguishes the edits of one change.
func (p program) withEdit(random *rand.Rand, since, number int) program {
	at := since + 1 + random.IntN(len(p)-since-1)
	if p[at].change != 0 {
		return p
	}
	added := p[at]
	added.change, added.isNew = p[since].change, true
	added.name = fmt.Sprintf("%s-%s-%d", added.name, p[since].name, number)
	added.effect = added.name

	edits := []string{"add", "remove", "move", "rename", "change the effect"}
	edit := edits[random.IntN(len(edits))]
	if edit != "add" {
		p[at].change = added.change
	}
	switch edit {
	case "remove":
		return p
	case "move":
		at = since + 1 + random.IntN(len(p)-since)
	case "change the effect":
		added.name = p[at].name
	}
	return slices.Insert(p, at, added)
}

// explains reports whether one set of answers accounts for a ledger. A flow that has succeeded must have had exactly the
// effects of those branches. A cancelled one must have had the first of them, and must have undone those.
func (p program) explains(ledger []string, hasSucceeded bool) bool {
	done := slices.DeleteFunc(slices.Clone(ledger), func(entry string) bool { return strings.HasPrefix(entry, "undo ") })
	for a := range answers(1 << changeCount) {
		var want []string
		isUndone := true
		for _, l := range p {
			if (l.call == "step" || l.call == "child") && l.runsWith(a) {
				want = append(want, l.effect)
				owesUndo := l.hasUndo && slices.Contains(done, l.effect)
				isUndone = isUndone && (!owesUndo || slices.Contains(ledger, "undo "+l.effect))
			}
		}
		isPrefix := len(done) <= len(want) && slices.Equal(want[:len(done)], done)
		if hasSucceeded && slices.Equal(want, ledger) || !hasSucceeded && isPrefix && isUndone {
			return true
		}
	}
	return false
}
