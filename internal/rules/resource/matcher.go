package resource

import (
	"slices"
	"strings"
)

// Matcher finds the limits that match the name of a resource. L is a limit, in the form that its user needs.
// The zero value has none.
type Matcher[L any] struct {
	byName        map[string]L
	byPrefix      map[string]L // the limits whose match ends in a star, without the star
	prefixLengths []int        // the lengths that keys of byPrefix have had, the shortest first
}

// Put adds a limit, or replaces the one with this match.
func (m *Matcher[L]) Put(match string, limit L) {
	if m.byName == nil {
		m.byName = map[string]L{}
		m.byPrefix = map[string]L{}
	}
	limits, key := m.placeOf(match)
	limits[key] = limit
	if i, isListed := slices.BinarySearch(m.prefixLengths, len(key)); !isListed && strings.HasSuffix(match, "*") {
		m.prefixLengths = slices.Insert(m.prefixLengths, i, len(key))
	}
}

// Get returns the limit with exactly this match, or the zero value.
func (m *Matcher[L]) Get(match string) L {
	limits, key := m.placeOf(match)
	return limits[key]
}

// Delete removes the limit with exactly this match, and reports whether there was one.
func (m *Matcher[L]) Delete(match string) bool {
	limits, key := m.placeOf(match)
	_, exists := limits[key]
	delete(limits, key)
	return exists
}

func (m *Matcher[L]) placeOf(match string) (limits map[string]L, key string) {
	if prefix, hasStar := strings.CutSuffix(match, "*"); hasStar {
		return m.byPrefix, prefix
	}
	return m.byName, match
}

// Deciding returns the most specific limit that matches a name and sets a field, or the zero value if there is none.
// The name itself is more specific than any prefix, and a longer prefix more than a shorter one. A prefix matches the reserved
// name of a series only if it includes Series: a limit on key/* is meant for the keys that users choose.
func (m *Matcher[L]) Deciding(name string, setsField func(L) bool) L {
	if limit, matches := m.byName[name]; matches && setsField(limit) {
		return limit
	}
	reserved := reservedLength(name)
	for _, length := range slices.Backward(m.prefixLengths) {
		if length > len(name) || length < reserved {
			continue
		}
		if limit, matches := m.byPrefix[name[:length]]; matches && setsField(limit) {
			return limit
		}
	}
	var none L
	return none
}
