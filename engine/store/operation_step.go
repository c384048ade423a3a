package store

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/conflict"
	"github.com/heddle-io/heddle/internal/uid"
)

// OperationStep is the part of an operation that one transaction carries out.
type OperationStep struct {
	Jobs []uid.Job
	// Leased has the leases on the jobs of their workflows.
	Leased map[uid.Workflow]Leases
	// Trying is true if the jobs are among the few that a retry tries first, to see whether they succeed now.
	Trying bool
	// PassedOver and Failed count jobs that the caller has dealt with and that are not in Jobs. Fault says why some have
	// failed. All three are added to the operation's record.
	PassedOver, Failed int64
	Fault              string
	// ChangedBefore counts the jobs that the caller has changed before this transaction, such as by posting a message.
	ChangedBefore int64
	// Turns take the place of Jobs once a retry has stored its selection. If Failed is not 0, they are only removed.
	Turns []model.Turn
	// Page says how far the operation has come. It is nil unless the step is the last one of a page of jobs.
	Page *model.OperationPage
}

// stepResult collects what becomes of the jobs of an OperationStep.
type stepResult struct {
	// The changed job at index i is changedIDs[i] and changedNodes[i].
	changedIDs   []uid.Workflow
	changedNodes []int32
	passedOver   int64
	// omittedStarted counts those of them that a rerun omits because of its unstarted option.
	omittedStarted int64
	// reasons has those of the jobs that were passed over for which a dry run shows a reason.
	reasons []passedOverJob
	// audited has the nodes that get an entry in the audit, if those differ from the changed jobs.
	audited nodeList
	// usedTurns are removed. newTurns have to wait until no other run of their schedule is open.
	usedTurns, newTurns []model.Turn
	// isTrial is true if the changed jobs are tried first.
	isTrial bool
	// skipped has the IDs of the flows that could not be restarted from their call.
	skipped []string
	// conflicts has the runs whose repairs are refused as a whole.
	conflicts []conflictOfRun
}

type conflictOfRun struct {
	run uid.Workflow
	why *conflict.Error
}

// noteConflict records the refusal of a run if it is a conflict.
func (r *stepResult) noteConflict(run uid.Workflow, refusal error) {
	if why, isConflict := errors.AsType[*conflict.Error](refusal); isConflict {
		r.conflicts = append(r.conflicts, conflictOfRun{run, why})
	}
}

type passedOverJob struct {
	job uid.Job
	why error
}

func (r *stepResult) passOver(job uid.Job, why error) {
	r.passedOver++
	r.reasons = append(r.reasons, passedOverJob{job, why})
}

func (r *stepResult) addChanged(id uid.Workflow, node int32) {
	r.changedIDs = append(r.changedIDs, id)
	r.changedNodes = append(r.changedNodes, node)
}

func (r *stepResult) changedJobs() []uid.Job {
	jobs := make([]uid.Job, len(r.changedIDs))
	for i, id := range r.changedIDs {
		jobs[i] = uid.Job{Workflow: id, Node: r.changedNodes[i]}
	}
	return jobs
}

// Operate carries out a step and updates the operation's record, in one transaction. Jobs to which the action no longer
// applies are passed over and counted.
func (s *Store) Operate(ctx context.Context, reign model.Reign, op *model.Operation, step *OperationStep) (effects model.Effects, err error) {
	if err := s.addRoutesOfMove(ctx, op.Request.GetMove().GetQueue(), step.Jobs); err != nil {
		return model.Effects{}, fmt.Errorf("operation %s: %w", op.ID, err)
	}
	log := s.NewOperationLog(ctx, op, step.jobsToLock(op))
	for try := 1; ; try++ {
		if op.Request.GetAction() == heddlev1.Action_ACTION_DELETE {
			effects, err = s.operateDelete(ctx, reign, op, step, log)
		} else {
			lastTry := try == maxLockTries
			effects, err = s.operate(ctx, reign, op, step, log, lastTry)
		}
		if !errors.Is(err, errJobPromoted) {
			break
		}
	}
	if err != nil {
		return model.Effects{}, fmt.Errorf("operation %s: %w", op.ID, err)
	}
	if step.Page != nil {
		op.Cursor = step.Page.Cursor
	}
	return effects, nil
}

// operate is one try of Operate, for any action except a delete. On the last try, it passes over the runs that it
// cannot find.
func (cs Commands) operate(ctx context.Context, reign model.Reign, op *model.Operation, step *OperationStep, log OperationLog, lastTry bool) (model.Effects, error) {
	fail := func(err error) (model.Effects, error) { return model.Effects{}, err }
	tx, err := cs.beginCommand(ctx, &reign)
	if err != nil {
		return fail(err)
	}
	defer tx.close()
	graphs, missing, err := cs.store.lockJobs(ctx, tx, step.jobsToLock(op))
	if err != nil {
		return fail(err)
	}
	if len(missing) > 0 && !lastTry {
		return fail(errJobPromoted)
	}
	// The operation has waited before it selected its jobs. A repair must also wait for what has begun since.
	if model.IsRepair(op.Request.GetAction()) || op.Request.GetAction() == heddlev1.Action_ACTION_GIVE_UP {
		if err := graphs.checkNotBeingUpdated(ctx, tx); err != nil {
			return fail(err)
		}
	}
	var result stepResult
	var effects model.Effects
	switch op.Request.GetAction() {
	case heddlev1.Action_ACTION_RUN_NOW:
		effects, err = cs.store.makeJobsDue(ctx, tx, graphs, step, &result)
	case heddlev1.Action_ACTION_MOVE:
		effects, err = cs.store.moveJobs(ctx, tx, graphs, op.Request.GetMove(), step, &result)
	case heddlev1.Action_ACTION_DISMISS_MARK:
		effects, err = dismissMarks(ctx, tx, step, &result)
	case heddlev1.Action_ACTION_RETRY, heddlev1.Action_ACTION_RETRY_FROM:
		effects, err = cs.store.retrySelected(ctx, tx, graphs, op, step, &result)
	case heddlev1.Action_ACTION_RERUN:
		effects, err = cs.store.rerunSelected(ctx, tx, graphs, op, step, &result)
	case heddlev1.Action_ACTION_GIVE_UP:
		effects, err = giveUpSelected(ctx, tx, graphs, step, &result)
	case heddlev1.Action_ACTION_POST:
		err = describePosts(ctx, tx, graphs, op, step, &result)
	default:
		effects, err = cs.store.operateByRules(ctx, tx, graphs, op, step, &result)
	}
	if err != nil {
		return fail(err)
	}
	if tx.plan != nil {
		tx.plan.Changed = nil
		tx.describeStep(ctx, &result)
		return model.Effects{}, nil
	}
	cs.store.queueStepRecord(tx, op, step, &result)
	err = tx.commit(ctx)
	log.WriteJobs(err, result.changedJobs()...)
	if err != nil {
		return fail(err)
	}
	if result.isTrial {
		op.TrialLeft -= len(result.changedIDs)
	}
	return effects, nil
}

// queueStepRecord queues an entry of the audit for each changed job, and the update of the operation's record.
func (s *Store) queueStepRecord(tx *pipelinedTx, op *model.Operation, step *OperationStep, result *stepResult) {
	action := auditActionOf(op)
	note := op.Request.GetNote()
	if op.Request.GetAction() == heddlev1.Action_ACTION_RETRY_FROM {
		note = noteFromCall(op.Request.GetFromCall(), note)
	}
	if to := op.Request.GetMove(); to != nil {
		note = noteOfMove(to, note)
	}
	audited := result.audited
	if len(audited.ids) == 0 {
		audited = nodeList{result.changedIDs, result.changedNodes}
	}
	if len(audited.ids) > 0 {
		tx.queue(db.AddAuditsSQL, action, note, op.Author, audited.ids, audited.nodes)
	}
	if len(result.skipped) > 0 {
		tx.queue(db.NoteSkippedSQL, result.skipped, op.ID)
	}
	if len(result.conflicts) > 0 {
		var refused db.NoteRefusedParams
		for _, c := range result.conflicts {
			refused.Runs, refused.Causes = append(refused.Runs, c.run), append(refused.Causes, int16(c.why.Cause))
		}
		tx.queue(db.NoteRefusedSQL, refused.Runs, refused.Causes, op.ID)
	}
	if result.isTrial && len(result.changedIDs) > 0 {
		tx.queue(db.NoteTriedSQL, result.changedIDs, result.changedNodes, op.ID)
	}
	queueTurns(tx, op, result.usedTurns, result.newTurns)
	changed := int64(len(result.changedIDs)) + step.ChangedBefore
	queueAdvance(tx, advanceParams(op, step, changed, result.passedOver))
}

// queueAdvance queues the update of an operation's record.
func queueAdvance(tx *pipelinedTx, p db.AdvanceOperationParams) {
	tx.queue(db.AdvanceOperationSQL, p.LookedAt, p.Changed, p.PassedOver, p.Failed, p.Fault, p.Finished, p.Cursor, p.ID)
}

// advanceParams returns what a step adds to the counters of its operation, and where the operation continues.
func advanceParams(op *model.Operation, step *OperationStep, changed, passedOver int64) db.AdvanceOperationParams {
	passedOver += step.PassedOver
	p := db.AdvanceOperationParams{
		ID: op.ID, Changed: changed, PassedOver: passedOver, Failed: step.Failed, Fault: step.Fault,
		LookedAt: changed + passedOver + step.Failed, Cursor: op.Cursor,
	}
	if step.Page != nil {
		p.Cursor = step.Page.Cursor
		p.Finished = step.Page.Last
	}
	return p
}

// operateDelete deletes the whole runs that the jobs of a step belong to, and passes over those that have not ended.
// All jobs of a deleted run count as changed, also those that were not selected.
func (s *Store) operateDelete(ctx context.Context, reign model.Reign, op *model.Operation, step *OperationStep, log OperationLog) (effects model.Effects, err error) {
	tx, err := pg.Begin(ctx, s.mainPool)
	if err != nil {
		return effects, err
	}
	defer func() {
		if err != nil {
			_ = tx.Rollback(context.WithoutCancel(ctx)) // the first error is the one to return
		}
	}()
	q := db.New(tx)
	if err := q.Fence(ctx, db.FenceParams{Epoch: int64(reign.Epoch), Timeline: reign.Timeline}); err != nil {
		return effects, wrapIfFenced(err)
	}
	// A takeover waits for this transaction, so Postgres must end it soon if this engine dies.
	if err := q.SetIdleTimeout(ctx, pg.Millis(pg.IdleTimeout)); err != nil {
		return effects, err
	}
	selectedJobs := map[uid.Workflow]int64{}
	for _, job := range step.Jobs {
		selectedJobs[job.Workflow]++
	}
	var changed, passedOver int64
	for _, id := range slices.SortedFunc(maps.Keys(selectedJobs), uid.Compare) { // runs are locked in the order of their ids
		switch removed, err := deleteRun(ctx, tx, id, op.Author); {
		case err == nil:
			changed += removed
			effects.Touched = append(effects.Touched, id)
		case errors.Is(err, model.ErrNotFound), errors.Is(err, model.ErrRefused):
			passedOver += selectedJobs[id]
		default:
			return effects, err
		}
	}
	if err := addDeleter(ctx, q, op.Author, effects.Touched); err != nil {
		return effects, err
	}
	if err := q.AdvanceOperation(ctx, advanceParams(op, step, changed, passedOver)); err != nil {
		return effects, err
	}
	if step.Page != nil && step.Page.Last {
		if err := eraseWordsOfDelete(ctx, q, op); err != nil {
			return effects, err
		}
	}
	err = tx.Commit(ctx)
	log.WriteRuns(err, effects.Touched...)
	return effects, err
}

// EndOperation marks an operation as finished without changing its counters, and ends its trial.
func (s *Store) EndOperation(ctx context.Context, reign model.Reign, op *model.Operation) (model.Effects, error) {
	fail := func(err error) (model.Effects, error) {
		return model.Effects{}, fmt.Errorf("end operation %s: %w", op.ID, err)
	}
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return fail(err)
	}
	defer tx.close()
	graphs, _, err := s.lockJobs(ctx, tx, op.Tried)
	if err != nil {
		return fail(err)
	}
	if err := graphs.endTrial(ctx, tx, op.Tried, nil); err != nil {
		return fail(err)
	}
	effects, err := graphs.writeStep(ctx, tx, &decisionWriter{})
	if err != nil {
		return fail(err)
	}
	tx.queue(db.RemoveAllTurnsSQL, op.ID)
	queueAdvance(tx, db.AdvanceOperationParams{ID: op.ID, Cursor: op.Cursor, Finished: true})
	if err := tx.commit(ctx); err != nil {
		return fail(err)
	}
	return effects, nil
}
