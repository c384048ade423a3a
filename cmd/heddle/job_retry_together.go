package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/cmd/internal/cli/when"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// A retry sends all selected jobs of a run in one request or one operation. Otherwise, a batch could finish between
// two of them, and start its dependents with incomplete results.

// maxIDsPerOperation is how many IDs an operation takes.
const maxIDsPerOperation = 10_000

// mergeRequests leaves one named node for each run, whose request also carries the other nodes. A call without a node
// keeps its own request.
func (r *retryChange) mergeRequests(pl *changePlan) {
	r.otherNodes = map[string][]int32{}
	pl.unmerged, pl.named = pl.named, nil
	indexOfRun := map[string]int{}
	for _, s := range pl.unmerged {
		run := s.node.workflow
		switch i, isSeen := indexOfRun[run]; {
		case s.callPath != "":
			pl.named = append(pl.named, s)
		case !isSeen:
			indexOfRun[run] = len(pl.named)
			pl.named = append(pl.named, s)
		case s.node.number <= 0: // the root cannot be one of the other nodes
			r.otherNodes[run] = append(r.otherNodes[run], pl.named[i].node.number)
			pl.named[i] = s
		default:
			r.otherNodes[run] = append(r.otherNodes[run], s.node.number)
		}
	}
}

// nodesSentWith returns the other nodes in the request for s.
func (c *change) nodesSentWith(s snapshot) []int32 {
	if s.callPath != "" {
		return nil
	}
	return c.otherNodes[s.node.workflow]
}

// dropRefusedNodes removes the nodes from a retry that its plan refuses; see changeNamed.
func dropRefusedNodes(req *heddlev1.RetryRequest, plan *heddlev1.Plan) {
	var nodes []int32
	for _, result := range plan.GetResults() {
		if result.GetRefused() == "" || result.GetOmitted() { // the engine decides again what to omit
			nodes = append(nodes, result.GetNode())
		}
	}
	if len(nodes) > 0 {
		slices.Sort(nodes) // the root must come first
		req.Node, req.OtherNodes = nodes[0], nodes[1:]
	}
}

// splitOutcome turns the outcome of a request into one for each of its IDs. It leaves out, and prints, the IDs that the
// engine has omitted on request.
func (c *change) splitOutcome(pl *changePlan, whole changeOutcome) (outcomes []changeOutcome) {
	if pl.unmerged == nil || len(c.nodesSentWith(whole.target)) == 0 {
		return []changeOutcome{whole}
	}
	res, _ := whole.response.(*heddlev1.RetryResponse)
	results := map[int32]*heddlev1.RetryResult{}
	for _, result := range slices.Concat(pl.enginePlanOf(whole.target).GetResults(), res.GetResults()) {
		results[result.GetNode()] = result
	}
	notes := res.GetNotes()
	for _, s := range pl.unmerged {
		if s.node.workflow != whole.target.node.workflow || s.callPath != "" {
			continue
		}
		switch result := results[s.node.numberOrRoot()]; {
		case result.GetOmitted() && whole.err == nil:
			c.p.sayf("%s: %s", c.p.nameOfSnapshot(s), result.GetRefused())
		case result.GetRefused() != "":
			outcomes = append(outcomes, changeOutcome{target: s, err: errors.New(result.GetRefused())})
		default:
			response := &heddlev1.RetryResponse{Jobs: result.GetJobs(), Notes: notes}
			outcomes = append(outcomes, changeOutcome{s, response, c.retriedText(s, result.GetJobs()), whole.err})
			notes = nil
		}
	}
	return outcomes
}

// runOfSelection returns the ID of the run to which a selection made from IDs belongs.
func runOfSelection(sel *heddlev1.Selection) string {
	id := cmp.Or(sel.GetFilter().GetWorkflowId(), sel.GetFilter().GetId())
	if len(sel.GetIds()) > 0 {
		id = sel.GetIds()[0]
	}
	run, _, _ := strings.Cut(id, "/")
	return run
}

// mergeSelections replaces the selections of each run with one.
func (r *retryChange) mergeSelections(ctx context.Context, pl *changePlan) error {
	byRun := map[string][]*heddlev1.Selection{}
	for _, sel := range pl.selections {
		run := runOfSelection(sel)
		byRun[run] = append(byRun[run], sel)
	}
	pl.selections = nil
	for _, run := range slices.Sorted(maps.Keys(byRun)) {
		parts := byRun[run]
		nodes := mapped(parts, func(sel *heddlev1.Selection) int32 { return pl.nodeOfSelection[sel] })
		switch whole := slices.Index(nodes, 0); {
		case len(parts) == 1 || whole >= 0:
			pl.selections = append(pl.selections, parts[max(whole, 0)])
		case slices.Min(nodes) == slices.Max(nodes): // one batch and its nested batches
			filter := &heddlev1.JobFilter{WorkflowId: &run, Within: &nodes[0], States: parts[0].GetFilter().GetStates()}
			pl.selections = append(pl.selections, &heddlev1.Selection{Filter: filter})
		default:
			if err := r.selectByIDs(ctx, pl, parts); err != nil {
				return err
			}
		}
	}
	return nil
}

// selectByIDs adds a selection with the jobs of several parts of one run, which no single filter can express.
func (r *retryChange) selectByIDs(ctx context.Context, pl *changePlan, parts []*heddlev1.Selection) error {
	found := map[string]bool{}
	for _, sel := range parts {
		if err := r.eachJob(ctx, sel.GetFilter(), "jobs to retry", func(j *heddlev1.Job) error {
			found[j.GetId()] = true
			return nil
		}); err != nil {
			return err
		}
	}
	if len(found) > maxIDsPerOperation {
		pl.warnings = append(pl.warnings, fmt.Sprintf("warning: the IDs select more than %s jobs of %s, so the retry is split, and a batch may finish in between; "+
			"to avoid that, pass only the ID of the run or of one batch", when.Number(maxIDsPerOperation), r.p.shortID(runOfSelection(parts[0]))))
	}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(found)), maxIDsPerOperation) {
		pl.selections = append(pl.selections, &heddlev1.Selection{Ids: ids})
	}
	return nil
}
