package worker

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// A job that was given back before its handler began does not run.
func TestReturnedJobDoesNotStart(t *testing.T) {
	w := &worker{}
	s := &session{w: w}
	w.handlerBase = t.Context()
	w.mu.Lock()
	j := newJob(s, &heddlev1.Lease{Kind: "k"}, time.Now())
	j.running = false
	w.runners.waiting = append(w.runners.waiting, j)
	w.mu.Unlock()
	if j := w.nextJob(false); j != nil {
		t.Errorf("got %v", j.key)
	}
}

// The context of a handler behaves as one of package context, whenever somebody
// first asks it for something.
func TestHandlerContext(t *testing.T) {
	type key struct{}
	boom := errors.New("boom")
	for name, ask := range map[string]func(context.Context){
		"nobody asked":   func(context.Context) {},
		"asked for Done": func(ctx context.Context) { ctx.Done() },
		"derived from":   func(ctx context.Context) { context.AfterFunc(ctx, func() {}) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j := &job{Context: attempt.Context{Base: context.WithValue(context.Background(), key{}, 7)}}
				ask(j)
				if j.Err() != nil || context.Cause(j) != nil || j.Cause() != nil || j.Value(key{}) != 7 {
					t.Errorf("before: %v, %v, %v", j.Err(), context.Cause(j), j.Value(key{}))
				}
			})
			synctest.Test(t, func(t *testing.T) {
				j := &job{Context: attempt.Context{Base: context.Background()}}
				ask(j)
				j.Cancel(boom)
				j.Cancel(nil) // the first cause stays
				if !errors.Is(j.Err(), context.Canceled) || !errors.Is(j.Cause(), boom) || !errors.Is(context.Cause(j), boom) {
					t.Errorf("after: %v, %v, %v", j.Err(), j.Cause(), context.Cause(j))
				}
				select {
				case <-j.Done():
				default:
					t.Error("Done is open")
				}
				child, cancel := context.WithTimeout(j, time.Hour)
				defer cancel()
				if !errors.Is(context.Cause(child), boom) {
					t.Errorf("the child's cause is %v", context.Cause(child))
				}
			})
			synctest.Test(t, func(t *testing.T) {
				j := &job{Context: attempt.Context{Base: context.Background()}}
				ask(j)
				child, cancel := context.WithCancel(j)
				defer cancel()
				told := make(chan error, 1)
				context.AfterFunc(child, func() { told <- context.Cause(child) })
				j.Cancel(nil)
				if err := <-told; !errors.Is(err, context.Canceled) {
					t.Errorf("the child's cause is %v", err)
				}
			})
		})
	}
}
