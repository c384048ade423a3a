package dispatch

import (
	"fmt"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/rules/resource"
)

// keysThatUse are row keys of jobs that name resources and have tenants.
var keysThatUse = func() (keys []string) {
	for _, l := range []resource.Lane{
		{Key: "k", Uses: []string{"smtp/a"}},
		{Key: "k", Uses: []string{"smtp/a", "smtp/b"}},
		{Uses: []string{"smtp/b", "cpu"}},
		{Tenant: "acme", Key: "k"},
		{Tenant: "acme", Key: "m", Uses: []string{"cpu"}},
		{Tenant: "bolt", Uses: []string{"smtp/a"}},
	} {
		keys = append(keys, l.Pack())
	}
	return keys
}()

// uses names all resources of a lane.
func (w *world) uses(l Lane) []string {
	r, names := w.routes[l.Route], resource.Unpack(l.Key)
	return append(names.Names(), resource.Queue+r.Queue, resource.Kind+r.Kind)
}

// most jobs that may use a resource at once: of the rules that match, the longest one that
// says so; 0: as many as there are.
func (w *world) most(name string) int {
	best, most := -1, 0
	for _, l := range w.limits {
		prefix, star := strings.CutSuffix(l.Match, "*")
		length := 2 * len(prefix)
		if !star {
			length++
		}
		if l.Running != 0 && length > best && (star && strings.HasPrefix(name, prefix) || l.Match == name) {
			best, most = length, max(0, int(l.Running))
		}
	}
	return most
}

// running counts the jobs that use a resource.
func (w *world) running(name string) (n int) {
	for _, l := range w.leases {
		if slices.Contains(w.uses(l.row.Lane), name) {
			n++
		}
	}
	return n
}

// limit changes a rule.
func (w *world) limit() {
	matches := []string{"smtp/a", "smtp/*", "cpu", "key/k", "key/*", "tenant/acme", "queue/a", "kind/x", "*"}
	match := matches[w.choose(len(matches), "match")]
	w.limits = slices.DeleteFunc(w.limits, func(l Limit) bool { return l.Match == match })
	if n := w.choose(6, "running"); n > 0 {
		l := Limit{Match: match, Running: int32(n), Weight: float64(w.choose(3, "weight"))}
		if n == 5 {
			l.Running = Unlimited
		}
		w.limits = append(w.limits, l)
	}
	w.d.SetLimits(slices.Clone(w.limits))
}

// inOrder looks at every stream to see which is first, and compares that with the tree;
// and it counts what runs.
func (d *Dispatcher) inOrder() error {
	for _, r := range d.routes {
		for i, root := range r.roots {
			var first *stream
			for _, s := range r.streams {
				open := s.levelIndex == i && s.hasDueRow
				if open {
					for _, g := range s.lane.limiters[s.lane.numRouteLimiters:] {
						open = open && !g.isFullFor(s.id.Priority)
					}
				}
				if !open {
					continue
				}
				if first == nil {
					first = s
				} else if a, b := s.currentRank(), first.currentRank(); a.precedes(&b, false) {
					first = s
				}
			}
			if root.firstStream != first {
				return fmt.Errorf("first of %s/%s at priority %d is %v, the tree has %v", r.Queue, r.Kind, root.priority, named(first), named(root.firstStream))
			}
		}
	}
	running, ready := map[*limiter]int{}, map[*limiter]int{}
	runs, waits := map[string]int{}, map[string]int{}
	for _, ln := range d.lanes {
		if ln.running == 0 && ln.numStreams == 0 {
			return fmt.Errorf("lane %v is kept for nothing", ln.id)
		}
		for _, g := range ln.limiters {
			running[g] += ln.running
			ready[g] += ln.dueStreams
		}
		names := resource.Unpack(ln.id.Key)
		for _, name := range append(names.Names(), resource.Queue+ln.route.Queue, resource.Kind+ln.route.Kind) {
			runs[name] += ln.running
			waits[name] += ln.dueStreams
		}
	}
	prefix := []string{"", "k", "smtp/", "key/k"}[len(d.lanes)%4]
	shown := 0
	for _, r := range d.Resources(prefix, 1_000_000) {
		shown++
		if r.Running != runs[r.Name] || r.Waiting != waits[r.Name] || r.Running+r.Waiting == 0 {
			return fmt.Errorf("%s: %d run and %d wait, shown as %+v", r.Name, runs[r.Name], waits[r.Name], r)
		}
	}
	for name := range runs {
		if runs[name]+waits[name] > 0 && strings.HasPrefix(name, prefix) && (prefix != "" || !strings.HasPrefix(name, resource.Key) || d.limiters[name] != nil) {
			shown--
		}
	}
	if shown != 0 {
		return fmt.Errorf("%d more resources are shown that begin with %q than there are", shown, prefix)
	}
	byMatch := map[string]LimitUse{}
	for name, g := range d.limiters {
		u := byMatch[g.limitUse.Match]
		u.Running, u.Waiting = u.Running+g.running, u.Waiting+g.dueStreams
		if g.blocksStarts {
			u.Full++
		}
		byMatch[g.limitUse.Match] = u
		if room, _ := d.limiterAllowsStart(g); g.running != running[g] || g.dueStreams != ready[g] || g.blocksStarts == room || g.numLanes == 0 && g.rate == 0 {
			return fmt.Errorf("%s counts %d jobs, there are %d", name, g.running, running[g])
		}
	}
	for _, u := range d.LimitUses() {
		got := u
		got.Match = ""
		if got != byMatch[u.Match] {
			return fmt.Errorf("under %s: %+v, shown as %+v", u.Match, byMatch[u.Match], u)
		}
		delete(byMatch, u.Match)
	}
	for match, u := range byMatch {
		if match != "" && u != (LimitUse{}) {
			return fmt.Errorf("%s is not shown", match)
		}
	}
	return nil
}

func named(s *stream) any {
	if s == nil {
		return nil
	}
	return s.id
}
