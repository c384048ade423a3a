package dispatch

import (
	"cmp"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/uid"
)

// Unlimited, as the Running of a Limit, exempts its resources from a less specific limit.
const Unlimited = -1

// Limit is a rule for each resource that it matches. If a field is zero, the next less specific limit decides.
type Limit struct {
	Match   string  // the name of a resource, or a prefix followed by a star
	Running int32   // how many jobs that use the resource may run at once
	Rate    int32   // how many may start in any span of Per
	Per     int64   // in microseconds
	Smooth  bool    // the starts are spread evenly, and do not come as early as Rate allows
	Weight  float64 // of a key's or tenant's share of the slots; 1 if no limit sets it
}

// SetLimits replaces all limits. Jobs that are already running go on, and count towards the new limits.
func (d *Dispatcher) SetLimits(limits []Limit) {
	d.limitSet = newLimitSet(limits)
	old := d.limiters
	d.limiters = map[string]*limiter{}
	d.limitUses = map[string]*LimitUse{}
	for name, lim := range old {
		d.configureLimiter(lim)
		if lim.maxRunning <= 0 && lim.rate <= 0 && !lim.closing.isClosedOrOnTrial(d.tickTime) {
			lim.limitUse = &LimitUse{} // its lanes are about to leave it, which must not change the real totals
			continue
		}
		d.limiters[name] = lim
		d.limitSet.addNamespacesOf(name)
		lim.limitUse.Running += lim.running
		lim.limitUse.Waiting += lim.dueStreams
		if lim.blocksStarts {
			lim.limitUse.Full++
		}
	}
	d.rebindLanes()
	for _, q := range d.queues {
		d.updateWeights(&q.rootShare)
	}
}

// rebindLanes finds the limiters of all lanes again, and moves their streams in the trees to match.
func (d *Dispatcher) rebindLanes() {
	for _, s := range slices.Clone(d.reservations.holders) {
		d.cancelReservation(s)
	}
	changed := map[*lane]bool{}
	for _, ln := range d.lanes {
		names := resource.Unpack(ln.id.Key)
		if d.bindLimiters(ln, &names) {
			changed[ln] = true
		}
	}
	for _, s := range d.streamList {
		if changed[s.lane] {
			d.removeFromTree(s)
			d.addToTree(s)
			s.updateLeaf()
		}
	}
	for _, lim := range d.limiters {
		d.updateLimiter(lim)
	}
}

// Resource describes the limits of a resource, and how jobs use it now.
type Resource struct {
	Name string
	// Limit combines all limits that match the resource. Its Match is that of the limit that sets
	// Running, or else of the one that sets Rate.
	Limit   Limit
	By      string // the Match of the limit that keeps it full
	Running int    // how many jobs use it
	Started int    // how many jobs have started within the span of its rate
	Waiting int    // how many streams that use it have a due job
	Full    bool   // no further job may start
	OpensIn int64  // microseconds until it is no longer full or closed; 0 if time does not change that
	Closed  bool   // no job may use it until OpensIn has passed
	Crowded bool   // its jobs wait because the log already counts the starts of Config.MaxCountedResources resources
	// Trial is how many jobs may run at once after a closing. It rises with each job that ends,
	// and is 0 if there is no such bound.
	Trial int
}

// Closed says that no job may use a resource until a time, in microseconds of the database's clock.
type Closed struct {
	Resource string
	Until    int64
}

// LimitUse has the totals over all resources of one limit: how many jobs are running, how many
// streams have a due job waiting, and how many of the resources are full.
type LimitUse struct {
	Match                  string
	Running, Waiting, Full int
}

// LimitUses returns the totals of each limit that is in use, in the order of Match.
func (d *Dispatcher) LimitUses() []LimitUse {
	var uses []LimitUse
	for _, match := range slices.Sorted(maps.Keys(d.limitUses)) {
		if use := d.limitUses[match]; use.Running+use.Waiting+use.Full > 0 {
			uses = append(uses, *use)
		}
	}
	return uses
}

// Describe returns the limits of these resources, and how full they are.
func (d *Dispatcher) Describe(names []string) []Resource {
	resources := make([]Resource, len(names))
	for i, name := range names {
		resources[i] = d.describeResource(name)
	}
	return resources
}

// describeResource fills all of a Resource but Waiting. Without a limiter, it knows only the limits.
func (d *Dispatcher) describeResource(name string) Resource {
	maxRunning, runningMatch := d.limitSet.maxRunningOf(name)
	rate := d.limitSet.rateOf(name)
	r := Resource{Name: name, Limit: Limit{
		Match:   cmp.Or(runningMatch, rate.Match),
		Running: int32(maxRunning),
		Rate:    rate.Rate,
		Per:     rate.Per,
		Smooth:  rate.Smooth,
		Weight:  d.limitSet.weightOf(name),
	}}
	lim := d.limiters[name]
	if lim == nil {
		return r
	}
	r.By = rate.Match
	if lim.allPermitsTaken() {
		r.By = runningMatch
	}
	allowed, opensAt := d.limiterAllowsStart(lim)
	r.Running = lim.running
	r.Full = !allowed
	r.Started = int(lim.starts.Count(d.tickTime, lim.per))
	if opensAt > 0 {
		r.OpensIn = opensAt - d.tickTime
	}
	r.Closed = d.tickTime < lim.closing.until
	if r.Closed {
		r.OpensIn = lim.closing.until - d.tickTime // even if all its permits are taken too
	}
	r.Crowded = d.cannotCountStart(lim)
	r.Trial = lim.closing.trialLimit
	return r
}

// KeptBackBy returns the full resources that keep a stream's first job from starting.
func (d *Dispatcher) KeptBackBy(id LanePriority) []Resource {
	ln := d.laneFor(id.Lane)
	if ln == nil {
		return nil
	}
	defer d.forgetLaneIfUnused(ln)
	var full []Resource
	for _, lim := range ln.limiters {
		if lim.isFullFor(id.Priority) {
			full = append(full, d.describeResource(lim.name))
		}
	}
	return full
}

// LimitedResourcesOf returns the resources of a running job that limit how many jobs run at once.
func (d *Dispatcher) LimitedResourcesOf(id uid.Job) (names []string) {
	if entry, _ := d.jobIndex.Get(id); entry.job != nil && entry.job.lane != nil {
		for _, lim := range entry.job.lane.limiters {
			if lim.maxRunning > 0 {
				names = append(names, lim.name)
			}
		}
	}
	return names
}
