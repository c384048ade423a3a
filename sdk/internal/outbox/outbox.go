// Package outbox keeps the progress and the log lines of a worker's jobs until an engine has
// stored them, in bounded memory. It starts no goroutine and does no I/O: the worker calls
// Run with a function that sends. All other methods may be called by anyone, at the same time.
package outbox

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
)

const (
	// MaxBytes bounds the lines that wait to be stored. From half of it on, they are sent
	// without a pause.
	MaxBytes = 32 << 20

	// News is sent every fewPause. If more than fewJobs have some, it is every manyPause, and a
	// running job waits for manyWait or until it has manyBytes of lines, because large pieces
	// cost less. Jobs that somebody follows do not wait.
	fewJobs   = 200
	fewPause  = 250 * time.Millisecond
	manyPause = 700 * time.Millisecond
	manyWait  = 3500 * time.Millisecond
	manyBytes = 32 << 10
)

// Outbox is what the jobs of a worker have told and the engine does not have yet.
type Outbox struct {
	// muted is until when, if ever. Each line reads it, so it lies apart from bytes, which
	// each line changes.
	muted atomic.Pointer[time.Time]

	requestBytes int
	wake, hurry  chan struct{}
	text         []byte // the lines of the request that Run is sending

	mu       sync.Mutex   // is taken after that of a job, and only for a moment
	jobs     []*JobBuffer // with news
	sending  bool
	stopping bool
	followed map[string]bool // ids of workflows; replaced, never changed
	flushes  []chan struct{}

	bytes atomic.Int64 // of lines, also of those on their way
}

// New returns an outbox whose requests exceed requestBytes by one line and one note at most.
func New(requestBytes int) *Outbox {
	return &Outbox{requestBytes: requestBytes, wake: make(chan struct{}, 1), hurry: make(chan struct{}, 1)}
}

// Run sends one request after the other, until ctx ends. send returns when it is done with a
// request, and may not keep it.
func (o *Outbox) Run(ctx context.Context, send func(context.Context, *heddlev1.TellRequest)) {
	for ctx.Err() == nil {
		pause, some := o.pause()
		if !some {
			select {
			case <-o.wake:
			case <-ctx.Done():
			}
			continue
		}
		for more := pause == 0 || pace.Wait(ctx, o.hurry, pause); more && ctx.Err() == nil; {
			var req *heddlev1.TellRequest
			req, more = o.take()
			if len(req.News) > 0 {
				send(ctx, req)
			}
			o.sent()
		}
	}
}

// Flush ends all pauses for good. The channel is closed when everything has been sent.
func (o *Outbox) Flush() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	c := make(chan struct{})
	o.stopping, o.flushes = true, append(o.flushes, c)
	o.answerFlushes()
	pace.Wake(o.hurry)
	return c
}

// SetFollowed notes which workflows somebody follows.
func (o *Outbox) SetFollowed(ids [][]byte) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.followed = make(map[string]bool, len(ids))
	for _, id := range ids {
		o.followed[string(id)] = true
	}
}

// MuteUntil discards what jobs tell until a time. The zero time ends that.
func (o *Outbox) MuteUntil(until time.Time) { o.muted.Store(&until) }

// pause returns how long news waits for more, if there is some.
func (o *Outbox) pause() (d time.Duration, some bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	switch {
	case o.isUrgent():
	case len(o.jobs) > fewJobs:
		d = manyPause
	default:
		d = fewPause
	}
	return d, len(o.jobs) > 0
}

// take makes a request of the news that is due, and reports whether there may be more.
func (o *Outbox) take() (req *heddlev1.TellRequest, more bool) {
	o.mu.Lock()
	jobs, followed := o.jobs, o.followed
	all := len(jobs) <= fewJobs || o.isUrgent()
	o.jobs, o.sending = nil, true
	o.mu.Unlock()

	old, room := time.Now().Add(-manyWait), o.requestBytes
	req = &heddlev1.TellRequest{}
	var cut *JobBuffer
	jobs = slices.DeleteFunc(jobs, func(j *JobBuffer) bool {
		if room <= 0 {
			return false
		}
		j.mu.Lock()
		defer j.mu.Unlock()
		if !all && !j.isDue(old, followed) {
			return false
		}
		if n := j.news(&o.text, &room); n != nil {
			req.News = append(req.News, n)
		}
		j.queued = j.hasLines()
		if j.queued {
			cut = j
		}
		return true
	})

	o.mu.Lock()
	defer o.mu.Unlock()
	jobs = append(jobs, o.jobs...)
	if cut != nil { // it goes to the end, or it could fill every request
		jobs = append(jobs, cut)
	}
	o.jobs = jobs
	return req, room <= 0
}

// sent frees the room of the last request.
func (o *Outbox) sent() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.use(-len(o.text))
	o.text, o.sending = o.text[:0], false
	o.answerFlushes()
}

// queue adds a job to those that have news.
func (o *Outbox) queue(j *JobBuffer) {
	o.mu.Lock()
	o.jobs = append(o.jobs, j)
	o.mu.Unlock()
	pace.Wake(o.wake)
}

// use notes that lines take more bytes, or fewer.
func (o *Outbox) use(bytes int) {
	if o.bytes.Add(int64(bytes)) >= MaxBytes/2 {
		pace.Wake(o.hurry)
	}
}

func (o *Outbox) isFull() bool { return o.bytes.Load() >= MaxBytes }

func (o *Outbox) isMuted() bool {
	until := o.muted.Load()
	return until != nil && !until.IsZero() && time.Now().Before(*until)
}

// The rest is called with o.mu held.

func (o *Outbox) answerFlushes() {
	if len(o.jobs) == 0 && !o.sending {
		for _, c := range o.flushes {
			close(c)
		}
		o.flushes = nil
	}
}

func (o *Outbox) isUrgent() bool { return o.stopping || o.bytes.Load() >= MaxBytes/2 }
