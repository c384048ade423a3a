package dagtest

import (
	"errors"
	"slices"

	"github.com/heddle-io/heddle/dag"
)

// ErrNotRestorable means that a graph has state that its nodes and edges do not show.
var ErrNotRestorable = errors.New("the graph has flows, waiters or unfinished chunks")

// Restore returns a Sim of a stored graph, after some changes that were decided on it. nodes is indexed by number.
func Restore(nodes []dag.Node, edges []dag.Edge, additions []dag.Addition, changes []dag.Change) (*Sim, error) {
	s := newSim(slices.Clone(nodes), edges)
	s.addedByJobs = additions
	for i := range nodes {
		if n := &nodes[i]; n.Flow || n.AwaitsUpstream || n.Cascade != dag.NoCascade || n.PendingReset.Exists() {
			return nil, ErrNotRestorable
		}
	}
	for _, c := range changes {
		if c.Node.PendingReset.Exists() { // only the store knows which members the steps omit
			return nil, ErrNotRestorable
		}
		if err := s.applyChange(c); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// SucceedAll lets every job succeed that can, and returns those jobs. Waits end once no other job is ready, and
// open batches are sealed last. It replaces OnChange.
func (s *Sim) SucceedAll() (succeeded map[dag.ID]bool, err error) {
	const ofJobs, ofWaits, ofBatches = 0, 1, 2
	var queues [3][]dag.ID
	isActive := func(n *dag.Node) bool { return n.State == dag.Released && !n.Queued && (!n.IsBatch || n.Open) }
	enqueue := func(n *dag.Node) {
		switch {
		case !isActive(n):
		case n.IsBatch:
			queues[ofBatches] = append(queues[ofBatches], n.ID)
		case n.Wait:
			queues[ofWaits] = append(queues[ofWaits], n.ID)
		default:
			queues[ofJobs] = append(queues[ofJobs], n.ID)
		}
	}
	for i := range s.nodes {
		enqueue(&s.nodes[i])
	}
	s.OnChange = func(c dag.Change) { enqueue(&c.Node) }
	succeeded = map[dag.ID]bool{}
	for {
		if err := s.Drain(len(s.nodes)); err != nil {
			return nil, err
		}
		first := slices.IndexFunc(queues[:], func(queue []dag.ID) bool { return len(queue) > 0 })
		if first < 0 {
			return succeeded, nil
		}
		n := &s.nodes[queues[first][0]]
		queues[first] = queues[first][1:]
		event := dag.Event{Kind: dag.Report, Node: n.ID, Outcome: dag.Succeeded}
		switch {
		case !isActive(n):
			continue
		case n.IsBatch:
			event = dag.Event{Kind: dag.Seal, Node: n.ID}
		case n.Cancelled:
			event.Outcome = dag.Cancelled
		default:
			succeeded[n.ID] = true
		}
		if _, err := s.Apply(event); err != nil {
			return nil, err
		}
	}
}
