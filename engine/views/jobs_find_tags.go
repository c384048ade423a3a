package views

import (
	"context"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// findTagged finds the next jobs through the index of tags, in the order of findRows. It returns nil if findRows has to
// do it: where the index is not complete, and where the tag is so common that the states narrow the search more.
func (v *Views) findTagged(ctx context.Context, f *jobFilter, token string, size int) (*foundJobs, error) {
	if f.tag == "" || f.unique != "" || f.needsReadRows() {
		return nil, nil
	}
	index, err := v.rdb.TagIndex(ctx)
	if err != nil || len(index) == 0 {
		return nil, err
	}
	from, low := f.top, paging.Key{ID: index[0].WorkflowID, Node: index[0].Node}
	whole := low.Compare(f.floor) <= 0
	if whole {
		low = f.floor
	}
	if !f.byEnd() {
		at, err := paging.ReadToken(token, paging.LastKey)
		if err != nil {
			return nil, err
		}
		from = slices.MinFunc([]paging.Key{at, from}, paging.Key.Compare)
	}
	if from.Compare(low) <= 0 || f.byEnd() && !whole {
		return nil, nil
	}
	rows, err := v.rdb.TaggedJobs(ctx, db.TaggedJobsParams{
		Hash: tables.TagHash([]byte(f.tag), false), WorkflowID: from.ID, Node: from.Node, LowWorkflowID: low.ID, LowNode: low.Node, MaxRows: mostAmong,
	})
	common := len(rows) == mostAmong
	if err != nil || common && (f.byEnd() || f.states.Outcomes == 0) {
		return nil, err
	}
	keys := make([]paging.Key, len(rows))
	for i, r := range rows {
		keys[i] = paging.Key{ID: r.WorkflowID, Node: r.Node}
	}
	if f.byEnd() {
		return v.amongByEnd(ctx, f, keys, token, size)
	}
	found, err := v.findAmong(ctx, f, from, size, func(at paging.Key, n int) []paging.Key {
		for len(keys) > 0 && keys[0].Compare(at) >= 0 {
			keys = keys[1:]
		}
		return keys[:min(n, len(keys))]
	})
	if err != nil || found.token != "" || whole && !common {
		return found, err
	}
	if common {
		low = paging.Key{ID: rows[len(rows)-1].WorkflowID, Node: rows[len(rows)-1].Node}
	}
	found.token, found.back = paging.Token(low), uid.Time(low.ID)
	return found, nil
}

// amongByEnd reads a few jobs, and puts those that match in the order of their ends.
func (v *Views) amongByEnd(ctx context.Context, f *jobFilter, keys []paging.Key, token string, size int) (*foundJobs, error) {
	at, err := paging.ReadEndToken(token)
	if err != nil {
		return nil, err
	}
	rows, err := f.readRows(ctx, v.rdb, keys)
	if err != nil {
		return nil, err
	}
	found := &foundJobs{}
	for _, r := range rows {
		if f.keeps(v, r) && rowEnd(r).Compare(at) < 0 {
			found.rows = append(found.rows, *r)
		}
	}
	slices.SortFunc(found.rows, func(a, b viewRow) int { return rowEnd(&b).Compare(rowEnd(&a)) })
	found.cut(f, size)
	return found, nil
}

// tagsIn returns the tags in encoded options.
func tagsIn(opts []byte) (tags []string) {
	for tag := range tables.Tags(opts) {
		tags = append(tags, string(tag))
	}
	return tags
}

// searchesOfWorkflows returns the walks through the workflows that a request asks for.
func searchesOfWorkflows(q *db.Queries, req *heddlev1.ListRequest, filter tables.StateSet) []paging.Search[db.Workflow, paging.Key] {
	tag, start := req.GetTag(), strings.ToLower(req.GetNameStart())
	plain := req.GetNameStart() // as far as Postgres makes the same lower case of it
	if i := strings.IndexFunc(plain, func(r rune) bool { return r > '~' }); i >= 0 {
		plain = plain[:i]
	}
	walks := walksOfWorkflows(q, req.GetName(), req.GetUnique(), strings.ToLower(plain), filter)
	if tag == "" && start == "" {
		return walks
	}
	if tag != "" && req.GetUnique() == "" {
		walks = []paging.Search[db.Workflow, paging.Key]{{Between: func(ctx context.Context, from, _ paging.Key, limit int) ([]db.Workflow, error) {
			return q.TaggedWorkflows(ctx, db.TaggedWorkflowsParams{Hash: tables.TagHash([]byte(tag), true), ID: from.ID, MaxRows: int32(limit)})
		}}}
	}
	for i := range walks {
		walks[i].Keep = workflowMatcher(req, filter)
	}
	return walks
}
