package sdktest

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/rules/target"
	"github.com/heddle-io/heddle/internal/schedule/recur"
	heddle "github.com/heddle-io/heddle/sdk"
)

// SubmitAfter submits a job or flow that starts after the run with the given ID succeeds, like
// [heddle.Client.SubmitAfter]. An invalid submission fails the test immediately.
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
	if r.readTarget(id).Outcome != 0 {
		r.queue(&e.waiting, id, e.now)
		return
	}
	var watched *state
	due := j.runWait.limitAt
	if j.runWait.found != nil {
		watched = j.runWait.found.state
	} else if r.search(j).HasOnlyGrace() {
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
		case w.run.readTarget(w.node).Outcome != 0, watched == nil && w.job.runWait.found != nil:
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
	case end.Outcome != 0:
	case !r.e.now.Before(j.runWait.limitAt):
		end = target.End{Outcome: heddlev1.Outcome_OUTCOME_FAILED, Error: target.TimeIsOver, ErrorCodes: errcode.Timeout}
	default:
		r.watchTarget(id)
		return
	}
	j.result, j.err, j.codes = end.Result, end.Error, end.ErrorCodes
	r.end(id, dag.Outcome(end.Outcome))
}

// search returns the facts of a wait that has not found its run. No schedule is paused here, and no run is deleted.
func (r *Run) search(j *job) target.Search {
	w := &j.runWait
	s := target.Search{
		Sought:      r.e.now.Sub(w.reachedAt),
		HasLimit:    j.wait.GetFor().AsDuration() > 0 || j.wait.GetUntil() != nil,
		IsScheduled: w.period == recur.PeriodPending,
	}
	if w.period == recur.PeriodLost {
		s.LostTime = w.periodTime
	}
	return s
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
func (r *Run) followPeriod(w *runWait, path string) {
	w.period = recur.PeriodRan
	if w.found == nil {
		return
	}
	own, ownTime := r.scheduleAndTime()
	other, otherTime := w.found.scheduleAndTime()
	if own == nil || other == nil {
		return
	}
	// The run that was found is the newest with the key. It may be just starting, and so not be in other.ran yet.
	candidates := slices.DeleteFunc(slices.Clone(other.ran), func(t timedRun) bool { return t.run.unique.GetUnique() != w.found.unique.GetUnique() })
	if len(candidates) == 0 || candidates[len(candidates)-1].at.Before(otherTime) {
		candidates = append(candidates, timedRun{otherTime, w.found})
	}
	var ownPeriod, standIn timedRun
	limit := other.rules.StandInLimit(own.rules, ownTime)
	for i, candidate := range candidates {
		// The limit comes from today's expression, so a time from before a change needs another one up to the limit.
		isFollowed := candidate.at.After(other.changedAt) || i+1 < len(candidates) && !candidates[i+1].at.After(limit)
		wasPutTogether := candidate.at.Equal(other.rules.OnCreate()) && candidate.at.Sub(ownTime) <= time.Minute
		if !candidate.at.After(ownTime) {
			ownPeriod = candidate
		} else if candidate.at.Before(limit) && isFollowed || wasPutTogether {
			standIn = candidate
		}
	}
	progress := other.progressAt(ownTime)
	progress.Ran = ownPeriod.at
	w.period, w.periodTime = other.rules.PeriodAt(ownTime, progress)
	needsStandIn := w.period == recur.PeriodLost || w.period == recur.PeriodRan && ownPeriod.run.hasFailedAt(path)
	switch {
	case needsStandIn && standIn.run != nil && !standIn.run.hasFailedAt(path):
		w.period = recur.PeriodRan
		w.found = standIn.run
	case w.period == recur.PeriodRan:
		w.found = ownPeriod.run
	default:
		w.found = nil
	}
}

// hasFailedAt reports whether the node at a path, or the run itself for the empty path, has failed or was cancelled.
func (r *Run) hasFailedAt(path string) bool {
	id, exists := dag.Root, true
	if path != "" {
		id, exists = r.below(dag.Root, path)
	}
	return exists && dag.Outcome(r.asTarget(id).Outcome)&(dag.Failed|dag.Cancelled) != 0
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
		r.followPeriod(w, named.GetPath())
	}
	if e.targets.earlier[id] != nil {
		w.foundID = id
	} else if w.found != nil {
		w.foundID = w.found.ID()
	}
}

// readTarget returns how a wait ends with its target as that is now.
func (r *Run) readTarget(id dag.ID) target.End {
	j := r.jobs[id]
	r.findTarget(j)
	other, named := j.runWait.found, j.wait.GetEnded()
	switch {
	case other == nil:
		return r.search(j).End(named)
	case j.awaitsWholeRun():
		found := other.asTarget(dag.Root)
		found.IsOwnRun = other.state == r.state
		return found.End(other.naming(named))
	}
	earlier := r.e.targets.earlier[j.runWait.foundID]
	other = cmp.Or(earlier, other)
	named = other.naming(named)
	if node, exists := other.nodeOf(named); exists {
		return other.asTarget(node).End(named)
	}
	return target.Found{LacksNode: earlier != nil || other.over()}.End(named)
}

// naming returns a target with the id of the run that it has led to, by which an engine names it from then on.
func (r *Run) naming(named *heddlev1.Target) *heddlev1.Target {
	id := r.ID()
	if node, _ := target.ParseID(named.GetId()); node.Node != 0 {
		id = flow.Address(id, node.Node)
	}
	return &heddlev1.Target{Id: id, Unique: named.GetUnique(), Path: named.GetPath()}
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

// asTarget returns what a wait for the node finds.
func (r *Run) asTarget(id dag.ID) target.Found {
	if id == dag.Root && (r.alone() || r.isSingle(1) || r.standsForSkippedJob()) {
		id = 1
	}
	n := r.sim.Node(id)
	if n.State != dag.Ended {
		return target.Found{}
	}
	if id == dag.Root {
		id = r.nodeWithAnswer(n.Outcome)
	}
	j := r.jobs[id]
	return target.Found{
		Outcome: heddlev1.Outcome(n.Outcome),
		Job:     target.End{Outcome: heddlev1.Outcome(r.sim.Node(id).Outcome), Result: j.result, Error: j.err, ErrorCodes: j.codes},
	}
}

// standsForSkippedJob reports whether a run was submitted as one job, which has skipped itself, and has otherwise succeeded.
func (r *Run) standsForSkippedJob() bool {
	return (r.lone || r.isShortForm()) && r.sim.Node(1).SelfSkipped && r.sim.Node(dag.Root).Outcome == dag.Succeeded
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
	text := target.Explain(r.called(id), target.Describe(j.wait.GetEnded()))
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
