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

// withLiveRuns returns a copy of a selection in which each id that stands for a whole flow names the
// live run of that flow. The ids of nodes inside a run stay as they are, and so does a search among
// the jobs of a run. defaults are the states that a filter gets if its caller has named none.
func (v *Views) withLiveRuns(ctx context.Context, sel *heddlev1.Selection, defaults []heddlev1.State) (*heddlev1.Selection, error) {
	sel = proto.CloneOf(sel)
	var named []*string
	for i := range sel.GetIds() {
		named = append(named, &sel.Ids[i])
	}
	if f := sel.GetFilter(); f != nil && namesFlow(f, defaults) {
		named = append(named, f.WorkflowId, f.Id)
	}
	named = slices.DeleteFunc(named, func(id *string) bool { return id == nil || !namesFirstNode(*id) })
	runs := make([]uid.Workflow, len(named))
	for i, id := range named {
		job, _ := tables.ParseJobID(*id) // namesFirstNode has read it
		runs[i] = job.Workflow
	}
	chains, err := flows.ResolveAll(ctx, v.readDB, runs)
	if err != nil {
		return nil, err
	}
	for i, id := range named {
		if live := chains[runs[i]].Live; live != runs[i] {
			// Replace the id of the run, and keep the "/1" that may follow it.
			*id = live.String() + (*id)[min(len(*id), len(live.String())):]
		}
	}
	return sel, nil
}

// selectionFor returns the selection that an action works on. Most actions work on the live runs
// of flows. A delete removes the very run that is named, and with whole_flows the others too.
func (v *Views) selectionFor(ctx context.Context, action heddlev1.Action, sel *heddlev1.Selection) (*heddlev1.Selection, error) {
	if action == heddlev1.Action_ACTION_DELETE {
		return sel, nil
	}
	return v.withLiveRuns(ctx, sel, defaultStates(action))
}

// defaultStates returns the states that Freeze always sets for an action if the filter names none.
func defaultStates(action heddlev1.Action) []heddlev1.State {
	if action == heddlev1.Action_ACTION_RUN_NOW {
		return notDueStates
	}
	return statesOfAction[action]
}

// namesFlow reports whether the ids in a filter stand for a whole flow. They do if they name the
// flow's own job, or if they name a run and no other condition narrows the filter.
func namesFlow(f *heddlev1.JobFilter, defaults []heddlev1.State) bool {
	if strings.Contains(f.GetId(), "/") {
		return namesFirstNode(f.GetId())
	}
	rest := proto.CloneOf(f)
	rest.WorkflowId = nil
	rest.Id = nil
	rest.States = nil
	rest.MarkOpen = false // a dismissal of marks adds it
	narrowed := len(f.GetStates()) > 0 && slices.ContainsFunc(defaults, func(s heddlev1.State) bool { return !slices.Contains(f.GetStates(), s) })
	return !hasConditions(rest) && !narrowed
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

// pageOfWholeFlows returns the next page of an operation, and treats the runs of a chain as one flow.
func (v *Views) pageOfWholeFlows(ctx context.Context, op *RunningOperation) (page *model.OperationPage, err error) {
	// The ids are resolved again for each page. The stored operation keeps those that the caller gave.
	op.Request.Selection, err = v.selectionFor(ctx, op.Request.GetAction(), op.Request.GetSelection())
	if err != nil {
		return nil, err
	}
	page, err = v.pageOfSelection(ctx, op)
	switch {
	case err != nil:
		return nil, err
	case op.Request.GetSelection().GetWholeFlows() && op.failed == 0:
		return v.deleteOtherRunsFirst(ctx, op, page)
	case op.Request.GetSelection().GetWholeFlows(): // a run that keeps failing would be found again and again
		return v.withoutChains(ctx, page)
	case page.Last && mustFindContinuedFlows(op):
		return v.extendToContinuedFlows(ctx, op, page)
	}
	return page, nil
}

// deleteOtherRunsFirst puts off a page of a delete until the other runs of its chains are gone, and returns a page of those.
// So each transaction is as small as any other of an operation, however long the chains are.
func (v *Views) deleteOtherRunsFirst(ctx context.Context, op *RunningOperation, page *model.OperationPage) (*model.OperationPage, error) {
	var runs []uid.Workflow
	for _, j := range page.Jobs {
		runs = append(runs, j.ID.Workflow)
	}
	others, open, err := v.otherRunsToDelete(ctx, op.Request.GetSelection(), runs, v.thresholds.OperationPage)
	if err != nil {
		return nil, err
	}
	if len(others) == 0 {
		before := len(page.Jobs)
		page.Jobs = slices.DeleteFunc(page.Jobs, func(j model.OperationJob) bool { return slices.Contains(open, j.ID.Workflow) })
		page.PassedOver += int64(before - len(page.Jobs))
		return page, nil
	}
	op.filter = nil // the other runs need not match the filter, so StillMatching must not check them
	otherRunsPage := &model.OperationPage{Cursor: op.Cursor}
	for _, run := range others {
		otherRunsPage.Jobs = append(otherRunsPage.Jobs, model.OperationJob{ID: uid.Job{Workflow: run, Node: 1}, Lone: true})
	}
	return otherRunsPage, nil
}

// withoutChains passes over the runs of a page that belong to chains. They stay whole, so the delete can be repeated.
func (v *Views) withoutChains(ctx context.Context, page *model.OperationPage) (*model.OperationPage, error) {
	var runs []uid.Workflow
	for _, j := range page.Jobs {
		runs = append(runs, j.ID.Workflow)
	}
	chains, err := flows.ResolveAll(ctx, v.readDB, runs)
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
// An id stands for its whole chain. If a search finds an earlier run, only that run is deleted,
// because every earlier run has succeeded and is old, whatever has become of its flow.
func (v *Views) otherRunsToDelete(ctx context.Context, sel *heddlev1.Selection, selected []uid.Workflow, limit int32) (others, open []uid.Workflow, err error) {
	selected = slices.Compact(slices.SortedFunc(slices.Values(selected), uid.Compare))
	isSelected := func(run uid.Workflow) bool {
		_, found := slices.BinarySearchFunc(selected, run, uid.Compare)
		return found
	}
	chains, err := flows.ResolveAll(ctx, v.readDB, selected)
	if err != nil {
		return nil, nil, err
	}
	var inChains, onePerChain []uid.Workflow
	seen := map[flows.Chain]bool{}
	for _, run := range selected {
		chain := chains[run]
		isOnlyRun := chain.First == chain.Live
		earlierRunFoundBySearch := chain.Live != run && !namesRuns(sel)
		if isOnlyRun || earlierRunFoundBySearch {
			continue
		}
		inChains = append(inChains, run)
		if !seen[chain] {
			seen[chain] = true
			onePerChain = append(onePerChain, run)
		}
	}
	if len(inChains) == 0 {
		return nil, nil, nil
	}
	open, err = v.readDB.InOpenChains(ctx, inChains)
	if err != nil {
		return nil, nil, err
	}
	rows, err := v.readDB.OtherRunsOfEndedChains(ctx, db.OtherRunsOfEndedChainsParams{Ids: onePerChain, MaxRows: limit + int32(len(selected))})
	for _, r := range rows {
		if !isSelected(r.Other) && len(others) < int(limit) {
			others = append(others, r.Other)
		}
	}
	return others, open, err
}

// countOtherRuns corrects the count of a delete of whole flows. It adds the other runs of the
// selected chains, and subtracts the selected runs whose flows go on. graphs has the number of
// selected jobs of each workflow. Both graphs and loneFlows are updated.
func (v *Views) countOtherRuns(ctx context.Context, sel *heddlev1.Selection, graphs map[uid.Workflow]int64, loneFlows *[]uid.Workflow, counts *operationCounts) error {
	const maxRuns = 100_000
	runs := slices.AppendSeq(slices.Clone(*loneFlows), maps.Keys(graphs))
	if len(runs) > maxRuns {
		runs = runs[:maxRuns]
		counts.more = true
	}
	others, open, err := v.otherRunsToDelete(ctx, sel, runs, maxRuns)
	if err != nil {
		return err
	}
	counts.more = counts.more || len(others) == maxRuns
	for _, run := range open {
		jobs := max(graphs[run], 1)
		counts.jobs -= jobs
		counts.passedOver += jobs
		counts.unfinished[run] = true
		delete(graphs, run)
	}
	withChildren, err := v.readDB.EndedWorkflowSizes(ctx, others)
	for _, w := range withChildren {
		graphs[w.ID] = 0
	}
	for _, run := range others {
		if _, isGraph := graphs[run]; !isGraph {
			counts.jobs++
			*loneFlows = append(*loneFlows, run)
		}
	}
	return err
}

// mustFindContinuedFlows reports whether an operation has to look for runs that Again has started since the
// operation began. A retry or a "run now" need not, since the new run has left behind what they were
// about. Nor need a message that is posted by id, which follows its flow by itself.
func mustFindContinuedFlows(op *RunningOperation) bool {
	action := op.Request.GetAction()
	if op.filter == nil {
		return action == heddlev1.Action_ACTION_CANCEL && op.failed == 0
	}
	if asksAboutOneRun(op.Request.GetSelection().GetFilter()) {
		return false
	}
	// After the last page, the cursor has no id, and its node is the number of failures until then.
	at, err := paging.ReadToken(op.Cursor, paging.LastKey)
	isPastLastPage := err == nil && at.ID == (uid.Workflow{})
	if isPastLastPage && op.failed > int64(at.Node) {
		return false // the operation has failed on one of the new runs, and would find it again and again
	}
	return action == heddlev1.Action_ACTION_CANCEL || action == heddlev1.Action_ACTION_POST
}

// asksAboutOneRun reports whether a filter has conditions that Again does not carry over. If a later run matches them,
// that says nothing about its flow at the start of the operation.
func asksAboutOneRun(f *heddlev1.JobFilter) bool {
	return f.At != nil || f.WaitingFor != nil || f.Undoing != nil || f.StandingFrom != nil || f.StandingTo != nil ||
		f.Args != nil || f.Error != nil || f.ErrorGroup != nil || f.GetCutOff() || f.GetStuck()
}

// maxCommitDelay is how long before the start of an operation a run may have got its id, and yet be committed after it.
const maxCommitDelay = time.Minute

// extendToContinuedFlows keeps an operation from ending while a flow that it was meant for has continued
// in a new run. The search misses such a run: its id is higher than the one that the search began
// with, and the operation's snapshot does not have it. last is the last page of the search.
func (v *Views) extendToContinuedFlows(ctx context.Context, op *RunningOperation, last *model.OperationPage) (*model.OperationPage, error) {
	if op.filter != nil {
		// No job lies below the zero id, so the cursor's node is free to store the number of failures so far.
		last.Cursor = paging.Token(paging.Key{Node: int32(op.failed)})
	}
	if slices.ContainsFunc(last.Jobs, func(j model.OperationJob) bool { return j.ID.Node == 1 }) {
		last.Last = false // these may be flows that continue before the operation reaches them
		return last, nil
	}
	newRuns, err := v.findNewRuns(ctx, op)
	if err != nil || len(newRuns) == 0 {
		return last, err
	}
	last.Last = false
	if len(last.Jobs) == 0 {
		op.filter = nil // the new runs did not exist at the start, so StillMatching must not check them
		last.Jobs = newRuns
	}
	return last, nil
}

// findNewRuns returns some runs that match an operation, and that Again has started since the
// operation began. It reads in one snapshot, since such a flow may continue between any two reads.
func (v *Views) findNewRuns(ctx context.Context, op *RunningOperation) ([]model.OperationJob, error) {
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	sel, err := v.withLiveRuns(ctx, op.Request.GetSelection(), defaultStates(op.Request.GetAction()))
	if err != nil {
		return nil, err
	}
	var newRuns []model.OperationJob
	add := func(rows []jobRow) error {
		rows, err := v.withoutSharedRuns(ctx, rows, func(*jobRow) {})
		if err == nil {
			rows, err = v.withoutKeepers(ctx, op.Request, rows, func(*jobRow) {})
		}
		if err != nil {
			return err
		}
		found, err := v.newRunsAmong(ctx, op, rows)
		newRuns = append(newRuns, found...)
		return err
	}
	if sel.GetFilter() == nil {
		err := v.forEachSelectedByID(ctx, op.Request.GetAction(), sel.GetIds(), add)
		return newRuns, err
	}
	recent, err := v.newOperationFilter(ctx, sel.GetFilter())
	if err != nil {
		return nil, err
	}
	if floor := (paging.Key{ID: uid.First(op.StartedAt.Add(-maxCommitDelay))}); floor.Compare(recent.floor) > 0 {
		recent.floor = floor
	}
	routes, err := v.flowRoutesNamed(ctx, func(string) bool { return true })
	recent.routes = slices.DeleteFunc(routes, func(r int32) bool { return !recent.allowsRoute(r) })
	recent.anyRoute = false
	if err != nil || len(recent.routes) == 0 {
		return nil, err
	}
	for token := ""; ; {
		recent.deadline = time.Now().Add(paging.Budget)
		found, err := v.findJobs(ctx, recent, token, v.operationPageSize())
		if err != nil {
			return nil, err
		}
		if err := add(found.rows); err != nil {
			return nil, err
		}
		token = found.token
		if token == "" || len(newRuns) >= v.operationPageSize() {
			return newRuns, nil
		}
	}
}

// newRunsAmong returns those of the rows that Again has started since an operation began, and
// that the operation has not changed yet.
func (v *Views) newRunsAmong(ctx context.Context, op *RunningOperation, rows []jobRow) ([]model.OperationJob, error) {
	cancelled := tables.FlagCancelled
	if op.Request.GetAction() == heddlev1.Action_ACTION_CANCEL && !op.Request.GetForce() {
		cancelled |= tables.FlagStopping
	}
	params := db.BegunAnewSinceParams{
		Seen:    op.Snapshot,
		Before:  uid.First(op.StartedAt.Add(time.Millisecond)),
		Signal:  op.Request.GetSignal(),
		Message: op.ID.String(),
	}
	byRun := map[uid.Workflow]*jobRow{}
	for i := range rows {
		if r := &rows[i]; r.Node == 1 && r.Flags&tables.FlagFlow != 0 && r.Flags&cancelled == 0 {
			params.Ids = append(params.Ids, r.WorkflowID)
			byRun[r.WorkflowID] = r
		}
	}
	if len(params.Ids) == 0 {
		return nil, nil
	}
	runs, err := v.mainDB.BegunAnewSince(ctx, params)
	var jobs []model.OperationJob
	for _, run := range runs {
		jobs = append(jobs, operationJob(byRun[run]))
	}
	return jobs, err
}
