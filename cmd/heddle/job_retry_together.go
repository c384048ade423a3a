package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// A retry sends all selected jobs of a run in one request or one operation. Otherwise, a batch could finish between
// two of them, and start its dependents with incomplete results.

// maxIDsPerOperation is how many IDs an operation takes.
const maxIDsPerOperation = 10_000

// maxIDsPerRequest is how many IDs a retry request takes.
const maxIDsPerRequest = 100_000

// mergeRequests leaves one named node for each request, which also carries other nodes of the same run. A call without
// a node keeps its own request.
func (r *retryChange) mergeRequests(pl *changePlan) {
	byRun := map[string][]snapshot{}
	for _, s := range pl.named {
		if s.callPath == "" {
			byRun[s.node.workflow] = append(byRun[s.node.workflow], s)
		}
	}
	r.targetsOfRequest = map[node][]snapshot{}
	pl.unmerged, pl.named = pl.named, nil
	for _, s := range pl.unmerged {
		if s.callPath != "" {
			pl.named = append(pl.named, s)
			continue
		}
		run := s.node.workflow
		r.warnIfSplit(pl, run, len(byRun[run]), maxIDsPerRequest)
		for targets := range slices.Chunk(byRun[run], maxIDsPerRequest) {
			root := slices.IndexFunc(targets, func(s snapshot) bool { return s.node.number <= 0 })
			first := targets[max(root, 0)] // the root cannot be one of the other nodes
			pl.named = append(pl.named, first)
			r.targetsOfRequest[first.node] = targets
		}
		delete(byRun, run)
	}
}

func (r *retryChange) warnIfSplit(pl *changePlan, run string, jobs, limit int) {
	if jobs > limit {
		pl.warnings = append(pl.warnings, fmt.Sprintf("warning: the IDs select more than %s jobs of %s, so the retry is split, and a batch may finish in between; "+
			"to avoid that, pass only the ID of the run or of one batch", english.Number(limit), r.p.shortID(run)))
	}
}

// nodesSentWith returns the other nodes in the request for s.
func (c *change) nodesSentWith(s snapshot) (others []int32) {
	if s.callPath != "" {
		return nil
	}
	if c.targetsOfRequest == nil {
		return c.otherNodes[s.node.workflow]
	}
	for _, target := range c.targetsOfRequest[s.node] {
		if target.node != s.node {
			others = append(others, target.node.number)
		}
	}
	return others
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
// engine has omitted on request. An omission is an error only if the whole command has nothing to retry.
func (c *change) splitOutcome(pl *changePlan, whole changeOutcome) (outcomes []changeOutcome) {
	plan := pl.enginePlanOf(whole.target)
	retriesAnything := slices.ContainsFunc(pl.enginePlans, isAccepted)
	if pl.unmerged == nil || len(c.nodesSentWith(whole.target)) == 0 {
		if c.recommended && omitsEverything(plan) && retriesAnything {
			c.p.sayf("%s: %s", c.p.nameOfSnapshot(whole.target), plan.GetRefused())
			return nil
		}
		return []changeOutcome{whole}
	}
	res, _ := whole.response.(*heddlev1.RetryResponse)
	results := map[int32]*heddlev1.RetryResult{}
	for _, result := range slices.Concat(plan.GetResults(), res.GetResults()) {
		results[result.GetNode()] = result
	}
	notes := res.GetNotes()
	for _, s := range c.targetsOfRequest[whole.target.node] {
		switch result := results[s.node.numberOrRoot()]; {
		case result.GetOmitted() && (whole.err == nil || plan.GetRefused() != "" && retriesAnything):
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
		if err := r.addStoppingJobs(ctx, sel.GetFilter(), found); err != nil { // first, because they may finish meanwhile
			return err
		}
		if err := r.eachJob(ctx, sel.GetFilter(), "jobs to retry", func(j *heddlev1.Job) error {
			found[j.GetId()] = true
			return nil
		}); err != nil {
			return err
		}
	}
	var foundIn []heddlev1.State // unless the user has named each job
	if slices.ContainsFunc(parts, func(sel *heddlev1.Selection) bool { return sel.GetFilter().GetId() == "" }) {
		foundIn = parts[0].GetFilter().GetStates()
	}
	r.warnIfSplit(pl, runOfSelection(parts[0]), len(found), maxIDsPerOperation)
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(found)), maxIDsPerOperation) {
		pl.selections = append(pl.selections, &heddlev1.Selection{Ids: ids, FoundInStates: foundIn})
	}
	return nil
}

// addStoppingJobs adds the IDs of the jobs that are still stopping, if a filter selects cancelled jobs.
func (r *retryChange) addStoppingJobs(ctx context.Context, filter *heddlev1.JobFilter, found map[string]bool) error {
	if !slices.Contains(filter.GetStates(), heddlev1.State_STATE_CANCELLED) {
		return nil
	}
	open := proto.CloneOf(filter)
	open.States = openStates
	if filter.Id == nil { // a batch may have millions of waiting jobs
		open.States = []heddlev1.State{heddlev1.State_STATE_RUNNING}
	}
	return r.eachJob(ctx, open, "jobs to retry", func(j *heddlev1.Job) error {
		if j.GetCancelRequested() {
			found[j.GetId()] = true
		}
		return nil
	})
}

func isAccepted(plan *heddlev1.Plan) bool { return plan != nil && plan.GetRefused() == "" }

func omitsEverything(plan *heddlev1.Plan) bool {
	return plan.GetRefused() != "" && plan.GetOmitted() > 0
}
