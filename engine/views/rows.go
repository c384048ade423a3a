package views

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/internal/uid"
)

// viewRow is a job as the queries of views.sql give it, open or ended.
type viewRow = db.ViewJobRow

// jobState gives the state of a job as of now, leases not considered.
func jobState(r *viewRow, now time.Time) heddlev1.State {
	switch {
	case r.State == tables.StateEnded:
		return tables.OutcomeState(r.Outcome)
	case r.State == tables.StateBlocked:
		return heddlev1.State_STATE_BLOCKED
	case !r.RunAt.Time.After(now):
		return heddlev1.State_STATE_AVAILABLE
	case r.Attempt > 0:
		return heddlev1.State_STATE_RETRYABLE
	}
	return heddlev1.State_STATE_SCHEDULED
}

// viewJob maps a row, a leased job's as running; args, result and attempts are
// not in it.
func (v *Views) viewJob(ctx context.Context, r *viewRow, now time.Time) (*heddlev1.Job, error) {
	route, err := v.writer.Route(ctx, r.Route)
	if err != nil {
		return nil, err
	}
	lane := resource.Unpack(r.Key)
	job := &heddlev1.Job{
		Id:          uid.Job{Workflow: r.WorkflowID, Node: r.Node}.String(),
		WorkflowId:  r.WorkflowID.String(),
		Node:        r.Node,
		Name:        r.Name,
		Kind:        route.Kind,
		Queue:       route.Queue,
		Priority:    int32(r.Priority),
		Key:         lane.Key,
		Tenant:      lane.Tenant,
		Uses:        lane.Uses,
		State:       jobState(r, now),
		Attempt:     int32(r.Attempt),
		MaxAttempts: int32(r.MaxAttempts),
		CreatedAt:   tables.ProtoTime(uid.Time(r.WorkflowID)),
		StartedAt:   tables.ProtoTimeOfColumn(r.StartedAt),
		FinishedAt:  tables.ProtoTimeOfColumn(r.FinishedAt),
		Worker:      r.Worker,
		Error:       r.Error,
		Batch:       max(r.Batch, 0),
		ReleasedBy:  r.ReleasedBy,

		CancelRequested: r.State != tables.StateEnded && r.Flags&(tables.FlagCancelled|tables.FlagStopping) != 0,
		LeftOut:         r.Flags&tables.FlagLeftOut != 0,
		Dismissed:       r.State == tables.StateEnded && dag.Outcome(r.Outcome) == dag.Succeeded && !r.StartedAt.Valid,
	}
	if r.State != tables.StateBlocked {
		job.RunAt = tables.ProtoTimeOfColumn(r.RunAt)
	}
	if r.Route < 0 {
		return asWait(job), nil
	}
	if len(r.Opts) > 0 {
		job.Options = &heddlev1.JobOptions{}
		if err := proto.Unmarshal(r.Opts, job.Options); err != nil {
			return nil, fmt.Errorf("options of job %s: %w", job.Id, err)
		}
		job.Options.KeyStamp = nil // clients submit these options again, also to engines that refuse the field
		if proto.Size(job.Options) == 0 {
			job.Options = nil
		}
	}
	v.showLease(uid.Job{Workflow: r.WorkflowID, Node: r.Node}, job)
	return job, nil
}

func text(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// viewBatch maps a row; its members are counted by their counters.
func viewBatch(b *db.Batch) *heddlev1.Batch {
	return &heddlev1.Batch{
		Node: b.Node, Parent: b.Parent, Name: text(b.Name), State: tables.BatchState(b.State, b.Outcome),
		Members:          ended(b.Total, b.Succeeded, b.Failed, b.Cancelled, b.Skipped),
		Open:             b.Flags&tables.FlagOpen != 0,
		Hold:             b.Flags&tables.FlagHold != 0,
		TolerancePercent: b.TolerancePercent, ToleranceCount: b.ToleranceCount,
		StartedAt: tables.ProtoTimeOfColumn(b.StartedAt), FinishedAt: tables.ProtoTimeOfColumn(b.FinishedAt),
	}
}

func ended(total, succeeded, failed, cancelled, skipped int32) *heddlev1.Counts {
	return &heddlev1.Counts{
		Total: int64(total), Succeeded: int64(succeeded), Failed: int64(failed), Cancelled: int64(cancelled), Skipped: int64(skipped),
	}
}

func notFoundWorkflow(id uid.Workflow) error {
	return fmt.Errorf("workflow %s: %w", id, model.ErrNotFound)
}

func notFoundJob(id uid.Job) error { return fmt.Errorf("job %s: %w", id, model.ErrNotFound) }
