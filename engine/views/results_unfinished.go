package views

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// countUnfinished sets unfinishedJobs for a job that reads a batch before it has ended.
func (b *batchResults) countUnfinished(ctx context.Context, reader int32) error {
	isInside, hasPartialJoin, err := b.locateReader(ctx, reader)
	if err != nil || hasPartialJoin {
		return err
	}
	rows, err := b.views.mainDB.CountUnfinishedJobs(ctx, db.CountUnfinishedJobsParams{
		WorkflowID: b.params.WorkflowID, After: b.params.After, Hi: b.params.Hi, Routes: b.params.Routes, Reader: reader,
	})
	if err != nil {
		return err
	}
	containers := make([]int32, len(rows))
	for i, row := range rows {
		containers[i] = row.Batch
	}
	prefixes, err := b.readPrefixes(ctx, containers)
	var jobs, sources int64
	for _, row := range rows {
		if _, isRead := prefixes[row.Batch]; isRead {
			jobs += row.Jobs
			sources += row.Sources
		}
	}
	if !isInside {
		b.unfinishedJobs = &jobs
	} else if sources > 0 {
		b.unfinishedJobs = &sources
	} else if jobs > 0 { // one of them may be about to add the first jobs
		b.unfinishedIfEmpty = &jobs
	}
	return err
}

// locateReader reports whether a job is inside the batch, and whether the job or a batch around it has a partial join.
func (b *batchResults) locateReader(ctx context.Context, reader int32) (isInside, hasPartialJoin bool, err error) {
	ancestry, err := b.views.mainDB.BatchAncestry(ctx, db.BatchAncestryParams{WorkflowID: b.params.WorkflowID, Node: reader})
	if err != nil {
		return false, false, err
	}
	nodes := make([]int32, len(ancestry))
	for i, row := range ancestry {
		nodes[i] = row.Node
	}
	rows, err := b.views.mainDB.NodesByNumber(ctx, db.NodesByNumberParams{Ids: slices.Repeat([]uid.Workflow{b.params.WorkflowID}, len(nodes)), Nodes: nodes})
	hasPartialJoin = slices.ContainsFunc(rows, func(row db.NodesByNumberRow) bool { return row.JoinK != nil && *row.JoinK > 0 })
	return b.batch == int32(dag.Root) || slices.Contains(nodes, b.batch), hasPartialJoin, err
}
