package views

import (
	"context"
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

// workflowSearch is one search through workflows, in the order of their ids.
type workflowSearch = paging.Search[db.Workflow, paging.Key]

// findWorkflows finds the next workflows that match a request. It runs the searches through the
// fitting indexes in one snapshot, and merges their results.
func (v *Views) findWorkflows(ctx context.Context, req *heddlev1.ListRequest, at paging.Key, size int, budget time.Duration) ([]db.Workflow, *paging.Key, error) {
	filter := tables.NewStateSet(req.GetStates())
	merged := paging.Merger[db.Workflow, paging.Key]{Position: workflowKey, Compare: paging.Key.Compare}
	var floor paging.Key
	if req.GetFrom() != nil {
		floor.ID = uid.First(laterOf(req.GetFrom().AsTime(), time.Unix(0, 0)))
	}
	if req.GetTo() != nil {
		if top := (paging.Key{ID: uid.First(laterOf(req.GetTo().AsTime(), time.Unix(0, 0)))}); top.Compare(at) < 0 {
			at = top
		}
	}
	err := v.inSnapshot(ctx, func(q *db.Queries) error {
		until := time.Now().Add(budget)
		searches, err := v.searchesOfRuns(ctx, q, req, filter)
		if err != nil {
			return err
		}
		for i, search := range searches {
			search.Position = workflowKey
			if search.Bound == nil { // all rows of its index match, so the search needs no chunks
				search.Bound = func(context.Context, paging.Key, int32) (paging.Key, bool, error) { return paging.Key{}, false, nil }
			}
			if req.GetHideInternals() && req.GetName() == "" && req.GetUnique() == "" {
				search = withoutKeepers(search)
			}
			search = searchInScope(ctx, v, stopAtFloor(search, floor), func(w *db.Workflow) uid.Workflow { return w.ID })
			deadline := until
			if req.GetSearch() != "" { // several of its searches scan, and the page ends where the slowest has stopped
				deadline = time.Now().Add(time.Until(until) / time.Duration(len(searches)-i))
			}
			rows, next, err := search.Scan(ctx, at, size, deadline)
			if err != nil {
				return err
			}
			isKnown := func(w db.Workflow) bool {
				return slices.ContainsFunc(merged.Rows, func(known db.Workflow) bool { return known.ID == w.ID })
			}
			merged.Add(slices.DeleteFunc(rows, isKnown), next)
		}
		return nil
	})
	merged.Cut(size)
	return merged.Rows, merged.Next, err
}

func workflowKey(w *db.Workflow) paging.Key { return paging.Key{ID: w.ID} }

// stopAtFloor returns a search that ends at floor.
func stopAtFloor(w workflowSearch, floor paging.Key) workflowSearch {
	bound, between := w.Bound, w.Between
	w.Bound = func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
		low, more, err := bound(ctx, from, rows)
		if err == nil && low.Compare(floor) <= 0 {
			return floor, false, nil
		}
		return low, more, err
	}
	w.Between = func(ctx context.Context, from, low paging.Key, limit int) ([]db.Workflow, error) {
		rows, err := between(ctx, from, low, limit)
		for len(rows) > 0 && workflowKey(&rows[len(rows)-1]).Compare(floor) < 0 {
			rows = rows[:len(rows)-1]
		}
		return rows, err
	}
	return w
}

// searchesOfRuns returns the searches whose merged results are the runs that a request asks for. Several may find the same run.
func (v *Views) searchesOfRuns(ctx context.Context, q *db.Queries, req *heddlev1.ListRequest, filter tables.StateSet) ([]workflowSearch, error) {
	text := req.GetSearch()
	searches := searchesOfWorkflows(q, req, filter)
	if !req.GetWholeFlows() && text == "" {
		return searches, nil
	}
	searches, err := v.wholeFlowSearches(ctx, req, filter, searches)
	if err != nil || text == "" || req.GetUnique() != "" || req.GetTag() != "" {
		return searches, err
	}
	other := &heddlev1.ListRequest{Name: req.GetName(), NameStart: req.GetNameStart(), WholeFlows: true}
	byKey := v.keyPartSearch(text, workflowMatcher(other, filter))
	other.Tag = text // the run of a series' row has its title as a tag
	byTag, err := v.searchesOfRuns(ctx, q, other, filter)
	return slices.Concat(byTag, searches, []workflowSearch{byKey}), err
}

// lowerASCIIPrefix returns the ASCII prefix of a text in lower case. Postgres and Go may convert other letters differently.
func lowerASCIIPrefix(text string) string {
	if i := strings.IndexFunc(text, func(r rune) bool { return r > '~' }); i >= 0 {
		text = text[:i]
	}
	return strings.ToLower(text)
}

// searchesOfWorkflows returns the searches through the table workflows.
func searchesOfWorkflows(q *db.Queries, req *heddlev1.ListRequest, filter tables.StateSet) []workflowSearch {
	tag := req.GetTag()
	searches := indexSearchesOfWorkflows(q, req, filter)
	if tag == "" && req.GetNameStart() == "" && req.GetSearch() == "" {
		return searches
	}
	if tag != "" && req.GetUnique() == "" {
		searches = []workflowSearch{{Between: func(ctx context.Context, from, _ paging.Key, limit int) ([]db.Workflow, error) {
			return q.TaggedWorkflows(ctx, db.TaggedWorkflowsParams{
				Hash:    tables.TagHash([]byte(tag), true),
				ID:      from.ID,
				MaxRows: int32(limit),
			})
		}}}
	}
	for i := range searches {
		searches[i].Keep = workflowMatcher(req, filter)
	}
	return searches
}

// indexSearchesOfWorkflows chooses the indexes for a list of workflows: that of the unique key, that of the
// name, the whole table if succeeded workflows are wanted, or else one index for each state.
func indexSearchesOfWorkflows(q *db.Queries, req *heddlev1.ListRequest, filter tables.StateSet) (searches []workflowSearch) {
	name, unique := req.GetName(), req.GetUnique()
	if unique != "" {
		return append(searches, workflowSearch{Between: func(ctx context.Context, from, _ paging.Key, limit int) ([]db.Workflow, error) {
			return q.KeyedWorkflows(ctx, db.KeyedWorkflowsParams{
				Key:      unique,
				ID:       from.ID,
				Name:     name,
				Running:  filter.Running,
				Outcomes: filter.Outcomes,
				MaxRows:  int32(limit),
			})
		}})
	}
	if name != "" {
		return append(searches, workflowSearch{
			Bound: func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
				return boundOf(q.NamedWorkflowsBound(ctx, db.NamedWorkflowsBoundParams{ID: from.ID, Name: name, Rows: rows}))
			},
			Between: func(ctx context.Context, from, low paging.Key, limit int) ([]db.Workflow, error) {
				return q.NamedWorkflowsBetween(ctx, db.NamedWorkflowsBetweenParams{
					ID:       from.ID,
					LowID:    low.ID,
					Name:     name,
					Running:  filter.Running,
					Outcomes: filter.Outcomes,
					MaxRows:  int32(limit),
				})
			},
		})
	}
	if filter.Outcomes&int32(dag.Succeeded) != 0 {
		return append(searches, workflowSearch{
			Bound: func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
				return boundOf(q.WorkflowsBound(ctx, db.WorkflowsBoundParams{ID: from.ID, Rows: rows}))
			},
			Between: func(ctx context.Context, from, low paging.Key, limit int) ([]db.Workflow, error) {
				return q.WorkflowsBetween(ctx, db.WorkflowsBetweenParams{
					ID:       from.ID,
					LowID:    low.ID,
					Start:    lowerASCIIPrefix(req.GetNameStart()),
					Part:     lowerASCIIPrefix(req.GetSearch()),
					Running:  filter.Running,
					Outcomes: filter.Outcomes,
					MaxRows:  int32(limit),
				})
			},
		})
	}
	if filter.Running {
		searches = append(searches, workflowSearch{Between: func(ctx context.Context, from, _ paging.Key, limit int) ([]db.Workflow, error) {
			return q.RunningWorkflows(ctx, db.RunningWorkflowsParams{ID: from.ID, MaxRows: int32(limit)})
		}})
	}
	for _, outcome := range []dag.Outcome{dag.Failed, dag.Cancelled, dag.Skipped} {
		if filter.Outcomes&int32(outcome) == 0 {
			continue
		}
		searches = append(searches, workflowSearch{Between: func(ctx context.Context, from, _ paging.Key, limit int) ([]db.Workflow, error) {
			return q.OtherWorkflows(ctx, db.OtherWorkflowsParams{ID: from.ID, Outcome: int16(outcome), MaxRows: int32(limit)})
		}})
	}
	return searches
}

// boundOf converts the result of a query for the lower end of a chunk to the results of a Bound function.
func boundOf(ids []uid.Workflow, err error) (paging.Key, bool, error) {
	if err != nil || len(ids) == 0 {
		return paging.Key{}, false, err
	}
	return paging.Key{ID: ids[0]}, true, nil
}

// workflowMatcher returns a function that reports whether a row has the states, the name and the tag that a request asks for.
func workflowMatcher(req *heddlev1.ListRequest, states tables.StateSet) func(*db.Workflow) bool {
	tag, matchesName := req.GetTag(), nameMatcher(req)
	return func(w *db.Workflow) bool {
		return states.Has(tables.BatchState(w.State, w.Outcome)) && matchesName(textOrEmpty(w.Name)) &&
			(tag == "" || slices.Contains(tagsIn(w.Headers), tag))
	}
}

// nameMatcher returns a function that reports whether the name of a workflow or flow is one that a request asks for.
func nameMatcher(req *heddlev1.ListRequest) func(string) bool {
	exact, start, part := req.GetName(), strings.ToLower(req.GetNameStart()), strings.ToLower(req.GetSearch())
	return func(name string) bool {
		lower := strings.ToLower(name)
		return (exact == "" || name == exact) && strings.HasPrefix(lower, start) && strings.Contains(lower, part)
	}
}
