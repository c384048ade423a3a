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
	// unstored is the first reading that may have taken jobs from the source without storing the whole list, or nil.
	unstored *reading
	// mayBeEmpty is true if an empty list is no sign of a used-up iterator.
	mayBeEmpty bool
}

// reading summarizes the jobs that one loop over an iterator has yielded.
type reading struct {
	jobs       int
	digest     uint64 // of the jobs in their order
	firstJob   uint64
	jobsDiffer bool
	isComplete bool
	hasShrunk  bool // it has fewer jobs than the unstored reading before it, or none after a reading that had some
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

func (r *reading) isEmpty() bool { return r.isComplete && r.jobs == 0 }

// repeats reports whether r proves that its iterator has restarted since the earlier reading. If all jobs are equal,
// the rest of a list looks like its start, and proves nothing.
func (r *reading) repeats(earlier *reading) bool {
	return r.jobs == earlier.jobs && r.digest == earlier.digest && (earlier.jobsDiffer || earlier.isComplete)
}

var errUsedUp = errors.New("the iterator does not restart after an earlier call or try has read from it, so jobs would be missing; " +
	"build the workflow again with a new iterator, which should open its file or query itself")

// read passes each job to visit, with its position from 1. It returns nil only if those jobs can be taken for the whole
// list. location names the group in errors.
func (s *sequence) read(ctx context.Context, location func() string, visit func(position int, job Job) error) error {
	s.mu.Lock()
	earlier, mayBeEmpty, hadJobs := s.unstored, s.mayBeEmpty, s.latest.jobs > 0
	s.mu.Unlock()

	var current reading
	defer func() { s.record(current) }()
	isFromStart := earlier == nil
	iteratorError := func(position int, err error) error {
		if !isFromStart && earlier.jobs > 0 {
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
	current.hasShrunk = current.jobs == 0 && hadJobs
	if isFromStart || (current.jobs == 0 && mayBeEmpty) {
		return nil
	}
	// The list differs from the earlier one. It is a new list if the iterator restarts, and otherwise a remainder.
	// One job does not prove a restart, because an iterator may add a few fixed jobs to those from its source.
	enough := min((current.jobs+1)/2, maxProbedJobs)
	found, err := s.probe(enough)
	switch {
	case err != nil:
		return iteratorError(found+1, err)
	case ctx.Err() != nil:
		return &sequenceError{fmt.Errorf("%s: %w", location(), cutShortError(ctx))}
	case found == 0 || found < enough:
		return invalid(fmt.Errorf("%s: %w", location(), errUsedUp))
	}
	current.hasShrunk = current.jobs < earlier.jobs
	return nil
}

// maxProbedJobs exceeds the usual page sizes, because a used-up loop over pages may still repeat its last page.
const maxProbedJobs = 20_000

// probe starts the iterator again, and counts its first jobs up to limit. It does not use range, which would panic for
// an iterator that ignores the result of yield.
func (s *sequence) probe(limit int) (found int, err error) {
	if limit == 0 {
		return 0, nil
	}
	s.jobs(func(_ Job, yielded error) bool {
		if err == nil {
			err = yielded
		}
		if err == nil {
			found++
		}
		return err == nil && found < limit
	})
	return found, err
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
	if r.isEmpty() {
		return
	}
	if s.unstored == nil || s.unstored.jobs == 0 {
		s.unstored = &r
	}
	s.mayBeEmpty = s.unstored.jobs == 0
}

// isEmpty reports whether the latest reading has reached the end without a job.
func (s *sequence) isEmpty() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.latest.isEmpty()
}

// noteAccepted records that the call which read the sequence has succeeded, and returns that reading. It may be
// incomplete, because an engine accepts a duplicate without waiting for its jobs.
func (s *sequence) noteAccepted() reading {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mayBeEmpty = true
	if s.latest.isComplete {
		s.unstored = nil
	}
	return s.latest
}

// sequenceWarning identifies a warning that a process logs only once.
type sequenceWarning struct {
	problem string
	addedAt uintptr
	kind    string // of the handler, if there is one
}

var loggedSequenceWarnings sync.Map

// noteAccepted records that the graph was stored, or has left the SDK in encoded form. It warns about the lists that
// may come from a closed or used-up source. c may be nil.
func (b *builder) noteAccepted(ctx context.Context, c *Client) {
	b.mu.Lock()
	sequences := b.sequences
	b.mu.Unlock()
	for _, s := range sequences {
		var problem string
		switch list := s.noteAccepted(); {
		case list.isEmpty() && list.hasShrunk:
			problem = "an iterator yielded no jobs, although it had some in an earlier call"
		case list.isEmpty():
			problem = "an iterator yielded no jobs"
		case list.hasShrunk:
			problem = "an iterator yielded fewer jobs than in an earlier call or try"
		default:
			continue
		}
		if _, wasLogged := loggedSequenceWarnings.LoadOrStore(sequenceWarning{problem, s.addedAt, JobInfo(ctx).Kind}, true); wasLogged {
			continue
		}
		frame, _ := runtime.CallersFrames([]uintptr{s.addedAt}).Next()
		loggerFor(ctx, c).Warn(problem+"; if that is wrong, its source was already closed or read, "+
			"so open and close the file or query inside the iterator", "line", fmt.Sprintf("%s:%d", frame.File, frame.Line))
	}
}

// noteWorkAccepted calls builder.noteAccepted if w is a workflow.
func noteWorkAccepted(ctx context.Context, c *Client, w Work) {
	if wf, isWorkflow := w.(*Workflow); isWorkflow {
		wf.builder.noteAccepted(ctx, c)
	}
}
