package history

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	heddle "github.com/heddle-io/heddle/sdk"
)

const (
	rootNumber = 0
	// stateFinished is the state of the root once its members have finished. The API lists no outcome for it.
	stateFinished heddle.State = "finished"
)

// listing is a consistent snapshot of a run's nodes, by number. A flow is listed with the state of its unfinished child.
type listing map[int]listedNode

type listedNode struct {
	spec          *spec
	number, adder int
	state         heddle.State
	finishedAt    time.Time
	// isDueSoon is set if the node is waiting for a short timer.
	isDueSoon bool
	// isStopping is set if a running job has been asked to stop.
	isStopping bool
	// isStopped is set for a batch that has failed fast, and for the nodes that it has stopped.
	isStopped  bool
	isReplaced bool
	// isReplaying is set while the function of a flow is running.
	isReplaying bool
	// isOnTrial is set while the trial that includes the job is running, even if the job has finished.
	isOnTrial bool
	// child is the number of a flow's latest child.
	child    int
	priority int
	members  heddle.Counts
}

func (n listedNode) outcome() heddle.Outcome { return n.state.Outcome() }

func (n listedNode) isFinished() bool { return n.outcome() != 0 || n.state == stateFinished }

func (n listedNode) isRunning() bool { return n.state == heddle.StateRunning }

// isActive reports whether the node is unfinished, and no other node holds it back.
func (n listedNode) isActive() bool {
	return n.state != "" && n.state != heddle.StateBlocked && !n.isFinished()
}

// isPostponed reports whether the node is waiting for a time or a signal.
func (n listedNode) isPostponed() bool {
	return n.state == heddle.StateScheduled || n.state == heddle.StateRetryable
}

func (n listedNode) isAddedWait() bool { return n.spec.isWait() && n.spec.adder != nil }

func (n listedNode) needsRepair() bool {
	return n.outcome()&(heddle.Failed|heddle.Cancelled) != 0 && !n.isReplaced
}

func (l listing) sorted() []listedNode {
	return slices.SortedFunc(maps.Values(l), func(a, b listedNode) int { return a.number - b.number })
}

func (l listing) filter(keep func(listedNode) bool) []listedNode {
	return slices.DeleteFunc(l.sorted(), func(n listedNode) bool { return !keep(n) })
}

// numberOf returns the number of a node. If the node was added several times, it returns the latest.
func (l listing) numberOf(s *spec) int { return l.numberBefore(s, math.MaxInt) }

// numberBefore is like numberOf, but considers only the numbers below limit.
func (l listing) numberBefore(s *spec, limit int) int {
	latest := -1
	for number, n := range l {
		if n.spec == s && number < limit {
			latest = max(latest, number)
		}
	}
	if latest < 0 {
		panic("history: the engine does not list the node " + s.name)
	}
	return latest
}

func (l listing) label(number int) string {
	switch n := l[number]; {
	case number == rootNumber:
		return "run"
	case n.spec == nil:
		return fmt.Sprint("#", number)
	case n.adder != 0:
		return fmt.Sprint(n.spec.name, "#", number)
	default:
		return n.spec.name
	}
}

func convertState(state heddlev1.State) heddle.State {
	return heddle.State(strings.ToLower(strings.TrimPrefix(state.String(), "STATE_")))
}

func (g graph) convertListing(res *heddlev1.NodesResponse) (listing, error) {
	l := listing{}
	for _, b := range res.GetBatches() {
		m := b.GetMembers()
		l[int(b.GetNode())] = listedNode{
			spec: g.byName[b.GetName()], number: int(b.GetNode()), state: convertState(b.GetState()),
			finishedAt: b.GetFinishedAt().AsTime(), isStopped: b.GetFailedFast() || b.GetStopped() > 0,
			members: heddle.Counts{Total: m.GetTotal(), Succeeded: m.GetSucceeded(), Failed: m.GetFailed(), Cancelled: m.GetCancelled(), Skipped: m.GetSkipped()},
		}
	}
	for _, j := range res.GetJobs() {
		n, err := g.convertJob(j)
		if err != nil {
			return nil, err
		}
		flow := l[int(j.GetBatch())]
		if flow.spec == nil || flow.spec.typ != typeFlow {
			l[n.number] = n
			continue
		}
		if n.isActive() && flow.state != heddle.StateAvailable || n.isRunning() {
			flow.isDueSoon = n.isDueSoon
			flow.state = n.state
		}
		flow.child = n.number
		l[flow.number] = flow
	}
	root := listedNode{spec: g.root, state: stateFinished}
	for _, n := range l {
		if n.spec == nil {
			return nil, fmt.Errorf("node %d is not part of the workflow", n.number)
		}
		if n.isAddedWait() { // it has no arguments that could name its adder
			n.adder = l.numberBefore(n.spec.adder, n.number)
			l[n.number] = n
		}
		if !n.isFinished() {
			root.state = heddle.StateRunning
		}
	}
	l[rootNumber] = root
	return l, nil
}

func (g graph) convertJob(j *heddlev1.Job) (listedNode, error) {
	name, _, _ := strings.Cut(j.GetName(), "~") // the name of a replaced node ends with its number
	args := jobArgs{Name: name}
	if j.GetKind() == jobKind.Name() {
		if err := json.Unmarshal([]byte(j.GetArgsStart()), &args); err != nil {
			return listedNode{}, fmt.Errorf("arguments of node %d: %w", j.GetNode(), err)
		}
	}
	n := listedNode{
		spec: g.byName[args.Name], number: int(j.GetNode()), adder: args.Adder, state: convertState(j.GetState()),
		finishedAt: j.GetFinishedAt().AsTime(), isStopping: j.GetCancelRequested(), isStopped: j.GetStopped(), isReplaced: j.GetReplaced(),
		priority: int(j.GetPriority()),
	}
	if n.spec != nil && n.spec.isWait() {
		n.isDueSoon = n.isActive() && n.spec.timer == shortTimer
		return n, nil
	}
	n.isDueSoon = n.isPostponed() && j.GetRunAt() != nil && time.Until(j.GetRunAt().AsTime()) < longTimer/2
	n.isReplaying = n.isRunning() && n.spec != nil && n.spec.typ == typeFlow
	return n, nil
}
