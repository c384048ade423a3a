package resource

import (
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Bounds of a lane.
const (
	maxUses  = 4
	maxName  = 200 // bytes, as of all names
	maxBytes = 400 // of key, tenant and names together

	// MaxRow is more than a row's key takes in bytes.
	MaxRow = maxBytes + 2*(len(Series)+maxSeriesName) + 16
)

// Fault is what is wrong with a lane.
type Fault struct {
	Field   string // "tenant" or "uses"
	Problem string // with the value, and what to do
}

// Error gives "field: problem".
func (f *Fault) Error() string { return f.Field + ": " + f.Problem }

// Check returns a *Fault if jobs cannot have such a lane. It does not look at the key
// by itself.
func (l *Lane) Check() error {
	if l.Tenant == "" && len(l.Uses) == 0 {
		return nil
	}
	if problem := misnamed(l.Tenant); problem != "" {
		return &Fault{"tenant", problem}
	}
	uses := slices.Compact(slices.Sorted(slices.Values(l.Uses)))
	// The reserved name of a series leaves the bounds to the user's own names.
	if at := slices.IndexFunc(uses, IsOfSeries); at >= 0 && misnamed(uses[at]) == "" {
		uses = slices.Delete(uses, at, at+1)
	}
	if len(uses) > maxUses {
		return &Fault{"uses", fmt.Sprintf("%d names, but at most %d are allowed; remove the resources that have no rate or concurrency limit", len(uses), maxUses)}
	}
	size := len(l.Tenant)
	if !IsOfSeries(l.Key) {
		size += len(l.Key)
	}
	for _, name := range uses {
		if name == "" {
			return &Fault{"uses", `a name is empty; name a resource that the job uses, such as "smtp/gmail.com", or remove the entry`}
		}
		if problem := misnamed(name); problem != "" {
			return &Fault{"uses", problem}
		}
		size += len(name)
	}
	if size > maxBytes {
		return &Fault{"uses", fmt.Sprintf("key, tenant and resource names have %d bytes in total, but at most %d are allowed; choose shorter ones", size, maxBytes)}
	}
	return nil
}

// misnamed returns what is wrong with the name of a resource or tenant.
func misnamed(name string) string {
	switch {
	case len(name) > maxName:
		return fmt.Sprintf("%d bytes, but at most %d are allowed; choose a shorter name", len(name), maxName)
	case !utf8.ValidString(name):
		return fmt.Sprintf("%q is not valid UTF-8", name)
	case strings.ContainsFunc(name, unicode.IsControl):
		return fmt.Sprintf("%q has a control character; remove it", name)
	case strings.Contains(name, "*"):
		return fmt.Sprintf(`%q has a "*", which is allowed only in a limit's match pattern; name a single resource, such as "smtp/gmail.com"`, name)
	}
	for _, prefix := range []string{Queue, Kind, Key, Tenant} {
		if strings.HasPrefix(name, prefix) {
			return fmt.Sprintf("%q begins with %q, a prefix reserved for limits on queues, kinds, keys and tenants; choose another name, or set the %s of the job",
				name, prefix, strings.TrimSuffix(prefix, "/"))
		}
	}
	return ""
}

// Packed reports whether a row's key has more than the key of the job.
func Packed(row string) bool { return strings.HasPrefix(row, before) }
