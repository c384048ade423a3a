package dispatch

import (
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/resource"
)

// rules are all limits, to be looked up by a resource's name.
type rules struct {
	exact    map[string]Limit
	prefixes map[string]Limit // without their stars
	lengths  []int            // of the prefixes, the longest first
	weights  bool             // some have one
	classes  nameClass        // of the names that they may match, and of what is closed
}

// nameClass is a sort of names. New lanes come all the time: where no rule is about their sort,
// their names are not even made.
type nameClass uint8

const (
	queueNames nameClass = 1 << iota
	kindNames
	keyNames
	tenantNames
	otherNames
)

func newRules(limits []Limit) rules {
	r := rules{exact: map[string]Limit{}, prefixes: map[string]Limit{}}
	for _, l := range limits {
		prefix, star := strings.CutSuffix(l.Match, "*")
		r.weights = r.weights || l.Weight > 0
		r.concern(l.Match)
		if !star {
			r.exact[l.Match] = l
			continue
		}
		l.Match = prefix
		r.prefixes[prefix] = l
		if !slices.Contains(r.lengths, len(prefix)) {
			r.lengths = append(r.lengths, len(prefix))
		}
	}
	slices.SortFunc(r.lengths, func(a, b int) int { return b - a })
	return r
}

// concern notes which names a match is about.
func (r *rules) concern(match string) {
	prefix, star := strings.CutSuffix(match, "*")
	own := otherNames
	for i, begin := range []string{resource.Queue, resource.Kind, resource.Key, resource.Tenant} {
		if strings.HasPrefix(prefix, begin) {
			own = 1 << i
		} else if star && strings.HasPrefix(begin, prefix) {
			r.classes |= 1 << i
		}
	}
	r.classes |= own
}

// most specific first, those that match a name.
func (r *rules) of(name string) func(func(Limit, string) bool) {
	return func(yield func(Limit, string) bool) {
		if l, ok := r.exact[name]; ok && !yield(l, l.Match) {
			return
		}
		for _, n := range r.lengths {
			if n > len(name) {
				continue
			}
			if l, ok := r.prefixes[name[:n]]; ok && !yield(l, l.Match+"*") {
				return
			}
		}
	}
}

// any says whether a rule matches a name.
func (r *rules) any(name string) bool {
	for range r.of(name) {
		return true
	}
	return false
}

// running gives how many jobs may use a resource at once, and which rule says so; 0 or
// less: there is no limit.
func (r *rules) running(name string) (most int, match string) {
	for l, match := range r.of(name) {
		if l.Running != 0 {
			return int(l.Running), match
		}
	}
	return 0, ""
}

// rate gives the rule that says how many jobs may start in a time; a zero one if none does.
func (r *rules) rate(name string) Limit {
	for l, match := range r.of(name) {
		if l.Rate != 0 {
			l.Match = match
			return l
		}
	}
	return Limit{}
}

// weight of a key or tenant.
func (r *rules) weight(name string) float64 {
	if !r.weights {
		return 1
	}
	for l := range r.of(name) {
		if l.Weight > 0 {
			return l.Weight
		}
	}
	return 1
}
