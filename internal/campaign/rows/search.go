package rows

import (
	"slices"
	"strings"
	"unicode"

	"github.com/heddle-io/heddle/internal/campaign/placeholder"
)

// A search for some people lets the engine omit the rows of all others; see NodesRequest.row_keys. The engine knows no
// templates, so the searcher names the lists for which the cells alone tell who gets an email.

// SearchKeys returns the keys by which the engine finds the rows of some addresses and IDs.
func SearchKeys(people []string) (keys []string) {
	for _, who := range people {
		keys = append(keys, LeaveOutKey("", who))
		if number := PlainNumber(who); number != "" {
			keys = append(keys, LeaveOutKey("", number))
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}

// KeySet returns SearchKeys as a set.
func KeySet(keys []string) map[string]bool {
	set := make(map[string]bool, len(keys))
	for _, key := range keys {
		set[key] = true
	}
	return set
}

// MayMatch is false only if neither the row's ID nor an address in its cells has one of the SearchKeys.
func (r Row) MayMatch(keys map[string]bool) bool {
	if keys[LeaveOutKey("", r.ID)] {
		return true
	}
	if number := PlainNumber(r.ID); number != "" && keys[LeaveOutKey("", number)] {
		return true
	}
	return slices.ContainsFunc(r.Cells, func(cell string) bool {
		if !strings.Contains(cell, "@") {
			return false
		}
		// Any other spelling may have another identity inside a template's angle brackets. A combining mark may change it on a second pass.
		isPlain := IsAddress(cell) && cell == strings.TrimSpace(cell) && !strings.ContainsAny(cell, `'"([\`) && !strings.ContainsFunc(cell, unicode.IsMark)
		return !isPlain || (cell != r.ID && keys[LeaveOutKey("", cell)])
	})
}

// ReachesOnlyByCells reports whether a row's email can reach one of some people only if Row.MayMatch is true for their keys.
func (m *Mailing) ReachesOnlyByCells(keys map[string]bool) bool {
	isComposed := func(r placeholder.Recipient) bool { return r.OfRow() && !r.IsCell() }
	ofEveryRow := m.OfUsed(nil)
	return !slices.ContainsFunc(m.recipients, isComposed) && !ofEveryRow.Unknown &&
		!slices.ContainsFunc(ofEveryRow.Fixed, func(address string) bool { return keys[LeaveOutKey("", address)] })
}
