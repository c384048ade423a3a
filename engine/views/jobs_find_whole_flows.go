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

// workflowWalk is one search through workflows, in the order of their ids.
type workflowWalk = paging.Search[db.Workflow, paging.Key]

// wholeFlowWalks returns the walks of a list that has each flow once. ofGraphs are those through the table workflows,
// which lack the flows without a child, and have every run of a chain.
func (v *Views) wholeFlowWalks(ctx context.Context, req *heddlev1.ListRequest, states tables.StateSet, ofGraphs []workflowWalk) ([]workflowWalk, error) {
	routes, err := v.flowRoutesNamed(ctx, req.GetName(), req.GetNameStart())
	if err != nil || len(routes) == 0 {
		return ofGraphs, err
	}
	matches := workflowMatcher(req, states)
	switch {
	case req.GetUnique() != "":
		return []workflowWalk{v.keyWalk(req.GetUnique(), matches)}, nil
	case req.GetTag() != "":
		return append(ofGraphs, v.taggedFlowWalk(req.GetTag(), matches)), nil
	}
	var walks []workflowWalk
	for _, walk := range ofGraphs {
		walks = append(walks, v.withoutEarlierRuns(walk))
	}
	if states.Running {
		walks = append(walks, v.openLoneFlowWalk(routes))
	}
	for _, outcome := range []dag.Outcome{dag.Failed, dag.Cancelled, dag.Succeeded} {
		if states.Outcomes&int32(outcome) != 0 {
			walks = append(walks, v.endedLoneFlowWalk(outcome, routes))
		}
	}
	return walks, nil
}

// flowRoutesNamed returns the routes of the flows that have a name, or whose name begins with a text. Either may be empty.
func (v *Views) flowRoutesNamed(ctx context.Context, name, start string) ([]int32, error) {
	all, err := v.rdb.FlowKindRoutes(ctx, "")
	var routes []int32
	for _, r := range all {
		kind := strings.TrimPrefix(r.Kind, flow.Prefix)
		if (name == "" || kind == name) && strings.HasPrefix(strings.ToLower(kind), strings.ToLower(start)) {
			routes = append(routes, r.ID)
		}
	}
	return routes, err
}

// workflowMatcher returns a function that reports whether a row has the states, the name and the tag that a request asks for.
func workflowMatcher(req *heddlev1.ListRequest, states tables.StateSet) func(*db.Workflow) bool {
	tag, start := req.GetTag(), strings.ToLower(req.GetNameStart())
	return func(w *db.Workflow) bool {
		return states.Has(tables.BatchState(w.State, w.Outcome)) && (req.GetName() == "" || text(w.Name) == req.GetName()) &&
			strings.HasPrefix(strings.ToLower(text(w.Name)), start) && (tag == "" || slices.Contains(tagsIn(w.Headers), tag))
	}
}

// withoutEarlierRuns lets a walk leave out the runs that Again has ended.
func (v *Views) withoutEarlierRuns(walk workflowWalk) workflowWalk {
	between, keep := walk.Between, walk.Keep
	var earlier []uid.Workflow // among the rows that were read last
	walk.Between = func(ctx context.Context, from, low paging.Key, limit int) ([]db.Workflow, error) {
		rows, err := between(ctx, from, low, limit)
		var succeeded []uid.Workflow
		for i := range rows {
			if rows[i].Flags&tables.FlagFlow != 0 && dag.Outcome(rows[i].Outcome) == dag.Succeeded {
				succeeded = append(succeeded, rows[i].ID)
			}
		}
		if err == nil && len(succeeded) > 0 {
			earlier, err = v.rdb.ContinuedAmong(ctx, succeeded)
		}
		return rows, err
	}
	walk.Keep = func(w *db.Workflow) bool { return !slices.Contains(earlier, w.ID) && (keep == nil || keep(w)) }
	return walk
}

// rowsOfIDs makes a search for ids into one for rows.
func (v *Views) rowsOfIDs(find func(ctx context.Context, from, low uid.Workflow, limit int32) ([]uid.Workflow, error)) func(context.Context, paging.Key, paging.Key, int) ([]db.Workflow, error) {
	return func(ctx context.Context, from, low paging.Key, limit int) ([]db.Workflow, error) {
		ids, err := find(ctx, from.ID, low.ID, int32(limit))
		if err != nil {
			return nil, err
		}
		return v.runRows(ctx, ids)
	}
}

// keyWalk finds the graphs and the flows that have had a unique key.
func (v *Views) keyWalk(key string, matches func(*db.Workflow) bool) workflowWalk {
	return workflowWalk{
		Between: v.rowsOfIDs(func(ctx context.Context, from, _ uid.Workflow, limit int32) ([]uid.Workflow, error) {
			return v.rdb.LastRunsOfKey(ctx, db.LastRunsOfKeyParams{Key: key, ID: from, MaxRows: limit})
		}),
		Keep: func(w *db.Workflow) bool { return w.CreatedAt.Valid && matches(w) },
	}
}

// taggedFlowWalk finds the flows with a tag, with or without a child.
func (v *Views) taggedFlowWalk(tag string, matches func(*db.Workflow) bool) workflowWalk {
	hash := tables.TagHash([]byte(tag), false)
	return workflowWalk{
		Bound: func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
			return boundOf(v.rdb.TaggedFlowsBound(ctx, db.TaggedFlowsBoundParams{Hash: hash, ID: from.ID, Rows: rows}))
		},
		Between: v.rowsOfIDs(func(ctx context.Context, from, low uid.Workflow, limit int32) ([]uid.Workflow, error) {
			return v.rdb.TaggedFlowsBetween(ctx, db.TaggedFlowsBetweenParams{Hash: hash, ID: from, LowID: low, MaxRows: limit})
		}),
		Keep: func(w *db.Workflow) bool { return w.Flags&tables.FlagFlow != 0 && matches(w) },
	}
}

func (v *Views) openLoneFlowWalk(routes []int32) workflowWalk {
	return workflowWalk{
		Bound: func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
			return boundOf(v.rdb.OpenLoneFlowsBound(ctx, db.OpenLoneFlowsBoundParams{ID: from.ID, Rows: rows}))
		},
		Between: v.rowsOfIDs(func(ctx context.Context, from, low uid.Workflow, limit int32) ([]uid.Workflow, error) {
			return v.rdb.OpenLoneFlowsBetween(ctx, db.OpenLoneFlowsBetweenParams{ID: from, LowID: low, Routes: routes, MaxRows: limit})
		}),
	}
}

func (v *Views) endedLoneFlowWalk(outcome dag.Outcome, routes []int32) workflowWalk {
	return workflowWalk{
		Bound: func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
			return boundOf(v.rdb.EndedLoneFlowsBound(ctx, db.EndedLoneFlowsBoundParams{Outcome: int16(outcome), ID: from.ID, Rows: rows}))
		},
		Between: v.rowsOfIDs(func(ctx context.Context, from, low uid.Workflow, limit int32) ([]uid.Workflow, error) {
			return v.rdb.EndedLoneFlowsBetween(ctx, db.EndedLoneFlowsBetweenParams{Outcome: int16(outcome), ID: from, LowID: low, Routes: routes, MaxRows: limit})
		}),
	}
}
