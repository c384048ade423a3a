// Package bounds has the bounds of a submission and of a worker, so that the SDK can
// refuse at once what no engine would take: what was submitted inside a user's own
// transaction is read only after its commit. The bounds of what people write by hand
// are the same for all; those in Engine are configurable, and engines publish theirs
// in the database.
package bounds

import "time"

const (
	Text        = 200     // bytes of a name, kind, queue, key, tag or the key of a header
	Tags        = 50      // of one job
	Headers     = 64      // of one job or workflow, each
	HeaderValue = 8 << 10 // bytes of one header's value
	Queues      = 1000    // that one worker serves
	Kinds       = 10_000  // for which one worker has handlers

	// Steps, with so many bytes of results, is what the handler of one job can store.
	Steps     = 10_000
	StepBytes = 16 << 20

	// LogHead and LogTail are how many lines of an attempt are kept: the first and the last
	// ones, with so many bytes each.
	LogHead  = 100
	LogTail  = 900
	LogBytes = 4 << 10
	// Note is the longest one of a job's progress.
	Note = 1000

	// Options is more than all of that takes in bytes, with the headers of a job and
	// those of its workflow.
	Options = 2 << 20

	// Duration is the longest timeout, delay or deadline: ten years.
	Duration = 87600 * time.Hour

	// IDWindow is how far the time in a workflow's id may be from the time of its
	// submission, by the database's clock.
	IDWindow = 24 * time.Hour
)
