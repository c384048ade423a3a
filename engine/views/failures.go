package views

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Groups of an answer, and the rows that making them may read.
const (
	defaultGroups = 50
	mostGroups    = 500
	groupedRows   = 10_000
	groupedStep   = 1_000
)

func groupLimit(asked int32) (int, error) {
	switch {
	case asked == 0:
		return defaultGroups, nil
	case asked < 0 || asked > mostGroups:
		return 0, tables.Invalid("limit is %d, must be 1 to %d", asked, mostGroups)
	}
	return int(asked), nil
}

// Failures groups the failed jobs by kind and error, the most frequent first,
// within a budget that begins at the latest.
func (v *Views) Failures(ctx context.Context, req *heddlev1.StatsServiceFailuresRequest) (*heddlev1.StatsServiceFailuresResponse, error) {
	limit, err := groupLimit(req.GetLimit())
	if err != nil {
		return nil, err
	}
	f := jobFilter{anyRoute: true, top: paging.LastKey}
	if err := f.readRoutes(ctx, v, [2]string{req.GetQueue(), req.GetKind()}); err != nil {
		return nil, err
	}
	resp := &heddlev1.StatsServiceFailuresResponse{}
	if f.nothing {
		return resp, nil
	}
	q := paging.Search[db.FailedErrorsRow, paging.EndKey]{
		Bound: otherBound(v.rdb, &f, dag.Failed, paging.EndKey{At: time.Unix(0, 0)}),
		Between: func(ctx context.Context, from, low paging.EndKey, limit int) ([]db.FailedErrorsRow, error) {
			return v.rdb.FailedErrors(ctx, db.FailedErrorsParams{
				FinishedAt: tables.Timestamp(from.At), WorkflowID: from.ID, Node: from.Node,
				LowFinishedAt: tables.Timestamp(low.At), LowWorkflowID: low.ID, LowNode: low.Node, AnyRoute: f.anyRoute, Routes: f.routes, MaxRows: int32(limit),
			})
		},
		Position: func(r *db.FailedErrorsRow) paging.EndKey {
			return paging.EndKey{At: r.FinishedAt.Time, Key: paging.Key{ID: r.WorkflowID, Node: r.Node}}
		},
	}
	rows, next, err := q.Back(ctx, paging.LastEnd, groupedRows, time.Now().Add(paging.Budget))
	if err != nil {
		return nil, fmt.Errorf("failures: %w", err)
	}
	if next != nil {
		resp.SearchedBackTo = tables.At(next.At)
	}
	type groupKey struct{ kind, error string }
	groups := map[groupKey]*heddlev1.FailureGroup{}
	for _, r := range rows {
		route, err := v.writer.Route(ctx, r.Route)
		if err != nil {
			return nil, err
		}
		k := groupKey{route.Kind, tables.ErrorGroup(r.Error)}
		g := groups[k]
		if g == nil {
			g = &heddlev1.FailureGroup{
				Kind: k.kind, Error: k.error, Jobs: &heddlev1.Count{}, Last: tables.Stamp(r.FinishedAt), Example: uid.Job{Workflow: r.WorkflowID, Node: r.Node}.String(),
			}
			groups[k] = g
		}
		g.Jobs.N++
		g.First = tables.Stamp(r.FinishedAt)
	}
	for _, g := range groups {
		g.Jobs.More = next != nil
		resp.Groups = append(resp.Groups, g)
	}
	slices.SortFunc(resp.Groups, func(a, b *heddlev1.FailureGroup) int {
		return cmp.Or(cmp.Compare(b.Jobs.N, a.Jobs.N), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Error, b.Error))
	})
	resp.Groups = resp.Groups[:min(limit, len(resp.Groups))]
	return resp, nil
}

// JobGroups counts the jobs that a filter finds, the largest group first, within
// a budget.
func (v *Views) JobGroups(ctx context.Context, req *heddlev1.JobServiceGroupsRequest) (*heddlev1.JobServiceGroupsResponse, error) {
	limit, err := groupLimit(req.GetLimit())
	if err != nil {
		return nil, err
	}
	by := req.GetBy()
	if by != "kind" && by != "queue" && by != "error" && by != "state" {
		return nil, tables.Invalid("by is %q, must be kind, queue, error or state", by)
	}
	f, err := v.jobFilter(ctx, &heddlev1.JobServiceListRequest{Filter: req.GetFilter()})
	if err != nil {
		return nil, err
	}
	type groupKey struct{ key, kind string }
	groups := map[groupKey]*heddlev1.JobGroup{}
	resp := &heddlev1.JobServiceGroupsResponse{}
	token := ""
	for read := 0; ; {
		found, err := v.findJobs(ctx, f, token, groupedStep)
		if err != nil {
			return nil, fmt.Errorf("groups of jobs: %w", err)
		}
		for i := range found.rows {
			row := &found.rows[i]
			route, err := v.writer.Route(ctx, row.Route)
			if err != nil {
				return nil, err
			}
			var k groupKey
			switch by {
			case "kind":
				k.key = route.Kind
			case "queue":
				k.key = route.Queue
			case "state":
				k.key = strings.ToLower(strings.TrimPrefix(v.shownState(row, f.now).String(), "STATE_"))
			case "error":
				if row.Error == "" {
					continue
				}
				k = groupKey{tables.ErrorGroup(row.Error), route.Kind}
			}
			g := groups[k]
			if g == nil {
				g = &heddlev1.JobGroup{Key: k.key, Kind: k.kind, Example: uid.Job{Workflow: row.WorkflowID, Node: row.Node}.String()}
				groups[k] = g
				resp.Groups = append(resp.Groups, g)
			}
			g.Jobs++
		}
		if token = found.token; token == "" {
			break
		}
		if read += groupedStep; read >= groupedRows || !time.Now().Before(f.until) {
			resp.SearchedBackTo = tables.At(found.back)
			break
		}
	}
	slices.SortFunc(resp.Groups, func(a, b *heddlev1.JobGroup) int {
		return cmp.Or(cmp.Compare(b.Jobs, a.Jobs), cmp.Compare(a.Key, b.Key), cmp.Compare(a.Kind, b.Kind))
	})
	resp.Groups = resp.Groups[:min(limit, len(resp.Groups))]
	return resp, nil
}
