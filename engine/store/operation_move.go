package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// These are the reasons why a move leaves a job unchanged.
var (
	errMoveOfWait    = errors.New("it is a wait, which has no queue or priority")
	errMoveOfRunning = errors.New("it is running")
	errAlreadyMoved  = errors.New("it already has that queue and priority")
)

// addRoutesOfMove stores the routes that jobs will have in a queue. Call it before the transaction, because it commits them.
func (s *Store) addRoutesOfMove(ctx context.Context, queue string, jobs []uid.Job) error {
	if queue == "" {
		return nil
	}
	places, err := readPlaces(ctx, s.queries, jobs)
	if err != nil {
		return err
	}
	var routes []create.Route
	for _, place := range places {
		if place.Route > 0 {
			routes = append(routes, create.Route{Queue: queue, Kind: place.Kind})
		}
	}
	return s.routes.Add(ctx, routes)
}

// readPlaces reads the routes of those of some jobs that are unfinished.
func readPlaces(ctx context.Context, q *db.Queries, jobs []uid.Job) ([]db.PlacesOfJobsRow, error) {
	var nodes nodeList
	for _, job := range jobs {
		nodes.add(job.Workflow, dag.ID(job.Node))
	}
	return q.PlacesOfJobs(ctx, db.PlacesOfJobsParams{Ids: nodes.ids, Nodes: nodes.nodes})
}

// moveJobs gives the waiting jobs of a step another route or priority, and changes nothing else.
//
// The leader holds the jobs, so the dispatcher has dropped their rows and will read them again. The turn therefore need not
// rise, and must not: after a commit in doubt, an attempt that started from the old row would be discarded, and run again.
func (s *Store) moveJobs(ctx context.Context, tx *pipelinedTx, graphs *graphSet, to *heddlev1.Move, step *OperationStep, result *stepResult) (model.Effects, error) {
	places, err := readPlaces(ctx, tx.queries(), step.Jobs)
	if err != nil {
		return model.Effects{}, err
	}
	result.passedOver += int64(len(step.Jobs) - len(places))
	var moved db.MoveJobsParams
	for _, place := range places {
		g := graphs.byID[place.WorkflowID]
		if g == nil {
			result.passedOver++
			continue
		}
		job := uid.Job{Workflow: g.id, Node: place.Node}
		oldPriority := g.rows[dag.ID(job.Node)].priority
		queue, priority := cmp.Or(to.GetQueue(), place.Queue), cmp.Or(int16(to.GetPriority()), oldPriority)
		switch {
		case place.Route < 0:
			result.passOver(job, errMoveOfWait)
			continue
		case queue == place.Queue && priority == oldPriority:
			result.passOver(job, errAlreadyMoved)
			continue
		case g.isRunning(step.Leased[g.id], job.Node):
			result.passOver(job, errMoveOfRunning)
			continue
		}
		route := place.Route
		if queue != place.Queue && tx.plan != nil {
			tx.plan.QueueChanges.Add(place.Queue, place.Kind)
		} else if queue != place.Queue {
			var isKnown bool
			route, isKnown = s.RouteID(queue, place.Kind)
			if !isKnown {
				return model.Effects{}, model.ErrOutdated
			}
		}
		result.addChanged(job.Workflow, job.Node)
		moved.Routes, moved.Priorities = append(moved.Routes, route), append(moved.Priorities, priority)
	}
	if tx.plan != nil || len(result.changedIDs) == 0 {
		return model.Effects{}, nil
	}
	var effects effectsBuilder
	effects.Touched = slices.Compact(slices.SortedFunc(slices.Values(result.changedIDs), uid.Compare))
	queueQuery(tx, db.MoveJobsQuery, result.changedIDs, result.changedNodes, moved.Routes, moved.Priorities).forEach(effects.addReadyView)
	if err := tx.send(ctx); err != nil {
		return model.Effects{}, err
	}
	return effects.build(), nil
}

// SetInheritedPriority sets the priority that later additions to a run or batch inherit. It omits finished batches.
func (s *Store) SetInheritedPriority(ctx context.Context, reign model.Reign, id uid.Workflow, batch model.MovedBatch, priority int16, note string) (model.Effects, error) {
	fail := func(err error) (model.Effects, error) {
		return model.Effects{}, fmt.Errorf("set the priority of batch %d of workflow %s: %w", batch.Node, id, err)
	}
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return fail(err)
	}
	defer tx.close()
	graphs, missing, err := s.lockJobs(ctx, tx, []uid.Job{{Workflow: id, Node: int32(batch.Node)}})
	if err != nil {
		return fail(err)
	}
	if len(missing) > 0 || graphs.get(id).rootImplied {
		return model.Effects{}, nil
	}
	top := graphs.get(id).rows[batch.Node]
	if top.rowKind != kindBatch || top.before.State == dag.Ended {
		return model.Effects{}, nil
	}
	last := batch.Node
	if batch.HasInnerBatches {
		last = max(last, top.before.Hi)
	}
	candidates, err := tx.queries().UnfinishedBatches(ctx, db.UnfinishedBatchesParams{ID: id, Lo: int32(batch.Node), Hi: int32(last)})
	if err != nil {
		return fail(err)
	}
	isSelected := map[int32]bool{int32(batch.Node): true}
	var changed []int32
	for _, b := range candidates {
		isSelected[b.Node] = isSelected[b.Node] || isSelected[b.Parent] || batch.HasFlowCalls
		if isSelected[b.Node] && b.Priority != priority {
			changed = append(changed, b.Node)
		}
	}
	if batch.Node == dag.Root && top.priority != priority {
		tx.queue(db.SetWorkflowPrioritySQL, priority, id)
	} else if len(changed) == 0 {
		return model.Effects{}, nil
	}
	tx.queue(db.SetBatchPrioritiesSQL, priority, id, changed)
	note = noteOfMove(&heddlev1.Move{Priority: int32(priority)}, note)
	tx.queue(db.AddAuditSQL, id, int32(batch.Node), auditActions[heddlev1.Action_ACTION_MOVE], note, access.From(ctx).Name)
	if err := tx.commit(ctx); err != nil {
		return fail(err)
	}
	return model.Effects{Touched: []uid.Workflow{id}}, nil
}

// noteOfMove returns the note of the audit entry, such as "to queue bulk, priority 4: too slow".
func noteOfMove(to *heddlev1.Move, note string) string {
	var parts []string
	if to.GetQueue() != "" {
		parts = append(parts, "queue "+to.GetQueue())
	}
	if to.GetPriority() != 0 {
		parts = append(parts, "priority "+strconv.Itoa(int(to.GetPriority())))
	}
	return strings.TrimSuffix("to "+strings.Join(parts, ", ")+": "+note, ": ")
}

// PausedQueues returns the names of the paused queues.
func (s *Store) PausedQueues(ctx context.Context) (names []string, err error) {
	queues, err := s.queries.ListQueues(ctx)
	for _, queue := range queues {
		if queue.Paused {
			names = append(names, queue.Name)
		}
	}
	return names, err
}
