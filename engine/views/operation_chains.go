package views

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// onLiveRuns returns a selection with the live run in the place of each earlier run whose flow it names. What names a
// node inside a run stays as it is, and so does a search among the jobs of a run. usual are the states that a filter
// has if its caller has named none.
func (v *Views) onLiveRuns(ctx context.Context, sel *heddlev1.Selection, usual []heddlev1.State) (*heddlev1.Selection, error) {
	sel = proto.CloneOf(sel)
	var named []*string
	for i := range sel.GetIds() {
		named = append(named, &sel.Ids[i])
	}
	if f := sel.GetFilter(); f != nil && namesFlow(f, usual) {
		named = append(named, f.WorkflowId, f.Id)
	}
	named = slices.DeleteFunc(named, func(id *string) bool { return id == nil || !namesFirstNode(*id) })
	runs := make([]uid.Workflow, len(named))
	for i, id := range named {
		job, _ := tables.ParseJobID(*id) // namesFirstNode has read it
		runs[i] = job.Workflow
	}
	chains, err := flows.ResolveAll(ctx, v.rdb, runs)
	if err != nil {
		return nil, err
	}
	for i, id := range named {
		if live := chains[runs[i]].Live; live != runs[i] {
			*id = live.String() + (*id)[min(len(*id), len(live.String())):]
		}
	}
	return sel, nil
}

// selectionFor returns what an action takes a selection for. A delete removes the run that it names, and with
// whole_flows the others too.
func (v *Views) selectionFor(ctx context.Context, action heddlev1.Action, sel *heddlev1.Selection) (*heddlev1.Selection, error) {
	if action == heddlev1.Action_ACTION_DELETE {
		return sel, nil
	}
	return v.onLiveRuns(ctx, sel, usualStates(action))
}

// usualStates returns the fewest states that an action has for a filter which names none.
func usualStates(action heddlev1.Action) []heddlev1.State {
	if action == heddlev1.Action_ACTION_RUN_NOW {
		return planned
	}
	return statesOf[action]
}

// namesFlow reports whether the ids in a filter stand for a flow: the id of its job, or that of a run and nothing else.
func namesFlow(f *heddlev1.JobFilter, usual []heddlev1.State) bool {
	if strings.Contains(f.GetId(), "/") {
		return namesFirstNode(f.GetId())
	}
	rest := proto.CloneOf(f)
	rest.WorkflowId, rest.Id, rest.States = nil, nil, nil
	rest.MarkOpen = false // a dismissal of marks adds it
	narrowed := len(f.GetStates()) > 0 && slices.ContainsFunc(usual, func(s heddlev1.State) bool { return !slices.Contains(f.GetStates(), s) })
	return !conditional(rest) && !narrowed
}

// namesFirstNode reports whether a text is the id of a run, or that of its first node.
func namesFirstNode(id string) bool {
	job, err := tables.ParseJobID(id)
	return err == nil && job.Node == 1
}

// namesRuns reports whether a selection has ids, in its list or in its filter.
func namesRuns(sel *heddlev1.Selection) bool {
	return sel.GetFilter() == nil || sel.GetFilter().WorkflowId != nil || sel.GetFilter().Id != nil
}

// pageOfWholeFlows is operationPage for operations that see a chain as one flow.
func (v *Views) pageOfWholeFlows(ctx context.Context, op *RunningOperation) (page *model.OperationPage, err error) {
	// Ids are resolved anew for each page. The record keeps those that the caller has given.
	op.Request.Selection, err = v.selectionFor(ctx, op.Request.GetAction(), op.Request.GetSelection())
	if err != nil {
		return nil, err
	}
	page, err = v.operationPage(ctx, op)
	switch {
	case err != nil:
		return nil, err
	case op.Request.GetSelection().GetWholeFlows() && op.failed == 0:
		return v.otherRunsFirst(ctx, op, page)
	case op.Request.GetSelection().GetWholeFlows(): // a run that keeps failing would be found again and again
		return v.withoutChains(ctx, page)
	case page.Last && followsAgain(op):
		return v.thenRunsBegunAnew(ctx, op, page)
	}
	return page, nil
}

// otherRunsFirst puts off a page of a delete until the other runs of its chains are gone, and returns a page of those.
// So each transaction is as small as any other of an operation, however long the chains are.
func (v *Views) otherRunsFirst(ctx context.Context, op *RunningOperation, page *model.OperationPage) (*model.OperationPage, error) {
	var runs []uid.Workflow
	for _, j := range page.Jobs {
		runs = append(runs, j.ID.Workflow)
	}
	others, open, err := v.otherRunsToDelete(ctx, op.Request.GetSelection(), runs, operationPage)
	if err != nil {
		return nil, err
	}
	if len(others) == 0 {
		all := len(page.Jobs)
		page.Jobs = slices.DeleteFunc(page.Jobs, func(j model.OperationJob) bool { return slices.Contains(open, j.ID.Workflow) })
		page.PassedOver += int64(all - len(page.Jobs))
		return page, nil
	}
	op.filter = nil // they need not match it
	first := &model.OperationPage{Cursor: op.Cursor}
	for _, run := range others {
		first.Jobs = append(first.Jobs, model.OperationJob{ID: uid.Job{Workflow: run, Node: 1}, Lone: true})
	}
	return first, nil
}

// withoutChains passes over the runs of a page that belong to chains. They stay whole, so the delete can be repeated.
func (v *Views) withoutChains(ctx context.Context, page *model.OperationPage) (*model.OperationPage, error) {
	var runs []uid.Workflow
	for _, j := range page.Jobs {
		runs = append(runs, j.ID.Workflow)
	}
	chains, err := flows.ResolveAll(ctx, v.rdb, runs)
	if err != nil {
		return nil, err
	}
	page.Jobs = slices.DeleteFunc(page.Jobs, func(j model.OperationJob) bool { return chains[j.ID.Workflow].First != chains[j.ID.Workflow].Live })
	page.PassedOver += int64(len(runs) - len(page.Jobs))
	return page, nil
}

// otherRunsToDelete returns up to limit runs that a delete of whole flows removes together with some runs that it has
// selected. It also returns those selected runs that have to stay, because their flows go on.
//
// An id stands for its whole chain. What a search finds in an earlier run takes only that run, because every earlier run
// has succeeded and is old, whatever has become of its flow.
func (v *Views) otherRunsToDelete(ctx context.Context, sel *heddlev1.Selection, selected []uid.Workflow, limit int32) (others, open []uid.Workflow, err error) {
	selected = slices.Compact(slices.SortedFunc(slices.Values(selected), uid.Compare))
	isSelected := func(run uid.Workflow) bool {
		_, found := slices.BinarySearchFunc(selected, run, uid.Compare)
		return found
	}
	chains, err := flows.ResolveAll(ctx, v.rdb, selected)
	if err != nil {
		return nil, nil, err
	}
	var inChains, onePerChain []uid.Workflow
	seen := map[flows.Chain]bool{}
	for _, run := range selected {
		chain := chains[run]
		if chain.First == chain.Live || chain.Live != run && !namesRuns(sel) {
			continue
		}
		inChains = append(inChains, run)
		if !seen[chain] {
			seen[chain], onePerChain = true, append(onePerChain, run)
		}
	}
	if len(inChains) == 0 {
		return nil, nil, nil
	}
	open, err = v.rdb.InOpenChains(ctx, inChains)
	if err != nil {
		return nil, nil, err
	}
	rows, err := v.rdb.OtherRunsOfEndedChains(ctx, db.OtherRunsOfEndedChainsParams{Ids: onePerChain, MaxRows: limit + int32(len(selected))})
	for _, r := range rows {
		if !isSelected(r.Other) && len(others) < int(limit) {
			others = append(others, r.Other)
		}
	}
	return others, open, err
}

// countOtherRuns adds to a count the runs that a delete of whole flows takes with those that it has selected, and takes
// out those whose flows go on. graphs has the number of selected jobs of each workflow.
func (v *Views) countOtherRuns(ctx context.Context, sel *heddlev1.Selection, graphs map[uid.Workflow]int64, loneFlows *[]uid.Workflow, n *selected) error {
	const most = 100_000
	runs := slices.AppendSeq(slices.Clone(*loneFlows), maps.Keys(graphs))
	if len(runs) > most {
		runs, n.more = runs[:most], true
	}
	others, open, err := v.otherRunsToDelete(ctx, sel, runs, most)
	if err != nil {
		return err
	}
	n.more = n.more || len(others) == most
	for _, run := range open {
		jobs := max(graphs[run], 1)
		n.jobs, n.passedOver = n.jobs-jobs, n.passedOver+jobs
		delete(graphs, run)
	}
	withChildren, err := v.rdb.EndedWorkflowSizes(ctx, others)
	for _, w := range withChildren {
		graphs[w.ID] = 0
	}
	for _, run := range others {
		if _, isGraph := graphs[run]; !isGraph {
			n.jobs++
			*loneFlows = append(*loneFlows, run)
		}
	}
	return err
}

// followsAgain reports whether an operation has to look for flows that have begun anew since it started. Those have left
// behind whatever a retry or a "run now" was about. A message that is posted by id follows its flow by itself.
func followsAgain(op *RunningOperation) bool {
	action := op.Request.GetAction()
	if op.filter == nil {
		return action == heddlev1.Action_ACTION_CANCEL && op.failed == 0
	}
	if asksAboutOneRun(op.Request.GetSelection().GetFilter()) {
		return false
	}
	if at, err := paging.ReadToken(op.Cursor, paging.LastKey); err == nil && at.ID == (uid.Workflow{}) && op.failed > int64(at.Node) {
		return false // one of those flows has failed, and would be found again and again
	}
	return action == heddlev1.Action_ACTION_CANCEL || action == heddlev1.Action_ACTION_POST
}

// asksAboutOneRun reports whether a filter has conditions that Again does not carry over. If a later run matches them,
// that says nothing about its flow at the start of the operation.
func asksAboutOneRun(f *heddlev1.JobFilter) bool {
	return f.At != nil || f.WaitingFor != nil || f.Undoing != nil || f.StandingFrom != nil || f.StandingTo != nil ||
		f.Args != nil || f.Error != nil || f.ErrorGroup != nil || f.GetCutOff() || f.GetStuck()
}

// anewBefore is how long before the start of an operation a run may have got its id, and yet be committed after it.
const anewBefore = time.Minute

// thenRunsBegunAnew keeps an operation from ending while a flow that it was meant for has got away into a new run. Such a run
// has a higher id than the search began with, and the operation's snapshot does not have it. last is the last page.
func (v *Views) thenRunsBegunAnew(ctx context.Context, op *RunningOperation, last *model.OperationPage) (*model.OperationPage, error) {
	if op.filter != nil { // nothing lies below the lowest id, so the node is free to keep the failures until now
		last.Cursor = paging.Token(paging.Key{Node: int32(op.failed)})
	}
	if slices.ContainsFunc(last.Jobs, func(j model.OperationJob) bool { return j.ID.Node == 1 }) {
		last.Last = false // these may get away yet
		return last, nil
	}
	escaped, err := v.runsBegunAnew(ctx, op)
	if err != nil || len(escaped) == 0 {
		return last, err
	}
	last.Last = false
	if len(last.Jobs) == 0 {
		op.filter, last.Jobs = nil, escaped
	}
	return last, nil
}

// runsBegunAnew returns some flows that match an operation, and that Again has started since the operation did.
// It reads one snapshot, since such a flow may begin anew between any two reads.
func (v *Views) runsBegunAnew(ctx context.Context, op *RunningOperation) ([]model.OperationJob, error) {
	v, done, err := v.still(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	sel, err := v.onLiveRuns(ctx, op.Request.GetSelection(), usualStates(op.Request.GetAction()))
	if err != nil {
		return nil, err
	}
	var escaped []model.OperationJob
	add := func(rows []viewRow) error {
		found, err := v.begunAnewAmong(ctx, op, rows)
		escaped = append(escaped, found...)
		return err
	}
	if sel.GetFilter() == nil {
		err := v.eachNamed(ctx, op.Request.GetAction(), sel.GetIds(), add)
		return escaped, err
	}
	recent, err := v.jobFilter(ctx, &heddlev1.JobServiceListRequest{Filter: sel.GetFilter()})
	if err != nil {
		return nil, err
	}
	if floor := (paging.Key{ID: uid.First(op.At.Add(-anewBefore))}); floor.Compare(recent.floor) > 0 {
		recent.floor = floor
	}
	routes, err := v.flowRoutesNamed(ctx, "", "")
	recent.routes = slices.DeleteFunc(routes, func(r int32) bool { return !recent.anyRoute && !slices.Contains(recent.routes, r) })
	recent.anyRoute = false
	if err != nil || len(recent.routes) == 0 {
		return nil, err
	}
	for token := ""; ; {
		recent.until = time.Now().Add(paging.Budget)
		found, err := v.findJobs(ctx, recent, token, operationPage)
		if err != nil {
			return nil, err
		}
		if err := add(found.rows); err != nil {
			return nil, err
		}
		token = found.token
		if token == "" || len(escaped) >= operationPage {
			return escaped, nil
		}
	}
}

// begunAnewAmong returns the rows that Again has started since an operation did, and that it has yet to reach.
func (v *Views) begunAnewAmong(ctx context.Context, op *RunningOperation, rows []viewRow) ([]model.OperationJob, error) {
	cancelled := tables.FlagCancelled
	if op.Request.GetAction() == heddlev1.Action_ACTION_CANCEL && !op.Request.GetForce() {
		cancelled |= tables.FlagStopping
	}
	ask := db.BegunAnewSinceParams{Seen: op.Seen, Before: uid.First(op.At.Add(time.Millisecond)), Signal: op.Request.GetSignal(), Message: op.ID.String()}
	byRun := map[uid.Workflow]*viewRow{}
	for i := range rows {
		if r := &rows[i]; r.Node == 1 && r.Flags&tables.FlagFlow != 0 && r.Flags&cancelled == 0 {
			ask.Ids, byRun[r.WorkflowID] = append(ask.Ids, r.WorkflowID), r
		}
	}
	if len(ask.Ids) == 0 {
		return nil, nil
	}
	runs, err := v.db.BegunAnewSince(ctx, ask)
	var jobs []model.OperationJob
	for _, run := range runs {
		jobs = append(jobs, operationJob(byRun[run]))
	}
	return jobs, err
}
