package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	heddle "github.com/heddle-io/heddle/sdk"
)

// An alarm is a job that waits only for a failure. Once it has run, it does not report the next failure. This file warns
// of that when a dismissal or added rows let a run continue. For a retry, the engine's plan has the warning.

// begunStates are those of an alarm that no longer waits for a failure.
// A repair makes an alarm that is queued or in backoff wait again.
var begunStates = []heddlev1.State{heddlev1.State_STATE_RUNNING, heddlev1.State_STATE_SUCCEEDED, heddlev1.State_STATE_FAILED}

// hasReacted reports whether an alarm has done any work. An open batch is running even while all its members are idle.
func hasReacted(alarm *heddlev1.Card) bool {
	jobs := alarm.GetCounts()
	isIdleBatch := alarm.GetIsBatch() && !hasEnded(alarm.GetState()) && jobs.GetRunning()+jobs.GetSucceeded()+jobs.GetFailed() == 0
	return slices.Contains(begunStates, alarm.GetState()) && !isIdleBatch
}

// warnOfSpentAlarms names the on-failure jobs that have already reacted to the failures being changed.
func (c *change) warnOfSpentAlarms(ctx context.Context, pl *changePlan) {
	targets, isIncomplete := c.changedNodes(ctx, pl)
	for _, target := range targets[:min(len(targets), maxRunsCompared)] {
		alarms := spentAlarms(ctx, c.e, target)
		if len(alarms) == 0 {
			continue
		}
		c.p.say(fmt.Sprintf("warning: in %s, these on-failure jobs have already run, and will not run again at the next failure: %s", c.p.shortID(target.workflow), labelsOf(alarms)))
		c.p.say(c.p.laterFailuresAdvice())
	}
	if isIncomplete || len(targets) > maxRunsCompared {
		c.p.say("only the first runs or IDs were checked for on-failure jobs that have already run")
	}
}

// warnOfAlarmsForAddedRows names the alarms of a run. They do not wait for added rows, whether they have run or not.
func (r *fileRun) warnOfAlarmsForAddedRows(ctx context.Context, runID string) {
	res, err := r.e.Workflows.Graph(ctx, connect.NewRequest(&heddlev1.GraphRequest{WorkflowId: runID}))
	if err != nil {
		return // A warning must not stop the command.
	}
	if alarms := alarmsIn(res.Msg); len(alarms) > 0 {
		r.say("warning: these on-failure jobs will not run if an added row fails: "+labelsOf(alarms), r.laterFailuresAdvice())
	}
}

func (p *program) laterFailuresAdvice() string {
	return "  look for later failures with: " + p.commandLine("status")
}

func labelsOf(cards []*heddlev1.Card) string {
	return output.Plain(strings.Join(mapped(cards, (*heddlev1.Card).GetLabel), ", "))
}

func alarmsIn(graph *heddlev1.GraphResponse) []*heddlev1.Card {
	outcomes := map[int32]heddle.Outcome{}
	for _, edge := range graph.GetEdges() {
		outcomes[edge.GetTo()] |= heddle.Outcome(edge.GetOn())
	}
	return slices.DeleteFunc(slices.Clone(graph.GetCards()), func(card *heddlev1.Card) bool {
		on := outcomes[card.GetGroup()]
		return on&heddle.Succeeded != 0 || on&heddle.Failed == 0
	})
}

// changedNodes returns what the ids name or, for search words, the runs of the jobs that match. The search stops at one
// run more than maxRunsCompared.
func (c *change) changedNodes(ctx context.Context, pl *changePlan) (targets []node, isIncomplete bool) {
	if len(pl.named) > 0 || len(pl.selections) == 0 {
		return mapped(pl.named, func(s snapshot) node { return s.node }), false
	}
	filter := pl.selections[0].GetFilter()
	err := c.p.eachJobOf(ctx, c.e, filter, "runs", withSearchLimit(func(job *heddlev1.Job) error {
		if run := (node{job.GetWorkflowId(), wholeRun}); job.GetNode() > 1 && !slices.Contains(targets, run) {
			targets = append(targets, run)
		}
		if len(targets) > maxRunsCompared || len(targets) > 0 && filter.GetWorkflowId() != "" {
			return errFound
		}
		return nil
	}))
	return targets, errors.Is(err, errSearchLimit) // the change itself reports any other error
}

// spentAlarms returns the alarms that have begun, and follow what a change of the target takes back. It returns none if
// the engine does not show the graph, since a warning must not stop the change.
func spentAlarms(ctx context.Context, e *dial.Engine, target node) (alarms []*heddlev1.Card) {
	res, err := e.Workflows.Graph(ctx, connect.NewRequest(&heddlev1.GraphRequest{WorkflowId: target.workflow}))
	if err != nil {
		return nil
	}
	isUnsuccessful := map[int32]bool{}
	for _, card := range res.Msg.GetCards() {
		isUnsuccessful[card.GetGroup()] = card.GetState() == heddlev1.State_STATE_SKIPPED || slices.Contains(failedOrCancelled, card.GetState())
	}
	followsFailure := map[int32]bool{}
	for _, edge := range res.Msg.GetEdges() {
		followsFailure[edge.GetTo()] = followsFailure[edge.GetTo()] || isUnsuccessful[edge.GetFrom()]
	}
	for _, card := range alarmsIn(res.Msg) {
		if hasReacted(card) && followsFailure[card.GetGroup()] {
			alarms = append(alarms, card)
		}
	}
	if len(alarms) == 0 || target.number <= 0 {
		return alarms
	}
	lineage, err := e.Workflows.Lineage(ctx, connect.NewRequest(&heddlev1.LineageRequest{WorkflowId: target.workflow, Node: target.number}))
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(alarms, func(alarm *heddlev1.Card) bool {
		return !slices.ContainsFunc(lineage.Msg.GetNodes(), func(n *heddlev1.LineageNode) bool {
			return n.GetNode() == alarm.GetFirstNode() && n.GetDistance() > 0
		})
	})
}
