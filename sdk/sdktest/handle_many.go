package sdktest

import (
	"context"

	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

var _ attempt.SerialBackend = backend{}

// RunNextOfKind implements attempt.SerialBackend. The next job runs inside the handler of this one, so that both
// can be in one call of Kind.HandleMany. The jobs still begin in the usual order.
func (b backend) RunNextOfKind() bool {
	e := b.r.e
	defer e.lock()()
	q := e.next()
	if q == nil {
		return false
	}
	next := (*q)[0]
	if next.due.After(e.now) || next.job.spec.GetKind() != b.r.jobs[b.id].spec.GetKind() {
		return false
	}
	e.step(q, 0)
	return true
}

// UnobservedContext implements attempt.SerialBackend.
func (b backend) UnobservedContext() context.Context {
	defer b.r.e.lock()()
	return b.r.jobs[b.id].running.Context
}
