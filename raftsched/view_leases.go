package raftsched

import (
	"cmp"
	"slices"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// LeaseCount returns the number of leases in the log.
func (n *Node) LeaseCount() (count int) {
	n.state.read(func(s *fsm.State) { count = s.Len() })
	return count
}

// SessionCount returns the number of sessions in the log.
func (n *Node) SessionCount() (count int) {
	n.state.read(func(s *fsm.State) { count = s.SessionCount() })
	return count
}

// LeasedBefore returns up to limit leases of the jobs that come before at, in descending order of workflow and
// node.
func (n *Node) LeasedBefore(at uid.Job, limit int) []fsm.Lease {
	var out []fsm.Lease
	n.state.read(func(s *fsm.State) {
		for l := range s.Leases {
			if compareJobs(l.Job, at) < 0 {
				out = append(out, l)
			}
		}
	})
	slices.SortFunc(out, func(a, b fsm.Lease) int { return compareJobs(b.Job, a.Job) })
	return out[:min(limit, len(out))]
}

// SessionLeases lists up to limit leases of a session, the oldest first.
func (n *Node) SessionLeases(session uint64, limit int) []fsm.Lease {
	var out []fsm.Lease
	n.state.read(func(s *fsm.State) {
		for l := range s.SessionLeases(session) {
			out = append(out, l)
		}
	})
	slices.SortFunc(out, func(a, b fsm.Lease) int { return cmp.Or(cmp.Compare(a.ID, b.ID), compareJobs(a.Job, b.Job)) })
	return out[:min(limit, len(out))]
}

func compareJobs(a, b uid.Job) int {
	return cmp.Or(slices.Compare(a.Workflow[:], b.Workflow[:]), cmp.Compare(a.Node, b.Node))
}
