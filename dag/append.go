package dag

// append adds nodes to a batch. Edges lead into new nodes only, and come from
// new nodes or from inside the batch: a parent outside could wait for the very
// batch its new child keeps from ending, and no state would show it.
func (d *decider) append(i int, e *Event) error {
	b, ok := d.find(e.Node)
	if !ok {
		return nil
	}
	if d.nodes[b].Flow {
		return refused("only the function of %s can add nodes to it; start a job that adds nodes inside Flow.Batch", noun(&d.nodes[b]))
	}
	if !d.nodes[b].IsBatch {
		return invalid("%s is not a batch; nodes can only be appended to a batch", noun(&d.nodes[b]))
	}
	fits, err := d.accepts(b, e)
	if err != nil || !fits {
		if err == nil && d.missing.Empty() {
			d.dropped = append(d.dropped, i)
		}
		return err
	}
	if len(e.New) == 0 {
		return nil
	}
	first := len(d.nodes)
	if err := d.grow(b, e); err != nil {
		return err
	}
	if e.Force {
		if err := d.cancelAdded(b, first, e.Inside); err != nil {
			return err
		}
	}
	if d.nodes[b].State == Ended { // only the root comes here
		d.reset(b, false)
		d.reopen = d.reopen[:0]
	}
	d.push(b)
	return nil
}

// grow puts the nodes and edges of an event into a batch or flow.
func (d *decider) grow(b int32, e *Event) error {
	if len(e.New) == 0 {
		return nil
	}
	first := len(d.nodes)
	if err := d.addNodes(b, e.New); err != nil {
		return err
	}
	if err := d.addEdges(b, first, e.Edges); err != nil {
		return err
	}
	return d.addCounters(first)
}

// cancelAdded hands a cancel of the batches around them down to the nodes that a job has added: see AddedBy.
func (d *decider) cancelAdded(b int32, first int, returned bool) error {
	for s := int32(first); int(s) < len(d.nodes); s++ {
		if d.nodes[s].Batch != d.nodes[b].ID {
			continue
		}
		shut, ok := d.shut(s)
		switch {
		case !ok || !shut:
		case returned:
			d.bringDown(s, d.nodes[s].Cleanup)
		default:
			return refused("%s is cancelled; only nodes that clean up can be added to it", noun(&d.nodes[b]))
		}
	}
	return nil
}

// accepts tells whether nodes may go into a batch. An outsider is refused when
// they may not; the graph of a job inside is dropped, unless it comes from AddedBy.
func (d *decider) accepts(b int32, e *Event) (bool, error) {
	n := &d.nodes[b]
	fate, ok := d.fate(b)
	if !ok {
		return false, nil
	}
	cancelled := n.Cancelled
	for id := n.Batch; id != NoBatch; {
		a, ok := d.find(id)
		if !ok {
			return false, nil
		}
		cancelled = cancelled || d.nodes[a].Cancelled
		id = d.nodes[a].Batch
	}
	switch {
	case cancelled && e.Force && n.State == Released:
		return true, nil
	case cancelled && e.Inside:
		return false, nil
	case cancelled:
		return false, refused("%s is cancelled; nothing can be appended to it", noun(n))
	case n.ID == Root:
		return true, nil
	case n.State == Ended:
		return false, refused("%s has already ended (%s); append to the workflow instead", noun(n), n.Outcome)
	case d.doomed(b) || fate == fateSkip:
		return false, refused("%s has already ended (%s); append to the workflow instead", noun(n), Skipped)
	}
	return true, nil
}

// addNodes brings new nodes in, in their depth-first order, and counts them in
// their batches.
func (d *decider) addNodes(b int32, news []Node) error {
	if d.index == nil {
		d.index = make(map[ID]int32, len(news))
		d.members = make(map[ID][]ID)
		d.in = make(map[ID][]Edge)
		d.out = make(map[ID][]Edge)
	}
	target := d.nodes[b].ID
	first, last := news[0].ID, news[len(news)-1].ID
	for i := range news {
		n := news[i]
		if n.ID != first+ID(i) {
			return invalid("new nodes must be numbered without gaps: %d follows %d", n.ID, first+ID(i)-1)
		}
		if _, ok := d.known(n.ID); ok {
			return invalid("node %d already exists", n.ID)
		}
		at := b
		if n.Batch != target {
			var ok bool
			at, ok = d.index[n.Batch]
			if !ok || n.Batch < first || n.Batch >= n.ID || !d.nodes[at].IsBatch {
				return invalid("new node %d must be in batch %d or in a new batch before it, not in %d", n.ID, target, n.Batch)
			}
		}
		n.State, n.Outcome, n.Released, n.Cancelled, n.Running = Blocked, None, false, false, false
		n.Cascade, n.ReleasedBy, n.HasChildren, n.Life = NoCascade, 0, false, 0
		n.Total, n.NumSucceeded, n.NumFailed, n.NumCancelled, n.NumSkipped = 0, 0, 0, 0, 0
		n.Lo, n.Hi, n.Call = 0, -1, d.nodes[at].Flow
		if n.IsBatch {
			n.Lo, n.Hi = n.ID+1, n.ID
		}
		s := int32(len(d.nodes))
		d.nodes = append(d.nodes, n)
		d.marks = append(d.marks, markNew)
		d.index[n.ID] = s
		d.members[n.Batch] = append(d.members[n.Batch], n.ID)
		d.touch(s)
		d.touch(at).Total++
		for ; at != b; at = d.index[d.nodes[at].Batch] {
			d.nodes[at].Hi = n.ID
			if d.nodes[at].Batch == target {
				break
			}
		}
	}
	// The range of an older batch covers its new members; other nodes may lie
	// in it too. The calls of a flow are in no range outside it.
	for id := target; id != NoBatch; {
		a, ok := d.find(id)
		if !ok || d.nodes[a].Flow {
			return nil
		}
		n := d.touch(a)
		if n.Hi < n.Lo {
			n.Lo = first
		}
		n.Hi = max(n.Hi, last)
		id = n.Batch
	}
	return nil
}

// addEdges checks the edges and hangs them in.
func (d *decider) addEdges(b int32, first int, edges []Edge) error {
	target := d.nodes[b].ID
	for _, e := range edges {
		c, ok := d.index[e.Child]
		if !ok || int(c) < first {
			return invalid("an appended edge must lead to a new node (%d after %d)", e.Child, e.Parent)
		}
		if e.On == None || e.On&^Always != 0 {
			return invalid("the edge from %d to %d has the condition %d", e.Parent, e.Child, e.On)
		}
		if e.Parent == Root {
			return invalid("the workflow itself cannot be a parent (of node %d)", e.Child)
		}
		p, ok := d.find(e.Parent)
		if !ok {
			continue
		}
		if int(p) < first && target != Root && !faulty(faultParentOutside) {
			inside, ok := d.inside(p, target)
			if ok && !inside {
				return refused("%s is outside batch %d; a node in that batch can only wait for nodes inside it", noun(&d.nodes[p]), target)
			}
		}
		if !d.nodes[p].HasChildren {
			d.touch(p).HasChildren = true
		}
		d.out[e.Parent] = append(d.out[e.Parent], e)
		d.in[e.Child] = append(d.in[e.Child], e)
	}
	return nil
}

// inside tells whether a node lies in a batch, at any depth.
func (d *decider) inside(s int32, batch ID) (inside, ok bool) {
	for id := d.nodes[s].Batch; id != NoBatch; {
		if id == batch {
			return true, true
		}
		b, ok := d.find(id)
		if !ok {
			return false, false
		}
		id = d.nodes[b].Batch
	}
	return false, true
}

// addCounters gives the new nodes their counters: parents that have ended
// decide at once.
func (d *decider) addCounters(first int) error {
	for s := first; s < len(d.nodes); s++ {
		n := &d.nodes[s]
		edges := int32(len(d.in[n.ID]))
		if n.Join < 0 || n.Join > edges {
			return invalid("node %d is to start after %d of %d parents", n.ID, n.Join, edges)
		}
		d.countEdges(int32(s))
	}
	return nil
}
