package views

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// maxSelectedIDs is how many jobs a selection may name one by one.
const maxSelectedIDs = 10_000

// These are the sets of states to which actions apply.
var (
	failedOrCancelled = []heddlev1.State{heddlev1.State_STATE_FAILED, heddlev1.State_STATE_CANCELLED}
	endedStates       = []heddlev1.State{
		heddlev1.State_STATE_SUCCEEDED, heddlev1.State_STATE_FAILED, heddlev1.State_STATE_CANCELLED, heddlev1.State_STATE_SKIPPED}
	notDueStates = []heddlev1.State{heddlev1.State_STATE_SCHEDULED, heddlev1.State_STATE_RETRYABLE}
	openStates   = []heddlev1.State{
		heddlev1.State_STATE_BLOCKED, heddlev1.State_STATE_SCHEDULED, heddlev1.State_STATE_AVAILABLE,
		heddlev1.State_STATE_RUNNING, heddlev1.State_STATE_RETRYABLE}
)

// statesOfAction are the states of jobs that an action applies to by default.
var statesOfAction = map[heddlev1.Action][]heddlev1.State{
	heddlev1.Action_ACTION_RETRY:      failedOrCancelled,
	heddlev1.Action_ACTION_RERUN:      append([]heddlev1.State{heddlev1.State_STATE_SUCCEEDED}, failedOrCancelled...),
	heddlev1.Action_ACTION_DISMISS:    failedOrCancelled,
	heddlev1.Action_ACTION_CANCEL:     openStates,
	heddlev1.Action_ACTION_DELETE:     endedStates,
	heddlev1.Action_ACTION_RUN_NOW:    append([]heddlev1.State{heddlev1.State_STATE_BLOCKED}, notDueStates...), // see withoutInapplicable
	heddlev1.Action_ACTION_POST:       openStates,
	heddlev1.Action_ACTION_MOVE:       openStates,
	heddlev1.Action_ACTION_GIVE_UP:    {heddlev1.State_STATE_FAILED},
	heddlev1.Action_ACTION_RETRY_FROM: slices.Concat(openStates, failedOrCancelled, []heddlev1.State{heddlev1.State_STATE_SUCCEEDED}),
	// A flow keeps the mark "undo failed" while it is retried.
	heddlev1.Action_ACTION_DISMISS_MARK: slices.Concat(openStates, endedStates),
}

// selectableStates returns the states that a selection can ask for explicitly, or reach by IDs. A retry then also
// takes skipped jobs, of which the store accepts only the obsolete ones. A rerun takes those that have run.
func selectableStates(action heddlev1.Action) []heddlev1.State {
	if model.TakesRunsWhole(action) {
		return append(slices.Clone(statesOfAction[action]), heddlev1.State_STATE_SKIPPED)
	}
	return statesOfAction[action]
}

// Freeze checks the selection of an operation, and returns it in the form in which it is stored.
// Its filter keeps only the states to which the action applies. If no state is left, none is true,
// and the operation has nothing to do.
func (v *Views) Freeze(action heddlev1.Action, sel *heddlev1.Selection) (frozen *heddlev1.Selection, none bool, err error) {
	applies, ok := statesOfAction[action]
	if !ok {
		return nil, false, tables.Invalid("action %d is unknown", action)
	}
	if sel.GetWholeFlows() && action != heddlev1.Action_ACTION_DELETE {
		return nil, false, tables.Invalid("selection.whole_flows is only for a delete operation, since other actions always apply to the current run; omit it")
	}
	ids := len(sel.GetIds())
	filtered := hasConditions(sel.GetFilter())
	switch {
	case ids > 0 && (sel.GetFilter() != nil || sel.GetAll()):
		return nil, false, tables.Invalid("selection has ids and also a filter or all; set only one of them")
	case filtered && sel.GetAll():
		return nil, false, tables.Invalid("selection has a filter and also all; set only one of them")
	case ids > maxSelectedIDs:
		return nil, false, tables.Invalid("selection names %d jobs, the limit is %d; use a filter to select more", ids, maxSelectedIDs)
	case ids > 0:
		for i, id := range sel.GetIds() {
			if _, err := tables.ParseJobID(id); err != nil {
				return nil, false, fmt.Errorf("selection.ids[%d]: %w", i, err)
			}
		}
		return proto.CloneOf(sel), false, nil
	case !filtered && !sel.GetAll():
		return nil, false, tables.Invalid("selection is empty; set ids or a condition in filter, or set all to select every job")
	}
	if err := checkFilter(sel.GetFilter()); err != nil {
		return nil, false, err
	}
	if action == heddlev1.Action_ACTION_DISMISS && sel.GetFilter().GetStuck() {
		return nil, false, tables.Invalid("filter.stuck is set, but a bulk dismiss applies only to finished jobs, and a stuck flow has not finished; dismiss each stuck flow by its id")
	}
	frozen = proto.CloneOf(sel)
	if frozen.GetFilter() == nil {
		frozen.Filter = &heddlev1.JobFilter{}
	}
	f := frozen.GetFilter()
	switch {
	case len(f.GetStates()) == 0 && action == heddlev1.Action_ACTION_RUN_NOW && !selectsFlows(f):
		f.States = notDueStates // graphs may have millions of blocked jobs
	case len(f.GetStates()) == 0:
		f.States = applies
	default:
		f.States = slices.DeleteFunc(f.States, func(s heddlev1.State) bool { return !slices.Contains(selectableStates(action), s) })
	}
	f.MarkOpen = f.MarkOpen || action == heddlev1.Action_ACTION_DISMISS_MARK
	return frozen, len(f.States) == 0, nil
}

// checkNoQueuePattern refuses the filter of an operation if a list would take its queue for a pattern, and find jobs by it.
// The * may also belong to the name of a queue that has no jobs, and whose operation must not reach other queues.
func (v *Views) checkNoQueuePattern(ctx context.Context, filter *heddlev1.JobFilter) error {
	if !strings.HasSuffix(filter.GetQueue(), "*") && !strings.HasSuffix(filter.GetUses(), "*") {
		return nil
	}
	f, err := v.newJobFilter(ctx, &heddlev1.JobServiceListRequest{Filter: filter})
	if err != nil || f.queuePattern == "" || f.matchesNothing {
		return err
	}
	return tables.Invalid("filter.queue is %q, but no queue has that name, and only list methods accept patterns; name one queue, or omit it", f.queuePattern)
}

// newOperationFilter is newJobFilter for an operation, which takes the name of a queue as it is.
func (v *Views) newOperationFilter(ctx context.Context, filter *heddlev1.JobFilter) (*jobFilter, error) {
	f, err := v.newJobFilter(ctx, &heddlev1.JobServiceListRequest{Filter: filter})
	if err == nil && f.queuePattern != "" {
		f.matchesNothing = true
	}
	return f, err
}

// selectsFlows reports whether a filter is about flows, or about one job that may be a flow.
func selectsFlows(f *heddlev1.JobFilter) bool {
	return strings.HasPrefix(f.GetKind(), flow.Prefix) || f.At != nil || f.WaitingFor != nil || f.Undoing != nil ||
		f.StandingFrom != nil || f.StandingTo != nil || f.GetMailboxFilling() || f.Unique != nil || strings.Contains(f.GetId(), "/")
}

// hasConditions reports whether a filter has any condition.
func hasConditions(f *heddlev1.JobFilter) bool {
	f = proto.CloneOf(f)
	if f.GetBatch() == anyBatch {
		f.Batch = nil
	}
	return proto.Size(f) > 0
}
