package dag

// drop ends all of the nodes before anything settles, so that none of them releases another.
func (d *decider) drop(ids []ID) {
	var gone []int32
	for _, id := range ids {
		s, ok := d.find(id)
		if !ok {
			continue
		}
		n := &d.nodes[s]
		if n.IsBatch || n.Running || n.State == Ended && n.Outcome == Succeeded || d.enclosed(s) != nil {
			continue
		}
		if n.LeftOut && !n.passed() {
			d.touch(s).LeftOut = false // or its edges would take the skip for a success
		}
		gone = append(gone, s)
		if n.State == Ended && n.Outcome != Skipped {
			d.reset(s, false)
		}
	}
	d.closeOver()
	for _, s := range gone {
		if d.nodes[s].State != Ended {
			d.marks[s] &^= markReleased
			d.endByRule(s, Skipped)
		}
		if !d.nodes[s].Released {
			d.touch(s).Released = true // or a retry of its parent would take the skip back
		}
	}
}

// dropped reports whether a node was skipped by Drop.
func (n *Node) dropped() bool {
	return n.Outcome == Skipped && n.Released && !n.IsBatch && !n.LeftOut
}
