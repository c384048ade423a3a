package finish

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

func TestReportsAreAnsweredOneByOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, facts, keeper := testCompleter(t, func(_ int, group []model.Finish) ([]model.Flushed, model.Effects, error) {
			flushed := make([]model.Flushed, len(group))
			for i, f := range group {
				flushed[i].Stale = f.Job == jobID(2)
				if f.Job == jobID(3) {
					flushed[i].Err = fmt.Errorf("%w: graph", model.ErrRefused)
				}
			}
			return flushed, model.Effects{}, nil
		})
		got := c.Report(t.Context(), 1, []model.Report{
			report(1, 1, succeeded), report(2, 2, succeeded), report(3, 3, succeeded), report(4, staleLease, succeeded), report(5, 5000, succeeded),
		})
		if s := statuses(got); s != "DSISR" {
			t.Errorf("answers %s, want DSISR", s)
		}
		if len(facts.calls()) != 1 || len(facts.calls()[0]) != 3 {
			t.Errorf("%d flushes, want one of the three admitted", len(facts.calls()))
		}
		// The refused report's lease stands, the stale one's is over.
		if n := keeper.ended(); n != 2 {
			t.Errorf("%d leases ended, want 2", n)
		}
	})
}

// Two reports of one job in a row must not meet in one transaction.
func TestReportSentTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		c, facts, _ := testCompleter(t, func(call int, group []model.Finish) ([]model.Flushed, model.Effects, error) {
			if call == 0 {
				<-gate
			}
			return make([]model.Flushed, len(group)), model.Effects{}, nil
		})
		answers := make(chan string, 2)
		go func() {
			answers <- statuses(c.Report(t.Context(), 1, []model.Report{report(0, 1, succeeded)}))
		}()
		synctest.Wait()
		go func() {
			answers <- statuses(c.Report(t.Context(), 1, []model.Report{report(1, 1, succeeded), report(1, 1, succeeded), report(2, 1, succeeded)}))
		}()
		synctest.Wait()
		close(gate)
		if a, b := <-answers, <-answers; a+b != "DDDD" {
			t.Errorf("answers %s and %s, want all done", a, b)
		}
		groups := facts.calls()
		if len(groups) != 3 || len(groups[1]) != 2 || len(groups[2]) != 1 {
			t.Fatalf("groups %v, want 1, 2 and the repeat alone", groups)
		}
	})
}

// A COMMIT in doubt is repeated as the very same flush until one answers.
func TestDoubtIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, facts, keeper := testCompleter(t, func(call int, group []model.Finish) ([]model.Flushed, model.Effects, error) {
			if call < 3 {
				return nil, model.Effects{}, fmt.Errorf("flush: %w: connection lost", model.ErrDoubt)
			}
			return make([]model.Flushed, len(group)), model.Effects{}, nil
		})
		if s := statuses(c.Report(t.Context(), 1, []model.Report{report(1, 1, failed)})); s != "D" {
			t.Errorf("answer %s, want D", s)
		}
		groups := facts.calls()
		if len(groups) != 4 {
			t.Fatalf("%d flushes, want 4", len(groups))
		}
		for i, g := range groups {
			if g[0].Delay != groups[0][0].Delay || !g[0].WillRetry {
				t.Errorf("flush %d is another one: %+v, first %+v", i, g[0], groups[0][0])
			}
		}
		if keeper.ended() != 1 {
			t.Error("the lease was not ended once")
		}
	})
}

// A report whose wait is over is to be sent again, also while in doubt; what
// was written is found by the repeat.
func TestReportIsAnsweredInBoundedTime(t *testing.T) {
	for name, err := range map[string]error{"doubt": model.ErrDoubt, "down": io.ErrUnexpectedEOF} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, facts, keeper := testCompleter(t, func(int, []model.Finish) ([]model.Flushed, model.Effects, error) {
					return nil, model.Effects{}, err
				})
				begin := time.Now()
				if s := statuses(c.Report(t.Context(), 1, []model.Report{report(1, 1, succeeded)})); s != "R" {
					t.Errorf("answer %s, want R", s)
				}
				if d := time.Since(begin); d != c.cfg.ReportTimeout {
					t.Errorf("answered after %s, want %s", d, c.cfg.ReportTimeout)
				}
				if n := len(facts.calls()); n > 12 {
					t.Errorf("%d tries in %s are a storm", n, c.cfg.ReportTimeout)
				}
				if keeper.ended() != 0 {
					t.Error("a lease was ended without its fact")
				}
			})
		})
	}
}

// When the database is back, reports that still wait are written.
func TestFlushGoesOnAfterAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var back atomic.Bool
		c, _, keeper := testCompleter(t, func(_ int, group []model.Finish) ([]model.Flushed, model.Effects, error) {
			if !back.Load() {
				return nil, model.Effects{}, &pgconn.PgError{Code: "57P03"}
			}
			return make([]model.Flushed, len(group)), model.Effects{}, nil
		})
		answer := make(chan string)
		go func() {
			answer <- statuses(c.Report(t.Context(), 1, []model.Report{report(1, 1, succeeded)}))
		}()
		time.Sleep(2 * time.Second)
		synctest.Wait()
		back.Store(true)
		if s := <-answer; s != "D" {
			t.Errorf("answer %s, want D", s)
		}
		if keeper.ended() != 1 {
			t.Error("the lease was not ended")
		}
	})
}

func TestFencedFlushEndsTheReign(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _, keeper := testCompleter(t, func(int, []model.Finish) ([]model.Flushed, model.Effects, error) {
			return nil, model.Effects{}, fmt.Errorf("flush: %w", takeover.ErrFenced)
		})
		if s := statuses(c.Report(t.Context(), 1, []model.Report{report(1, 1, succeeded), report(2, 1, succeeded)})); s != "RR" {
			t.Errorf("answers %s, want RR", s)
		}
		keeper.mu.Lock()
		defer keeper.mu.Unlock()
		if len(keeper.fenced) != 1 || keeper.fenced[0] != 7 {
			t.Errorf("fenced epochs %v, want 7", keeper.fenced)
		}
	})
}

// One item that no transaction takes does not hold up the others.
func TestPoisonIsIsolated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		poison := jobID(13)
		c, facts, keeper := testCompleter(t, func(_ int, group []model.Finish) ([]model.Flushed, model.Effects, error) {
			for _, f := range group {
				if f.Job == poison && f.Ending == model.EndSucceeded {
					return nil, model.Effects{}, &pgconn.PgError{Code: "22021", Message: "invalid byte sequence"}
				}
			}
			return make([]model.Flushed, len(group)), model.Effects{}, nil
		})
		var reports []model.Report
		for n := range 64 {
			reports = append(reports, report(n, 1, succeeded))
		}
		got := c.Report(t.Context(), 1, reports)
		for n, r := range got {
			want := model.Written
			if n == 13 {
				want = model.Invalid
			}
			if r.Verdict != want {
				t.Errorf("report %d: %d, want %d", n, r.Verdict, want)
			}
		}
		if n := len(facts.calls()); n > 13 {
			t.Errorf("%d transactions to find one of 64", n)
		}
		if n := keeper.ended(); n != 63 {
			t.Errorf("%d leases ended, want 63", n)
		}
	})
}

// What the scheduler finds is written without anyone waiting, and a lost job
// that cannot be written with its text ends all the same.
func TestSinkWritesLostJobs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, facts, keeper := testCompleter(t, func(_ int, group []model.Finish) ([]model.Flushed, model.Effects, error) {
			for _, f := range group {
				if f.Job == jobID(2) && f.WillRetry {
					return nil, model.Effects{}, errors.New("no such policy")
				}
			}
			return make([]model.Flushed, len(group)), model.Effects{}, nil
		})
		c.End([]raftsched.End{
			{Lease: fsm.Lease{Job: jobID(1), ID: 4, Turn: 3}, Reason: raftsched.EndLost, Worker: "w1"},
			{Lease: fsm.Lease{Job: jobID(2), ID: 4, Turn: 3}, Reason: raftsched.EndTimeout},
		})
		synctest.Wait()
		if n := keeper.ended(); n != 2 {
			t.Errorf("%d leases ended, want 2", n)
		}
		var last model.Finish
		for _, g := range facts.calls() {
			for _, f := range g {
				if f.Job == jobID(1) && (f.Ending != model.EndLost || f.Worker != "w1" || f.Turn != 3) {
					t.Errorf("lost job written as %+v", f)
				}
				if f.Job == jobID(2) {
					last = f
				}
			}
		}
		if last.Ending != model.EndFailed {
			t.Errorf("the unwritable end was last tried as %d, want failed", last.Ending)
		}
	})
}

// Rows that this node granted itself are not read again.
func TestReportOfAGrantedJobReadsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, facts, _ := testCompleter(t, nil)
		c.CacheGrants([]raftsched.Grant{{
			Lease: fsm.Lease{Job: jobID(1), ID: 4}, Row: dispatch.Row{Job: jobID(1), Attempt: 4, MaxAttempts: 5},
		}})
		c.Report(t.Context(), 1, []model.Report{report(1, 4, failed)})
		c.Report(t.Context(), 1, []model.Report{report(2, 5, failed)})
		if facts.reads != 1 {
			t.Errorf("%d reads, want one: of the job another start granted", facts.reads)
		}
		groups := facts.calls()
		if groups[0][0].WillRetry || !groups[1][0].WillRetry {
			t.Errorf("again: %t and %t, want the second only", groups[0][0].WillRetry, groups[1][0].WillRetry)
		}
		if c.leased.jobs.Len() != 0 {
			t.Errorf("%d rows are kept after their end", c.leased.jobs.Len())
		}
	})
}

// A stop writes what has come in.
func TestStopWritesWhatWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gate := make(chan struct{})
		c, _, keeper := testCompleter(t, func(call int, group []model.Finish) ([]model.Flushed, model.Effects, error) {
			if call == 0 {
				<-gate
			}
			return make([]model.Flushed, len(group)), model.Effects{}, nil
		})
		answers := make(chan string, 2)
		for n := range 2 {
			go func() {
				answers <- statuses(c.Report(t.Context(), 1, []model.Report{report(n, 1, succeeded)}))
			}()
			synctest.Wait()
		}
		stopped := make(chan struct{})
		go func() { c.Stop(t.Context()); close(stopped) }()
		synctest.Wait()
		close(gate)
		<-stopped
		if a, b := <-answers, <-answers; a+b != "DD" {
			t.Errorf("answers %s and %s, want D and D", a, b)
		}
		if keeper.ended() != 2 {
			t.Errorf("%d leases ended, want 2", keeper.ended())
		}
	})
}

// BenchmarkReports measures the completer without its database.
func BenchmarkReports(b *testing.B) {
	facts := &fakeFacts{flush: func(_ int, group []model.Finish) ([]model.Flushed, model.Effects, error) {
		return make([]model.Flushed, len(group)), model.Effects{}, nil
	}}
	c := newTestCompleter(discardFacts{facts})
	c.Start(&fakeKeeper{}, 2)
	defer c.Stop(context.Background())
	const size = 500
	b.ReportAllocs()
	b.RunParallel(func(pb *testing.PB) {
		reports := make([]model.Report, size)
		grants := make([]raftsched.Grant, size)
		for i := range reports {
			reports[i] = report(i, 1, succeeded)
			grants[i] = raftsched.Grant{Lease: fsm.Lease{Job: jobID(i), ID: 1}, Row: dispatch.Row{Job: jobID(i), MaxAttempts: 1}}
		}
		for pb.Next() {
			c.CacheGrants(grants)
			if s := c.Report(context.Background(), 1, reports); s[0].Verdict != model.Written {
				b.Error(s[0])
			}
		}
	})
	b.ReportMetric(float64(b.N)*size/b.Elapsed().Seconds(), "reports/s")
}

// discardFacts does not keep the groups.
type discardFacts struct{ *fakeFacts }

func (s discardFacts) Flush(ctx context.Context, reign model.Reign, group []model.Finish) ([]model.Flushed, model.Effects, error) {
	return s.flush(0, group)
}

// What a flush in doubt started is not told by the one that finds it done:
// cascades are looked for.
func TestDoubtLooksForCascades(t *testing.T) {
	c, _, _ := testCompleter(t, func(call int, group []model.Finish) ([]model.Flushed, model.Effects, error) {
		if call == 0 {
			return nil, model.Effects{}, model.ErrDoubt
		}
		return make([]model.Flushed, len(group)), model.Effects{}, nil
	})
	told := make(chan bool, 1)
	c.cfg.OnEffects = func(eff *model.Effects) { told <- eff.Cascades }
	results := c.Report(t.Context(), 1, []model.Report{report(1, 1, succeeded)})
	if results[0].Verdict != model.Written {
		t.Fatalf("answered %v", results[0])
	}
	if !<-told {
		t.Error("a cascade that the first try may have started waits for the next look")
	}
}

// A damaged row is found by halves and tried no more: a report of it is
// answered, the expired job is counted, the lost one's end is given up.
func TestDamagedRowsEndNothingElse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		damaged := jobID(2)
		c, facts, keeper := testCompleter(t, func(_ int, group []model.Finish) ([]model.Flushed, model.Effects, error) {
			for _, f := range group {
				if f.Job == damaged {
					return nil, model.Effects{}, &pgconn.PgError{Code: "XX001", Message: "invalid page"}
				}
			}
			return make([]model.Flushed, len(group)), model.Effects{}, nil
		})
		got := c.Report(t.Context(), 1, []model.Report{report(1, 1, succeeded), report(2, 1, succeeded), report(3, 1, succeeded)})
		if s := statuses(got); s != "DID" {
			t.Errorf("answers %s, want DID", s)
		}
		refused, err := c.writeExpired(t.Context(), []*item{{finish: model.Finish{Job: jobID(4), Batch: -1}}, {finish: model.Finish{Job: damaged, Batch: -1}}})
		if refused != 1 || err != nil {
			t.Errorf("%d expired jobs are refused, %v; want one", refused, err)
		}
		before := len(facts.calls())
		c.End([]raftsched.End{
			{Lease: fsm.Lease{Job: jobID(5), ID: 4}, Reason: raftsched.EndLost}, {Lease: fsm.Lease{Job: damaged, ID: 4}, Reason: raftsched.EndLost},
		})
		time.Sleep(time.Minute)
		if n := len(facts.calls()) - before; n > 4 {
			t.Errorf("%d flushes for one lost job that can be written and one that cannot", n)
		}
		if n := keeper.ended(); n != 3 { // jobs 1, 3 and 5
			t.Errorf("%d leases ended, want 3", n)
		}
	})
}
