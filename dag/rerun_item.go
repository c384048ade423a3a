package dag

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// This file has the reruns that concern single items, such as one customer of a campaign.

// ErrDependentStarted is why SelectReruns omits a node with Event.Unstarted. It wraps ErrRefused.
var ErrDependentStarted = fmt.Errorf("%w: a job that depends on it has had an attempt, or the item was given up", ErrRefused)

// itemOf returns the batch that represents the item of a node: the batch directly around a job, or else the node itself.
func itemOf(n *Node) ID {
	if n.IsBatch {
		return n.ID
	}
	return n.Batch
}

// liesInside reports whether a node is in a batch, at any depth.
func (d *decider) liesInside(node nodeIndex, batch ID) bool {
	if batch == Root {
		return d.nodes[node].ID != Root
	}
	isInside, _ := d.isInside(node, batch)
	return isInside
}

// nodesToRerun returns the nodes that a rerun reaches from its starts, each once.
func (d *decider) nodesToRerun(starts []nodeIndex, only bool) (reached []nodeIndex) {
	startsOfItem := map[ID][]nodeIndex{}
	for _, node := range starts {
		item := itemOf(&d.nodes[node])
		startsOfItem[item] = append(startsOfItem[item], node)
	}
	if !only {
		reached = d.downstreamNodes(starts, nil, Root)
		isItem := func(n *Node) bool { return startsOfItem[n.ID] != nil }
		d.leavesItems = startsOfItem[Root] == nil && slices.ContainsFunc(reached, func(node nodeIndex) bool {
			return d.nodes[node].Released && !d.isWithinAny(node, isItem)
		})
		return reached
	}
	for _, item := range slices.Sorted(maps.Keys(startsOfItem)) {
		reached = append(reached, d.downstreamNodes(startsOfItem[item], nil, item)...)
	}
	slices.SortFunc(reached, d.compareIDs)
	return slices.Compact(reached)
}

// selectReruns applies a SelectReruns event.
func (d *decider) selectReruns(e *Event) {
	d.omitted = map[ID]error{}
	search := attemptSearch{d: d, known: map[boundaryInItem]bool{}}
	if e.Unstarted && !search.loadAdditions() {
		return
	}
	for _, id := range e.Members {
		node, loaded := d.require(id)
		if !loaded {
			continue
		}
		_, _, flowRefusal := d.callToRepair(node)
		refusal := cmp.Or(flowRefusal, d.checkCanRerun(node), d.checkNotInCancelledBatch(node))
		if refusal == nil && e.Unstarted && (d.nodes[node].isGivenUp() || search.followsStart(node, search.scopeOf(node, e.Only))) {
			refusal = ErrDependentStarted
		}
		if refusal != nil {
			d.omitted[id] = refusal
		} else {
			d.selected = append(d.selected, id)
		}
	}
}

// attemptSearch looks for attempts downstream of nodes. Like downstreamNodes, it goes from starts to ends and back, and it
// also follows additions.
type attemptSearch struct {
	d       *decider
	addedBy map[ID][]Addition
	known   map[boundaryInItem]bool
}

type boundaryInItem struct {
	boundary
	item ID
}

func (s *attemptSearch) loadAdditions() (loaded bool) {
	d := s.d
	root, loaded := d.require(Root)
	if loaded && d.nodes[root].Hi > d.region.additionsUpTo {
		d.missing.AdditionsUpTo = d.nodes[root].Hi
		return false
	}
	s.addedBy = map[ID][]Addition{}
	for _, a := range d.region.additions {
		s.addedBy[a.By] = append(s.addedBy[a.By], a)
	}
	return loaded
}

// scopeOf returns the batch in which the dependents of a node are looked for. That is its item, unless they all lie outside
// it, and the rerun would reach them.
func (s *attemptSearch) scopeOf(node nodeIndex, only bool) ID {
	d := s.d
	item := itemOf(&d.nodes[node])
	if only || d.nodes[node].IsBatch || len(s.addedBy[d.nodes[node].ID]) > 0 {
		return item
	}
	for edge := range concat(d.edgesOut(node)) {
		if child, loaded := d.require(edge.Child); !loaded || d.liesInside(child, item) {
			return item
		}
	}
	return Root
}

// isGivenUp reports whether a node was cancelled, other than by a batch that failed fast, or was skipped after its release.
func (n *Node) isGivenUp() bool {
	return n.Outcome == Cancelled && !n.Stopped || n.SelfSkipped
}

// once calls search at most once for each boundary.
func (s *attemptSearch) once(key boundaryInItem, search func() bool) bool {
	found, isKnown := s.known[key]
	if !isKnown {
		s.known[key] = false
		found = search()
		s.known[key] = found
	}
	return found
}

// isOrPrecedes reports whether a node inside an item has had an attempt or was given up, or comes before such a job.
func (s *attemptSearch) isOrPrecedes(id, item ID) bool {
	d := s.d
	node, loaded := d.require(id)
	return loaded && !d.nodes[node].Replaced && d.liesInside(node, item) && (d.hadAttempt(node) || d.nodes[node].isGivenUp() || s.followsStart(node, item))
}

// followsStart reports whether an attempt was made inside a node, by its additions, or after it.
func (s *attemptSearch) followsStart(node nodeIndex, item ID) bool {
	return s.once(boundaryInItem{boundary{node: node}, item}, func() bool {
		n := &s.d.nodes[node]
		if n.IsBatch && (n.Released || n.Life > 0) {
			if n.Total > ResetLimit && n.hasSucceededWork() { // this saves loading the members
				return true
			}
			for id := range concat(s.d.membersOf(node)) {
				if s.isOrPrecedes(id, item) {
					return true
				}
			}
		} else if n.IsBatch { // no member has had an attempt, but somebody may have cancelled one, or a job after one
			members := slices.Collect(concat(s.d.retryCandidatesOf(node)))
			for _, id := range slices.AppendSeq(members, s.d.connectedMembersOf(node)) {
				if s.isOrPrecedes(id, item) {
					return true
				}
			}
		}
		for _, a := range s.addedBy[n.ID] {
			for id := a.First; id <= a.Last; id++ {
				if s.isOrPrecedes(id, item) {
					return true
				}
			}
		}
		return s.followsEnd(node, item)
	})
}

// followsEnd reports whether an attempt was made after a node, or after a batch around it, inside the item.
func (s *attemptSearch) followsEnd(node nodeIndex, item ID) bool {
	d := s.d
	return d.nodes[node].ID != item && s.once(boundaryInItem{boundary{node, true}, item}, func() bool {
		for edge := range concat(d.edgesOut(node)) {
			if s.isOrPrecedes(edge.Child, item) {
				return true
			}
		}
		batch, loaded := d.require(d.nodes[node].Batch)
		return loaded && s.followsEnd(batch, item)
	})
}
