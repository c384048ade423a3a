// Package forecast says when the open jobs of a batch will have ended, and which resources hold them back. It
// assumes that all of them run, and that no further attempt fails. It does no I/O and starts no goroutine.
package forecast

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

const (
	// The pace of the last minutes may change by these factors.
	faster, slower = 0.6, 1.6
	// slack is added to the upper end, as a share of it and as a time, for the last jobs' retries and what follows them.
	slackShare, slackTime = 0.1, 10 * time.Second
	// Blocked jobs of a kind that has not run yet are left out if there is at most one for so many others, such as a report.
	negligible = 100
	// most is where times stop growing.
	most = 100 * 365 * 24 * time.Hour
)

// Backlog is what is open in a batch and in those inside it.
type Backlog struct {
	Kinds []Kind
	// Keys are the keys that have the most jobs, as resources.
	Keys map[string]Jobs
	// Timer is how long the last sleep or delay has to go.
	Timer time.Duration
	// Unknown says why nobody can tell the end, whatever the jobs do; empty: there is no such reason.
	Unknown string
	// Waiting has the jobs that could be explained: they are not running, and do not wait for other jobs.
	Waiting []Waiting
	// Held are a few of the failures that wait for a decision.
	Held []HeldFailure
}

// Waiting counts jobs of one queue and kind that are all due, all not due, or all parked flows.
type Waiting struct {
	Kind    string
	Jobs    int64
	Example int32 // the node of one of them
}

// HeldFailure is a node that has failed with HoldOnFailure.
type HeldFailure struct {
	Node int32
	Kind string // empty for a batch
	Text string
}

// Jobs counts open jobs. Those that are neither due, blocked nor running wait for their time.
type Jobs struct{ Open, Due, Blocked, Running int64 }

// Add adds the counts of other jobs.
func (j *Jobs) Add(o Jobs) {
	j.Open, j.Due, j.Blocked, j.Running = j.Open+o.Open, j.Due+o.Due, j.Blocked+o.Blocked, j.Running+o.Running
}

// Kind is the open jobs of one queue and kind.
type Kind struct {
	Queue, Kind string
	Jobs
	// Lanes are those of them that name resources or have a tenant.
	Lanes []Lane
	// Pace is how many have ended per second in the last minutes, and Ran and Longest are how long they ran.
	Pace         float64
	Ran, Longest time.Duration
}

// Lane is jobs that use the same resources.
type Lane struct {
	Uses []string
	Jobs
}

// Due counts the due jobs of all workflows by resource, running ones among them.
type Due struct {
	Jobs map[string]int64
	// More are the resources that may have more. If Partial, any may.
	More    map[string]bool
	Partial bool
}

// Waiting returns how many jobs wait for a resource.
func (d *Due) Waiting(r dispatch.Resource) int64 { return max(d.Jobs[r.Name]-int64(r.Running), 0) }

// Forecast is the time left.
type Forecast struct {
	Least, Most time.Duration
	// Unknown says why there is no Most; empty: there is.
	Unknown string
	// Holds are the resources that hold jobs back, the longest first.
	Holds []Hold
}

// Hold is a resource that holds jobs back.
type Hold struct {
	dispatch.Resource
	Jobs
	// Least is about how long it takes to let all of them start.
	Least time.Duration
}

// use is what the jobs need of one resource.
type use struct {
	Jobs
	work time.Duration // how long they would run one after the other
}

func (b *Backlog) uses() map[string]use {
	all := map[string]use{}
	add := func(name string, jobs Jobs, ran time.Duration) {
		u := all[name]
		u.Add(jobs)
		u.work = sum(u.work, times(ran, float64(jobs.Open-jobs.Running)))
		all[name] = u
	}
	for name, jobs := range b.Keys {
		add(name, jobs, 0)
	}
	for i := range b.Kinds {
		k := &b.Kinds[i]
		add(resource.Queue+k.Queue, k.Jobs, k.Ran)
		add(resource.Kind+k.Kind, k.Jobs, k.Ran)
		for _, l := range k.Lanes {
			for _, name := range l.Uses {
				add(name, l.Jobs, k.Ran)
			}
		}
	}
	return all
}

// Resources names all that the jobs use.
func (b *Backlog) Resources() []string { return slices.Sorted(maps.Keys(b.uses())) }

// Of makes the forecast. resources describes those of the backlog, and due counts the jobs of all workflows.
func Of(b *Backlog, resources []dispatch.Resource, due *Due) Forecast {
	f := Forecast{Least: b.Timer, Unknown: b.Unknown}
	uses, timed := b.uses(), map[string]dispatch.Resource{}
	var limited time.Duration
	for _, r := range resources {
		u := uses[r.Name]
		waiting := u.Open - u.Running
		if waiting <= 0 {
			continue
		}
		least := earliest(r, waiting)
		if least > 0 {
			timed[r.Name] = r
		}
		f.Least, limited = max(f.Least, least), max(limited, latest(r, waiting+max(due.Waiting(r)-u.Due, 0)))
		if r.Limit.Running > 0 && r.Full {
			least = max(least, u.work/time.Duration(r.Limit.Running))
		}
		if least > 0 || r.Full {
			f.Holds = append(f.Holds, Hold{Resource: r, Jobs: u.Jobs, Least: least})
		}
	}
	slices.SortFunc(f.Holds, func(a, b Hold) int { return cmp.Or(cmp.Compare(b.Least, a.Least), cmp.Compare(a.Name, b.Name)) })
	if i := slices.IndexFunc(f.Holds, func(h Hold) bool { return h.Closed }); i >= 0 {
		f.Unknown = cmp.Or(f.Unknown, f.Holds[i].Name+" is closed, and may close again")
	}
	var all Jobs
	for i := range b.Kinds {
		all.Add(b.Kinds[i].Jobs)
	}
	var paced, longest time.Duration
	for i := range b.Kinds {
		k := &b.Kinds[i]
		longest = max(longest, k.Longest)
		switch n := k.unlimited(timed); {
		case n == 0:
		case k.Pace > 0:
			need := times(time.Second, float64(n)/k.Pace)
			paced = sum(paced, need)
			// Its pace may have been that of the limited ones, and the few last jobs may be nearly done.
			if n == k.Open {
				f.Least = max(f.Least, times(need, faster*float64(k.Due)/float64(n)))
			}
		case k.Blocked < k.Open || n*negligible > all.Open:
			f.Unknown = cmp.Or(f.Unknown, fmt.Sprintf("no job of kind %q has finished here in the last few minutes", k.Kind))
		}
	}
	if f.Unknown == "" {
		f.Most = max(limited, times(paced, slower), b.Timer)
		if all.Blocked > 0 { // they may begin only after the timer, or after the limited ones
			f.Most = sum(sum(limited, times(paced, slower)), b.Timer)
		}
		f.Most = sum(times(max(f.Most, f.Least), 1+slackShare), longest+slackTime)
	}
	return f
}

// unlimited counts the jobs whose pace no rate decides. timed are the resources that cannot start all of their jobs at once.
func (k *Kind) unlimited(timed map[string]dispatch.Resource) int64 {
	decides := func(name string) bool {
		r, ok := timed[name]
		return ok && (r.Full || k.Pace == 0 || 10*r.Started >= 9*int(r.Limit.Rate))
	}
	if decides(resource.Queue+k.Queue) || decides(resource.Kind+k.Kind) {
		return 0
	}
	n := k.Open
	for _, l := range k.Lanes {
		if slices.ContainsFunc(l.Uses, decides) {
			n -= l.Open
		}
	}
	return n
}

// earliest is when a resource lets the last of n jobs start, at best.
func earliest(r dispatch.Resource, n int64) time.Duration {
	opens, rate, per := time.Duration(r.OpensIn)*time.Microsecond, int64(r.Limit.Rate), time.Duration(r.Limit.Per)*time.Microsecond
	switch {
	case rate <= 0:
		return opens
	case r.Limit.Smooth:
		return sum(opens, times(per, float64(n-1)/float64(rate)))
	}
	return sum(opens, times(per, float64((n-1)/rate)))
}

// latest is the same if all the starts that its rate counts were just now.
func latest(r dispatch.Resource, n int64) time.Duration {
	if r.Closed || r.Limit.Smooth {
		return earliest(r, n)
	}
	r.OpensIn = 0
	return earliest(r, n+int64(r.Started))
}

func times(d time.Duration, factor float64) time.Duration {
	return time.Duration(min(float64(d)*factor, float64(most)))
}

func sum(a, b time.Duration) time.Duration { return min(a+b, most) }
