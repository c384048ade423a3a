package rpc

import (
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
)

// NewBackoff returns the usual pauses between the tries of a call.
func NewBackoff() *pace.Backoff { return pace.NewClientBackoff(50*time.Millisecond, 5*time.Second) }

// Retries paces a loop that repeats a call until an engine responds. After a failure, the next engine is
// asked at once, and a pause follows only when each engine has been asked. The first failure is not followed
// by a pause even if there is only one engine. An engine that says it is overloaded always gets a pause.
type Retries struct {
	failuresInARow int
	backoff        pace.Backoff
}

// NewRetries returns one with the usual pauses.
func NewRetries() *Retries { return NewRetriesWith(NewBackoff()) }

// NewRetriesWith returns one with other pauses.
func NewRetriesWith(backoff *pace.Backoff) *Retries { return &Retries{backoff: *backoff} }

// Reset forgets the failures. Call it when an engine has responded.
func (a *Retries) Reset() {
	a.failuresInARow = 0
	a.backoff.Reset()
}

// NextPause counts a try that has failed with err, and returns how long to wait before the next one.
// engines is how many engines are known.
func (a *Retries) NextPause(engines int, err error) time.Duration {
	a.failuresInARow++
	allWereAsked := a.failuresInARow > 1 && a.failuresInARow%engines == 0
	overloaded := connect.CodeOf(err) == connect.CodeResourceExhausted
	if !allWereAsked && !overloaded {
		return 0
	}
	return max(a.backoff.Next(), RetryAfter(err))
}
