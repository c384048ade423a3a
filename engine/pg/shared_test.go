package pg

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// A question is asked once for all who ask it at a time, also for those whose
// patience ends, and anew for who comes after its answer.
func TestSharedCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q sharedCall
		asked := 0
		why := errors.New("no")
		question := func() error {
			asked++
			time.Sleep(time.Second)
			return why
		}
		var wg sync.WaitGroup
		for range 50 {
			wg.Go(func() {
				time.Sleep(10 * time.Millisecond)
				if err := q.do(t.Context(), question); !errors.Is(err, why) {
					t.Errorf("the answer: %v", err)
				}
			})
		}
		hasty, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
		defer cancel()
		begun := time.Now()
		if err := q.do(hasty, question); !errors.Is(err, context.DeadlineExceeded) || time.Since(begun) != 500*time.Millisecond {
			t.Errorf("who has no time: %v after %v", err, time.Since(begun))
		}
		wg.Wait()
		if asked != 1 {
			t.Errorf("asked %d times for those who asked at once", asked)
		}
		go func() { _ = q.do(hasty, question) }()
		synctest.Wait()
		begun = time.Now()
		q.close()
		if asked != 2 || time.Since(begun) != time.Second {
			t.Errorf("asked %d times, closed after %v", asked, time.Since(begun))
		}
		if err := q.do(t.Context(), question); !errors.Is(err, errClosed) || asked != 2 {
			t.Errorf("after its end: %v, asked %d times", err, asked)
		}
	})
}
