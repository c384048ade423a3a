package views

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/engine/views/paging"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/internal/uid"
)

// findJobs returns the next jobs that match a filter. A search by tag or by arguments may yield
// fewer rows than it was asked for, so it is repeated until the page is full or the time is over.
func (v *Views) findJobs(ctx context.Context, f *jobFilter, token string, size int) (*foundJobs, error) {
	if f.matchesNothing || f.tag == "" && f.args == "" {
		return v.findRows(ctx, f, token, size)
	}
	found := &foundJobs{token: token}
	for {
		want := size - len(found.rows)
		if f.args != "" {
			want = max(want, argsBatchSize)
		}
		part, err := v.findTagged(ctx, f, found.token, want)
		if err == nil && part == nil {
			part, err = v.findRows(ctx, f, found.token, want)
		}
		if err == nil && f.args != "" {
			part.rows, err = v.filterByArgs(ctx, f, part.rows)
		}
		if err != nil {
			return nil, err
		}
		found.rows = append(found.rows, part.rows...)
		found.token = part.token
		found.searchedBackTo = part.searchedBackTo
		if len(found.rows) >= size || found.token == "" || !time.Now().Before(f.deadline) {
			found.truncate(f, size)
			return found, nil
		}
	}
}

// truncate keeps the first size rows, and sets the token so that the next page begins after them.
func (found *foundJobs) truncate(f *jobFilter, size int) {
	if len(found.rows) <= size {
		return
	}
	found.rows = found.rows[:size]
	last := &found.rows[size-1]
	if f.isOrderedByEnd() {
		found.token = paging.EndToken(rowEndKey(last))
		found.searchedBackTo = last.FinishedAt.Time
	} else {
		found.token = paging.Token(rowKey(last))
		found.searchedBackTo = uid.Time(last.WorkflowID)
	}
}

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
