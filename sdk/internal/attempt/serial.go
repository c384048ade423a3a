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

// CollectingBackend is a Backend whose slots limit how many jobs can be collected for one call of a handler.
type CollectingBackend interface {
	// NoteCollected records that the job has joined a call. The channel is closed once no more jobs of its kind can
	// join: all slots are taken, and every job of that kind in a slot is in a call.
	NoteCollected() (workerIsFull <-chan struct{})
	// NoteCallEnded records that the job is about to free its slot, so that the next call waits for its successor.
	NoteCallEnded()
}
