package views

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/views/paging"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// batchFailuresBudget is how long the failures of one batch may be read. It is generous, because a sample would misstate the causes.
const batchFailuresBudget = 25 * paging.Budget

// BatchFailures groups the failed jobs of a batch, a workflow or a card by their causes, as the overview does for all runs.
func (v *Views) BatchFailures(ctx context.Context, id uid.Workflow, req *heddlev1.BatchServiceFailuresRequest) (*heddlev1.BatchServiceFailuresResponse, error) {
	if _, err := v.nodeCount(ctx, id); err != nil {
		return nil, err
	}
	part := &heddlev1.JobFilter{WorkflowId: new(id.String()), Within: new(req.GetNode()), Card: req.Card, MergeBatches: req.GetMergeBatches()}
	f, err := v.newJobFilter(ctx, &heddlev1.JobServiceListRequest{
		Filter: part,
		States: []heddlev1.State{heddlev1.State_STATE_FAILED},
		Order:  heddlev1.JobOrder_JOB_ORDER_FAILED_FIRST,
	})
	if err != nil {
		return nil, err
	}
	found, err := v.readFailuresOfPart(ctx, f)
	if err != nil {
		return nil, fmt.Errorf("failures of workflow %s: %w", id, err)
	}
	causes, err := v.groupByCause(ctx, found)
	if err != nil {
		return nil, fmt.Errorf("failures of workflow %s: %w", id, err)
	}
	for _, c := range causes {
		c.setFilter(part)
	}
	groups := mostFrequent(causes)
	notTolerated := func(g *heddlev1.FailureGroup) int64 { return g.GetJobs().GetN() - g.GetTolerated() }
	slices.SortStableFunc(groups, func(a, b *heddlev1.FailureGroup) int { return cmp.Compare(notTolerated(b), notTolerated(a)) })
	return &heddlev1.BatchServiceFailuresResponse{
		Groups:      groups[:min(len(groups), defaultGroups)],
		GroupsTotal: int32(len(groups)),
		Resolved:    found.resolved,
		More:        found.mayHaveMoreUntolerated,
	}, nil
}

// readFailuresOfPart reads the failed jobs that match a filter for one workflow, and applies people's decisions to them.
func (v *Views) readFailuresOfPart(ctx context.Context, f *jobFilter) (*failures, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	f.deadline = time.Now().Add(batchFailuresBudget)
	jobs, err := v.findJobs(ctx, f, "", min(v.thresholds.MaxFailures, maxGroupedRows))
	if err != nil {
		return nil, err
	}
	found := &failures{mayHaveMoreUntolerated: jobs.token != ""}
	if jobs.token != "" {
		found.failedSearchedTo = jobs.searchedBackTo
	}
	isRead := make(map[uid.Job]bool, len(jobs.rows))
	for i := range jobs.rows {
		r := &jobs.rows[i]
		isRead[jobIDOf(r)] = true
		found.all = append(found.all, failure{
			job: jobIDOf(r), node: nestedNodeOf(r), route: r.Route, key: r.Key, error: r.Error, first: r.FinishedAt.Time, last: r.FinishedAt.Time,
		})
	}
	if err := found.readSurroundings(ctx, v.readDB); err != nil {
		return nil, err
	}
	if err := found.applyDecisions(ctx, v.readDB); err != nil {
		return nil, err
	}
	if found.mayHaveMoreUntolerated && slices.ContainsFunc(found.all, isToleratedFailure) {
		return found, v.addUntolerated(ctx, f, found, isRead)
	}
	return found, nil
}

func isToleratedFailure(f failure) bool { return f.isTolerated }

// addUntolerated adds the failures that tolerated ones have crowded out. It searches the run as the overview does.
func (v *Views) addUntolerated(ctx context.Context, f *jobFilter, found *failures, isRead map[uid.Job]bool) error {
	s := v.newFailureSearch(f)
	s.deadline = time.Now().Add(batchFailuresBudget)
	s.narrow = func(ctx context.Context, page *failures) error {
		err := page.readSurroundings(ctx, v.readDB)
		page.all = slices.DeleteFunc(page.all, func(failed failure) bool {
			return isRead[failed.job] || !f.isInPart(failed.job.Node, failed.node.container)
		})
		return err
	}
	params, position := failedErrorsOf(f), paging.LastEnd
	params.FirstID, params.LastID = *f.workflow, *f.workflow
	hasAll, err := s.readPages(ctx, params, &position, s.limits.MaxFailures)
	found.mayHaveMoreUntolerated = !hasAll
	found.resolved += s.failed.resolved
	found.all = append(found.all, slices.DeleteFunc(s.failed.all, isToleratedFailure)...)
	return err
}
