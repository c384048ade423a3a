package attempt

import (
	"context"

	"github.com/heddle-io/heddle/internal/rules/idempotency"
)

// stepKeys has what the two keys of a running step are made from. Most steps ask for neither, so they are derived on demand.
type stepKeys struct {
	attempt *Attempt
	// name is what heddle.StepKey is derived from.
	name string
	// deriveKey derives what heddle.IdempotencyKey returns from the key of the job. Any goroutine may call it.
	deriveKey func(ofJob idempotency.Key) idempotency.Key
	// decline is nil in a flow, whose steps run one at a time.
	decline *stepDecline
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
		return keys.deriveKey(keys.attempt.jobKey()).String()
	}
	if a := From(ctx); a != nil {
		return a.jobKey().String()
	}
	return ""
}
