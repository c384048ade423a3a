package lead

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

func TestARunLockBlocksOnlyItsOwnRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var locks runLocks
		lock := func(run byte, want error) func() {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			unlock, err := locks.lock(ctx, uid.Workflow{run})
			if !errors.Is(err, want) {
				t.Fatalf("the lock of run %d returns %v, want %v", run, err, want)
			}
			return unlock
		}
		unlock := lock(1, nil)
		lock(1, context.DeadlineExceeded)
		lock(2, nil)()
		time.AfterFunc(time.Second, unlock)
		lock(1, nil)()
		synctest.Wait()
		if len(locks.byRun) > 0 {
			t.Errorf("%d unused locks are left", len(locks.byRun))
		}
	})
}
