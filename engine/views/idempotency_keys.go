package views

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload/failedstep"
	"github.com/heddle-io/heddle/internal/rules/idempotency"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxKeysOnPage is the number of idempotency keys after which no further job is added to a page.
const maxKeysOnPage = 5000

// stepKey is the idempotency key of a step. Without a name, it is that of the job itself, or
// stands for an unknown step of a flow.
type stepKey struct {
	name, key string
	cutOff    bool // an attempt may have been running the step when it was cut off
	guessed   bool // the step is not stored, but inferred from other flows of the kind
}

// IdempotencyKeys pages through the jobs of a filter, and returns the idempotency keys of them and their steps.
func (v *Views) IdempotencyKeys(ctx context.Context, req *heddlev1.JobServiceKeysRequest) (*heddlev1.JobServiceKeysResponse, error) {
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	f, err := v.newKeysFilter(ctx, req.GetFilter())
	if err != nil {
		return nil, err
	}
	found, err := v.findJobs(ctx, f, req.GetPageToken(), int(size))
	if err != nil {
		return nil, fmt.Errorf("find jobs: %w", err)
	}
	if f.openAt != nil {
		found.rows, err = v.filterRepeatable(ctx, found.rows, *f.openAt)
		if err != nil {
			return nil, fmt.Errorf("find the origins of runs: %w", err)
		}
	}
	work, err := v.readIdempotencyKeys(ctx, f, found)
	if err != nil {
		return nil, fmt.Errorf("idempotency keys: %w", err)
	}
	return &heddlev1.JobServiceKeysResponse{Work: work, NextPageToken: found.token}, nil
}

// readIdempotencyKeys returns the idempotency keys of the jobs that a search has found. If some do not fit
// into the page, it truncates found, so that the next page begins with them.
func (v *Views) readIdempotencyKeys(ctx context.Context, f *jobFilter, found *foundJobs) ([]*heddlev1.KeyedWork, error) {
	keys := make([]paging.Key, len(found.rows))
	jobs := make([]*heddlev1.Job, len(found.rows))
	for i := range found.rows {
		job, err := v.jobFromRow(ctx, &found.rows[i], f.now)
		if err != nil {
			return nil, err
		}
		keys[i] = rowKey(&found.rows[i])
		jobs[i] = job
	}
	if err := v.showWorkflowsAndKeys(ctx, found.rows, jobs); err != nil {
		return nil, err
	}
	cut, err := readCutOffs(ctx, v.readDB, keys)
	if err != nil {
		return nil, err
	}
	reader := &stepKeyReader{v: v, cutOffs: cut, orders: map[int32]*callOrder{}, listsOpenFlows: f.openAt != nil}
	var all []*heddlev1.KeyedWork
	for i, job := range jobs {
		if len(all) >= maxKeysOnPage || i > 0 && time.Since(f.deadline) > paging.Budget {
			found.truncate(f, i)
			break
		}
		steps, err := reader.keysOf(ctx, &found.rows[i])
		if err != nil {
			return nil, fmt.Errorf("job %s: %w", job.GetId(), err)
		}
		for _, step := range steps {
			if step.cutOff || !f.cutOff {
				all = append(all, keyedWorkOf(job, step))
			}
		}
	}
	return all, nil
}

func keyedWorkOf(job *heddlev1.Job, step stepKey) *heddlev1.KeyedWork {
	unique := cmp.Or(job.GetUnique(), job.GetWorkflowUnique())
	return &heddlev1.KeyedWork{
		IdempotencyKey: step.key,
		JobId:          job.GetId(),
		Kind:           job.GetKind(),
		Step:           step.name,
		Unique:         unique,
		State:          job.GetState(),
		CutOff:         step.cutOff,
		Guessed:        step.guessed,
		CreatedAt:      job.GetCreatedAt(),
		FinishedAt:     job.GetFinishedAt(),
	}
}

// stepKeyReader derives the keys that handlers have seen, as package idempotency does in the worker.
type stepKeyReader struct {
	v       *Views
	cutOffs cutOffs
	orders  map[int32]*callOrder // by route
	// listsOpenFlows gives each open flow an entry for its next step. After a restore, it may have run that step before.
	listsOpenFlows bool
}

// keysOf returns the keys of a job and its steps. The function of a flow never sees the flow's own key, and a wait has no handler.
func (r *stepKeyReader) keysOf(ctx context.Context, row *jobRow) ([]stepKey, error) {
	if row.Route < 0 {
		return nil, nil
	}
	options := &heddlev1.JobOptions{}
	if err := proto.Unmarshal(row.Opts, options); err != nil {
		return nil, err
	}
	key := idempotency.OfJob(row.WorkflowID, row.Node, options.GetKeyStamp())
	if row.Flags&tables.FlagFlow != 0 {
		return r.keysOfFlow(ctx, row, key)
	}
	steps, err := r.v.readDB.StepTimes(ctx, db.StepTimesParams{ID: row.WorkflowID, Node: row.Node})
	if err != nil {
		return nil, err
	}
	slices.SortFunc(steps, func(a, b db.StepTimesRow) int { return a.StoredAt.Time.Compare(b.StoredAt.Time) })
	keys := []stepKey{{key: key.String(), cutOff: r.cutOffs.has(rowKey(row))}}
	inDoubt := stepsInDoubt(steps, r.cutOffs[rowKey(row)])
	for _, step := range steps {
		name, _ := failedstep.Cut(step.Name)
		keys = append(keys, stepKey{name: name, key: key.Step(name).String(), cutOff: inDoubt[step.Name]})
	}
	return keys, nil
}

// stepsInDoubt returns the steps that may have been running when attempts were cut off: the first that was
// stored after each, and those that ran beside it. The steps are in the order in which they were stored.
func stepsInDoubt(steps []db.StepTimesRow, ends []time.Time) map[string]bool {
	inDoubt := map[string]bool{}
	for _, end := range ends {
		first := slices.IndexFunc(steps, func(s db.StepTimesRow) bool { return s.StoredAt.Time.After(end) })
		if first < 0 {
			continue
		}
		for _, step := range steps[first:] {
			began := step.StoredAt.Time.Add(-time.Duration(step.RanUs) * time.Microsecond)
			inDoubt[step.Name] = inDoubt[step.Name] || !began.After(steps[first].StoredAt.Time)
		}
	}
	return inDoubt
}

// keysOfFlow returns the keys of the steps that a flow has stored, and of one that it may have been running when it was cut off.
func (r *stepKeyReader) keysOfFlow(ctx context.Context, row *jobRow, key idempotency.Key) ([]stepKey, error) {
	steps, err := r.readFlowSteps(ctx, row, key)
	if err != nil {
		return nil, err
	}
	keys, isOneMissing := steps.storedKeys(r.cutOffs[rowKey(row)])
	anyCutOff := slices.ContainsFunc(keys, func(k stepKey) bool { return k.cutOff })
	lostAtEnd := row.State == tables.StateEnded && row.Flags&tables.FlagCutOff != 0 && !anyCutOff
	// A flow that has succeeded, or has parked since, has repeated and stored every step that it had begun.
	succeeded := dag.Outcome(row.Outcome) == dag.Succeeded && row.StartedAt.Valid
	wentOn := row.Flags&(tables.FlagParked|tables.FlagCutOff|tables.FlagStopping) == tables.FlagParked
	mayLackStep := (isOneMissing || lostAtEnd) && !succeeded && !wentOn
	if goesOn := r.listsOpenFlows && row.State != tables.StateEnded; !mayLackStep && !goesOn {
		return keys, nil
	}
	if r.orders[row.Route] == nil {
		r.orders[row.Route], err = r.v.callOrderOfRoute(ctx, row.Route)
		if err != nil {
			return nil, err
		}
	}
	next := steps.guessNext(r.orders[row.Route])
	next.cutOff = mayLackStep
	return append(keys, next), nil
}

func (r *stepKeyReader) readFlowSteps(ctx context.Context, row *jobRow, key idempotency.Key) (*flowSteps, error) {
	steps := &flowSteps{flow: key}
	histories, err := r.v.readDB.FlowHistories(ctx, db.FlowHistoriesParams{Ids: []uid.Workflow{row.WorkflowID}, Nodes: []int32{row.Node}})
	if err != nil {
		return nil, err
	}
	for _, h := range histories {
		steps.history.Laps = h.Laps
		if h.Forgotten == "" {
			continue
		}
		if err := json.Unmarshal([]byte(h.Forgotten), &steps.history.Forgotten); err != nil {
			return nil, fmt.Errorf("read the forgotten calls: %w", err)
		}
	}
	rows, err := r.v.readDB.CallsWithNotes(ctx, db.CallsWithNotesParams{ID: row.WorkflowID, Node: row.Node})
	if err != nil {
		return nil, err
	}
	for _, stored := range rows {
		call, err := tables.DecodeCall(stored.Body, stored.Notes)
		if err != nil {
			return nil, err
		}
		steps.calls = append(steps.calls, call)
	}
	return steps, nil
}

// callOrderOfRoute returns the usual order of the calls of a route's flows.
func (v *Views) callOrderOfRoute(ctx context.Context, route int32) (*callOrder, error) {
	groups, _, err := v.readStandingGroups(ctx, []int32{route})
	if err != nil {
		return nil, err
	}
	counts, _, err := v.countStandingGroups(ctx, groups, 1)
	if err != nil {
		return nil, err
	}
	var examples []paging.Key
	for _, c := range counts {
		examples = append(examples, c.example)
	}
	return v.readUsualCallOrder(ctx, []int32{route}, examples)
}
