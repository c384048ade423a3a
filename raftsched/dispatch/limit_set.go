package dispatch

import (
	"iter"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/resource"
)

// limitSet holds all limits, and finds those that match the name of a resource.
type limitSet struct {
	byName        map[string]Limit
	byPrefix      map[string]Limit // the limits that end in a star; both the key and Match are without it
	prefixLengths []int            // the lengths of the keys of byPrefix, the longest first
	hasWeights    bool
	namespaces    namespaces // those in which a resource may have a limit or be closed
}

// namespaces is a set of the sorts of resources, which the prefixes of their names tell apart. New lanes
// come all the time. In a namespace without limits, their names need not be built and looked up.
type namespaces uint8

const (
	queueNames namespaces = 1 << iota
	kindNames
	keyNames
	tenantNames
	otherNames
)

// namespacePrefixes are in the order of the bits above.
var namespacePrefixes = [...]string{resource.Queue, resource.Kind, resource.Key, resource.Tenant}

func newLimitSet(limits []Limit) limitSet {
	set := limitSet{byName: map[string]Limit{}, byPrefix: map[string]Limit{}}
	for _, limit := range limits {
		set.hasWeights = set.hasWeights || limit.Weight > 0
		set.addNamespacesOf(limit.Match)
		prefix, hasStar := strings.CutSuffix(limit.Match, "*")
		if !hasStar {
			set.byName[limit.Match] = limit
			continue
		}
		limit.Match = prefix
		set.byPrefix[prefix] = limit
		if !slices.Contains(set.prefixLengths, len(prefix)) {
			set.prefixLengths = append(set.prefixLengths, len(prefix))
		}
	}
	slices.SortFunc(set.prefixLengths, func(a, b int) int { return b - a })
	return set
}

// addNamespacesOf notes the namespaces in which a name, or a prefix with a star, can match.
func (set *limitSet) addNamespacesOf(match string) {
	prefix, hasStar := strings.CutSuffix(match, "*")
	own := otherNames
	for i, namespacePrefix := range namespacePrefixes {
		if strings.HasPrefix(prefix, namespacePrefix) {
			own = 1 << i
		} else if hasStar && strings.HasPrefix(namespacePrefix, prefix) { // such as "k*"
			set.namespaces |= 1 << i
		}
	}
	set.namespaces |= own
}

// matching yields the limits that match a name, the most specific first. The second value is the
// limit's Match as it was given, with its star.
func (set *limitSet) matching(name string) iter.Seq2[Limit, string] {
	return func(yield func(Limit, string) bool) {
		if limit, ok := set.byName[name]; ok && !yield(limit, limit.Match) {
			return
		}
		for _, n := range set.prefixLengths {
			if n > len(name) {
				continue
			}
			if limit, ok := set.byPrefix[name[:n]]; ok && !yield(limit, limit.Match+"*") {
				return
			}
		}
	}
}

// matchesAny reports whether any limit matches a name.
func (set *limitSet) matchesAny(name string) bool {
	for range set.matching(name) {
		return true
	}
	return false
}

// maxRunningOf returns how many jobs may use a resource at once, and the Match of the limit that says so.
// A number of 0 or less means any number.
func (set *limitSet) maxRunningOf(name string) (maxRunning int, match string) {
	for limit, match := range set.matching(name) {
		if limit.Running != 0 {
			return int(limit.Running), match
		}
	}
	return 0, ""
}

// rateOf returns the limit that sets the rate of a resource, or a zero Limit if none does.
func (set *limitSet) rateOf(name string) Limit {
	for limit, match := range set.matching(name) {
		if limit.Rate != 0 {
			limit.Match = match
			return limit
		}
	}
	return Limit{}
}

// weightOf returns the weight of a key or tenant.
func (set *limitSet) weightOf(name string) float64 {
	if !set.hasWeights {
		return 1
	}
	for limit := range set.matching(name) {
		if limit.Weight > 0 {
			return limit.Weight
		}
	}
	return 1
}
