// Package resource knows what jobs use: the names of it, and how they stand in the key
// of a job's row.
package resource

import (
	"slices"
	"strings"
)

// The implied resources of a job begin with these.
const (
	Queue  = "queue/"
	Kind   = "kind/"
	Key    = "key/"
	Tenant = "tenant/"
)

// Lane is what jobs have in common that start one after the other, besides their kind
// and queue.
type Lane struct {
	Key    string
	Tenant string
	Uses   []string // what the jobs name themselves, in order, each once
}

// A row's key is the job's own, but for jobs that have a tenant or name resources: then
// those stand before it, each behind a \x01, the tenant and the key behind a \x02.
const (
	before = "\x01"
	behind = "\x02"
)

// Pack makes the key of a row. Names and tenants have no control characters.
func (l *Lane) Pack() string {
	if l.Tenant == "" && len(l.Uses) == 0 && !strings.HasPrefix(l.Key, before) {
		return l.Key
	}
	uses := slices.Compact(slices.Sorted(slices.Values(l.Uses)))
	return before + strings.Join(uses, before) + behind + l.Tenant + behind + l.Key
}

// Unpack reads the key of a row.
func Unpack(row string) Lane {
	if !strings.HasPrefix(row, before) {
		return Lane{Key: row}
	}
	parts := strings.SplitN(row[len(before):], behind, 3)
	if len(parts) < 3 {
		return Lane{Key: row} // older than the names
	}
	l := Lane{Tenant: parts[1], Key: parts[2]}
	if parts[0] != "" {
		l.Uses = strings.Split(parts[0], before)
	}
	return l
}

// Names of all that the jobs use besides their queue and kind.
func (l *Lane) Names() []string {
	names := make([]string, 0, 2+len(l.Uses))
	if l.Tenant != "" {
		names = append(names, Tenant+l.Tenant)
	}
	if l.Key != "" {
		names = append(names, Key+l.Key)
	}
	return append(names, l.Uses...)
}

// AllNames is Names with the resources of a queue and a kind.
func (l *Lane) AllNames(queue, kind string) []string {
	return append(l.Names(), Queue+queue, Kind+kind)
}

// OfKind returns the first of a job's resources that begins with a kind and a slash, such as "smtp/our-provider", or "".
func OfKind(uses []string, kind string) string {
	for _, name := range uses {
		if strings.HasPrefix(name, kind+"/") {
			return name
		}
	}
	return ""
}
