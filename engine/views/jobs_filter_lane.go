package views

import (
	"slices"
	"strings"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/resource"
)

// laneFilter has the conditions on a job's key, tenant and resources, which are packed into the column key.
type laneFilter struct {
	resources []string // a job must use all of them; its key and tenant count as resources
	laneHint  string   // a substring of the column key in every matching row, by which Postgres leaves out most others
}

func newLaneFilter(asked *heddlev1.JobFilter) laneFilter {
	lane := resource.Lane{Key: asked.GetKey(), Tenant: asked.GetTenant()}
	if asked.GetUses() != "" && routeOfResource(asked.GetUses()) == (routeNames{}) {
		lane.Uses = []string{asked.GetUses()}
	}
	f := laneFilter{resources: lane.Names()}
	for _, name := range f.resources {
		name = name[strings.IndexByte(name, '/')+1:]
		if len(name) > len(f.laneHint) {
			f.laneHint = name
		}
	}
	return f
}

// routeOfResource returns the queue or the kind that the name of a resource stands for. For any other
// resource, both are empty.
func routeOfResource(name string) (route routeNames) {
	if queue, ok := strings.CutPrefix(name, resource.Queue); ok {
		route.queue = queue
	}
	if kind, ok := strings.CutPrefix(name, resource.Kind); ok {
		route.kind = kind
	}
	return route
}

// matchesLane reports whether the column key of a row has all the resources of the filter.
func (f *laneFilter) matchesLane(key string) bool {
	if len(f.resources) == 0 {
		return true
	}
	lane := resource.Unpack(key)
	used := lane.Names()
	return !slices.ContainsFunc(f.resources, func(name string) bool { return !slices.Contains(used, name) })
}
