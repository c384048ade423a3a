package dispatch

import (
	"cmp"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/resource"
)

// surveyed is how many lanes one look of a survey takes in: the loop has to go on.
const surveyed = 2_000

// Survey sums up what jobs use, in looks that are short for the owner of the dispatcher: Look
// is the owner's, and Sum runs elsewhere. Meanwhile jobs start and end, so that numbers may be
// off by some.
type Survey struct {
	prefix string
	next   int // the first lane of the next look
	lanes  []laneUse
	byName map[string]*use
}

// laneUse is a lane as it was seen.
type laneUse struct {
	queue, kind, key string
	running, ready   int
	keyed            bool // its key has a limit
	full             []string
}

// use is what jobs do with one resource.
type use struct {
	name           string
	running, ready int
	full           bool
}

// NewSurvey begins one of the resources whose names begin with prefix.
func NewSurvey(prefix string) *Survey { return &Survey{prefix: prefix, byName: map[string]*use{}} }

// Look takes in the next lanes. It says whether they were the last ones.
func (d *Dispatcher) Look(s *Survey) (over bool) {
	until := min(s.next+surveyed, len(d.laneList))
	for ; s.next < until; s.next++ {
		ln := d.laneList[s.next]
		if ln.running == 0 && ln.ready == 0 {
			continue
		}
		l := laneUse{queue: ln.route.Queue, kind: ln.route.Kind, key: ln.id.Key, running: ln.running, ready: ln.ready, keyed: ln.key != nil}
		for _, g := range ln.gates {
			if g.shut {
				l.full = append(l.full, g.name)
			}
		}
		s.lanes = append(s.lanes, l)
	}
	return s.next >= len(d.laneList)
}

// Sum adds up what was seen last.
func (s *Survey) Sum() {
	for i := range s.lanes {
		l := &s.lanes[i]
		s.add(l, resource.Queue+l.queue)
		s.add(l, resource.Kind+l.kind)
		names := resource.Unpack(l.key)
		for _, name := range names.Names() {
			// Of keys there are very many: without a limit, they are shown to who asks for them.
			if s.prefix != "" || l.keyed || !strings.HasPrefix(name, resource.Key) {
				s.add(l, name)
			}
		}
	}
	clear(s.lanes)
	s.lanes = s.lanes[:0]
}

func (s *Survey) add(l *laneUse, name string) {
	if !strings.HasPrefix(name, s.prefix) {
		return
	}
	u := s.byName[name]
	if u == nil {
		u = &use{name: name}
		s.byName[name] = u
	}
	u.running += l.running
	u.ready += l.ready
	u.full = u.full || slices.Contains(l.full, name)
}

// compare puts the full ones first, then those with the most running jobs.
func (u *use) compare(o *use) int {
	if u.full != o.full {
		if u.full {
			return -1
		}
		return 1
	}
	return cmp.Or(cmp.Compare(o.running, u.running), cmp.Compare(o.ready, u.ready), cmp.Compare(u.name, o.name))
}

// first gives at most so many, in order, without sorting all.
func (s *Survey) first(most int) []*use {
	var first []*use
	var last *use // of so many: whoever comes behind it is out
	for _, u := range s.byName {
		if last != nil && u.compare(last) > 0 {
			continue
		}
		first = append(first, u)
		if len(first) == 2*most {
			slices.SortFunc(first, (*use).compare)
			first, last = first[:most], first[most-1]
		}
	}
	slices.SortFunc(first, (*use).compare)
	return first[:min(most, len(first))]
}

// Resources describes what a survey has found, at most so many: the full ones first, then by
// how many jobs run.
func (s *Survey) Resources(most int) func(*Dispatcher) []Resource {
	first := s.first(most)
	return func(d *Dispatcher) []Resource {
		out := make([]Resource, len(first))
		for i, u := range first {
			out[i] = d.describe(u.name)
			out[i].Running, out[i].Waiting = u.running, u.ready
		}
		return out
	}
}

// Resources is a survey at one go.
func (d *Dispatcher) Resources(prefix string, most int) []Resource {
	s := NewSurvey(prefix)
	for over := false; !over; {
		over = d.Look(s)
		s.Sum()
	}
	return s.Resources(most)(d)
}
