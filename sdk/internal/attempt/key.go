package attempt

import (
	"context"

	"github.com/heddle-io/heddle/internal/idempotency"
)

// stepKeys are the two keys of a running step.
type stepKeys struct {
	stepKey     string          // what heddle.StepKey returns
	idempotency idempotency.Key // what heddle.IdempotencyKey returns
}

// jobKey returns the idempotency key of the job.
func (a *Attempt) jobKey() idempotency.Key {
	var run [16]byte
	copy(run[:], a.Lease.GetWorkflowId())
	return idempotency.OfJob(run, a.Lease.GetNode(), a.Lease.GetOptions().GetKeyStamp())
}

// IdempotencyKey returns the key of the step that runs, or else that of the job. Outside a handler it is "".
func IdempotencyKey(ctx context.Context) string {
	if keys, ok := ctx.Value(stepContextKey{}).(stepKeys); ok {
		return keys.idempotency.String()
	}
	if a := From(ctx); a != nil {
		return a.jobKey().String()
	}
	return ""
}
