package dispatch

import (
	"cmp"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/rules/resource"
)

// lanesPerSample is how many lanes a survey copies at a time, so that it does not hold up the owner's loop.
const lanesPerSample = 2_000

// Survey adds up how jobs use resources, over all lanes. The owner's loop copies a few lanes at a time
// into it, and after each copy, another goroutine calls Sum. Jobs start and end meanwhile, so the
// totals may be slightly off.
type Survey struct {
	prefix   string
	nextLane int          // the index in Dispatcher.laneList at which to go on
	samples  []laneSample // those that Sum has not added yet
	totals   map[string]*resourceTotal
}

// laneSample is a copy of the counts of a lane.
type laneSample struct {
	queue, kind, key    string
	running, dueStreams int
	keyHasLimit         bool
	fullResources       []string
}

// resourceTotal adds up the lanes that use one resource.
type resourceTotal struct {
	name                string
	running, dueStreams int
	full                bool
}

// NewSurvey begins a survey of the resources whose names begin with prefix.
func NewSurvey(prefix string) *Survey {
	return &Survey{prefix: prefix, totals: map[string]*resourceTotal{}}
}

// SampleLanes copies the counts of the next lanes into a survey, and reports whether they were the last ones.
func (d *Dispatcher) SampleLanes(s *Survey) (done bool) {
	end := min(s.nextLane+lanesPerSample, len(d.laneList))
	for ; s.nextLane < end; s.nextLane++ {
		ln := d.laneList[s.nextLane]
		if ln.running == 0 && ln.dueStreams == 0 {
			continue
		}
		sample := laneSample{
			queue: ln.route.Queue, kind: ln.route.Kind, key: ln.id.Key,
			running: ln.running, dueStreams: ln.dueStreams, keyHasLimit: ln.keyLimiter != nil,
		}
		for _, lim := range ln.limiters {
			if lim.blocksStarts {
				sample.fullResources = append(sample.fullResources, lim.name)
			}
		}
		s.samples = append(s.samples, sample)
	}
	return s.nextLane >= len(d.laneList)
}

// Sum adds the lanes that were copied last to the totals of their resources.
func (s *Survey) Sum() {
	for i := range s.samples {
		sample := &s.samples[i]
		s.addToTotal(sample, resource.Queue+sample.queue)
		s.addToTotal(sample, resource.Kind+sample.kind)
		names := resource.Unpack(sample.key)
		for _, name := range names.Names() {
			// There can be very many keys. Those without a limit are listed only if a prefix asks for them.
			if s.prefix != "" || sample.keyHasLimit || !strings.HasPrefix(name, resource.Key) {
				s.addToTotal(sample, name)
			}
		}
	}
	clear(s.samples)
	s.samples = s.samples[:0]
}

func (s *Survey) addToTotal(sample *laneSample, name string) {
	if !strings.HasPrefix(name, s.prefix) {
		return
	}
	total := s.totals[name]
	if total == nil {
		total = &resourceTotal{name: name}
		s.totals[name] = total
	}
	total.running += sample.running
	total.dueStreams += sample.dueStreams
	total.full = total.full || slices.Contains(sample.fullResources, name)
}

// busiestFirst orders the full resources first, then those with the most running jobs.
func busiestFirst(a, b *resourceTotal) int {
	if a.full != b.full {
		if a.full {
			return -1
		}
		return 1
	}
	return cmp.Or(cmp.Compare(b.running, a.running), cmp.Compare(b.dueStreams, a.dueStreams), cmp.Compare(a.name, b.name))
}

// busiest returns at most limit totals in the order of busiestFirst. It never sorts more than twice that many at once.
func (s *Survey) busiest(limit int) []*resourceTotal {
	var top []*resourceTotal
	var cutoff *resourceTotal // a total that comes after this one cannot be among the busiest
	for _, total := range s.totals {
		if cutoff != nil && busiestFirst(total, cutoff) > 0 {
			continue
		}
		top = append(top, total)
		if len(top) == 2*limit {
			slices.SortFunc(top, busiestFirst)
			top = top[:limit]
			cutoff = top[limit-1]
		}
	}
	slices.SortFunc(top, busiestFirst)
	return top[:min(limit, len(top))]
}

// Resources selects at most limit resources of a finished survey: the full ones first, then those with
// the most running jobs. It returns a function that describes them, which the owner's loop must call.
func (s *Survey) Resources(limit int) func(*Dispatcher) []Resource {
	busiest := s.busiest(limit)
	return func(d *Dispatcher) []Resource {
		resources := make([]Resource, len(busiest))
		for i, total := range busiest {
			resources[i] = d.describeResource(total.name)
			resources[i].Running = total.running
			resources[i].Waiting = total.dueStreams
		}
		return resources
	}
}

// Resources does a whole survey in one call.
func (d *Dispatcher) Resources(prefix string, limit int) []Resource {
	s := NewSurvey(prefix)
	for done := false; !done; {
		done = d.SampleLanes(s)
		s.Sum()
	}
	return s.Resources(limit)(d)
}
