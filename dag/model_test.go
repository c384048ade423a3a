package dag_test

import (
	"slices"

	"github.com/heddle-io/heddle/dag"
)

// model is the slow and obvious form of the rules: no counters, no loading, no
// cascades. It keeps the facts of every node and finds everything else by going
// over the whole graph again and again until nothing changes.
type model struct {
	nodes []fact
	edges []dag.Edge
	// turns are the batches that have yet to stop or resume their members, which each does after all else has settled.
	turns, newTurns []dag.ID
}

type fact struct {
	def       dag.Def
	released  bool
	outcome   dag.Outcome // None: has not ended
	cancelled bool
	running   bool
	withdrawn bool
	leftOut   bool // of a batch: a member was skipped for that reason
	dismissed bool // right now: it counts as running

	selfSkipped bool
	failedFast  bool
	stopped     bool
	placeless   bool        // it has been released and reset, and may not go on yet
	pending     dag.Cascade // CascadeStop or CascadeResume
}

func newModel(g *dag.Graph) *model {
	m := &model{edges: slices.Clone(g.Edges)}
	m.nodes = append(m.nodes, fact{def: dag.Def{IsBatch: true, Batch: dag.NoBatch, Tolerance: g.Tolerance, Open: g.Open}, released: true})
	for _, def := range g.Nodes {
		m.nodes = append(m.nodes, fact{def: def})
	}
	for i := range m.nodes[1:] { // a submission releases what needs no parent and no place
		id := dag.ID(i + 1)
		_, _, parents := m.tally(id)
		m.nodes[id].released = parents == 0 && m.batchOf(id).released && !m.takesPlace(id)
	}
	m.settle()
	return m
}

// state is what a node is compared by.
type state struct {
	State   dag.State
	Outcome dag.Outcome
}

func (m *model) state(id dag.ID) state {
	n := &m.nodes[id]
	switch {
	case n.outcome != dag.None:
		return state{dag.Ended, n.outcome}
	case n.released:
		return state{dag.Released, dag.None}
	}
	return state{dag.Blocked, dag.None}
}

// tally counts the edges into a node.
func (m *model) tally(id dag.ID) (fired, dead, k int) {
	n := 0
	for _, e := range m.edges {
		if e.Child != id {
			continue
		}
		n++
		p := &m.nodes[e.Parent]
		switch {
		case p.outcome == dag.None || p.outcome == dag.Failed && p.def.Hold && e.On&dag.Failed == 0:
		case p.leftOut && !p.def.IsBatch && p.released && p.outcome == dag.Skipped && !p.selfSkipped:
			if e.On&dag.Succeeded != 0 {
				fired++
			} else {
				dead++
			}
		case p.outcome&e.On != 0:
			fired++
		default:
			dead++
		}
	}
	k = int(m.nodes[id].def.Join)
	if k == 0 {
		k = n
	}
	if n-dead < k {
		return fired, -1, k // hopeless
	}
	return fired, dead, k
}

func (m *model) settle() {
	for again := true; again; {
		again = m.passLeftOut()
		for i := len(m.nodes) - 1; i >= 0; i-- {
			again = m.look(dag.ID(i)) || again
		}
		again = again || m.admit() || m.withdraw()
	}
}

func (m *model) hasChildren(id dag.ID) bool {
	return slices.ContainsFunc(m.edges, func(e dag.Edge) bool { return e.Parent == id })
}

// passLeftOut skips the jobs that were left out, unless they are running, or their children have to wait for their turn.
func (m *model) passLeftOut() (found bool) {
	for i := range m.nodes {
		n := &m.nodes[i]
		if !n.leftOut || n.def.IsBatch || n.outcome != dag.None || n.running || n.dismissed {
			continue
		}
		if n.released || !m.hasChildren(dag.ID(i)) {
			n.outcome, n.released, m.nodes[n.def.Batch].leftOut = dag.Skipped, true, true
			found = true
		}
	}
	return found
}

// leaveOut takes a failure or a cancel back only where nothing has been skipped for it.
func (m *model) leaveOut(id dag.ID) {
	n := &m.nodes[id]
	n.leftOut = true
	if n.running {
		n.cancelled, n.stopped = true, false
	}
	held := func(f *fact) bool { return f.def.Hold && f.outcome == dag.Failed }
	around := &m.nodes[n.def.Batch]
	if held(around) {
		around = &m.nodes[around.def.Batch]
	}
	if around.outcome == dag.None && (held(n) || !m.hasChildren(id)) {
		m.retry(id, false)
	}
}

// withdraw skips all waits that have lost their race.
func (m *model) withdraw() bool {
	var losers []int
	for i := range m.nodes {
		children, needing := 0, 0
		for _, e := range m.edges {
			if c := &m.nodes[e.Child]; e.Parent == dag.ID(i) {
				children++
				if !c.withdrawn && (!c.released || c.def.Join == 0) {
					needing++
				}
			}
		}
		if n := &m.nodes[i]; n.def.Wait && n.outcome == dag.None && !n.dismissed && children > 0 && needing == 0 {
			losers = append(losers, i)
		}
	}
	for _, i := range losers {
		m.nodes[i].outcome, m.nodes[i].withdrawn, m.nodes[i].released = dag.Skipped, true, false
	}
	return len(losers) > 0
}

func (m *model) look(id dag.ID) bool {
	n := &m.nodes[id]
	switch {
	case n.outcome != dag.None:
		return false
	case n.placeless && !m.needsAdmission(id) && !m.batchOf(id).placeless:
		n.placeless = false
		return true
	case n.released && n.def.IsBatch:
		return m.endBatch(id)
	case n.released, n.dismissed:
		return false
	}
	batch := &m.nodes[n.def.Batch]
	fired, dead, k := m.tally(id)
	switch {
	case n.def.IsBatch && n.cancelled: // everything inside is cancelled at once
		return false
	case dead < 0 || batch.outcome != dag.None && !batch.released:
		return m.skip(id)
	case batch.released && !batch.placeless && fired >= k && !m.needsAdmission(id):
		n.released = true
		return true
	}
	return false
}

// skip passes over a job that is being dismissed, and the batches around it.
func (m *model) skip(id dag.ID) (changed bool) {
	dismissed := dag.ID(slices.IndexFunc(m.nodes, func(f fact) bool { return f.dismissed }))
	for i := range m.nodes {
		at := dag.ID(i)
		spared := dismissed > 0 && (at == dismissed || m.inside(dismissed, at))
		if (at == id || m.inside(at, id)) && m.nodes[i].outcome == dag.None && !spared {
			m.nodes[i].outcome, changed = dag.Skipped, true
		}
	}
	return changed
}

// inside tells whether a node lies in a batch, at any depth.
func (m *model) inside(id, batch dag.ID) bool {
	for at := m.nodes[id].def.Batch; at != dag.NoBatch; at = m.nodes[at].def.Batch {
		if at == batch {
			return true
		}
	}
	return false
}

func (m *model) endBatch(id dag.ID) bool {
	n := &m.nodes[id]
	neverRan := func(f *fact) bool { return f.outcome == dag.Skipped && !f.selfSkipped }
	total := len(m.members(id))
	switch {
	case m.count(id, func(f *fact) bool { return f.outcome == dag.None }) > 0 || n.pending == dag.CascadeResume:
		return false
	case n.cancelled:
		n.outcome = dag.Cancelled
	case n.def.Open && !n.failedFast:
		return false
	case n.failedFast || m.isSpoiled(id, dag.Failed):
		n.outcome = dag.Failed
		n.failedFast = n.failedFast || n.def.FailFast && m.isCertainToFail(id)
	case m.isSpoiled(id, dag.Failed|dag.Cancelled):
		n.outcome = dag.Cancelled
	case total > 0 && m.count(id, neverRan) == total && !n.leftOut && id != dag.Root:
		n.outcome = dag.Skipped
	default:
		n.outcome = dag.Succeeded
	}
	n.pending = dag.NoCascade
	return true
}

// apply gives whether the event is accepted.
func (m *model) apply(e dag.Event) bool {
	n := &m.nodes[e.Node]
	ok := true
	switch e.Kind {
	case dag.Report:
		ok = !n.def.IsBatch && n.released && n.outcome == dag.None && !n.placeless && (e.Outcome != dag.Skipped || !n.def.Wait)
		if ok {
			n.outcome = e.Outcome
			if n.cancelled && e.Outcome != dag.Succeeded {
				n.outcome = dag.Cancelled
			}
			if n.leftOut && e.Outcome != dag.Succeeded {
				n.outcome, m.nodes[n.def.Batch].leftOut = dag.Skipped, true
			}
			n.running = false
			n.selfSkipped = n.outcome == dag.Skipped && !n.leftOut
			n.stopped = n.stopped && n.outcome == dag.Cancelled
		}
	case dag.Cancel:
		if n.outcome != dag.None {
			n.def.Hold = false
		} else {
			m.cancel(e.Node, e.Force)
		}
	case dag.Retry:
		ok = m.retry(e.Node, e.Downstream)
	case dag.Rerun:
		ok = m.rerun(append([]dag.ID{e.Node}, e.Members...))
	case dag.Dismiss:
		n.dismissed = true
		ok = !n.def.IsBatch && m.retry(e.Node, false)
		if ok {
			n.outcome = dag.Succeeded
		}
		n.dismissed = false
	case dag.LeaveOut:
		ok = !n.def.IsBatch && !n.def.Wait
		if ok {
			m.leaveOut(e.Node)
		}
	case dag.GiveUp:
		ok = n.def.Hold
		n.def.Hold = false
	case dag.Seal:
		ok = n.def.IsBatch
		if ok {
			n.def.Open = false
		}
	}
	if ok && e.Kind != dag.Retry {
		m.settle()
	}
	m.takeTurns()
	return ok
}

func (m *model) cancel(id dag.ID, force bool) {
	n := &m.nodes[id]
	switch {
	case n.outcome != dag.None:
	case !n.def.IsBatch && n.released && n.running:
		n.cancelled, n.stopped = true, false
	case !n.def.IsBatch:
		n.outcome = dag.Cancelled
	case !n.released:
		for i := range m.nodes {
			if in := &m.nodes[i]; (dag.ID(i) == id || m.inside(dag.ID(i), id)) && in.outcome == dag.None {
				in.outcome = dag.Cancelled
				in.cancelled = in.def.IsBatch
			}
		}
	case n.cancelled && !force:
	default:
		n.cancelled, n.pending = true, dag.NoCascade
		for i := range m.nodes {
			if in := &m.nodes[i]; in.def.Batch == id && (force || !in.def.Cleanup) {
				m.cancel(dag.ID(i), force)
			}
		}
	}
}

// retry resets, closes and settles; a dismissed job settles after its report.
func (m *model) retry(id dag.ID, downstream bool) bool {
	n := &m.nodes[id]
	for at := n.def.Batch; at != dag.NoBatch; at = m.nodes[at].def.Batch {
		if m.nodes[at].cancelled {
			return false
		}
	}
	var chosen []dag.ID
	unmarked := map[dag.ID]bool{}
	if !n.def.IsBatch {
		opens := n.def.Wait && downstream && n.outcome == dag.Succeeded
		if n.outcome != dag.Failed && n.outcome != dag.Cancelled && !opens {
			return false
		}
		chosen = append(chosen, id)
	} else {
		if n.outcome == dag.Skipped {
			return false
		}
		for i := range m.nodes {
			in := &m.nodes[i]
			if dag.ID(i) != id && !m.inside(dag.ID(i), id) {
				continue
			}
			if in.def.IsBatch && in.cancelled {
				unmarked[dag.ID(i)] = true
			}
			if in.outcome == dag.Cancelled || in.outcome == dag.Failed && !in.def.IsBatch {
				chosen = append(chosen, dag.ID(i))
			}
		}
		if len(chosen)+len(unmarked) == 0 {
			return false
		}
	}
	var unrun []dag.ID
	if downstream {
		starts, _ := m.reach(chosen, true)
		for _, i := range starts {
			in := &m.nodes[i]
			staysOut := in.leftOut && !in.def.IsBatch && !m.hasChildren(i) && in.outcome&(dag.Succeeded|dag.Skipped) != 0
			if !in.released || staysOut {
				continue
			}
			if !in.def.IsBatch && !in.def.Wait && in.outcome == dag.None {
				return false
			}
			for at := in.def.Batch; at != dag.NoBatch; at = m.nodes[at].def.Batch {
				if m.nodes[at].cancelled && !unmarked[at] {
					return false
				}
			}
			unrun = append(unrun, i)
		}
	}
	reset := map[dag.ID]bool{}
	back := func(i dag.ID) { m.reset(i, reset) }
	for i := range unmarked {
		m.nodes[i].cancelled, m.nodes[i].stopped = false, false
		for j := range m.nodes {
			if in := &m.nodes[j]; in.def.Batch == i && in.outcome == dag.Skipped && !in.released {
				back(dag.ID(j))
			}
		}
	}
	for _, i := range chosen {
		back(i)
	}
	for _, i := range unrun {
		back(i)
		m.nodes[i].released = false
		m.nodes[i].cancelled, m.nodes[i].failedFast = false, false
	}
	m.closeOver(reset)
	m.afterRepair(reset, unmarked)
	m.settle()
	return true
}

// reset takes the outcome of a node back, and adds the node to a set.
func (m *model) reset(id dag.ID, reset map[dag.ID]bool) {
	n := &m.nodes[id]
	if !n.def.IsBatch || n.stopped {
		n.cancelled = false
	}
	n.outcome, n.withdrawn, n.selfSkipped, n.stopped, n.pending = dag.None, false, false, false, dag.NoCascade
	reset[id] = true
}

func (m *model) closeOver(reset map[dag.ID]bool) {
	for again := true; again; {
		again = false
		for i := range m.nodes {
			in := &m.nodes[i]
			id := dag.ID(i)
			if in.outcome == dag.None {
				continue
			}
			around := false // an ended batch around a reset node
			for r := range reset {
				around = around || m.nodes[r].def.Batch == id
			}
			skipped := in.outcome == dag.Skipped && !in.released && !m.shut(id)
			after := false
			for _, e := range m.edges {
				after = after || e.Child == id && reset[e.Parent]
				c := &m.nodes[e.Child] // one that waits again needs its losers again
				after = after || e.Parent == id && in.withdrawn && reset[e.Child] && !c.released && !c.dismissed
			}
			within := false
			if b := in.def.Batch; b != dag.NoBatch {
				within = reset[b] && !m.nodes[b].released
			}
			if around || skipped && (after || within) || within && in.stopped && !m.batchOf(id).cancelled {
				m.reset(id, reset)
				again = true
			}
		}
	}
}

// shut tells that a cancelled batch keeps a skipped node as it is.
func (m *model) shut(id dag.ID) bool {
	cleanup := m.nodes[id].def.Cleanup
	for at := m.nodes[id].def.Batch; at != dag.NoBatch; at = m.nodes[at].def.Batch {
		if b := &m.nodes[at]; b.cancelled && (!cleanup || !b.released) {
			return true
		}
		cleanup = m.nodes[at].def.Cleanup || cleanup && m.nodes[at].released
	}
	return false
}

// reach gives the nodes whose start, and those whose end, can be reached from
// the ends of some nodes, or from their starts.
func (m *model) reach(from []dag.ID, fromEnds bool) (starts, ends []dag.ID) {
	type event struct {
		id  dag.ID
		end bool
	}
	seen := map[event]bool{}
	var walk func(event)
	walk = func(e event) {
		if seen[e] {
			return
		}
		seen[e] = true
		if !e.end {
			walk(event{e.id, true})
			for i := range m.nodes {
				if m.nodes[i].def.Batch == e.id {
					walk(event{dag.ID(i), false})
				}
			}
			return
		}
		if b := m.nodes[e.id].def.Batch; b != dag.NoBatch {
			walk(event{b, true})
		}
		for _, edge := range m.edges {
			if edge.Parent == e.id {
				walk(event{edge.Child, false})
			}
		}
	}
	for _, id := range from {
		walk(event{id, fromEnds})
	}
	for i := range m.nodes {
		if seen[event{dag.ID(i), false}] {
			starts = append(starts, dag.ID(i))
		}
		if seen[event{dag.ID(i), true}] {
			ends = append(ends, dag.ID(i))
		}
	}
	return starts, ends
}
