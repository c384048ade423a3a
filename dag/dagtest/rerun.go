package dagtest

import (
	"slices"

	"github.com/heddle-io/heddle/dag"
)

// addition says which job has added the nodes from first to last.
type addition struct{ by, first, last dag.ID }

// NoteAddition records that a job has added the nodes from first on, so that a rerun of that job replaces them.
func (s *Sim) NoteAddition(by, first dag.ID) {
	s.additions = append(s.additions, addition{by: by, first: first, last: dag.ID(len(s.nodes) - 1)})
}

// RerunEvent returns the event that reruns a node. Like an engine, it asks the rules which jobs are affected,
// and then lists what those have added.
func (s *Sim) RerunEvent(node dag.ID) (dag.Event, error) {
	event := dag.Event{Kind: dag.Rerun, Node: node}
	decision, err := s.Decide(event)
	if err != nil {
		return event, err
	}
	startsOver := map[dag.ID]bool{}
	for i := range decision.Changes {
		c := &decision.Changes[i]
		startsOver[c.Node.ID] = c.OtherInputs(&s.nodes[c.Node.ID])
	}
	for _, a := range s.additions { // a job comes before the nodes that it adds
		for id := a.first; id <= a.last && (startsOver[a.by] || s.nodes[a.by].Replaced); id++ {
			startsOver[id] = true
			if !s.nodes[id].Replaced {
				event.Replaced = append(event.Replaced, id)
			}
		}
	}
	return event, nil
}

// SplitReplaced divides replaced nodes as an engine does if there are many. It returns those that an event has to list,
// and the batches for Event.WithReplaced, whose steps then drop the others.
func (s *Sim) SplitReplaced(replaced []dag.ID) (listed, batches []dag.ID) {
	hasJobUnderWay := map[dag.ID]bool{}
	for _, id := range replaced {
		n := &s.nodes[id]
		s.replacing[id] = true
		isFirstUnderWay := !n.IsBatch && !n.Wait && n.State == dag.Released && !hasJobUnderWay[n.Batch]
		hasJobUnderWay[n.Batch] = hasJobUnderWay[n.Batch] || isFirstUnderWay
		if isFirstUnderWay || !s.isIndependent(id, dag.ID(len(s.nodes))) {
			listed = append(listed, id)
		}
		if !n.IsBatch && !n.Replaced {
			batches = append(batches, n.Batch)
		}
	}
	return listed, slices.Compact(slices.Sorted(slices.Values(batches)))
}

// isIndependent reports whether a node is independent, as dag.PendingReset defines that. Edges to children after lastChild do not count.
func (s *Sim) isIndependent(id, lastChild dag.ID) bool {
	n := &s.nodes[id]
	hasChild := slices.ContainsFunc(s.out[id], func(e dag.Edge) bool { return e.Child <= lastChild })
	hasAdded := slices.ContainsFunc(s.additions, func(a addition) bool { return a.by == id })
	return !n.IsBatch && !n.Wait && len(s.in[id]) == 0 && !hasChild && !hasAdded
}

// nextResetStep returns the event that takes the pending reset of a batch to at most chunk further members.
func (s *Sim) nextResetStep(batch dag.ID, chunk int) dag.Event {
	pending := s.nodes[batch].PendingReset
	event := dag.Event{Kind: dag.ResetStep, Node: batch, Last: true}
	for _, id := range s.members[batch] {
		isReplaced := pending.Replaces && s.replacing[id] && !s.nodes[id].Replaced
		if id < pending.Next || s.nodes[id].State != dag.Ended && !isReplaced || !s.isIndependent(id, pending.LastChild()) {
			continue
		}
		hasFailedSince := s.nodes[id].Outcome&(dag.Failed|dag.Cancelled) != 0 && !s.nodes[id].Stopped && s.endedIn[id] > s.retriedIn[batch]
		if hasFailedSince && !pending.Restart.Has(id) && !isReplaced {
			continue
		}
		if len(event.Members) == chunk {
			event.Last, event.Next = false, id
			break
		}
		event.Members = append(event.Members, id)
		if isReplaced {
			event.Replaced = append(event.Replaced, id)
		}
	}
	return event
}

// Repairs lists the batches of flows that are being repaired.
func (s *Sim) Repairs() (batches []dag.ID) {
	for i := range s.nodes {
		if n := &s.nodes[i]; n.Answer != dag.None && n.State != dag.Ended {
			batches = append(batches, n.ID)
		}
	}
	return batches
}
