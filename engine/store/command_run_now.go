package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// errNothingFailing is why a parked flow cannot be run now.
var errNothingFailing = fmt.Errorf("%w: none of the flow's calls is waiting for another attempt, so it would only go on waiting; a sleep is not cut short", model.ErrRefused)

// RunNow makes a scheduled or retryable job due. A job that is due stays as it
// is. For a parked flow, it makes the jobs inside it due that are waiting for another attempt.
func (s *Store) RunNow(ctx context.Context, reign model.Reign, job uid.Job, leased Leases) (model.Effects, error) {
	fail := func(err error) (model.Effects, error) {
		return model.Effects{}, fmt.Errorf("run now job %s: %w", job, err)
	}
	for try := 1; ; try++ {
		w, err := s.begin(ctx, &reign)
		if err != nil {
			return fail(err)
		}
		eff, err := s.runOneNow(ctx, w, job, leased)
		w.end()
		if model.PlanOf(ctx) != nil && tooLargeToPlan(err) {
			*model.PlanOf(ctx), err = model.Plan{Jobs: 1}, nil
		}
		if errors.Is(err, errMoved) && try < lockTries {
			continue
		}
		if errors.Is(err, errMoved) {
			err = model.ErrNotFound
		}
		if err != nil {
			return fail(err)
		}
		return eff, nil
	}
}

func (s *Store) runOneNow(ctx context.Context, w *pipelinedTx, job uid.Job, leased Leases) (eff model.Effects, err error) {
	gs, lost, err := s.holdAll(ctx, w, []uid.Job{job})
	if err != nil {
		return eff, err
	}
	if len(lost) > 0 {
		return eff, errMoved
	}
	row, known := gs.get(job.Workflow).rows[dag.ID(job.Node)]
	switch {
	case !known:
		return eff, model.ErrNotFound
	case row.kind == rowBatch:
		return eff, fmt.Errorf("%w: node %d is a batch", model.ErrRefused, job.Node)
	case row.kind == rowFinished:
		return eff, fmt.Errorf("%w: the job has ended", model.ErrRefused)
	case row.was.State == dag.Blocked:
		return eff, fmt.Errorf("%w: the job is waiting for other jobs, not for a time", model.ErrRefused)
	case gs.get(job.Workflow).runs(leased, job.Node):
		return eff, fmt.Errorf("%w: the job is already running", model.ErrRefused)
	}
	var done operated
	eff, err = s.runNow(ctx, w, gs, &OperationStep{Jobs: []uid.Job{job}}, &done)
	switch {
	case err != nil:
		return eff, err
	case len(done.ids) == 0 && row.was.Parked:
		return eff, errNothingFailing
	case w.plan != nil && len(done.ids) == 0:
		*w.plan = model.Plan{Futile: "it is due already"}
		return eff, nil
	case w.plan != nil:
		*w.plan = model.Plan{Jobs: 1}
		return eff, nil
	case len(done.ids) == 0:
		return eff, nil
	}
	w.queue(db.AddAuditSQL, job.Workflow, job.Node, "run now", "", access.From(ctx).Name)
	return eff, w.commit(ctx)
}

// MakeDue makes the scheduled jobs of a step due, for the engine itself. It passes over those that are gone.
func (s *Store) MakeDue(ctx context.Context, reign model.Reign, step *OperationStep) (model.Effects, error) {
	w, err := s.begin(ctx, &reign)
	if err != nil {
		return model.Effects{}, err
	}
	defer w.end()
	gs, _, err := s.holdAll(ctx, w, step.Jobs)
	if err != nil {
		return model.Effects{}, err
	}
	eff, err := s.runNow(ctx, w, gs, step, &operated{})
	if err != nil {
		return model.Effects{}, err
	}
	if err := w.commit(ctx); err != nil {
		return model.Effects{}, err
	}
	return eff, nil
}

// runNow makes scheduled and retryable jobs due, and the failing jobs inside parked flows.
func (s *Store) runNow(ctx context.Context, w *pipelinedTx, gs *graphs, step *OperationStep, done *operated) (model.Effects, error) {
	awaited, err := gs.notYetDue(ctx, w, step)
	if err != nil {
		return model.Effects{}, err
	}
	var p db.RunJobsNowParams
	listed := map[uid.Job]bool{} // a job may be selected itself, and lie in a flow that is
	for _, selected := range step.Jobs {
		switch g := gs.byID[selected.Workflow]; {
		case len(awaited[selected]) > 0:
			done.change(selected.Workflow, selected.Node)
		case g != nil && g.rows[dag.ID(selected.Node)].was.Parked:
			done.passOver(selected, errNothingFailing)
		default:
			done.passedOver++
		}
		for _, j := range awaited[selected] {
			if listed[j] {
				continue
			}
			listed[j] = true
			row := gs.get(j.Workflow).rows[dag.ID(j.Node)]
			o := jobOptions(row.opts)
			if row.was.Stopping {
				o.Deadline = nil
			}
			p.Ids, p.Nodes = append(p.Ids, j.Workflow), append(p.Nodes, j.Node)
			p.Waits, p.Deadlines = append(p.Waits, waitOf(&row.was, o)), append(p.Deadlines, micros(o.GetDeadline()))
		}
	}
	if len(p.Ids) == 0 || w.plan != nil {
		return model.Effects{}, nil
	}
	eff := effects{}
	queueQuery(w, db.RunJobsNowQuery, p.Ids, p.Nodes, p.Waits, p.Deadlines).forEach(func(r db.ReadyView) {
		row := takeover.ReadyRow(r)
		eff.Gone = append(eff.Gone, dispatch.JobTurn{Job: row.Job, Turn: row.Turn - 1})
		eff.ready(row)
		eff.Touched = append(eff.Touched, row.Job.Workflow)
	})
	if err := w.send(ctx); err != nil {
		return model.Effects{}, err
	}
	slices.SortFunc(eff.Touched, uid.Compare)
	eff.Touched = slices.Compact(eff.Touched)
	return eff.list(), nil
}

// mostFailingInside bounds the jobs inside flows that one transaction makes due, since it holds their workflows meanwhile.
const mostFailingInside = 20_000

// notYetDue returns for each job of a step what is to become due: the job itself, or the failing jobs inside a parked flow.
// It loads the rows of those.
func (gs *graphs) notYetDue(ctx context.Context, w *pipelinedTx, step *OperationStep) (map[uid.Job][]uid.Job, error) {
	var released, parked, inside jobList
	for _, j := range step.Jobs {
		g := gs.byID[j.Workflow]
		if g == nil {
			continue
		}
		switch row, known := g.rows[dag.ID(j.Node)]; {
		case !known || row.kind != rowOpen || row.was.State != dag.Released:
		case row.was.Parked:
			parked.add(j.Workflow, dag.ID(j.Node))
		case !g.runs(step.Leased[j.Workflow], j.Node):
			released.add(j.Workflow, dag.ID(j.Node))
		}
	}
	awaited := map[uid.Job][]uid.Job{}
	later, err := w.queries().JobsNotYetDue(ctx, db.JobsNotYetDueParams{Ids: released.ids, Nodes: released.nodes})
	for _, r := range later {
		job := uid.Job{Workflow: r.WorkflowID, Node: r.Node}
		awaited[job] = []uid.Job{job}
	}
	if err != nil || len(parked.ids) == 0 {
		return awaited, err
	}
	failing, err := w.queries().FailingInside(ctx, db.FailingInsideParams{Ids: parked.ids, Nodes: parked.nodes, MaxRows: mostFailingInside + 1})
	if err != nil {
		return nil, err
	}
	if len(failing) > mostFailingInside {
		return nil, fmt.Errorf("%w: more than %d jobs inside flows such as %s are failing; select those jobs instead, such as by their kind or with workflow:%[3]s",
			model.ErrRefused, mostFailingInside, failing[0].ID)
	}
	for _, r := range failing {
		flow := uid.Job{Workflow: r.ID, Node: r.Flow}
		awaited[flow] = append(awaited[flow], uid.Job{Workflow: r.ID, Node: r.Node})
		inside.add(r.ID, dag.ID(r.Node))
	}
	queueQuery(w, db.NodesByNumberQuery, inside.ids, inside.nodes).forEach(gs.put)
	return awaited, w.send(ctx)
}
