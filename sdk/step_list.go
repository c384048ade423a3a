package heddle

import (
	"context"
	"encoding/json"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// StoredStep is a [Step] that a job has done.
type StoredStep struct {
	Name     string
	StoredAt time.Time
	// Ran is how long it took.
	Ran time.Duration
	// Failed is true if the step has returned an error from [NoRetry]. Result then has its text.
	Failed bool
	// Result is nil if it has more than 1,000 bytes, if the engine hides results, and once
	// the job has succeeded: then it is dropped.
	Result json.RawMessage
}

// Steps lists what the handler of a job has stored of its work, newest first, at most 1,000
// steps. The empty path is the job of a run that was submitted as a single job.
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
