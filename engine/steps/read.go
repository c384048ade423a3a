package steps

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload/failedstep"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
)

const (
	// maxPageBytes is about how many bytes of results one call of Read or ReadMany returns.
	maxPageBytes = 2 << 20
	// stepNameBytes is the room that ReadMany reserves for the name of a step.
	stepNameBytes = 200
)

// Read returns a page of the steps that earlier attempts of a job have stored, in the order of their names. The page
// begins behind the name after. The lease must be valid.
func (s *Steps) Read(ctx context.Context, session uint64, job uid.Job, lease uint64, after string) (model.EarlierSteps, error) {
	var earlier model.EarlierSteps
	if _, err := s.admit(session, raftsched.HeldLease{Job: job, ID: lease}); err != nil {
		return earlier, err
	}
	used, err := s.readUsage(ctx, job, lease)
	if err != nil {
		return earlier, err
	}
	earlier.Life = used.life
	if used.isProducer {
		earlier.FillsTolerantBatch, err = s.handlerQueries.ToleratesFailures(ctx, db.ToleratesFailuresParams{ID: job.Workflow, Batch: used.batch})
		if err != nil {
			return earlier, fmt.Errorf("read the batch of job %s: %w", job, err)
		}
	}
	if used.steps == 0 {
		return earlier, nil
	}
	rows, err := s.handlerQueries.ReadSteps(ctx, db.ReadStepsParams{WorkflowID: job.Workflow, Node: job.Node, After: after, Bytes: maxPageBytes})
	if err != nil {
		return earlier, fmt.Errorf("read the steps of job %s: %w", job, err)
	}
	size := 0
	for _, r := range rows {
		earlier.Steps = append(earlier.Steps, model.Step{Job: job, Name: r.Name, Result: r.Result})
		size += len(r.Result)
	}
	earlier.More = size >= maxPageBytes
	return earlier, nil
}

// ReadMany returns all stored steps for each lease, in the same order. An entry is nil if the lease is not valid, or if
// the steps do not fit into one page together with those of the other jobs.
func (s *Steps) ReadMany(ctx context.Context, session uint64, leases []raftsched.HeldLease) ([]*model.EarlierSteps, error) {
	admissions, _ := s.cfg.Admit(session, leases)
	valid := make(map[uid.Job]uint64, len(leases))
	for i, lease := range leases {
		if admissions[i] == raftsched.Admitted {
			valid[lease.Job] = lease.ID
		}
	}
	usages, err := s.readUsages(ctx, valid)
	if err != nil {
		return nil, fmt.Errorf("count the steps of %d jobs: %w", len(valid), err)
	}
	found := make([]*model.EarlierSteps, len(leases))
	withSteps := map[uid.Job]*model.EarlierSteps{}
	bytesLeft := int64(maxPageBytes)
	for i, lease := range leases {
		used, exists := usages[lease.Job]
		size := used.bytes + int64(used.steps)*stepNameBytes
		if !exists || used.leaseID != lease.ID || size > bytesLeft || withSteps[lease.Job] != nil {
			continue
		}
		bytesLeft -= size
		found[i] = &model.EarlierSteps{Life: used.life}
		if used.steps > 0 {
			withSteps[lease.Job] = found[i]
		}
	}
	return found, s.fillSteps(ctx, withSteps)
}

// fillSteps reads all steps of each job into its EarlierSteps.
func (s *Steps) fillSteps(ctx context.Context, jobs map[uid.Job]*model.EarlierSteps) error {
	if len(jobs) == 0 {
		return nil
	}
	var p db.StepsOfJobsParams
	for job := range jobs {
		p.Ids, p.Nodes = append(p.Ids, job.Workflow), append(p.Nodes, job.Node)
	}
	rows, err := s.handlerQueries.StepsOfJobs(ctx, p)
	if err != nil {
		return fmt.Errorf("read the steps of %d jobs: %w", len(jobs), err)
	}
	for _, row := range rows {
		job := uid.Job{Workflow: row.WorkflowID, Node: row.Node}
		jobs[job].Steps = append(jobs[job].Steps, model.Step{Job: job, Name: row.Name, Result: row.Result})
	}
	return nil
}

// FindDoneInTx returns the results of those jobs that a handler has finished in a database transaction of its own.
func (s *Steps) FindDoneInTx(ctx context.Context, jobs []uid.Job) (map[uid.Job][]byte, error) {
	var p db.FindDoneParams
	for _, job := range jobs {
		p.Ids, p.Nodes = append(p.Ids, job.Workflow), append(p.Nodes, job.Node)
	}
	rows, err := s.endQueries.FindDone(ctx, p)
	if err != nil {
		return nil, fmt.Errorf("read which jobs are done: %w", err)
	}
	if len(rows) == 0 {
		return nil, nil
	}
	done := make(map[uid.Job][]byte, len(rows))
	for _, r := range rows {
		done[uid.Job{Workflow: r.WorkflowID, Node: r.Node}] = r.Result
	}
	return done, nil
}

const (
	// Show returns at most maxShownSteps steps, with the first maxShownResultBytes of each result.
	maxShownSteps       = 1000
	maxShownResultBytes = 1000
)

// Show lists the steps of a job for people, newest first.
func Show(ctx context.Context, from db.DBTX, job uid.Job) ([]*heddlev1.Step, error) {
	rows, err := db.New(from).ListSteps(ctx, db.ListStepsParams{WorkflowID: job.Workflow, Node: job.Node, Bytes: maxShownResultBytes, MaxRows: maxShownSteps})
	if err != nil {
		return nil, fmt.Errorf("steps of job %s: %w", job, err)
	}
	var steps []*heddlev1.Step
	for _, r := range rows {
		name, failed := failedstep.Cut(r.Name)
		steps = append(steps, &heddlev1.Step{
			Name: name, Failed: failed, StoredAt: tables.ProtoTimeOfColumn(r.StoredAt), Ran: durationpb.New(time.Duration(r.RanUs) * time.Microsecond), Result: r.Result, Size: r.Size,
		})
	}
	return steps, nil
}
