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

// jobFilter is a list request, read. What the statements leave out by it is
// left out for speed; keeps decides.
type jobFilter struct {
	now        time.Time
	until      time.Time // how long it may be searched for
	states     tables.StateSet
	anyRoute   bool
	routes     []int32
	within     *uid.Workflow
	node       int32 // of the only job; 0: any
	batch      int32 // -1: any
	name, tag  string
	errors     []string // words, in lower case
	errorGroup string
	laneFilter
	argsFilter
	flowFilter
	standingFilter
	unique   string   // key, of jobs that were submitted alone
	patterns []string // what an error that is looked for is like
	// All that is looked for lies below top and from floor on.
	top, floor paging.Key
	// Nil: it may have ended at any time, or not at all.
	endedFrom, endedTo *time.Time
	// openAt, unless it is nil, is a time at which it had not ended.
	openAt *time.Time
	cutOff bool
	// nothing can be found: no route has that queue and kind.
	nothing bool
}

// jobFilter reads a request, whose older fields and filter hold both.
func (v *Views) jobFilter(ctx context.Context, req *heddlev1.JobServiceListRequest) (*jobFilter, error) {
	m := req.GetFilter()
	if err := errors.Join(checkFilter(m), checkCondition("kind", req.Kind, tables.MaxNameBytes),
		checkCondition("queue", req.Queue, tables.MaxNameBytes), checkCondition("workflow_id", req.WorkflowId, tables.MaxNameBytes)); err != nil {
		return nil, err
	}
	f := &jobFilter{
		states: tables.NewStateSet(req.GetStates()).And(tables.NewStateSet(m.GetStates())), anyRoute: true, batch: -1,
		name: m.GetName(), tag: m.GetTag(), errors: strings.Fields(strings.ToLower(m.GetError())), errorGroup: m.GetErrorGroup(), unique: m.GetUnique(), top: paging.LastKey,
		patterns: []string{}, until: time.Now().Add(paging.Budget),
	}
	for _, w := range f.errors {
		f.patterns = append(f.patterns, "%"+tables.EscapeLike(w)+"%")
	}
	if f.errorGroup != "" {
		f.patterns = append(f.patterns, tables.ErrorGroupPattern(f.errorGroup))
	}
	f.laneFilter, f.argsFilter, f.flowFilter = newLaneFilter(m), newArgsFilter(m.GetArgs()), newFlowFilter(m)
	f.standingFilter, f.cutOff = newStandingFilter(m), m.GetCutOff()
	if err := f.readRange(req); err != nil {
		return nil, err
	}
	f.nothing = f.nothing || f.ofEnded() && f.states.Outcomes == 0
	if f.batch >= 0 && f.within == nil {
		return nil, tables.Invalid("filter.batch is %d without a workflow_id", f.batch)
	}
	if err := f.readBatch(ctx, v); err != nil {
		return nil, err
	}
	if err := f.readRoutes(ctx, v, [2]string{req.GetQueue(), req.GetKind()}, [2]string{m.GetQueue(), m.GetKind()}, usedRoute(m.GetUses())); err != nil {
		return nil, err
	}
	var err error
	f.now, err = v.clock.Now(ctx)
	return f, err
}

// longestError is the longest text of errors that is looked for, in bytes.
const longestError = 2000

// checkFilter refuses what no job has, and what would select every job by
// mistake: a condition that is empty, or that this engine does not know.
func checkFilter(m *heddlev1.JobFilter) error {
	if m == nil {
		return nil
	}
	if len(m.ProtoReflect().GetUnknown()) > 0 {
		return tables.Invalid("filter has a condition that this engine does not know; upgrade the engine, or leave the condition out")
	}
	for _, c := range []struct {
		field string
		text  *string
		most  int
	}{
		{"filter.kind", m.Kind, tables.MaxNameBytes}, {"filter.queue", m.Queue, tables.MaxNameBytes}, {"filter.name", m.Name, tables.MaxNameBytes},
		{"filter.tag", m.Tag, tables.MaxNameBytes}, {"filter.error", m.Error, longestError}, {"filter.error_group", m.ErrorGroup, longestError},
		{"filter.workflow_id", m.WorkflowId, tables.MaxNameBytes}, {"filter.id", m.Id, tables.MaxNameBytes}, {"filter.unique", m.Unique, tables.MaxNameBytes},
		{"filter.uses", m.Uses, 2 * tables.MaxNameBytes}, {"filter.key", m.Key, tables.MaxNameBytes}, {"filter.tenant", m.Tenant, tables.MaxNameBytes}, {"filter.args", m.Args, longestError},
	} {
		if err := checkCondition(c.field, c.text, c.most); err != nil {
			return err
		}
	}
	if m.GetBatch() < -1 {
		return tables.Invalid("filter.batch is %d, which is not the number of a batch", m.GetBatch())
	}
	return errors.Join(checkMark(m), checkStanding(m), tables.CheckTime("filter.open_at", m.GetOpenAt()), tables.CheckTime("filter.from", m.GetFrom()), tables.CheckTime("filter.to", m.GetTo()),
		tables.CheckTime("filter.ended_from", m.GetEndedFrom()), tables.CheckTime("filter.ended_to", m.GetEndedTo()))
}

// checkCondition checks the text of a condition; nil: there is none.
func checkCondition(field string, text *string, most int) error {
	if text == nil {
		return nil
	}
	if strings.TrimSpace(*text) == "" {
		return tables.Invalid("%s is empty, which would select every job; give it a value, or leave it out", field)
	}
	return tables.CheckText(field, *text, most)
}

// readRange reads what bounds the keys.
func (f *jobFilter) readRange(req *heddlev1.JobServiceListRequest) error {
	m := req.GetFilter()
	for _, text := range []string{req.GetWorkflowId(), m.GetWorkflowId()} {
		if text == "" {
			continue
		}
		id, err := tables.ParseWorkflowID(text)
		if err != nil {
			return err
		}
		if f.within != nil && *f.within != id {
			f.nothing = true
		}
		f.within = &id
	}
	if m.GetId() != "" {
		job, err := tables.ParseJobID(m.GetId())
		if err != nil {
			return fmt.Errorf("filter.id: %w", err)
		}
		f.nothing = f.nothing || f.within != nil && *f.within != job.Workflow
		f.within = &job.Workflow
		if strings.Contains(m.GetId(), "/") {
			f.node = job.Node
		}
	}
	if m.GetTo() != nil {
		f.top = paging.Key{ID: uid.First(later(m.GetTo().AsTime(), time.Unix(0, 0)))}
	}
	f.openAt = timeOf(m.GetOpenAt())
	if f.openAt != nil {
		createdLater := paging.Key{ID: uid.First(later(*f.openAt, time.Unix(0, 0)).Add(time.Millisecond))}
		if createdLater.Compare(f.top) < 0 {
			f.top = createdLater
		}
	}
	if m.GetFrom() != nil {
		f.floor = paging.Key{ID: uid.First(later(m.GetFrom().AsTime(), time.Unix(0, 0)))}
	}
	if f.within != nil {
		if f.floor.Compare(paging.Key{ID: *f.within, Node: 1<<31 - 1}) > 0 || f.top.Compare(paging.Key{ID: *f.within}) <= 0 {
			f.nothing = true
		}
		f.floor, f.top = paging.Key{ID: *f.within}, paging.Key{ID: *f.within, Node: 1<<31 - 1}
	}
	if f.node > 0 {
		f.floor.Node, f.top.Node = f.node, f.node+1
	}
	f.endedFrom, f.endedTo = timeOf(m.GetEndedFrom()), timeOf(m.GetEndedTo())
	if m != nil && m.Batch != nil {
		f.batch = m.GetBatch()
	}
	return nil
}

func timeOf(at *timestamppb.Timestamp) *time.Time {
	if at == nil {
		return nil
	}
	t := at.AsTime()
	return &t
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// readBatch narrows the keys to the batch's range.
func (f *jobFilter) readBatch(ctx context.Context, v *Views) error {
	if f.batch <= 0 {
		return nil
	}
	batches, err := v.rdb.GetBatch(ctx, db.GetBatchParams{WorkflowID: *f.within, Node: f.batch})
	if err != nil {
		return fmt.Errorf("list jobs: %w", err)
	}
	if len(batches) == 0 { // it may be a flow, whose calls lie anywhere behind it
		jobs, err := v.rdb.ViewJob(ctx, db.ViewJobParams{WorkflowID: *f.within, Node: f.batch})
		if err != nil {
			return fmt.Errorf("list jobs: %w", err)
		}
		f.nothing = f.nothing || len(jobs) == 0 || jobs[0].Flags&tables.FlagFlow == 0
		f.floor.Node = max(f.floor.Node, f.batch)
		return nil
	}
	f.floor.Node, f.top.Node = max(f.floor.Node, batches[0].Lo), min(f.top.Node, batches[0].Hi+1)
	return nil
}

// readRoutes finds the routes that have every queue and kind asked for.
func (f *jobFilter) readRoutes(ctx context.Context, v *Views, pairs ...[2]string) error {
	for _, p := range pairs {
		if p[0] == "" && p[1] == "" {
			continue
		}
		if err := errors.Join(tables.CheckText("queue", p[0], tables.MaxNameBytes), tables.CheckText("kind", p[1], tables.MaxNameBytes)); err != nil {
			return err
		}
		routes, err := v.rdb.MatchingRoutes(ctx, db.MatchingRoutesParams{Queue: p[0], Kind: p[1]})
		if err != nil {
			return fmt.Errorf("list jobs: %w", err)
		}
		if f.anyRoute {
			f.anyRoute, f.routes = false, routes
			continue
		}
		f.routes = slices.DeleteFunc(f.routes, func(r int32) bool { return !slices.Contains(routes, r) })
	}
	f.nothing = f.nothing || !f.anyRoute && len(f.routes) == 0
	return nil
}

// byEnd: only what did not succeed is asked for, of any workflow: the list goes
// by the time of the ends.
func (f *jobFilter) byEnd() bool {
	return !f.states.Open() && f.states.Outcomes != 0 && f.states.Outcomes&int32(dag.Succeeded) == 0 && f.within == nil && f.unique == "" && !f.needsReadRows()
}

// needsReadRows reports whether the filter has conditions that only readRows checks.
func (f *jobFilter) needsReadRows() bool { return f.ofFlows() || f.openFlowsOnly || f.cutOff }

// onlyRetryable: the jobs that wait for another attempt have an index.
func (f *jobFilter) onlyRetryable() bool {
	return f.states == tables.StateSet{Retryable: true}
}

// ofEnded: it asks when jobs ended, so that open ones do not match.
func (f *jobFilter) ofEnded() bool {
	return f.endedFrom != nil || f.endedTo != nil
}

// endedIn reports whether a job ended in the time asked for.
func (f *jobFilter) endedIn(r *viewRow) bool {
	at := r.FinishedAt
	return f.endedFrom == nil && f.endedTo == nil ||
		at.Valid && (f.endedFrom == nil || !at.Time.Before(*f.endedFrom)) && (f.endedTo == nil || at.Time.Before(*f.endedTo))
}

// bounder gives the position that lies so many rows behind from.
type bounder func(ctx context.Context, q *db.Queries, from paging.Key, rows int32) (paging.Key, bool, error)

// bounded keeps a walk from going below the floor.
func (f *jobFilter) bounded(q *db.Queries, bound bounder) func(context.Context, paging.Key, int32) (paging.Key, bool, error) {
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

// shownState is the state of a job as people see it: leased ones are running.
func (v *Views) shownState(r *viewRow, now time.Time) heddlev1.State {
	state := jobState(r, now)
	if waits(state) {
		if _, _, leased := v.leases().LeaseOf(uid.Job{Workflow: r.WorkflowID, Node: r.Node}); leased {
			return heddlev1.State_STATE_RUNNING
		}
	}
	return state
}

// keeps decides about a row.
func (f *jobFilter) keeps(v *Views, r *viewRow) bool {
	k := rowKey(r)
	if !f.states.Has(v.shownState(r, f.now)) || k.Compare(f.top) >= 0 || k.Compare(f.floor) < 0 || !f.endedIn(r) || !f.wasOpen(r) {
		return false
	}
	if f.unique != "" && r.Flags&tables.FlagUnique == 0 {
		return false
	}
	if !f.anyRoute && !slices.Contains(f.routes, r.Route) || f.name != "" && r.Name != f.name || f.batch >= 0 && max(r.Batch, 0) != f.batch {
		return false
	}
	if !f.keepsError(r.Error) {
		return false
	}
	return f.inLane(r.Key) && (f.tag == "" || slices.Contains(tagsIn(r.Opts), f.tag))
}
