package dispatch

import "github.com/heddle-io/heddle/internal/uid"

// trials is how many jobs may run at once before a resource that was closed is trusted
// again.
const trials = 1_000

// closing keeps a resource closed that turned jobs away, or that a person closed: no job
// starts until it opens. Then one may run, and one more for each that ends.
type closing struct {
	until int64 // by the time of Tick
	allow int   // 0: no trial goes on
	since int   // jobs that started after it opened
}

func (c *closing) room(now int64) (bool, int64) {
	if now < c.until {
		return false, c.until
	}
	return c.allow == 0 || c.since < c.allow, 0
}

// began counts a job that started at an instant.
func (c *closing) began(at int64) {
	if c.allow > 0 && at >= c.until {
		c.since++
	}
}

// ended counts a job that started at an instant. never: it did not reach its worker.
func (c *closing) ended(started int64, never bool) {
	if c.allow == 0 || started < c.until {
		return
	}
	c.since = max(c.since-1, 0)
	if !never {
		c.allow++
		if c.allow > trials {
			c.allow = 0
		}
	}
}

// going: it is closed, or on trial.
func (c *closing) going(now int64) bool { return now < c.until || c.allow > 0 }

// Close a resource until an instant, by the time of Tick. started is when the job began
// that was told to come later; 0: a person closes it. False: the job began before the
// resource opened last, and has old news.
func (d *Dispatcher) Close(resource string, until, started int64) bool {
	g := d.gates[resource]
	if g == nil {
		g = &gate{name: resource}
		d.rule(g)
		d.gates[resource] = g
		d.limits.concern(resource)
	}
	if c := &g.closing; started != 0 && c.until <= d.elapsed && started < c.until {
		return false
	}
	g.closing = closing{until: max(until, g.closing.until, d.elapsed), allow: 1}
	if g.lanes == 0 {
		d.rebind()
	}
	d.swing(g)
	return true
}

// Started tells when a job began that runs, by the time of Tick; 0: it is not known.
func (d *Dispatcher) Started(id uid.Job) int64 {
	if e := d.index.Find(id); e != nil && e.job != nil && e.job.lane != nil {
		return e.job.started
	}
	return 0
}

// Open a resource now, for as many jobs as its limits allow.
func (d *Dispatcher) Open(resource string) {
	if g := d.gates[resource]; g != nil {
		g.closing = closing{}
		d.swing(g)
	}
}
