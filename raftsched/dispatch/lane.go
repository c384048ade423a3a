package dispatch

import (
	"slices"

	"github.com/heddle-io/heddle/internal/resource"
)

// lane is what the jobs of a route and a row's key have in common: they use the same.
type lane struct {
	id     Lane
	route  *route
	shares [2]*share // its tenant's and its key's, or its key's alone

	// The limited resources: all of them, and the places of those above its streams.
	gates       []*gate
	common      int // the first of them are its queue's and its kind's
	tenant, key *gate
	uses        []*gate

	nth     int // in the dispatcher's list
	running int
	ready   int // streams with a due row
	streams int
}

// laneOf finds or makes the lane of a row; nil if its route is unknown.
func (d *Dispatcher) laneOf(id Lane) *lane {
	if ln := d.lanes[id]; ln != nil {
		return ln
	}
	r := d.routes[id.Route]
	if r == nil {
		return nil
	}
	ln := &lane{id: id, route: r, nth: len(d.laneList)}
	d.lanes[id] = ln
	d.laneList = append(d.laneList, ln)
	names := resource.Unpack(id.Key)
	ln.shares[0], ln.shares[1] = d.sharesOf(r.queue, &names)
	for _, s := range ln.shares {
		if s != nil {
			s.lanes++
		}
	}
	d.bind(ln, &names)
	return ln
}

// forget a lane that has neither streams nor running jobs.
func (d *Dispatcher) forget(ln *lane) {
	if ln.streams > 0 || ln.running > 0 {
		return
	}
	delete(d.lanes, ln.id)
	last := d.laneList[len(d.laneList)-1]
	d.laneList[ln.nth], last.nth = last, ln.nth
	d.laneList[len(d.laneList)-1] = nil
	d.laneList = d.laneList[:len(d.laneList)-1]
	for _, g := range ln.gates {
		d.leaveGate(g)
	}
	for _, s := range ln.shares {
		if s != nil {
			s.leave()
		}
	}
}

// bind finds the lane's limited resources, and says whether they are others than before.
// Then its streams must be planted again.
func (d *Dispatcher) bind(ln *lane, names *resource.Lane) bool {
	before := ln.gates
	ln.gates, ln.uses, ln.tenant, ln.key, ln.common = nil, nil, nil, nil, 0
	if d.limits.classes != 0 {
		d.findGates(ln, names)
	}
	for _, g := range ln.gates {
		g.lanes++
		g.count(ln.running, ln.ready)
	}
	for _, g := range before {
		g.count(-ln.running, -ln.ready)
		d.leaveGate(g)
	}
	return !slices.Equal(before, ln.gates)
}

func (d *Dispatcher) findGates(ln *lane, names *resource.Lane) {
	find := func(class nameClass, begin, name string) *gate {
		if d.limits.classes&class == 0 {
			return nil
		}
		g := d.gateOf(begin + name)
		if g != nil {
			ln.gates = append(ln.gates, g)
		}
		return g
	}
	find(queueNames, resource.Queue, ln.route.Queue)
	find(kindNames, resource.Kind, ln.route.Kind)
	ln.common = len(ln.gates)
	key := ln.shares[0] // which has the name of the resource
	if names.Tenant != "" {
		ln.tenant, key = find(tenantNames, "", key.name), ln.shares[1]
	}
	if names.Key != "" {
		ln.key = find(keyNames, "", key.name)
	}
	for _, name := range names.Uses {
		if g := find(otherNames, "", name); g != nil {
			ln.uses = append(ln.uses, g)
		}
	}
}

// occupy counts a job that was matched.
func (d *Dispatcher) occupy(j *job, ln *lane) {
	for _, g := range ln.gates {
		d.start(g)
	}
	d.adopt(j, ln, d.elapsed+d.doubt)
}

// adopt counts a job that started at an instant.
func (d *Dispatcher) adopt(j *job, ln *lane, at int64) {
	j.lane, j.started = ln, at
	ln.running++
	d.spend(ln, 1)
	for _, g := range ln.gates {
		g.running++
		g.under.Running++
		g.closing.began(at)
		if !g.roomy() {
			d.swing(g)
		}
	}
}

// vacate counts a job that runs no longer.
func (d *Dispatcher) vacate(j *job) {
	ln := j.lane
	if ln == nil {
		return
	}
	j.lane = nil
	ln.running--
	d.spend(ln, -1)
	for _, g := range ln.gates {
		g.running--
		g.under.Running--
		g.closing.ended(j.started, j.never)
		if g.shut || g.tight {
			d.swing(g)
		}
	}
	d.forget(ln)
}

// shut: the queue or the kind is full, for all its streams alike.
func (ln *lane) shut(priority int16) bool {
	for _, g := range ln.gates[:ln.common] {
		if g.shutTo(priority) {
			return true
		}
	}
	return false
}

// open says whether all that a job of the lane uses has room. keeper is the stream for
// which places may be kept.
func (d *Dispatcher) open(ln *lane, priority int16, keeper *stream) bool {
	for _, g := range ln.gates {
		if room, _ := d.room(g); !room || g.shutTo(priority) && (keeper == nil || g.kept != keeper) {
			return false
		}
	}
	return true
}
