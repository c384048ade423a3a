package store

import (
	"context"
	"maps"

	"github.com/heddle-io/heddle/engine/internal/audit"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// auditActions has the names under which the audit records the actions of operations.
var auditActions = map[heddlev1.Action]string{
	heddlev1.Action_ACTION_RETRY:        "retry",
	heddlev1.Action_ACTION_RETRY_FROM:   "retry",
	heddlev1.Action_ACTION_RERUN:        "rerun",
	heddlev1.Action_ACTION_CANCEL:       "cancel",
	heddlev1.Action_ACTION_DISMISS:      "dismiss",
	heddlev1.Action_ACTION_DISMISS_MARK: "dismiss mark",
	heddlev1.Action_ACTION_RUN_NOW:      "run now",
	heddlev1.Action_ACTION_DELETE:       "delete",
	heddlev1.Action_ACTION_POST:         "post",
	heddlev1.Action_ACTION_MOVE:         "move",
	heddlev1.Action_ACTION_GIVE_UP:      nameGiveUp,
}

func auditActionOf(op *model.Operation) string {
	action := auditActions[op.Request.GetAction()]
	if action == nameCancel && op.Request.GetForce() {
		return tables.ActionForceCancel
	}
	if op.Request.GetSkip() {
		return nameSkip
	}
	return action
}

// FirstRuns returns the first run of the chain for each of the runs that Again has started.
func (s *Store) FirstRuns(ctx context.Context, runs []uid.Workflow) (map[uid.Workflow]uid.Workflow, error) {
	chains, err := flows.ResolveAll(ctx, db.New(s.mainPool), runs)
	firstRuns := map[uid.Workflow]uid.Workflow{}
	for run, chain := range chains {
		firstRuns[run] = chain.First
	}
	maps.DeleteFunc(firstRuns, func(run, first uid.Workflow) bool { return run == first })
	return firstRuns, err
}

// OperationLog writes what an operation changes to the audit's log. A restore removes the operation's record, and its
// search may name a person, so the log needs the ids.
type OperationLog struct {
	recorder *audit.Recorder // nil if the audit is not logged
	act      audit.Act
	details  audit.Details
}

// NewOperationLog returns the log for a change to some of these jobs. Call it before the change, which may remove their
// chains, and outside a transaction.
func (s *Store) NewOperationLog(ctx context.Context, op *model.Operation, jobs []uid.Job) OperationLog {
	recorder := s.config.Audit
	if recorder == nil || !recorder.Logs() {
		return OperationLog{}
	}
	details := audit.DetailsOf(op.Request)
	details.FirstRuns = recorder.FirstRuns(ctx, audit.RunsOf(jobs)...)
	act := audit.Act{Type: audit.Change, Author: op.Author, Action: auditActionOf(op), Note: "operation " + op.ID.String()}
	return OperationLog{recorder: recorder, act: act, details: details}
}

// WriteJobs logs a change of jobs. commitErr is the result of its commit, which may have succeeded in spite of an error.
func (l OperationLog) WriteJobs(commitErr error, jobs ...uid.Job) {
	l.details.Nodes = jobs
	l.WriteRuns(commitErr, audit.RunsOf(jobs)...)
}

// WriteRuns is WriteJobs for a change of whole runs.
func (l OperationLog) WriteRuns(commitErr error, runs ...uid.Workflow) {
	if l.recorder == nil || len(runs) == 0 {
		return
	}
	if commitErr != nil {
		l.act.Note += " " + audit.InDoubt
	}
	l.recorder.LogChange(l.act, l.details, runs...)
}
