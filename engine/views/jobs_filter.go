package views

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// jobFilter is the parsed filter of a request for a list of jobs. The SQL statements apply parts
// of it, but only for speed. Whether a row matches is decided by matches, and for the conditions
// that need more than the row by readAndPrefilter and filterByArgs.
type jobFilter struct {
	now      time.Time // the database's time, at which the states of jobs are determined
	deadline time.Time // when the search has to stop and return a short page
	states   tables.StateSet
	// takesStopping lets a cancelled job that is still stopping match as if it had ended. Only findStopping finds all of them.
	takesStopping bool

	// Unless anyRoute is set, a job must have one of routes.
	anyRoute bool
	routes   []int32
	// queuePattern is the condition on the queue, if its * stands for any text.
	queuePattern string
	// takesWaitsInScope lets waits match for a caller with a scope. Whoever sets it must pass the rows through withoutForeignWaits.
	takesWaitsInScope bool

	workflow  *uid.Workflow // nil if jobs of any workflow match
	node      int32         // the node of the one job that is asked for, or 0
	batch     int32         // the batch or flow that a job must be a direct member of, or anyBatch
	name      string
	uniqueKey string // the unique key of a job that was submitted alone

	errorWords    []string // in lower case; the error must contain them all
	errorGroup    string   // the cause of the error, as tables.ErrorGroup returns it
	errorPatterns []string // the two conditions above, as patterns for LIKE

	tagFilter
	partFilter
	laneFilter
	argsFilter
	troubleFilter
	standingFilter

	// Every matching job has a key that is at least floor and less than top.
	top, floor paging.Key
	// endedFrom and endedTo bound the time at which a job ended. If both are nil, open jobs match too.
	endedFrom, endedTo *time.Time
	// openAt, unless it is nil, is a time at which a job existed and had not ended.
	openAt *time.Time
	cutOff bool // one of the job's attempts must have been cut off
	// resolved, unless it is nil, says whether a person must have resolved the job, or must not have.
	resolved *bool
	// order is unspecified unless the jobs of one workflow are asked for in an order of their own. ranks then has
	// the positions of the jobs that were found, by their nodes.
	order heddlev1.JobOrder
	ranks map[int32]int64
	// hidden is nil unless the list leaves out the jobs that Heddle makes for itself.
	hidden        internalRoutes
	hidesReplaced bool
	// matchesNothing is set if no job can match, such as when no route has the queue and kind.
	matchesNothing bool
}

// anyBatch is the value of jobFilter.batch if there is no condition on the batch.
const anyBatch = -1

// maxNode is greater than the number of any node.
const maxNode = 1<<31 - 1

// routeNames is a condition on the queue and the kind. An empty name matches any.
type routeNames struct{ queue, kind string }

// newJobFilter checks and parses the conditions of a request. A job must match both the request's
// filter and the older fields beside it, such as kind.
func (v *Views) newJobFilter(ctx context.Context, req *heddlev1.JobServiceListRequest) (*jobFilter, error) {
	asked := req.GetFilter()
	err := errors.Join(
		checkFilter(asked),
		checkCondition("kind", req.Kind, tables.MaxNameBytes),
		checkCondition("queue", req.Queue, tables.MaxNameBytes),
		checkCondition("workflow_id", req.WorkflowId, tables.MaxNameBytes),
	)
	if err != nil {
		return nil, err
	}
	f := &jobFilter{
		deadline:          time.Now().Add(paging.Budget),
		states:            tables.NewStateSet(req.GetStates()).And(tables.NewStateSet(asked.GetStates())),
		anyRoute:          true,
		takesWaitsInScope: true,
		batch:             anyBatch,
		name:              asked.GetName(),
		tagFilter:         newTagFilter(asked.GetTag()),
		uniqueKey:         asked.GetUnique(),
		errorWords:        strings.Fields(strings.ToLower(asked.GetError())),
		errorGroup:        asked.GetErrorGroup(),
		errorPatterns:     []string{},
		laneFilter:        newLaneFilter(asked),
		argsFilter:        newArgsFilter(asked.GetArgs()),
		troubleFilter:     newTroubleFilter(asked),
		standingFilter:    newStandingFilter(asked),
		top:               paging.LastKey,
		endedFrom:         timeOrNil(asked.GetEndedFrom()),
		endedTo:           timeOrNil(asked.GetEndedTo()),
		openAt:            timeOrNil(asked.GetOpenAt()),
		cutOff:            asked.GetCutOff(),
		hidesReplaced:     req.GetHideReplaced(),
	}
	if asked != nil {
		f.resolved = asked.Resolved
	}
	if asked != nil && asked.Batch != nil {
		f.batch = asked.GetBatch()
	}
	for _, word := range f.errorWords {
		f.errorPatterns = append(f.errorPatterns, errorWordPattern(word))
	}
	if f.errorGroup != "" {
		f.errorPatterns = append(f.errorPatterns, tables.ErrorGroupPattern(f.errorGroup))
	}
	if err := f.parseIDs(req); err != nil {
		return nil, err
	}
	f.narrowKeyRange(asked)
	if f.asksForEndTime() && f.states.Outcomes == 0 {
		f.matchesNothing = true
	}
	if f.batch >= 0 && f.workflow == nil {
		return nil, tables.Invalid("filter.batch is %d without a workflow_id", f.batch)
	}
	if err := f.setOrder(req.GetOrder()); err != nil {
		return nil, err
	}
	if err := f.narrowToBatch(ctx, v); err != nil {
		return nil, err
	}
	if err := f.narrowToPart(ctx, v, asked); err != nil {
		return nil, err
	}
	err = f.narrowToRoutes(ctx, v,
		routeNames{queue: req.GetQueue(), kind: req.GetKind()},
		routeNames{queue: asked.GetQueue(), kind: asked.GetKind()},
		routeOfResource(asked.GetUses()),
	)
	if err != nil {
		return nil, err
	}
	if hidesInternals(req) {
		f.hidden, err = v.readInternalRoutes(ctx)
		if err != nil {
			return nil, err
		}
	}
	f.now, err = v.clock.Now(ctx)
	return f, err
}

// maxSearchTextBytes is the limit of a text that is searched for in errors or arguments.
const maxSearchTextBytes = 2000

// checkFilter refuses values that no job can have. It also refuses a condition that is empty or
// that this engine does not know, since that would select every job by mistake.
func checkFilter(filter *heddlev1.JobFilter) error {
	if filter == nil {
		return nil
	}
	if len(filter.ProtoReflect().GetUnknown()) > 0 { // a newer engine may have stored the filter in an operation
		return tables.Invalid("filter has a condition that this engine does not know; upgrade the engine, or omit the condition")
	}
	for _, c := range []struct {
		field    string
		text     *string
		maxBytes int
	}{
		{"filter.kind", filter.Kind, tables.MaxNameBytes},
		{"filter.queue", filter.Queue, tables.MaxNameBytes},
		{"filter.name", filter.Name, tables.MaxNameBytes},
		{"filter.tag", filter.Tag, tables.MaxNameBytes},
		{"filter.error", filter.Error, maxSearchTextBytes},
		{"filter.error_group", filter.ErrorGroup, maxSearchTextBytes},
		{"filter.workflow_id", filter.WorkflowId, tables.MaxNameBytes},
		{"filter.id", filter.Id, tables.MaxNameBytes},
		{"filter.unique", filter.Unique, tables.MaxNameBytes},
		{"filter.uses", filter.Uses, 2 * tables.MaxNameBytes},
		{"filter.key", filter.Key, tables.MaxNameBytes},
		{"filter.tenant", filter.Tenant, tables.MaxNameBytes},
		{"filter.args", filter.Args, maxSearchTextBytes},
	} {
		if err := checkCondition(c.field, c.text, c.maxBytes); err != nil {
			return err
		}
	}
	if filter.GetStoredScope() != "" {
		return tables.Invalid("filter.stored_scope is set, but only the engine may set it; omit it")
	}
	if filter.GetBatch() < anyBatch {
		return tables.Invalid("filter.batch is %d, which is not the number of a batch", filter.GetBatch())
	}
	return errors.Join(
		checkMark(filter),
		checkStanding(filter),
		tables.CheckTime("filter.open_at", filter.GetOpenAt()),
		tables.CheckTime("filter.from", filter.GetFrom()),
		tables.CheckTime("filter.to", filter.GetTo()),
		tables.CheckTime("filter.ended_from", filter.GetEndedFrom()),
		tables.CheckTime("filter.ended_to", filter.GetEndedTo()),
	)
}

// checkCondition checks the text of a condition. A nil text means that the condition is not set.
func checkCondition(field string, text *string, maxBytes int) error {
	if text == nil {
		return nil
	}
	if strings.TrimSpace(*text) == "" {
		return tables.Invalid("%s is empty, which would select every job; give it a value, or omit it", field)
	}
	return tables.CheckText(field, *text, maxBytes)
}

// parseIDs sets the workflow, the node and the top from the ids in a request. If those name different
// workflows, no job matches.
func (f *jobFilter) parseIDs(req *heddlev1.JobServiceListRequest) error {
	asked := req.GetFilter()
	for _, text := range []string{req.GetWorkflowId(), asked.GetWorkflowId()} {
		if text == "" {
			continue
		}
		id, err := tables.ParseWorkflowID(text)
		if err != nil {
			return err
		}
		if f.workflow != nil && *f.workflow != id {
			f.matchesNothing = true
		}
		f.workflow = &id
	}
	if text := req.GetBeforeWorkflowId(); text != "" {
		id, err := tables.ParseWorkflowID(text)
		if err != nil {
			return fmt.Errorf("before_workflow_id: %w", err)
		}
		f.top = paging.Key{ID: id}
	}
	if asked.GetId() != "" {
		job, err := tables.ParseJobID(asked.GetId())
		if err != nil {
			return fmt.Errorf("filter.id: %w", err)
		}
		if f.workflow != nil && *f.workflow != job.Workflow {
			f.matchesNothing = true
		}
		f.workflow = &job.Workflow
		if strings.Contains(asked.GetId(), "/") {
			f.node = job.Node
		}
	}
	return nil
}

// narrowKeyRange sets floor and top from the conditions on the workflow, the node and the time of
// creation. The id of a workflow begins with that time.
func (f *jobFilter) narrowKeyRange(asked *heddlev1.JobFilter) {
	lowerTop := func(createdAt time.Time) {
		if key := (paging.Key{ID: uid.First(createdAt)}); key.Compare(f.top) < 0 {
			f.top = key
		}
	}
	if asked.GetTo() != nil {
		lowerTop(laterOf(asked.GetTo().AsTime(), time.Unix(0, 0)))
	}
	if f.openAt != nil {
		lowerTop(laterOf(*f.openAt, time.Unix(0, 0)).Add(time.Millisecond))
	}
	if asked.GetFrom() != nil {
		f.floor = paging.Key{ID: uid.First(laterOf(asked.GetFrom().AsTime(), time.Unix(0, 0)))}
	}
	if f.workflow != nil {
		first := paging.Key{ID: *f.workflow}
		last := paging.Key{ID: *f.workflow, Node: maxNode}
		if f.floor.Compare(last) > 0 || f.top.Compare(first) <= 0 {
			f.matchesNothing = true
		}
		f.floor, f.top = first, last
	}
	if f.node > 0 {
		f.floor.Node = f.node
		f.top.Node = f.node + 1
	}
}

func timeOrNil(at *timestamppb.Timestamp) *time.Time {
	if at == nil {
		return nil
	}
	t := at.AsTime()
	return &t
}

func laterOf(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// narrowToBatch narrows floor and top to the nodes that can be members of the filter's batch.
func (f *jobFilter) narrowToBatch(ctx context.Context, v *Views) error {
	if f.batch <= 0 {
		return nil
	}
	batches, err := v.readDB.GetBatch(ctx, db.GetBatchParams{WorkflowID: *f.workflow, Node: f.batch})
	if err != nil {
		return fmt.Errorf("list jobs: %w", err)
	}
	if len(batches) == 0 { // the node may be a flow, whose calls can have any higher number
		jobs, err := v.readDB.ViewJob(ctx, db.ViewJobParams{WorkflowID: *f.workflow, Node: f.batch})
		if err != nil {
			return fmt.Errorf("list jobs: %w", err)
		}
		if len(jobs) == 0 || jobs[0].Flags&tables.FlagFlow == 0 {
			f.matchesNothing = true
		}
		f.floor.Node = max(f.floor.Node, f.batch)
		return nil
	}
	f.narrowToNodes(batches[0].Lo, batches[0].Hi)
	return nil
}

// narrowToRoutes narrows the filter to the routes that match all of the conditions, and to the caller's scope.
func (f *jobFilter) narrowToRoutes(ctx context.Context, v *Views, conditions ...routeNames) error {
	for _, c := range conditions {
		if c == (routeNames{}) {
			continue
		}
		err := errors.Join(tables.CheckText("queue", c.queue, tables.MaxNameBytes), tables.CheckText("kind", c.kind, tables.MaxNameBytes))
		if err != nil {
			return err
		}
		routes, err := v.readDB.MatchingRoutes(ctx, db.MatchingRoutesParams{Queue: c.queue, Kind: c.kind})
		if err == nil && len(routes) == 0 && strings.HasSuffix(c.queue, "*") {
			routes, err = v.routesOfPattern(ctx, c)
			f.queuePattern = c.queue
		}
		if err != nil {
			return fmt.Errorf("list jobs: %w", err)
		}
		f.keepRoutes(routes)
	}
	return f.narrowToScope(ctx, v)
}

// keepRoutes narrows the filter to some routes.
func (f *jobFilter) keepRoutes(routes []int32) {
	f.routes = slices.DeleteFunc(routes, func(r int32) bool { return !f.allowsRoute(r) })
	f.anyRoute = false
	f.matchesNothing = f.matchesNothing || len(f.routes) == 0
}

// allowsRoute reports whether jobs of a route can match.
func (f *jobFilter) allowsRoute(route int32) bool {
	return f.anyRoute || slices.Contains(f.routes, route)
}

// isOrderedByEnd reports whether the list is ordered by the times at which its jobs ended. It is if the
// filter asks only for jobs that did not succeed, and has no condition with an index of its own.
func (f *jobFilter) isOrderedByEnd() bool {
	onlyUnsuccessful := !f.states.Open() && f.states.Outcomes != 0 && f.states.Outcomes&int32(dag.Succeeded) == 0
	return onlyUnsuccessful && f.workflow == nil && f.uniqueKey == "" && !f.needsOtherTables()
}

// needsOtherTables reports whether the filter has conditions that only readAndPrefilter checks.
func (f *jobFilter) needsOtherTables() bool { return f.asksForTrouble() || f.openFlowsOnly || f.cutOff }

// onlyRetryable reports whether the filter asks only for jobs that wait for another attempt.
// Those have an index of their own.
func (f *jobFilter) onlyRetryable() bool {
	return f.states == tables.StateSet{Retryable: true}
}

// asksForEndTime reports whether the filter asks when jobs ended, so that open jobs do not match.
func (f *jobFilter) asksForEndTime() bool {
	return f.endedFrom != nil || f.endedTo != nil
}

// matchesEndTime reports whether a job ended in the time asked for.
func (f *jobFilter) matchesEndTime(r *jobRow) bool {
	if !f.asksForEndTime() {
		return true
	}
	at := r.FinishedAt
	tooEarly := f.endedFrom != nil && at.Time.Before(*f.endedFrom)
	tooLate := f.endedTo != nil && !at.Time.Before(*f.endedTo)
	return at.Valid && !tooEarly && !tooLate
}

// boundFunc returns the position that lies the given number of rows below from in one index, or
// false if the index ends earlier.
type boundFunc func(ctx context.Context, q *db.Queries, from paging.Key, rows int32) (paging.Key, bool, error)

// boundAboveFloor returns a Bound function for paging.Search that never goes below the filter's floor.
func (f *jobFilter) boundAboveFloor(q *db.Queries, bound boundFunc) func(context.Context, paging.Key, int32) (paging.Key, bool, error) {
	return func(ctx context.Context, from paging.Key, rows int32) (paging.Key, bool, error) {
		low, more, err := bound(ctx, q, from, rows)
		if err != nil {
			return paging.Key{}, false, err
		}
		if low.Compare(f.floor) <= 0 {
			return f.floor, false, nil
		}
		return low, more, nil
	}
}

// shownState returns the state of a job as people see it, in which a leased job is running.
func (v *Views) shownState(r *jobRow, now time.Time) heddlev1.State {
	state := jobState(r, now)
	if canBeLeased(state) {
		if _, _, leased := v.leases().LeaseOf(uid.Job{Workflow: r.WorkflowID, Node: r.Node}); leased {
			return heddlev1.State_STATE_RUNNING
		}
	}
	return state
}

// matches reports whether a row meets the conditions that can be checked without further reads.
func (f *jobFilter) matches(v *Views, r *jobRow) bool {
	if f.takesStopping && isStopping(r) {
		r = asCancelled(r, f.now)
	}
	key := rowKey(r)
	state := v.shownState(r, f.now)
	switch {
	case !f.states.Has(state),
		f.hidden.hides(r, state),
		f.hidesReplaced && r.Flags&tables.FlagReplaced != 0,
		key.Compare(f.top) >= 0 || key.Compare(f.floor) < 0,
		!f.matchesEndTime(r),
		!f.matchesOpenAt(r),
		f.uniqueKey != "" && r.Flags&tables.FlagUnique == 0,
		!f.allowsRoute(r.Route),
		f.name != "" && r.Name != f.name,
		f.batch >= 0 && max(r.Batch, 0) != f.batch,
		!f.isInPart(r.Node, r.Batch),
		!f.matchesError(r.Error),
		!f.matchesLane(r.Key):
		return false
	}
	return f.matchesTag(r)
}
