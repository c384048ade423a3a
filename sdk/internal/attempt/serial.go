package attempt

import "context"

// SerialBackend is a Backend that runs one job at a time, as sdktest does. A handler would wait in vain for other
// jobs to arrive there, so it has to ask for them.
type SerialBackend interface {
	// RunNextOfKind runs the next job on the calling goroutine, if that job is due and has the same kind as this one.
	// It reports whether there was such a job.
	RunNextOfKind() bool
	// UnobservedContext returns a context that ends with the handler's. Using it does not count as the handler
	// having noticed that end.
	UnobservedContext() context.Context
}
