package heddle

import (
	"context"
	"encoding/json"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// StoredStep is the record of a completed [Step].
type StoredStep struct {
	Name     string
	StoredAt time.Time
	// Ran is the duration of the step.
	Ran time.Duration
	// Failed is true if the step returned a [NoRetry] error. Result then contains the error message.
	Failed bool
	// Result is the step's result. It is nil if the result exceeds 1,000 bytes, if the engine hides results, or if the
	// job has succeeded, which deletes step results.
	Result json.RawMessage
}

// Steps returns up to 1,000 stored steps of the job at path, newest first. If the run is a single job, use an empty
// path.
func (r *Run) Steps(ctx context.Context, path string) ([]StoredStep, error) {
	c, err := r.client()
	if err != nil {
		return nil, err
	}
	id := r.id
	if path != "" {
		w, err := c.getWorkflow(ctx, "steps", r.id)
		if err != nil {
			return nil, err
		}
		id, err = c.jobIDAt(ctx, "steps", w, path)
		if err != nil {
			return nil, err
		}
	}
	res, err := call(ctx, c, "steps", rpc.Repeatable, func(ctx context.Context, e *rpc.Engine, _ int) (*heddlev1.JobServiceGetResponse, error) {
		return messageOf(rpc.API(e).Jobs.Get(ctx, connect.NewRequest(&heddlev1.JobServiceGetRequest{Id: id})))
	})
	if err != nil {
		return nil, err
	}
	steps := make([]StoredStep, len(res.GetJob().GetSteps()))
	for i, s := range res.GetJob().GetSteps() {
		steps[i] = StoredStep{Name: s.GetName(), Failed: s.GetFailed(), StoredAt: s.GetStoredAt().AsTime(), Ran: s.GetRan().AsDuration()}
		if len(s.GetResult()) == int(s.GetSize()) {
			steps[i].Result = s.GetResult()
		}
	}
	return steps, nil
}
