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

// findJobs returns the next jobs that match a filter. Tags and arguments are not in the rows that findRows walks through,
// so with those it works in parts, until the page is full or the time is over.
func (v *Views) findJobs(ctx context.Context, f *jobFilter, token string, size int) (*foundJobs, error) {
	if f.nothing || f.tag == "" && f.args == "" {
		return v.findRows(ctx, f, token, size)
	}
	found := &foundJobs{token: token}
	for {
		want := size - len(found.rows)
		if f.args != "" {
			want = max(want, argsAtOnce)
		}
		part, err := v.findTagged(ctx, f, found.token, want)
		if err == nil && part == nil {
			part, err = v.findRows(ctx, f, found.token, want)
		}
		if err == nil && f.args != "" {
			part.rows, err = v.withArgs(ctx, f, part.rows)
		}
		if err != nil {
			return nil, err
		}
		found.rows, found.token, found.back = append(found.rows, part.rows...), part.token, part.back
		if len(found.rows) >= size || found.token == "" || !time.Now().Before(f.until) {
			found.cut(f, size)
			return found, nil
		}
	}
}

// cut leaves the rows after the first size to the next page.
func (found *foundJobs) cut(f *jobFilter, size int) {
	if len(found.rows) <= size {
		return
	}
	found.rows = found.rows[:size]
	if last := &found.rows[size-1]; f.byEnd() {
		found.token, found.back = paging.EndToken(rowEnd(last)), last.FinishedAt.Time
	} else {
		found.token, found.back = paging.Token(rowKey(last)), uid.Time(last.WorkflowID)
	}
}

// laneFilter has the conditions on what is packed into the key of a job's row.
type laneFilter struct {
	resources []string // that a job must all use, with its key and tenant among them
	laneHint  string   // is in the key of every such row
}

func newLaneFilter(m *heddlev1.JobFilter) laneFilter {
	lane := resource.Lane{Key: m.GetKey(), Tenant: m.GetTenant()}
	if m.GetUses() != "" && usedRoute(m.GetUses()) == [2]string{} {
		lane.Uses = []string{m.GetUses()}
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

// usedRoute returns the queue and kind that the name of a resource stands for, if it does.
func usedRoute(name string) (route [2]string) {
	for i, prefix := range []string{resource.Queue, resource.Kind} {
		if rest, ok := strings.CutPrefix(name, prefix); ok {
			route[i] = rest
		}
	}
	return route
}

func (f *laneFilter) inLane(key string) bool {
	if len(f.resources) == 0 {
		return true
	}
	lane := resource.Unpack(key)
	used := lane.Names()
	return !slices.ContainsFunc(f.resources, func(name string) bool { return !slices.Contains(used, name) })
}
