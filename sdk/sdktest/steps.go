package sdktest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/heddle-io/heddle/internal/payload/failedstep"
	"github.com/heddle-io/heddle/internal/rules/retry"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// ReadSteps gives what earlier attempts have stored.
func (b backend) ReadSteps(context.Context) (attempt.StoredSteps, error) {
	defer b.r.e.lock()()
	return attempt.StoredSteps{Steps: maps.Clone(b.r.jobs[b.id].steps)}, nil
}

// StoreStep stores the result of a step until the job has succeeded.
func (b backend) StoreStep(_ context.Context, name string, result []byte, _ time.Duration) ([]byte, error) {
	if n := b.r.e.storedBytes(result); n > attempt.DefaultMaxResultBytes {
		return nil, heddle.NoRetry(fmt.Errorf("result: %d bytes are over the limit of %d", n, attempt.DefaultMaxResultBytes))
	}
	defer b.r.e.lock()()
	b.r.jobs[b.id].storeStep(name, result)
	return result, nil
}

func (j *job) storeStep(name string, result []byte) {
	if j.steps == nil {
		j.steps = make(map[string][]byte)
	}
	j.steps[name] = slices.Clone(result)
	if _, failed := failedstep.Cut(name); failed {
		j.failures = append(j.failures, name)
	} else {
		j.failures = nil
	}
	policy := j.spec.GetOptions().GetRetry()
	j.tries = min(j.tries, retry.Attempts(policy)-(retry.Renewed(policy, j.attempt)-j.attempt))
}

// beginAnew drops what a retry does not keep of the job's last life.
func (j *job) beginAnew() {
	for _, name := range j.failures {
		delete(j.steps, name)
	}
	j.failures, j.told = nil, heddle.JobProgress{}
}

// FinishInTx notes the result with which the job ends if its handler returns nil. There are no
// tables of an engine to write it to.
func (b backend) FinishInTx(result []byte, _ func() error) error {
	defer b.r.e.lock()()
	b.r.jobs[b.id].done = result
	return nil
}
