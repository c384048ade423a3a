package views

import (
	"context"
	"iter"
	"slices"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// tagFilter is the condition that a job or its workflow has a tag.
type tagFilter struct {
	tag string
	// isTaggedRun caches which workflows have the tag. Their tags never change.
	isTaggedRun map[uid.Workflow]bool
}

func newTagFilter(tag string) tagFilter {
	return tagFilter{tag: tag, isTaggedRun: map[uid.Workflow]bool{}}
}

// matchesTag reports whether a job meets the condition. readRunTags must have seen the row.
func (f *tagFilter) matchesTag(r *jobRow) bool {
	return f.tag == "" || f.isTaggedRun[r.WorkflowID] || tables.HasTag(r.Opts, f.tag)
}

// readRunTags reads the workflows that matchesTag needs for some rows.
func (f *tagFilter) readRunTags(ctx context.Context, q *db.Queries, rows iter.Seq[*jobRow]) error {
	if f.tag == "" {
		return nil
	}
	var runs []uid.Workflow
	for r := range rows {
		if _, isKnown := f.isTaggedRun[r.WorkflowID]; !isKnown && r.Batch >= 0 && !tables.HasTag(r.Opts, f.tag) {
			runs = append(runs, r.WorkflowID)
		}
	}
	if len(runs) == 0 {
		return nil
	}
	workflows, err := q.WorkflowsByID(ctx, slices.Compact(slices.SortedFunc(slices.Values(runs), uid.Compare)))
	for i := range workflows {
		f.isTaggedRun[workflows[i].ID] = tables.HasTag(workflows[i].Headers, f.tag)
	}
	return err
}

// betweenFunc is the type of paging.Search.Between, for jobs.
type betweenFunc[K any] = func(ctx context.Context, from, low K, limit int) ([]jobRow, error)

// withRunTags returns a function that also calls readRunTags for the rows that between returns.
func withRunTags[K any](q *db.Queries, f *jobFilter, between betweenFunc[K]) betweenFunc[K] {
	return func(ctx context.Context, from, low K, limit int) ([]jobRow, error) {
		rows, err := between(ctx, from, low, limit)
		if err != nil {
			return nil, err
		}
		return rows, f.readRunTags(ctx, q, func(yield func(*jobRow) bool) {
			for i := range rows {
				if !yield(&rows[i]) {
					return
				}
			}
		})
	}
}
