package dispatch

import "cmp"

// gate is a resource with a limit.
type gate struct {
	name    string
	under   *LimitUse // of the rule that it is shown under
	most    int       // jobs at once; 0: any number
	running int
	pace
	closing closing
	lanes   int
	ready   int // their streams with a due row
	nodes   []*node
	shut    bool

	kept  *stream // one place is kept for it, from all that are not more urgent
	tight bool    // only that place is left
	last  start
}

// gateOf finds or makes the gate of a resource; nil if it has no limit.
func (d *Dispatcher) gateOf(name string) *gate {
	if g := d.gates[name]; g != nil {
		return g
	}
	if !d.limits.any(name) {
		return nil
	}
	if most, _ := d.limits.running(name); most <= 0 && d.limits.rate(name).Rate <= 0 {
		return nil
	}
	g := &gate{name: name}
	d.rule(g)
	d.gates[name] = g
	d.swing(g) // the log may know of starts
	return g
}

// rule gives a gate what the rules say of it.
func (d *Dispatcher) rule(g *gate) {
	most, match := d.limits.running(g.name)
	rate := d.limits.rate(g.name)
	g.most, g.under = max(0, most), d.useOf(cmp.Or(match, rate.Match))
	d.setPace(g, rate)
}

// useOf sums up what jobs do under a rule; empty: the resource is closed, and has none.
func (d *Dispatcher) useOf(match string) *LimitUse {
	u := d.uses[match]
	if u == nil {
		u = (&LimitUse{Match: match})
		if match != "" {
			d.uses[match] = u
		}
	}
	return u
}

// count running jobs, and streams with a due row, that are more or fewer than before.
func (g *gate) count(running, ready int) {
	g.running += running
	g.ready += ready
	g.under.Running += running
	g.under.Waiting += ready
}

// leaveGate forgets one that no lane uses. Starts that count are remembered, and closings.
func (d *Dispatcher) leaveGate(g *gate) {
	g.lanes--
	if g.lanes == 0 && d.gates[g.name] == g {
		over := g.closing.until
		if g.rate > 0 {
			over = max(over, g.window.Last()+g.per)
		}
		if over > d.elapsed {
			d.wakeGate(g, over)
			return
		}
		delete(d.gates, g.name)
		if g.shut {
			g.under.Full--
		}
		g.under = &LimitUse{} // a timer may still know it
	}
}

// room says whether one more job may use it now, and if not, when time alone changes that;
// 0: it does not.
func (g *gate) room(now int64) (bool, int64) {
	if g.crowded() {
		return false, 0
	}
	if open, opens := g.closing.room(now); !open {
		return false, opens
	}
	return g.pace.room(now)
}

// roomy: it stays open without a look at the time.
func (g *gate) roomy() bool {
	return !g.shut && g.kept == nil && g.closing.allow == 0 && (g.most == 0 || g.running < g.most) && (g.rate == 0 || g.spare > 0 && !g.smooth)
}

// crowded: as many jobs run as may.
func (g *gate) crowded() bool { return g.most > 0 && g.running >= g.most }

// shutTo says whether a job of a priority has to wait here.
func (g *gate) shutTo(priority int16) bool {
	return g.shut || g.tight && priority >= g.kept.id.Priority
}

// swing opens or shuts a gate.
func (d *Dispatcher) swing(g *gate) {
	room, opens := d.room(g)
	if opens > 0 {
		d.wakeGate(g, opens)
	}
	shut, tight := !room, g.kept != nil && g.most > 0 && g.running >= g.most-1
	if g.shut != shut {
		g.under.Full++
		if !shut {
			g.under.Full -= 2
		}
	}
	if g.shut != shut || g.tight != tight {
		g.shut, g.tight = shut, tight
		settleAll(g.nodes)
	}
}
