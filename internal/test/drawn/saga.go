package drawn

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/heddle-io/heddle/internal/protocol/errtext"
	heddle "github.com/heddle-io/heddle/sdk"
)

// SagaSeeds is the first of the seeds, up to BranchSeeds, whose basic programs have three more habits. Undo functions read a variable of the
// function, a release may add a signal to a wait, and a cancel interrupts the child that is running.
const SagaSeeds = BasicSeeds + BasicSeeds/2

// addedSignal ends the name of a signal that a release has added.
const addedSignal = " too"

// sagas is the part of the ledger about those habits.
type sagas struct {
	// passed has the effects that any round has got past, and passedForGood those after which a round has stored something.
	passed, passedForGood map[string]bool
	// notOwed has the flow of each undo function that has run although its variable had been set for good.
	notOwed map[string]string
	// lastRounds has the last round of each flow that has failed, and mostPasses how often any round has got past the calls of each name.
	lastRounds map[string]*round
	mostPasses map[callOfFlow]int
	// mostUndos has the most undo functions that a round of each flow has registered.
	mostUndos map[string]int
	// hasPostedAdded is true after the first message of an added signal. unwoken is its flow, until that has had a round.
	hasPostedAdded bool
	unwoken        string
}

type callOfFlow struct{ instance, name string }

func newSagas() sagas {
	return sagas{
		passed: map[string]bool{}, passedForGood: map[string]bool{}, notOwed: map[string]string{},
		lastRounds: map[string]*round{}, mostPasses: map[callOfFlow]int{}, mostUndos: map[string]int{},
	}
}

// addVariables lets half of the undo functions do nothing once the function has got past some later statement.
func (a *author) addVariables(c *code) {
	for _, b := range c.blocks() {
		for i, s := range *b {
			later := slices.DeleteFunc(slices.Clone((*b)[i+1:]), func(s *statement) bool { return s.op != opStep && s.op != opChild && s.op != opReceive })
			if s.op == opUndo && len(later) > 0 && a.oneIn(2) {
				s.unless = later[a.IntN(len(later))].id
			}
		}
	}
}

// addSignals lets half of the receives wait for a second signal.
func (a *author) addSignals(c *code) {
	for _, b := range c.blocks() {
		for _, s := range *b {
			s.addsSignal = s.addsSignal || s.op == opReceive && a.oneIn(2)
		}
	}
}

// firstSignal waits for one of the signals of a receive, and returns its name.
func firstSignal[V value](r *round, s *statement, name string) string {
	events := []heddle.Event{heddle.NewSignal[V](name)}
	if s.addsSignal {
		events = append(events, heddle.NewSignal[V](name+addedSignal))
	}
	if r.f.First(s.name+"?", events...) != events[0] {
		return name + addedSignal
	}
	return name
}

// signalToPost returns the signal that a flow is waiting for or, half of the time, one that the deployed code has added (c.mu is held).
func (c *Case) signalToPost(instance, awaited string) string {
	addsSignal := func(s *statement) bool { return s.addsSignal && fmt.Sprint("signal", s.id) == awaited }
	isAdded := slices.ContainsFunc(c.releases[c.current].blocks(), func(b *block) bool { return slices.ContainsFunc(*b, addsSignal) })
	if !isAdded || c.author.oneIn(2) {
		return awaited
	}
	if !c.sagas.hasPostedAdded && !c.repaired { // after an earlier stray message, the wake may take a minute
		c.sagas.hasPostedAdded, c.sagas.unwoken = true, instance
	}
	return awaited + addedSignal
}

// momentOfChild is a moment in a child that has had its effect. If a cancel comes in it, the handler returns the error of its context.
func (c *Case) momentOfChild(ctx context.Context) error {
	isCancelled := func() bool {
		defer c.lock()()
		return c.cancelled
	}
	wasCancelled := isCancelled()
	c.moment()
	if wasCancelled || !isCancelled() {
		return nil
	}
	<-ctx.Done()
	return ctx.Err()
}

// setVariable notes that the function has got the answer of the statement with an effect.
func (r *round) setVariable(effect string) {
	r.variables = append(r.variables, effect)
	if !r.dry {
		defer r.c.lock()()
		r.c.sagas.passed[effect] = true
	}
}

// pass notes that the function has got the answer of a call, which has this name without its number.
func (r *round) pass(name string) {
	if r.dry {
		return
	}
	defer r.c.lock()()
	r.passes[name]++
	call := callOfFlow{r.instance, name}
	r.c.sagas.mostPasses[call] = max(r.c.sagas.mostPasses[call], r.passes[name])
}

// settleVariables notes that a round stores something (c.mu is held).
func (c *Case) settleVariables(r *round) {
	for _, effect := range r.variables {
		c.sagas.passedForGood[effect] = true
	}
}

// undoHasRun notes the effect of an undo function (c.mu is held).
func (c *Case) undoHasRun(undo string) {
	if registrations := c.owed[undo]; len(registrations) > 0 && c.sagas.passedForGood[registrations[0].unless] {
		c.sagas.notOwed[undo] = registrations[0].instance
	}
}

// checkSagas: no undo function has run whose variable an earlier round had set, and a message of an added signal wakes its flow.
func (c *Case) checkSagas(flows map[string]Flow) {
	// After these, today's code itself no longer sets the variable, or not in time.
	dropsVariables := c.removes() || c.edits[move] || c.edits[changeTurns] || c.rewound
	// Only a later call shows that the function has had an answer, and a lost step leaves none.
	cannotTell := c.edits[renameField] && len(c.lostSteps) > 0
	for _, undo := range slices.Sorted(maps.Keys(c.sagas.notOwed)) {
		instance := c.sagas.notOwed[undo]
		if !dropsVariables && !cannotTell && !c.isOver(instance, flows) && flows[pathOf(instance)].Late == 0 {
			c.fault("%q has run, although the function had got past the line that rules it out", undo)
		}
	}
	if instance := c.sagas.unwoken; instance != "" {
		f, exists := flows[pathOf(instance)]
		if isParked := exists && f.Outcome == 0 && f.Stuck == "" && !c.cancelled; isParked && !c.isOver(instance, flows) {
			c.fault("a message of an added signal has not woken %q", instance)
		}
		c.sagas.unwoken = ""
	}
}

var (
	missedCallInError  = regexp.MustCompile(`^the flow has stored the call "([^"#]*)#?(\d*)"`)
	unknownStoredField = regexp.MustCompile(`does not know the field "\w+" in the (result of|arguments)`)
)

// needsOtherCode reports whether a flow that is stuck with this error is right to keep its undo functions from running.
func (c *Case) needsOtherCode(path string, f Flow) bool {
	instance := strings.TrimSuffix(c.lap+"/"+path, "/")
	last := c.sagas.lastRounds[instance]
	if strings.Contains(f.Stuck, "the arguments of the flow") { // the function has not begun
		last = &round{}
	}
	hasMissedCall := strings.Contains(f.Stuck, errtext.UndoAnyway)
	switch {
	case strings.Contains(f.Stuck, "does not know the change"):
		return len(c.releases) > 1
	case unknownStoredField.MatchString(f.Stuck): // unlike a new message, such a value may be what an undo function needs
		return len(c.releases) > 1
	case !hasMissedCall && slices.Contains(f.Calls, "undo"):
		return true
	case last == nil:
		return false
	case !hasMissedCall:
		// A Peer may have more undo functions than the ledger hears of.
		return strings.Contains(f.Stuck, errtext.Waive) && (len(last.undos) < c.sagas.mostUndos[instance] || c.author.hasBranches)
	case f.Late > 0 || len(c.releases) == 1:
		return false
	case last.f == nil: // a Peer does not say which calls it gets past
		return true
	}
	match := missedCallInError.FindStringSubmatch(f.Stuck)
	name := match[1]
	number, _ := strconv.Atoi(match[2])
	number = max(number, 1)
	isWait := strings.HasPrefix(name, string(opSleep)) || strings.HasPrefix(name, "signal")
	return last.passes[name] < number && (!isWait || c.sagas.mostPasses[callOfFlow{instance, name}] >= number)
}
