package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxCommandsPerPlan is how many commands one call of Plan takes.
const maxCommandsPerPlan = 10

// readEnginePlans asks the engine what the commands for the ids would do, and returns one plan for each.
func (c *change) readEnginePlans(ctx context.Context, pl *changePlan) ([]*heddlev1.Plan, error) {
	if pl.enginePlans != nil {
		return pl.enginePlans, nil
	}
	var plans []*heddlev1.Plan
	for named := range slices.Chunk(pl.named, maxCommandsPerPlan) {
		req := &heddlev1.OperationServicePlanRequest{}
		for _, s := range named {
			command, err := c.buildRequest(ctx, s)
			if err != nil {
				return nil, err
			}
			req.Commands = append(req.Commands, command)
		}
		res, err := c.e.Operations.Plan(ctx, connect.NewRequest(req))
		if err != nil {
			return nil, err
		}
		plans = append(plans, res.Msg.GetPlans()...)
	}
	if c.offersDespite(missingInPlans(plans)) {
		return c.readEnginePlans(ctx, pl)
	}
	pl.enginePlans = plans
	return plans, nil
}

func missingInPlans(plans []*heddlev1.Plan) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(mapped(plans, (*heddlev1.Plan).GetDespite)...))))
}

// count returns how many jobs the change would affect. For ids, it prefers the engine's plans to its count.
func (c *change) count(ctx context.Context, pl *changePlan) (*heddlev1.OperationServiceCountResponse, error) {
	if pl.counted != nil {
		return pl.counted, nil
	}
	sum, err := c.countSelections(ctx, pl)
	if err != nil {
		return nil, err
	}
	if pl.usesOperations && c.offersDespite(sum.GetDespite()) {
		return c.count(ctx, pl)
	}
	pl.counted = sum
	if pl.usesOperations {
		return sum, nil
	}
	plans, err := c.readEnginePlans(ctx, pl)
	if err != nil {
		return sum, err
	}
	planned := c.sumOfPlans(pl, plans)
	if planned.GetMore() { // the engine reads more jobs for a count than for a plan
		sum.Jobs = max(sum.GetJobs(), planned.GetJobs())
		sum.More = sum.GetMore() || c.action != heddlev1.Action_ACTION_CANCEL
	} else {
		sum.Jobs = planned.GetJobs()
		sum.More = false
	}
	sum.Incomplete = planned.GetMore()
	sum.Repeats = planned.GetRepeats()
	sum.PassedOver = 0
	sum.Notes, sum.Summary = planned.GetNotes(), planned.GetSummary()
	sum.StartedRuns = planned.GetStartedRuns()
	sum.InDoubt, sum.Omitted, sum.RetryWarning = planned.GetInDoubt(), planned.GetOmitted(), planned.GetRetryWarning()
	sum.Despite, sum.RefusedRuns = missingInPlans(plans), 0
	c.addRefusals(sum, pl)
	return sum, nil
}

// addRefusals counts the IDs that the engine's plans refuse, and adds a note for each.
func (c *change) addRefusals(sum *heddlev1.OperationServiceCountResponse, pl *changePlan) {
	add := func(id, why string) {
		if why != "" {
			sum.PassedOver++
			sum.Notes = append(sum.Notes, fmt.Sprintf("%s would not be changed: %s.", id, why))
		}
	}
	for i, p := range pl.enginePlans {
		if len(p.GetResults()) == 0 {
			add(c.p.nameOfSnapshot(pl.named[i]), p.GetRefused())
		}
		for _, result := range p.GetResults() {
			add(c.p.shortID(node{pl.named[i].node.workflow, result.GetNode()}.String()), result.GetRefused())
		}
	}
}

// sayNotes prints the engine's notes and the command's hints. A preview ends with the engine's summary.
func (c *change) sayNotes(count *heddlev1.OperationServiceCountResponse, isPreview bool) {
	c.hasSaidNotes = true
	c.p.say(count.GetNotes()...)
	if c.hints != nil {
		c.p.say(c.hints(count, isPreview)...)
	}
	if isPreview {
		c.saySummary(count.GetSummary(), count.GetJobs())
	}
	if c.isDespiteOffered {
		c.p.sayf("%-9s %s", "despite:", strings.Join(c.despite, ", "))
	}
}

// saySummary prints the same lines as the admin page's dialog. summary may be nil. If its number differs from that
// of the changed jobs, which the next line has, it says why.
func (c *change) saySummary(summary *heddlev1.PlanSummary, changedJobs int64) {
	if summary == nil {
		return
	}
	runs := summary.GetRuns()
	switch {
	case summary.GetJobs() > changedJobs:
		runs += ", including dependent work"
	case summary.GetJobs() < changedJobs && !summary.GetAtLeast():
		runs += ", not counting jobs that are only reset"
	}
	say := func(label, text string) {
		if text != "" {
			c.p.sayf("%-9s %s", label, text)
		}
	}
	say("will run:", runs)
	say("omitted:", summary.GetOmits())
	for _, risk := range summary.GetRisks() {
		say("risk:", risk)
	}
}

// sumOfPlans adds up the plans of the ids.
func (c *change) sumOfPlans(pl *changePlan, plans []*heddlev1.Plan) *heddlev1.OperationServiceCountResponse {
	sum := &heddlev1.OperationServiceCountResponse{}
	if len(plans) == 1 { // summaries cannot be added up
		sum.Summary = plans[0].GetSummary()
	}
	for i, p := range plans {
		sum.Jobs += p.GetJobs()
		sum.Repeats += p.GetRepeats()
		sum.InDoubt += p.GetInDoubt()
		sum.Omitted += p.GetOmitted()
		sum.RetryWarning = cmp.Or(sum.GetRetryWarning(), p.GetRetryWarning())
		sum.More = sum.GetMore() || p.GetMore()
		addStartedRuns(sum, p.GetStartedRuns())
		id := c.p.nameOfSnapshot(pl.named[i])
		for _, note := range p.GetNotes() {
			if len(plans) > 1 {
				note = id + ": " + note
			}
			sum.Notes = append(sum.Notes, note)
		}
	}
	return sum
}

func (c *change) countSelections(ctx context.Context, pl *changePlan) (*heddlev1.OperationServiceCountResponse, error) {
	sum := &heddlev1.OperationServiceCountResponse{}
	for _, sel := range pl.selections {
		req := &heddlev1.OperationServiceCountRequest{
			Action: c.action, Selection: sel, Force: c.force, Downstream: c.downstream, FromCall: c.fromCall, Signal: c.signal,
			Recommended: c.recommended, SkipInDoubt: c.skipInDoubt, IncludeOmitted: c.includeOmitted, Despite: c.despite, Move: c.move,
			Skip: c.skip, Only: c.only, Unstarted: c.unstarted,
		}
		if !pl.usesOperations && c.action == heddlev1.Action_ACTION_CANCEL {
			req.CancelledNode = pl.nodeOfSelection[sel]
		}
		res, err := c.e.Operations.Count(ctx, connect.NewRequest(req))
		if err != nil {
			return nil, err
		}
		n := res.Msg
		addStartedRuns(sum, n.GetStartedRuns())
		sum.TaggedWorkflows += n.GetTaggedWorkflows()
		sum.Jobs = sum.GetJobs() + n.GetJobs()
		sum.Workflows = sum.GetWorkflows() + n.GetWorkflows()
		sum.More = sum.GetMore() || n.GetMore()
		sum.Incomplete = sum.GetIncomplete() || n.GetIncomplete()
		sum.Spared += n.GetSpared()
		sum.OpenMarks += n.GetOpenMarks()
		sum.Repeats += n.GetRepeats()
		sum.InDoubt += n.GetInDoubt()
		sum.Omitted += n.GetOmitted()
		sum.RetryWarning = cmp.Or(sum.GetRetryWarning(), n.GetRetryWarning())
		sum.NoWorker = cmp.Or(sum.GetNoWorker(), n.GetNoWorker())
		sum.PassedOver += n.GetPassedOver()
		sum.RefusedRuns += n.GetRefusedRuns()
		sum.Despite = slices.Compact(slices.Sorted(slices.Values(slices.Concat(sum.GetDespite(), n.GetDespite()))))
		sum.Notes = append(sum.Notes, n.GetNotes()...)
		if len(pl.selections) == 1 {
			sum.Summary = n.GetSummary()
		}
	}
	if len(pl.selections) > 1 && c.action != heddlev1.Action_ACTION_DELETE {
		sum.Workflows = 0 // one workflow may have been counted for each of its batches
	}
	return sum, nil
}

// warnOfSideEffects says what work would be repeated, skipped or left alone, for a change that needs no confirmation
// otherwise. On a terminal, it asks before work is repeated or a cancellation is reverted, and if the plan cannot rule
// that out. Scripts are stopped only by emails that may have been delivered.
func (c *change) warnOfSideEffects(ctx context.Context, pl *changePlan) error {
	switch {
	case c.action == heddlev1.Action_ACTION_DELETE || c.action == heddlev1.Action_ACTION_DISMISS_MARK:
		return nil
	case pl.usesOperations:
		count, err := c.count(ctx, pl)
		if err != nil {
			return err
		}
		return c.sayNotesAndAsk(count, pl.isUnchecked)
	case !c.force && !c.restartsJobs() && !c.affectsFollowers(pl):
		return nil
	}
	plans, err := c.readEnginePlans(ctx, pl)
	if err != nil {
		return err
	}
	// The command itself says why it is refused.
	allowed := &changePlan{}
	for i, p := range plans {
		if p.GetRefused() == "" {
			allowed.named = append(allowed.named, pl.named[i])
			allowed.enginePlans = append(allowed.enginePlans, p)
		}
	}
	count := c.sumOfPlans(allowed, allowed.enginePlans)
	if count.GetMore() && count.GetJobs() == 0 && c.p.canAsk && !c.yes { // the question must not be about "at least 0 jobs"
		counted, err := c.count(ctx, pl)
		if err != nil {
			return err
		}
		count.Jobs = counted.GetJobs()
	}
	takesBackCancel := slices.ContainsFunc(allowed.enginePlans, func(p *heddlev1.Plan) bool { return p.GetCancelsTakenBack() > 0 })
	return c.sayNotesAndAsk(count, count.GetRepeats() > 0 || takesBackCancel || pl.isUnchecked)
}

// sayNotesAndAsk prints the notes. On a terminal, it then asks if the caller or a warning of the engine requires that.
// An email that may have been delivered always needs confirmation, so a script must pass --yes.
func (c *change) sayNotesAndAsk(count *heddlev1.OperationServiceCountResponse, needsQuestion bool) error {
	// Even the complete plan of a cancellation would not ask.
	isIncomplete := (count.GetMore() || count.GetIncomplete()) && (c.restartsJobs() || c.action == heddlev1.Action_ACTION_DISMISS)
	asksInTerminal := (needsQuestion || isIncomplete || c.isDespiteOffered) && c.p.canAsk
	asks := (asksInTerminal || count.GetInDoubt() > 0) && !c.yes
	c.sayNotes(count, asks)
	if !asks {
		return nil
	}
	return c.confirmCount(count)
}

// affectsFollowers reports whether the change is a dismissal, or the cancel of a part of a run. The plan then says what follows.
func (c *change) affectsFollowers(pl *changePlan) bool {
	namesPart := slices.ContainsFunc(pl.named, func(s snapshot) bool { return s.node.number > 0 })
	return c.action == heddlev1.Action_ACTION_DISMISS || c.action == heddlev1.Action_ACTION_CANCEL && namesPart
}

// enginePlanOf returns the engine's plan of the command for an id, or nil if there is none.
func (pl *changePlan) enginePlanOf(s snapshot) *heddlev1.Plan {
	for i, p := range pl.enginePlans {
		if pl.named[i].node == s.node && pl.named[i].callPath == s.callPath {
			return p
		}
	}
	return nil
}
