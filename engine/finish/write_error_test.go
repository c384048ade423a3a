package finish

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
)

func TestWriteErrorEndsWithASuccessOrWhenNobodyResends(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errFull := &pgconn.PgError{Code: sqlstate.DiskFull}
		var hasSpace atomic.Bool
		c, _, _ := testCompleter(t, func(_ int, group []model.Finish) ([]model.Flushed, model.Effects, error) {
			if !hasSpace.Load() {
				return nil, model.Effects{}, errFull
			}
			return make([]model.Flushed, len(group)), model.Effects{}, nil
		})
		send := func() { c.Report(t.Context(), 1, []model.Report{report(1, 1, succeeded)}) }
		want := func(when string, want error) {
			t.Helper()
			if err := c.WriteError(); !errors.Is(err, want) {
				t.Errorf("%s: got %v, want %v", when, err, want)
			}
		}
		send()
		want("after a failed flush", errFull)
		<-time.After(writeErrorKept)
		want("after the worker has gone", nil)
		send()
		want("after another failed flush", errFull)
		hasSpace.Store(true)
		send()
		want("after a successful flush", nil)
	})
}

func TestALockCountsOnlyWhileNoOtherFlusherCommits(t *testing.T) {
	errLocked, errFull := &pgconn.PgError{Code: pg.CodeLockTimeout}, &pgconn.PgError{Code: sqlstate.DiskFull}
	c := &Completer{}
	blocked, other := &flusher{c: c}, &flusher{c: c}
	c.flushers = []*flusher{blocked, other}
	want := func(when string, want error) {
		t.Helper()
		if err := c.WriteError(); !errors.Is(err, want) {
			t.Errorf("%s: got %v, want %v", when, err, want)
		}
	}
	blocked.noteResult(errLocked, c.commits.Load())
	want("after a lock timeout", errLocked)
	start := c.commits.Load()
	other.noteResult(nil, start)
	want("after another flusher has committed", nil)
	blocked.noteResult(errLocked, start)
	want("after a timeout that began before that commit", nil)
	blocked.noteResult(errLocked, c.commits.Load())
	want("after the next timeout", errLocked)
	blocked.noteResult(errFull, c.commits.Load())
	other.noteResult(nil, c.commits.Load())
	want("with a full disk, on which a small flush fits", errFull)
}
