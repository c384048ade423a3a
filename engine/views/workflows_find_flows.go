package views

import (
	"context"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// wholeFlowSearches returns the searches for a list that shows each flow once. ofGraphs are the
// searches through the table workflows. They are not enough, since they lack the flows without a
// child, and find every run of a chain.
func (v *Views) wholeFlowSearches(ctx context.Context, req *heddlev1.ListRequest, states tables.StateSet, ofGraphs []workflowSearch) ([]workflowSearch, error) {
	routes, err := v.flowRoutesNamed(ctx, nameMatcher(req))
	if err != nil || len(routes) == 0 {
		return ofGraphs, err
	}
	matches := workflowMatcher(req, states)
	switch {
	case req.GetUnique() != "":
		return []workflowSearch{v.uniqueKeySearch(req.GetUnique(), matches)}, nil
	case req.GetTag() != "":
		return append(ofGraphs, v.taggedFlowSearch(req.GetTag(), matches)), nil
	}
	var searches []workflowSearch
	for _, search := range ofGraphs {
		searches = append(searches, v.withoutEarlierRuns(search))
	}
	if states.Running {
		searches = append(searches, v.openLoneFlowSearch(routes))
	}
	for _, outcome := range []dag.Outcome{dag.Failed, dag.Cancelled, dag.Succeeded} {
		if states.Outcomes&int32(outcome) != 0 {
			searches = append(searches, v.endedLoneFlowSearch(outcome, routes))
		}
	}
	return searches, nil
}

// flowRoutesNamed returns the routes of the flows whose name matches.
func (v *Views) flowRoutesNamed(ctx context.Context, matches func(name string) bool) ([]int32, error) {
	all, err := v.readDB.FlowKindRoutes(ctx, "")
	var routes []int32
	for _, r := range all {
		if matches(strings.TrimPrefix(r.Kind, flow.Prefix)) {
			routes = append(routes, r.ID)
		}
	}
	return routes, err
}

// withoutEarlierRuns returns a search that leaves out the runs that Again has ended.
func (v *Views) withoutEarlierRuns(search workflowSearch) workflowSearch {
	between := search.Between
	keep := search.Keep
	var earlier []uid.Workflow // among the rows that were read last
	search.Between = func(ctx context.Context, from, low paging.Key, limit int) ([]db.Workflow, error) {
		rows, err := between(ctx, from, low, limit)
		var succeeded []uid.Workflow
		for i := range rows {
			if rows[i].Flags&tables.FlagFlow != 0 && dag.Outcome(rows[i].Outcome) == dag.Succeeded {
				succeeded = append(succeeded, rows[i].ID)
			}
		}
		if err == nil && len(succeeded) > 0 {
			earlier, err = v.readDB.ContinuedAmong(ctx, succeeded)
		}
		return rows, err
	}
	search.Keep = func(w *db.Workflow) bool { return !slices.Contains(earlier, w.ID) && (keep == nil || keep(w)) }
	return search
}

// rowsOfIDs turns a function that finds ids into a Between function, which returns the rows of those runs.
func (v *Views) rowsOfIDs(find func(ctx context.Context, from, low uid.Workflow, limit int32) ([]uid.Workflow, error)) func(context.Context, paging.Key, paging.Key, int) ([]db.Workflow, error) {
	return func(ctx context.Context, from, low paging.Key, limit int) ([]db.Workflow, error) {
		ids, err := find(ctx, from.ID, low.ID, int32(limit))
		if err != nil {
			return nil, err
		}
		return v.readRunRows(ctx, ids)
	}
}

// uniqueKeySearch finds the graphs and the flows that have had a unique key.
func (v *Views) uniqueKeySearch(key string, matches func(*db.Workflow) bool) workflowSearch {
	return workflowSearch{
		Between: v.rowsOfIDs(func(ctx context.Context, from, _ uid.Workflow, limit int32) ([]uid.Workflow, error) {
			return v.readDB.LastRunsOfKey(ctx, db.LastRunsOfKeyParams{Key: key, ID: from, MaxRows: limit})
		}),
		Keep: func(w *db.Workflow) bool { return w.CreatedAt.Valid && matches(w) },
	}
}

// keyPartSearch finds the graphs and the flows whose unique key contains a text.
func (v *Views) keyPartSearch(part string, matches func(*db.Workflow) bool) workflowSearch {
	return workflowSearch{
		Bound: func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
			return boundOf(v.readDB.KeyedRunsBound(ctx, db.KeyedRunsBoundParams{ID: from.ID, Rows: rows}))
		},
		Between: v.rowsOfIDs(func(ctx context.Context, from, low uid.Workflow, limit int32) ([]uid.Workflow, error) {
			return v.readDB.KeyedRunsBetween(ctx, db.KeyedRunsBetweenParams{Part: part, ID: from, LowID: low, MaxRows: limit})
		}),
		Keep: func(w *db.Workflow) bool { return w.CreatedAt.Valid && matches(w) },
	}
}

// taggedFlowSearch finds the flows with a tag, with or without a child.
func (v *Views) taggedFlowSearch(tag string, matches func(*db.Workflow) bool) workflowSearch {
	hash := tables.TagHash([]byte(tag), false)
	return workflowSearch{
		Bound: func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
			return boundOf(v.readDB.TaggedFlowsBound(ctx, db.TaggedFlowsBoundParams{Hash: hash, ID: from.ID, Rows: rows}))
		},
		Between: v.rowsOfIDs(func(ctx context.Context, from, low uid.Workflow, limit int32) ([]uid.Workflow, error) {
			return v.readDB.TaggedFlowsBetween(ctx, db.TaggedFlowsBetweenParams{Hash: hash, ID: from, LowID: low, MaxRows: limit})
		}),
		Keep: func(w *db.Workflow) bool { return w.Flags&tables.FlagFlow != 0 && matches(w) },
	}
}

func (v *Views) openLoneFlowSearch(routes []int32) workflowSearch {
	return workflowSearch{
		Bound: func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
			return boundOf(v.readDB.OpenLoneFlowsBound(ctx, db.OpenLoneFlowsBoundParams{ID: from.ID, Rows: rows}))
		},
		Between: v.rowsOfIDs(func(ctx context.Context, from, low uid.Workflow, limit int32) ([]uid.Workflow, error) {
			return v.readDB.OpenLoneFlowsBetween(ctx, db.OpenLoneFlowsBetweenParams{ID: from, LowID: low, Routes: routes, MaxRows: limit})
		}),
	}
}

func (v *Views) endedLoneFlowSearch(outcome dag.Outcome, routes []int32) workflowSearch {
	return workflowSearch{
		Bound: func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
			return boundOf(v.readDB.EndedLoneFlowsBound(ctx, db.EndedLoneFlowsBoundParams{
				Outcome: int16(outcome),
				ID:      from.ID,
				Rows:    rows,
			}))
		},
		Between: v.rowsOfIDs(func(ctx context.Context, from, low uid.Workflow, limit int32) ([]uid.Workflow, error) {
			return v.readDB.EndedLoneFlowsBetween(ctx, db.EndedLoneFlowsBetweenParams{
				Outcome: int16(outcome),
				ID:      from,
				LowID:   low,
				Routes:  routes,
				MaxRows: limit,
			})
		}),
	}
}
