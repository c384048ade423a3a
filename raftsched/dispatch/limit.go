package dispatch

import (
	"cmp"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/internal/uid"
)

// Unlimited as a limit's Running lifts that of a wider one.
const Unlimited = -1

// Limit is a rule about the resources that match it. A field that is zero says
// nothing: there a wider rule decides.
type Limit struct {
	Match   string  // a name, or a prefix and a star
	Running int32   // how many jobs that use the resource run at once
	Rate    int32   // how many may start in any window of length Per
	Per     int64   // microseconds
	Smooth  bool    // they start evenly, not as soon as there is room
	Weight  float64 // of a key's or tenant's share of the slots; 1 if no rule says otherwise
}

// SetLimits replaces all rules. Jobs that run already go on, and count.
func (d *Dispatcher) SetLimits(limits []Limit) {
	d.limits = newRules(limits)
	old := d.gates
	d.gates, d.uses = map[string]*gate{}, map[string]*LimitUse{}
	for name, g := range old {
		d.rule(g)
		if g.most <= 0 && g.rate <= 0 && !g.closing.going(d.elapsed) {
			g.under = &LimitUse{}
			continue
		}
		d.gates[name] = g
		d.limits.concern(name)
		g.under.Running += g.running
		g.under.Waiting += g.ready
		if g.shut {
			g.under.Full++
		}
	}
	d.rebind()
	for _, q := range d.queues {
		d.weigh(&q.all)
	}
}

// rebind has all lanes find their limited resources again.
func (d *Dispatcher) rebind() {
	for _, s := range slices.Clone(d.keeping) {
		d.letGo(s)
	}
	moved := map[*lane]bool{}
	for _, ln := range d.lanes {
		names := resource.Unpack(ln.id.Key)
		if d.bind(ln, &names) {
			moved[ln] = true
		}
	}
	for _, s := range d.all {
		if moved[s.lane] {
			d.uproot(s)
			d.plant(s)
			d.show(s)
		}
	}
	for _, g := range d.gates {
		d.swing(g)
	}
}

// weigh gives the parts of a share their weights.
func (d *Dispatcher) weigh(s *share) {
	for _, p := range s.parts {
		if w := d.limits.weight(p.name); w != p.weight {
			p.weight = w
			d.rank(p)
		}
		d.weigh(p)
	}
}

// Resource is what jobs use, as the leader knows it.
type Resource struct {
	Name    string
	Limit   Limit  // what the rules say of it together; Match is the one that sets Running
	By      string // the match of the rule that keeps it full
	Running int
	Started int   // in the window of its rate that ends now
	Waiting int   // streams that have a due job and use it
	Full    bool  // no further job may start
	OpensIn int64 // microseconds until time alone makes room; 0: it does not
	Closed  bool  // nobody may use it until then
	Crowded bool  // rates count the starts of so many resources that it has to wait
	Trial   int   // after that, so many may run at once, and one more for each that ends; 0: no matter how many
}

// Closed is a resource that nobody may use until an instant, in microseconds of the
// database's clock.
type Closed struct {
	Resource string
	Until    int64
}

// LimitUse is what the jobs do together that use the resources of one limit.
type LimitUse struct {
	Match                  string
	Running, Waiting, Full int // Waiting counts streams, Full resources
}

// Limited sums up what jobs do under each limit, by match.
func (d *Dispatcher) Limited() []LimitUse {
	var out []LimitUse
	for _, match := range slices.Sorted(maps.Keys(d.uses)) {
		if u := d.uses[match]; u.Running+u.Waiting+u.Full > 0 {
			out = append(out, *u)
		}
	}
	return out
}

// Describe returns what the rules say about resources, and how full they are.
func (d *Dispatcher) Describe(names []string) []Resource {
	out := make([]Resource, len(names))
	for i, name := range names {
		out[i] = d.describe(name)
	}
	return out
}

// describe a resource by its rules, and as its gate has it.
func (d *Dispatcher) describe(name string) Resource {
	most, match := d.limits.running(name)
	rate := d.limits.rate(name)
	r := Resource{Name: name, Limit: Limit{
		Match: cmp.Or(match, rate.Match), Running: int32(most), Rate: rate.Rate, Per: rate.Per, Smooth: rate.Smooth, Weight: d.limits.weight(name),
	}}
	if g := d.gates[name]; g != nil {
		r.By = match
		if !g.crowded() {
			r.By = rate.Match
		}
		room, opens := d.room(g)
		r.Running, r.Full, r.Started = g.running, !room, int(g.window.Count(d.elapsed, g.per))
		if opens > 0 {
			r.OpensIn = opens - d.elapsed
		}
		r.Closed = d.elapsed < g.closing.until
		if r.Closed {
			r.OpensIn = g.closing.until - d.elapsed // also if it is full besides
		}
		r.Crowded, r.Trial = d.crowded(g), g.closing.allow
	}
	return r
}

// KeptBackBy gives the full resources that keep a stream's first job from starting.
func (d *Dispatcher) KeptBackBy(id LanePriority) []Resource {
	ln := d.laneOf(id.Lane)
	if ln == nil {
		return nil
	}
	defer d.forget(ln)
	var out []Resource
	for _, g := range ln.gates {
		if g.shutTo(id.Priority) {
			out = append(out, d.describe(g.name))
		}
	}
	return out
}

// Places names the resources at which a running job has one of a limited number of places.
func (d *Dispatcher) Places(id uid.Job) (names []string) {
	if e, _ := d.index.Get(id); e.job != nil && e.job.lane != nil {
		for _, g := range e.job.lane.gates {
			if g.most > 0 {
				names = append(names, g.name)
			}
		}
	}
	return names
}
