package heddle

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"iter"
	"runtime"
	"sync"
)

// sequence is an iterator from AddAll or AddSeq. An iterator cannot say that it works only once, or that it has stopped
// early, so a sequence checks what it can before it takes the end of the iterator for the end of the list.
type sequence struct {
	jobs    iter.Seq2[Job, error]
	addedAt uintptr // the program counter of the call that added it

	mu     sync.Mutex // a workflow may be submitted from several goroutines
	latest reading
	// unfinished is the first reading that took jobs without storing the whole list. The next reading must not lack them.
	unfinished reading
	// mayBeEmpty is true if a submission has succeeded since then, so that the next one is not a retry.
	mayBeEmpty bool
}

// reading summarizes the jobs that one loop over an iterator has yielded.
type reading struct {
	jobs       int
	digest     uint64 // of the jobs in their order
	firstJob   uint64
	jobsDiffer bool
	isComplete bool
}

var readingSeed = maphash.MakeSeed()

func (r *reading) add(job *Job) {
	hash := maphash.Bytes(readingSeed, job.args)
	if r.jobs == 0 {
		r.firstJob = hash
	}
	r.jobsDiffer = r.jobsDiffer || hash != r.firstJob
	r.digest = r.digest*31 + hash
	r.jobs++
}

// repeats reports whether r proves that its iterator has restarted since the earlier reading. If all jobs are equal,
// the rest of a list looks like its start, and proves nothing.
func (r *reading) repeats(earlier reading) bool {
	return r.jobs == earlier.jobs && r.digest == earlier.digest && (earlier.jobsDiffer || earlier.isComplete)
}

var errUsedUp = errors.New("an earlier call or try has used up this iterator, so jobs would be missing; " +
	"open its file or query inside the iterator, or build the workflow again with a new iterator")

// read passes each job to visit, with its position from 1. It returns nil only if those jobs can be taken for the whole
// list. location names the group in errors.
func (s *sequence) read(ctx context.Context, location func() string, visit func(position int, job Job) error) error {
	s.mu.Lock()
	earlier, mayBeEmpty := s.unfinished, s.mayBeEmpty
	s.mu.Unlock()

	var current reading
	defer func() { s.record(current) }()
	isFromStart := earlier.jobs == 0
	iteratorError := func(position int, err error) error {
		if !isFromStart && current.jobs > 0 {
			err = fmt.Errorf("%w (if the iterator works only once, an earlier call or try has used it up)", err)
		}
		return &sequenceError{fmt.Errorf("%s: job %d of a sequence: %w", location(), position, err)}
	}
	for job, err := range s.jobs {
		if err != nil {
			return iteratorError(current.jobs+1, err)
		}
		current.add(&job)
		isFromStart = isFromStart || current.repeats(earlier)
		if err := visit(current.jobs, job); err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return &sequenceError{fmt.Errorf("%s: %w", location(), cutShortError(ctx))}
	}
	current.isComplete = true
	if isFromStart || (current.jobs == 0 && mayBeEmpty) {
		return nil
	}
	// The list differs from the earlier one. It is a new list if the iterator restarts, and otherwise a remainder.
	if current.jobs > 0 {
		for _, err := range s.jobs {
			if err != nil {
				return iteratorError(1, err)
			}
			return nil
		}
	}
	return invalid(fmt.Errorf("%s: %w", location(), errUsedUp))
}

// cutShortError is the error for a list that was built while ctx ended. A loop over the rows of a query simply stops then.
func cutShortError(ctx context.Context) error {
	why := ctx.Err()
	if cause := context.Cause(ctx); !errors.Is(why, cause) {
		why = fmt.Errorf("%w: %w", why, cause)
	}
	return fmt.Errorf("the list of jobs may be incomplete, because the context ended before it was read to the end: %w", why)
}

func (s *sequence) record(r reading) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.latest = r
	if r.jobs == 0 {
		return
	}
	s.mayBeEmpty = false
	if s.unfinished.jobs == 0 {
		s.unfinished = r
	}
}

// isEmpty reports whether the latest reading has reached the end without a job.
func (s *sequence) isEmpty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.latest.isComplete && s.latest.jobs == 0
}

// noteAccepted records that the call which read the sequence has succeeded. The reading may still be incomplete, because
// an engine accepts a duplicate without waiting for its jobs.
func (s *sequence) noteAccepted() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mayBeEmpty = true
	if s.latest.isComplete {
		s.unfinished = reading{}
	}
}

// emptySequence identifies the iterators that share one warning in a process.
type emptySequence struct {
	addedAt uintptr
	kind    string // of the handler, if there is one
}

var warnedOfEmpty sync.Map

// noteAccepted records that the graph was stored, or has left the SDK in encoded form. It warns about empty sequences,
// because a source that is closed or used up looks like an empty list. c may be nil.
func (b *builder) noteAccepted(ctx context.Context, c *Client) {
	b.mu.Lock()
	sequences := b.sequences
	b.mu.Unlock()
	for _, s := range sequences {
		s.noteAccepted()
		if !s.isEmpty() {
			continue
		}
		if _, hasWarned := warnedOfEmpty.LoadOrStore(emptySequence{s.addedAt, JobInfo(ctx).Kind}, true); hasWarned {
			continue
		}
		frame, _ := runtime.CallersFrames([]uintptr{s.addedAt}).Next()
		loggerFor(ctx, c).Warn("an iterator yielded no jobs; if it should have, its source was already closed or read, "+
			"so open and close the file or query inside the iterator", "line", fmt.Sprintf("%s:%d", frame.File, frame.Line))
	}
}

// noteWorkAccepted calls builder.noteAccepted if w is a workflow.
func noteWorkAccepted(ctx context.Context, c *Client, w Work) {
	if wf, isWorkflow := w.(*Workflow); isWorkflow {
		wf.builder.noteAccepted(ctx, c)
	}
}
