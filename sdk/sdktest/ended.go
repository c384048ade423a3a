package sdktest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/errcode"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/recur"
	"github.com/heddle-io/heddle/internal/target"
	heddle "github.com/heddle-io/heddle/sdk"
)

// SubmitAfter submits a job or flow that starts once the run with this id has succeeded, as
// [heddle.Client.SubmitAfter] does. Mistakes end the test.
func (e *Engine) SubmitAfter(job heddle.Job, id string) *Run {
	e.t.Helper()
	run, err := e.Client().SubmitAfter(e.t.Context(), job, id)
	if err != nil {
		e.t.Fatalf("sdktest: %v", err)
	}
	defer e.lock()()
	return e.targetByID(run.ID()).as(run.Submitted())
}

// isShortForm reports whether the run comes from SubmitAfter, and so has the result of its node 1.
func (r *Run) isShortForm() bool {
	return len(r.jobs) > 2 && r.jobs[1].spec != nil && r.jobs[1].name == "" && r.jobs[2].name == target.ShortFormName && r.jobs[2].wait.GetEnded() != nil
}

// targets lets waits for other runs find those runs, and the other way round.
type targets struct {
	started map[string]*Run // by id; all ids of a chain lead to its live run
	earlier map[string]*Run // the runs that Again has ended, as they were then
	// waiters has the released waits for each run. Those whose run does not exist are under nil.
	waiters map[*state][]entry
}

func newTargets() targets {
	return targets{started: map[string]*Run{}, earlier: map[string]*Run{}, waiters: map[*state][]entry{}}
}

// runWait is the state of a wait for another run.
type runWait struct {
	found     *Run   // nil until the run exists
	foundID   string // which run of the chain a path refers to
	reachedAt time.Time
	limitAt   time.Time
	// period says whether the schedule to which the key leads has a run for periodTime. It is zero for other waits.
	period     recur.Period
	periodTime time.Time
}

// targetEnd is how a wait for another run ends.
type targetEnd struct {
	outcome dag.Outcome
	result  []byte
	err     string
	codes   errcode.Set
}

// targetByID returns nil if no run has the id, or has been joined by it.
func (e *Engine) targetByID(id string) *Run { return cmp.Or(e.accepted[id], e.targets.started[id]) }

// becomeTarget makes a run that starts known to the waits for it.
func (r *Run) becomeTarget() {
	r.e.targets.started[r.ID()] = r
	r.e.notifyWaiters(nil)
	r.e.notifyWaiters(r.state)
}

// keepAsEarlier keeps the nodes of a run that Again is about to replace, since waits may name them.
func (r *Run) keepAsEarlier() { r.e.targets.earlier[r.ID()] = &Run{state: new(*r.state)} }

// beginRunWait is called when a wait for another run is released.
func (r *Run) beginRunWait(id dag.ID) {
	j := r.jobs[id]
	j.runWait.reachedAt = r.e.now
	j.runWait.limitAt = r.due(j.wait)
	r.watchTarget(id)
}

// watchTarget queues a wait for the time at which it ends if nothing else happens.
func (r *Run) watchTarget(id dag.ID) {
	e, j := r.e, r.jobs[id]
	if r.readTarget(id) != nil {
		r.queue(&e.waiting, id, e.now)
		return
	}
	var watched *state
	due := j.runWait.limitAt
	if j.runWait.found != nil {
		watched = j.runWait.found.state
	} else if j.hasOnlyGrace() {
		due = j.runWait.reachedAt.Add(target.Grace)
	}
	r.queue(&e.waiting, id, due)
	e.targets.waiters[watched] = append(e.targets.waiters[watched], entry{run: r, node: id, job: j, turn: j.turn})
}

// notifyWaiters lets the waits for a run look at it again, or with nil those whose run did not exist.
func (e *Engine) notifyWaiters(watched *state) {
	waiters := e.targets.waiters[watched]
	delete(e.targets.waiters, watched)
	for _, w := range waiters {
		switch {
		case w.job.turn != w.turn || w.run.sim.Node(w.node).State != dag.Released:
		case w.run.readTarget(w.node) != nil, watched == nil && w.job.runWait.found != nil:
			w.run.watchTarget(w.node)
		default:
			e.targets.waiters[watched] = append(e.targets.waiters[watched], w)
		}
	}
}

// endRunWait ends a wait that is due. It reads the other run anew, because somebody may have retried that since it ended.
func (r *Run) endRunWait(id dag.ID) {
	r.e.t.Helper()
	j, end := r.jobs[id], r.readTarget(id)
	switch {
	case end != nil:
	case !r.e.now.Before(j.runWait.limitAt):
		end = &targetEnd{outcome: dag.Failed, err: target.TimeIsOver, codes: errcode.Timeout}
	case j.runWait.found == nil && j.hasOnlyGrace():
		end = &targetEnd{outcome: dag.Failed, err: target.Missing(j.wait.GetEnded())}
	default:
		r.watchTarget(id)
		return
	}
	j.result, j.err, j.codes = end.result, end.err, end.codes
	r.end(id, end.outcome)
}

// hasOnlyGrace reports whether a wait fails if it finds no run within target.Grace.
func (j *job) hasOnlyGrace() bool {
	hasLimit := j.wait.GetFor().AsDuration() > 0 || j.wait.GetUntil() != nil
	return !hasLimit && j.runWait.period != recur.PeriodPending
}

// scheduleAndTime returns the schedule that has started a run, and the time of that run. The schedule is nil if there is none.
func (r *Run) scheduleAndTime() (*Schedule, time.Time) {
	for _, s := range r.e.schedules {
		if i := slices.IndexFunc(s.runs, func(own *Run) bool { return own.state == r.state }); i >= 0 {
			return s, s.times[i]
		}
		if s.startingID == r.ID() {
			return s, s.startingTime
		}
	}
	return nil, time.Time{}
}

// followPeriod corrects the run that a wait of a scheduled run has found by a key, if a schedule has started that one too.
func (r *Run) followPeriod(w *runWait) {
	w.period = recur.PeriodRan
	if w.found == nil {
		return
	}
	own, ownTime := r.scheduleAndTime()
	other, otherTime := w.found.scheduleAndTime()
	if own == nil || other == nil {
		return
	}
	progress := other.progressAt(ownTime)
	if progress.Ran.After(otherTime) && other.ranRun.unique.GetUnique() == w.found.unique.GetUnique() {
		w.found = other.ranRun
	} else { // it is the newest run with the key, and may be just starting
		progress.Ran = otherTime
	}
	w.period, w.periodTime = other.rules.PeriodAt(ownTime, progress)
	if w.period != recur.PeriodRan {
		w.found = nil
	}
}

// findTarget looks for the run of a wait, unless it has found that before.
func (r *Run) findTarget(j *job) {
	e := r.e
	w, named := &j.runWait, j.wait.GetEnded()
	if w.found != nil {
		return
	}
	node, isID := target.ParseID(named.GetId())
	id := uuid.UUID(node.Workflow).String()
	if isID {
		w.found = e.targetByID(id)
	} else {
		w.found = e.findByStoredKey(named.GetUnique())
		r.followPeriod(w)
	}
	if e.targets.earlier[id] != nil {
		w.foundID = id
	} else if w.found != nil {
		w.foundID = w.found.ID()
	}
}

// readTarget returns how the target of a wait has ended, or nil if it is open or its run does not exist.
func (r *Run) readTarget(id dag.ID) *targetEnd {
	j := r.jobs[id]
	r.findTarget(j)
	other, named := j.runWait.found, j.wait.GetEnded()
	switch {
	case j.runWait.period == recur.PeriodLost:
		return &targetEnd{outcome: dag.Failed, err: target.OfLostPeriod(named, j.runWait.periodTime)}
	case other == nil:
		return nil
	case j.awaitsWholeRun() && other.state == r.state:
		return &targetEnd{outcome: dag.Failed, err: target.OwnRun}
	case j.awaitsWholeRun():
		return other.endAsTarget(dag.Root, named)
	}
	earlier := r.e.targets.earlier[j.runWait.foundID]
	other = cmp.Or(earlier, other)
	if node, exists := other.nodeOf(named); exists {
		return other.endAsTarget(node, named)
	}
	if earlier != nil || other.over() {
		return &targetEnd{outcome: dag.Failed, err: target.NoSuchNode(named)}
	}
	return nil
}

// awaitsWholeRun reports whether a wait has found its run, and names all of it.
func (j *job) awaitsWholeRun() bool {
	named, found := j.wait.GetEnded(), j.runWait.found
	node, _ := target.ParseID(named.GetId())
	return found != nil && named.GetPath() == "" && (node.Node == 0 || found.isSingle(dag.ID(node.Node)))
}

// nodeOf finds the node that a target names by its path or its number.
func (r *Run) nodeOf(named *heddlev1.Target) (id dag.ID, exists bool) {
	if named.GetPath() != "" {
		return r.below(dag.Root, named.GetPath())
	}
	node, _ := target.ParseID(named.GetId())
	return dag.ID(node.Node), int(node.Node) < len(r.jobs)
}

// endAsTarget returns what a wait for the node takes over, or nil if the node has not ended.
func (r *Run) endAsTarget(id dag.ID, named *heddlev1.Target) *targetEnd {
	if id == dag.Root && (r.alone() || r.isSingle(1)) {
		id = 1
	}
	n := r.sim.Node(id)
	if id == dag.Root && n.State == dag.Ended {
		id = r.nodeWithAnswer(n.Outcome)
	}
	j := r.jobs[id]
	switch {
	case n.State != dag.Ended:
		return nil
	case n.Outcome == dag.Succeeded:
		return &targetEnd{outcome: n.Outcome, result: j.result}
	case n.Outcome == dag.Skipped: // a skipped wait could not be retried, and its run would succeed
		return &targetEnd{outcome: dag.Cancelled, err: target.Unsuccessful(named, heddlev1.Outcome(n.Outcome))}
	case j.err == "" || r.sim.Node(id).Outcome != n.Outcome:
		return &targetEnd{outcome: n.Outcome, err: target.Unsuccessful(named, heddlev1.Outcome(n.Outcome))}
	}
	return &targetEnd{outcome: n.Outcome, err: j.err, codes: j.codes}
}

// nodeWithAnswer returns the node that has the result or the error of a run which has ended, or else the root.
func (r *Run) nodeWithAnswer(outcome dag.Outcome) dag.ID {
	if (r.lone || r.isShortForm()) && r.sim.Node(1).Outcome == outcome {
		return 1
	}
	for _, n := range r.sim.Nodes() {
		if !n.IsBatch && !n.Call && n.Outcome == dag.Failed && r.sim.Node(n.Batch).Outcome != dag.Succeeded && outcome == dag.Failed {
			return n.ID
		}
	}
	return dag.Root
}

// args returns the arguments of a node as an engine stores them. Those of a wait for another run name that run.
func (j *job) args() []byte {
	named := j.wait.GetEnded()
	if named == nil {
		return j.spec.GetArgs()
	}
	args, _ := json.Marshal(map[string]string{"id": named.GetId(), "unique": named.GetUnique(), "path": named.GetPath()}) // texts always encode
	return args
}

// explainRunWait says which run a released wait is waiting for.
func (r *Run) explainRunWait(id dag.ID) []heddle.Reason {
	j := r.jobs[id]
	text := fmt.Sprintf("%s is waiting for the end of %s", r.called(id), target.Describe(j.wait.GetEnded()))
	if j.runWait.found == nil {
		text += ", which does not exist yet"
	}
	reasons := []heddle.Reason{{Code: "run", Text: text}}
	if circle := j.wayTo(r, map[*state]bool{}); circle != nil {
		reasons = append(reasons, heddle.Reason{Code: "circle", Text: "these runs are waiting for each other: " + strings.Join(circle, ", ")})
	}
	return reasons
}

// wayTo returns the ids of the runs through which a wait depends on the end of a run, or nil if it does not.
func (j *job) wayTo(goal *Run, seen map[*state]bool) []string {
	other := j.runWait.found
	if !j.awaitsWholeRun() || seen[other.state] {
		return nil
	}
	if other.state == goal.state {
		return []string{other.ID()}
	}
	seen[other.state] = true
	for _, n := range other.sim.Nodes() {
		if n.State != dag.Released {
			continue
		}
		if way := other.jobs[n.ID].wayTo(goal, seen); way != nil {
			return append([]string{other.ID()}, way...)
		}
	}
	return nil
}
