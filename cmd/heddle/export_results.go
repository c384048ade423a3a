package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/workfile/account"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// readResults reads the results of the jobs that are exported.
func (p *program) readResults(ctx context.Context, e *dial.Engine, run *account.Run, x *exported) (*account.Results, error) {
	caller, err := e.Access.WhoAmI(ctx, connect.NewRequest(&heddlev1.AccessServiceWhoAmIRequest{}))
	if err != nil {
		return nil, err
	}
	if caller.Msg.GetPayloadsHidden() {
		return nil, errors.New("the engine does not show results to this token; use one with the role operator")
	}
	authorization := ""
	if p.engine.Token != "" {
		authorization = "Bearer " + p.engine.Token
	}
	results, err := run.ReadResults(ctx, x.pathsWithJobs(run), authorization)
	if err != nil {
		return nil, err
	}
	for i := range x.columns {
		for name := x.columns[i]; slices.Contains(results.Columns, name) || slices.Index(x.columns, name) != i; name = x.columns[i] {
			x.columns[i] = "earlier_" + name // the list is an earlier export
		}
	}
	return results, nil
}

// pathsWithJobs returns the paths of the batches whose jobs are exported.
func (x *exported) pathsWithJobs(run *account.Run) (paths []string) {
	ofJobs := len(x.places) == 0
	if ofJobs && x.batches[0] {
		paths = append(paths, "")
	}
	for _, b := range run.Workflow.GetBatches() {
		isStage := slices.ContainsFunc(run.Lists, func(l *account.List) bool { return l.Batch.GetNode() == b.GetParent() })
		if x.batches[b.GetNode()] && b.GetPath() != "" && (ofJobs || isStage) {
			paths = append(paths, b.GetPath())
		}
	}
	return paths
}

// missingResults says why some fields are not in the table, or returns nil.
func missingResults(results *account.Results) error {
	switch {
	case results == nil || !results.Incomplete:
		return nil
	case len(results.Columns) == account.MostResultColumns:
		return fmt.Errorf("the table is not complete: the results have more than %d different fields; let the jobs return fewer, or take them from result.body", account.MostResultColumns)
	}
	return errors.New("the table is not complete: some results have fields that it lacks, as when jobs end meanwhile; export again once the run has ended")
}
