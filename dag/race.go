package dag

// outrun notes that a node no longer needs the waits among its parents.
func (d *decider) outrun(s int32) {
	edges, _ := d.into(s)
	for _, e := range edges {
		if p, ok := d.find(e.Parent); ok {
			d.race(p)
		}
	}
}

// race notes a wait that may have lost its race.
func (d *decider) race(s int32) {
	if n := &d.nodes[s]; n.Wait && n.State != Ended && d.marks[s]&markRacing == 0 {
		d.marks[s] |= markRacing
		d.racing = append(d.racing, s)
	}
}

// withdrawLosers ends the waits that nothing needs any more, and reports whether there were any.
func (d *decider) withdrawLosers() bool {
	var losers []int32
	for _, s := range d.racing {
		d.marks[s] &^= markRacing
		if d.lost(s) && !faulty(faultLoserWaits) {
			losers = append(losers, s)
		}
	}
	d.racing = d.racing[:0]
	for _, s := range losers {
		n := d.touch(s)
		n.Withdrawn, n.Released, n.ReleasedBy = true, false, 0
		d.marks[s] &^= markReleased
		d.endByRule(s, Skipped)
		d.outrun(s)
	}
	return len(losers) > 0
}

// lost tells whether a wait has children, and all of them were released without it, or are
// waits that were withdrawn. A child that needs all its parents was not released without it,
// nor was one that is dropped.
func (d *decider) lost(s int32) bool {
	if n := &d.nodes[s]; n.State == Ended || n.Running {
		return false
	}
	stored, appended := d.outOf(s)
	for _, list := range [...][]Edge{stored, appended} {
		for _, e := range list {
			c, ok := d.find(e.Child)
			if !ok {
				return false
			}
			if n := &d.nodes[c]; !n.Withdrawn && (!n.Released || n.Join == 0 || n.dropped()) {
				return false
			}
		}
	}
	return len(stored)+len(appended) > 0
}

// reopenLosers takes back that waits were withdrawn, for a child that waits again.
func (d *decider) reopenLosers(s int32) {
	edges, _ := d.into(s)
	for _, e := range edges {
		if p, ok := d.find(e.Parent); ok && d.nodes[p].Withdrawn && !faulty(faultLoserStaysOut) {
			d.unskip(p)
		}
	}
}
