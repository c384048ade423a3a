package sdkmail

import (
	"slices"
	"time"
)

const (
	// paceCut is what remains of the rate after a throttle. paceGrowth is by how much of itself the rate then rises
	// in a second. The growth rises by as much again with each paceSurge without a throttle.
	paceCut    = 0.85
	paceGrowth = 0.02
	paceSurge  = 5 * time.Second
	// slowestRate is in mails a second.
	slowestRate = 0.5
	// pacePause lets a server's count for the present second run out.
	pacePause = time.Second
	// pacedFor is how long after the last throttle the pace ends.
	pacedFor = time.Minute
	// stallsAllowed is how often in a row a lower rate may be throttled too before all mails are held back.
	stallsAllowed = 3
	// paceSlack is how much of a late start the next mail may make up for.
	paceSlack = 20 * time.Millisecond
)

// pace finds the rate at which a server takes mails. It begins with what the server has taken in the second before
// its first throttle, falls with each throttle, and rises with each accepted mail. The pool's mutex guards it.
type pace struct {
	rate          float64   // in mails a second, while it is in force
	next          time.Time // of the next start
	begun, slowed time.Time // the first throttle and the last one
	stalls        int       // throttles since the last accepted mail, beyond the first
	acceptedAt    []time.Time
}

func (p *pace) inForce() bool { return time.Since(p.slowed) < pacedFor }

// start lets a mail begin, or returns how long it has to wait.
func (p *pace) start() time.Duration {
	if !p.inForce() {
		return 0
	}
	late := time.Since(p.next)
	if late < 0 {
		return -late
	}
	p.next = time.Now().Add(time.Duration(float64(time.Second)/p.rate) - min(late, paceSlack))
	return 0
}

// accepted notes that the server has taken a mail that began at that time.
func (p *pace) accepted(began time.Time) {
	p.stalls = 0
	p.acceptedAt = append(p.lastSecond(), time.Now())
	switch {
	case !p.inForce():
	case began.Before(p.begun): // it belongs to the second from which the first rate is taken
		p.rate++
	default:
		p.rate += paceGrowth * (1 + float64(time.Since(p.slowed))/float64(paceSurge))
	}
}

// lastSecond returns when mails were accepted in the last second. If none was, it has the last one before.
func (p *pace) lastSecond() []time.Time {
	first := slices.IndexFunc(p.acceptedAt, func(at time.Time) bool { return time.Since(at) < time.Second })
	if first < 0 {
		first = max(len(p.acceptedAt)-1, 0)
	}
	return p.acceptedAt[first:]
}

// throttled lowers the rate, unless the mail began before it was last lowered.
func (p *pace) throttled(began time.Time) {
	if began.Before(p.slowed) {
		return
	}
	now, recent := time.Now(), p.lastSecond()
	switch {
	case !p.inForce():
		p.rate, p.begun, p.next, p.stalls = float64(len(recent)), now, now.Add(pacePause), 0
	case len(recent) > 0 && recent[len(recent)-1].After(p.slowed):
		p.rate *= paceCut
	default:
		p.rate, p.next = p.rate/2, now.Add(pacePause)
		p.stalls++
	}
	p.rate, p.slowed = max(p.rate, slowestRate), now
}

// stalled reports whether slowing down has not helped.
func (p *pace) stalled() bool { return p.stalls >= stallsAllowed }

// How long a number of connections is kept before one more is tried. The time doubles whenever that one is refused.
const (
	firstPatience   = 2 * time.Second
	longestPatience = time.Minute
)

// allowance finds the number of connections that a server allows at once. The pool's mutex guards it.
type allowance struct {
	connections int // 0: the server has refused none
	since       time.Time
	patience    time.Duration
	raised      bool // the last change was upwards
}

// lower notes that the server allows no more than so many connections.
func (a *allowance) lower(connections int) {
	if a.raised && connections == a.connections-1 {
		a.patience = min(2*a.patience, longestPatience)
	} else {
		a.patience = firstPatience
	}
	if a.connections > 0 {
		connections = min(connections, a.connections)
	}
	a.connections, a.since, a.raised = connections, time.Now(), false
}

// accepted notes that the server has taken a mail while so many connections were busy.
func (a *allowance) accepted(busy int) {
	if a.connections == 0 || busy < a.connections || time.Since(a.since) < a.patience {
		return
	}
	if a.raised {
		a.patience = firstPatience
	}
	a.connections, a.since, a.raised = a.connections+1, time.Now(), true
}
