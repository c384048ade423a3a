package dispatch

import (
	"cmp"
	"strings"

	"github.com/heddle-io/heddle/internal/rules/resource"
)

// limitSet holds all limits, and finds those that match the name of a resource.
type limitSet struct {
	matcher    resource.Matcher[Limit]
	hasWeights bool
	namespaces namespaces // those in which a resource may have a limit or be closed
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
	var set limitSet
	for _, limit := range limits {
		set.hasWeights = set.hasWeights || limit.Weight > 0
		set.addNamespacesOf(limit.Match)
		set.matcher.Put(limit.Match, limit)
	}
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

// matchesAny reports whether any limit matches a name. Only the zero Limit has an empty Match.
func (set *limitSet) matchesAny(name string) bool {
	return set.matcher.Deciding(name, func(Limit) bool { return true }).Match != ""
}

// maxRunningOf returns how many jobs may use a resource at once, and the Match of the limit that says so.
// A number of 0 or less means any number.
func (set *limitSet) maxRunningOf(name string) (maxRunning int, match string) {
	limit := set.matcher.Deciding(name, func(l Limit) bool { return l.Running != 0 })
	return int(limit.Running), limit.Match
}

// rateOf returns the limit that sets the rate of a resource, or a zero Limit if none does.
func (set *limitSet) rateOf(name string) Limit {
	return set.matcher.Deciding(name, func(l Limit) bool { return l.Rate != 0 })
}

// weightOf returns the weight of a key or tenant.
func (set *limitSet) weightOf(name string) float64 {
	if !set.hasWeights {
		return 1
	}
	return cmp.Or(set.matcher.Deciding(name, func(l Limit) bool { return l.Weight > 0 }).Weight, 1)
}
