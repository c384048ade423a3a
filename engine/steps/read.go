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

// maxPageBytes is about how many bytes of results one call of Read returns.
const maxPageBytes = 2 << 20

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
