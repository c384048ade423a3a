package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// record tracks the job attempts that this program's workers ran.
type record struct {
	mu      sync.Mutex
	jobs    map[string]*past // by job ID
	starts  int
	last    time.Time     // when the latest job started
	longest time.Duration // longest interval between job starts since the last call to gap
}

// past is one job's history.
type past struct {
	failed  int  // attempts that the handler has failed
	done    bool // the handler has returned a result
	twice   bool // it was started again after that
	charged bool // the job used up an attempt without failing
}

func newRecord() *record { return &record{jobs: make(map[string]*past), last: time.Now()} }

// watch is worker middleware that records each attempt.
func (r *record) watch(next heddle.HandlerFunc) heddle.HandlerFunc {
	return func(ctx context.Context, args []byte) ([]byte, error) {
		job := r.started(heddle.JobInfo(ctx))
		result, err := next(ctx, args)
		r.mu.Lock()
		defer r.mu.Unlock()
		switch {
		case err == nil:
			job.done = true
		case ctx.Err() == nil: // otherwise the attempt was interrupted
			job.failed++
		}
		return result, err
	}
}

func (r *record) started(info heddle.Info) *past {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	r.longest, r.last = max(r.longest, now.Sub(r.last)), now
	r.starts++
	job := r.jobs[info.ID()]
	if job == nil {
		job = &past{}
		r.jobs[info.ID()] = job
	}
	job.twice = job.twice || job.done
	job.charged = job.charged || info.Attempt > job.failed+1
	return job
}

// gap returns the longest interval in which no job started, since the previous call to gap.
func (r *record) gap() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	gap := r.longest
	r.longest = 0
	return gap
}

func (r *record) begun() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.starts
}

// await waits until the given number of additional jobs have started.
func (r *record) await(ctx context.Context, more int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for want := r.begun() + more; r.begun() < want; {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return fmt.Errorf("%d more jobs have not started: %w", want-r.begun(), ctx.Err())
		}
	}
	return nil
}

// count returns how many jobs finished, how many ran twice, and how many used up an attempt without failing.
func (r *record) count() (done, twice, charged int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, job := range r.jobs {
		if job.done {
			done++
		}
		if job.twice {
			twice++
		}
		if job.charged {
			charged++
		}
	}
	return done, twice, charged
}
