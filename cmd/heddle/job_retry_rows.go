package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/internal/campaign/rows"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/english"
)

// omitsByDefault reports whether the engine omits the dangerous jobs that the retry does not name. A downstream row is
// sent again in any case.
func (r *retryChange) omitsByDefault() bool { return !r.includeOmitted && !r.fresh && !r.downstream }

// withoutResolved narrows a filter to the unresolved jobs, if the retry omits the others. A named batch reverts its own
// cancellation.
func (r *retryChange) withoutResolved(f *heddlev1.JobFilter) *heddlev1.JobFilter {
	if r.omitsByDefault() && f.Resolved == nil && f.Batch == nil && f.Id == nil {
		f = proto.CloneOf(f)
		f.Resolved = new(false)
	}
	return f
}

// cancelledRows finds the cancelled rows of lists that a retry would run. With downstream, it may reach all of a run.
func (r *retryChange) cancelledRows(ctx context.Context, pl *changePlan) (group rowGroup, more bool, err error) {
	seen := map[string]bool{}
	for _, sel := range pl.selections {
		f := proto.CloneOf(sel.GetFilter())
		if r.downstream && len(pl.named) == 1 {
			f = &heddlev1.JobFilter{WorkflowId: &pl.named[0].node.workflow}
		} else if !slices.Contains(f.GetStates(), heddlev1.State_STATE_CANCELLED) {
			continue
		}
		f.States = []heddlev1.State{heddlev1.State_STATE_CANCELLED}
		err = r.eachJob(ctx, r.withoutResolved(f), "rows of lists", func(j *heddlev1.Job) error {
			if err := rows.CheckDecrypted(j); err != nil {
				return err
			}
			row, isRow := rows.RowOf(j.GetOptions().GetHeaders())
			isSent := isRow && !j.GetLeftOut() && !seen[j.GetId()]
			if isSent && (r.omitsByDefault() || (r.skipDelivered && !r.downstream)) {
				inDoubt, err := r.isInDoubt(ctx, j)
				if err != nil {
					return err
				}
				isSent = !inDoubt
			}
			if isSent {
				group.add(row)
			}
			seen[j.GetId()] = true
			if len(seen) > maxJobsSearched {
				return errSearchLimit
			}
			return nil
		})
		if errors.Is(err, errSearchLimit) {
			return group, true, nil
		}
		if err != nil {
			break
		}
	}
	return group, false, err
}

// reviewCancelledRows asks before cancelled rows are sent, since somebody may have cancelled them to keep them from
// being sent. After a no, it narrows the plan to the failed jobs. Without a terminal, it warns.
func (r *retryChange) reviewCancelledRows(ctx context.Context, pl *changePlan) error {
	namesOnlyJobs := len(pl.named) > 0 && !slices.ContainsFunc(pl.named, func(s snapshot) bool { return s.hasMembers() })
	if slices.Contains(r.states, heddlev1.State_STATE_CANCELLED) || namesOnlyJobs && !r.downstream {
		return nil // The user has asked for the cancelled rows.
	}
	group, more, err := r.cancelledRows(ctx, pl)
	if err != nil || group.count == 0 {
		return err
	}
	amount := english.Count(group.count, "cancelled row") + " " + group.names()
	if more {
		amount = "at least " + amount
	}
	would := "sends"
	if r.downstream {
		would = "may send"
	}
	r.p.say(fmt.Sprintf("warning: this retry %s %s", would, amount), "  to exclude a recipient permanently: "+r.p.commandLine("leave-out", "ID", "ADDRESS"))
	canNarrow := !r.downstream && !r.fresh
	if canNarrow {
		r.p.say("  to retry only the failed jobs, add --state failed")
	}
	if !r.p.canAsk || r.yes || r.dryRun {
		return nil
	}
	r.p.in = bufio.NewReader(r.p.in) // Later questions get what is typed ahead.
	refusal := r.p.confirm(false, "Send the cancelled rows?")
	if refusal == nil || !canNarrow || ctx.Err() != nil {
		return refusal
	}
	r.p.say("only the failed jobs are retried")
	for _, sel := range pl.selections {
		sel.GetFilter().States = []heddlev1.State{heddlev1.State_STATE_FAILED}
	}
	pl.usesOperations, pl.needsConfirmation = true, true
	return nil
}

// warnOfSkippedWork warns if a batch or run has rows that were left out after they had failed or were cancelled. The retry
// takes those outcomes back, and so starts what was skipped for them. The engine's count has neither.
func (r *retryChange) warnOfSkippedWork(ctx context.Context, pl *changePlan) error {
	if pl.usesOperations || !slices.ContainsFunc(pl.named, func(s snapshot) bool { return s.hasMembers() }) {
		return nil
	}
	var group rowGroup
	noteIfLeftOut := withSearchLimit(func(j *heddlev1.Job) error {
		row, isRow := rows.RowOf(j.GetOptions().GetHeaders())
		if isRow && j.GetLeftOut() {
			group.add(row)
		}
		return nil
	})
	for _, sel := range pl.selections {
		// If these jobs exceed the limit, reviewFiles has already said so.
		err := r.eachJob(ctx, r.withoutResolved(sel.GetFilter()), "rows of lists", noteIfLeftOut)
		if err != nil && !errors.Is(err, errSearchLimit) {
			return err
		}
	}
	if group.count > 0 {
		r.p.say(fmt.Sprintf("warning: this retry does not send %s %s. If those rows were blocking other jobs, it starts them, although this command does not count them",
			english.Count(group.count, "excluded row"), group.names()))
	}
	return nil
}
