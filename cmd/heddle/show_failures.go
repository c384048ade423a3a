package main

import (
	"cmp"
	"context"
	"fmt"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/text/english"
)

// maxCausesShown bounds the rows of the table of causes.
const maxCausesShown = 10

// readCauses returns the failed jobs of a run or a batch, grouped by cause. It returns nil if the engine cannot say.
func readCauses(ctx context.Context, e *dial.Engine, n node) *heddlev1.BatchServiceFailuresResponse {
	res, err := e.Batches.Failures(ctx, connect.NewRequest(&heddlev1.BatchServiceFailuresRequest{WorkflowId: n.workflow, Node: n.numberOrRoot()}))
	if err != nil {
		return nil
	}
	return res.Msg
}

// isTolerated reports whether all jobs of a group are tolerated, as the engine has counted them. The group may be nil.
func isTolerated(g *heddlev1.FailureGroup) bool {
	return g.GetTolerated() > 0 && g.GetTolerated() == g.GetJobs().GetN()
}

// errorOfGroup returns the error that the jobs of a group share, or else an example.
func errorOfGroup(g *heddlev1.FailureGroup) string {
	if g.GetCommonError() == "" && g.GetExampleError() != "" {
		return "e.g. " + flow.ShownError(g.GetExampleError())
	}
	return flow.ShownError(cmp.Or(g.GetCommonError(), g.GetError()))
}

// mainCauseText names the most frequent cause of a failed run. If only one job has failed, it names that job.
func (p *program) mainCauseText(ctx context.Context, e *dial.Engine, w *heddlev1.Workflow, causes *heddlev1.BatchServiceFailuresResponse) string {
	if w.GetState() != heddlev1.State_STATE_FAILED || len(causes.GetGroups()) == 0 || isTolerated(causes.GetGroups()[0]) {
		return p.causeText(ctx, e, w)
	}
	top := causes.GetGroups()[0]
	if top.GetJobs().GetN() == 1 && w.GetErrorJob() != "" && causes.GetResolved() == 0 {
		return p.causeText(ctx, e, w)
	}
	count := atLeast(top.GetJobs().GetN(), top.GetJobs().GetMore())
	return fmt.Sprintf("%s: %s (%s of %s)", builtin.ShownKind(top.GetKind()), errorOfGroup(top), count, english.Count(w.GetJobs().GetFailed(), "failed job"))
}

// printCauses prints the table of causes below other results, unless the list of failed jobs says as much.
func (p *program) printCauses(causes *heddlev1.BatchServiceFailuresResponse) error {
	groups := causes.GetGroups()
	if len(groups) == 0 || len(groups) == 1 && groups[0].GetJobs().GetN() == 1 {
		return nil
	}
	g := output.Grid{Columns: []output.Column{{Title: "failed"}, {Title: "kind", Cut: true}, {Title: "error", Cut: true}}}
	for _, group := range groups[:min(len(groups), maxCausesShown)] {
		count := atLeast(group.GetJobs().GetN(), group.GetJobs().GetMore())
		if isTolerated(group) {
			count += " (tolerated)"
		}
		g.Rows = append(g.Rows, []string{count, builtin.ShownKind(group.GetKind()), errorOfGroup(group)})
	}
	if more := int64(causes.GetGroupsTotal()) - maxCausesShown; more > 0 {
		defer fmt.Fprintf(p.stderr, "and %s more causes\n", english.Number(more))
	}
	return p.printBelow(g)
}
