package steps

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"go.uber.org/goleak"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/store"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/internal/test/storetest"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

func TestMain(m *testing.M) {
	code := pgtest.Main(m)
	if code == 0 {
		if err := goleak.Find(); err != nil {
			fmt.Fprintln(os.Stderr, err)
			code = 1
		}
	}
	os.Exit(code)
}

// leader has the steps of a database of its own. The test says which leases stand.
type leader struct {
	*Steps
	*store.Store
	t     *testing.T
	pool  *pgxpool.Pool
	reign model.Reign

	mu     sync.Mutex
	leases map[uid.Job]fsm.Lease
	last   uint64
	before func() // each transaction
}

// Pool has the connections that the test uses.
func (l *leader) Pool() *pgxpool.Pool { return l.pool }

// StartOperation is for other tests.
func (l *leader) StartOperation(context.Context, *heddlev1.OperationServiceStartRequest, string) (*heddlev1.Operation, error) {
	return nil, nil
}

func lead(t *testing.T) *leader {
	t.Helper()
	t.Parallel()
	ctx := context.Background()
	dsn := enginetest.Database(t)
	server, err := pg.Open(ctx, pg.Config{DSN: dsn})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	s, err := store.Open(ctx, server, store.Config{MaxBody: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	l := &leader{Store: s, t: t, pool: server.Main, leases: make(map[uid.Job]fsm.Lease), before: func() {}}
	l.reign = storetest.NewReign(t, l)
	l.Steps = New(Config{
		HandlerPool: server.Main, FlushPool: server.Flush, Reign: func() (model.Reign, bool) { return l.reign, true }, Admit: l.admitted, StoreTimeout: time.Minute,
		Logger: slog.New(slog.DiscardHandler),
		Pipeline: func(ctx context.Context, reign model.Reign, queue func(*pgx.Batch)) error {
			l.before()
			return s.Pipeline(ctx, reign, queue)
		},
	})
	t.Cleanup(l.Wait)
	return l
}

// admitted implements Config.Admit.
func (l *leader) admitted(_ uint64, held []raftsched.HeldLease) ([]raftsched.Admission, []fsm.Lease) {
	l.mu.Lock()
	defer l.mu.Unlock()
	answers, leases := make([]raftsched.Admission, len(held)), make([]fsm.Lease, len(held))
	for i, h := range held {
		answers[i] = raftsched.Stale
		if lease := l.leases[h.Job]; lease.ID == h.ID {
			answers[i], leases[i] = raftsched.Admitted, lease
		}
	}
	return answers, leases
}

// job submits one.
func (l *leader) job() uid.Job {
	l.t.Helper()
	sub := storetest.Lone("order")
	storetest.SubmitOne(l.t, l, sub)
	return uid.Job{Workflow: sub.ID, Node: 1}
}

// grant begins an attempt, and ends the one before.
func (l *leader) grant(job uid.Job, turn int32) fsm.Lease {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.last++
	l.leases[job] = fsm.Lease{Job: job, ID: l.last, Turn: turn}
	return l.leases[job]
}

// back takes a lease back, as the end of a session does.
func (l *leader) back(job uid.Job) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.leases, job)
}

// finds reads the steps of an attempt.
func (l *leader) finds(lease fsm.Lease) map[string]string {
	l.t.Helper()
	found := make(map[string]string)
	for after, more := "", true; more; {
		page, err := l.Read(context.Background(), 1, lease.Job, lease.ID, after)
		if err != nil {
			l.t.Fatal(err)
		}
		for _, s := range page.Steps {
			found[s.Name], after = string(s.Result), s.Name
		}
		more = page.More
	}
	return found
}

func (l *leader) stores(lease fsm.Lease, name, result string) model.StoredStep {
	return l.Steps.Store(context.Background(), 1, []model.Step{{Job: lease.Job, Lease: lease.ID, Name: name, Result: []byte(result), Ran: time.Second}})[0]
}

// ended is the end of an attempt, after which the job may wait again.
func ended(job uid.Job, turn int32, how model.Ending, again bool) model.Finish {
	return model.Finish{Job: job, Turn: turn, Ending: how, WillRetry: again, Worker: "w", Batch: -1}
}

// A step waits to be written when its attempt is given up, and is written after the next
// attempt has looked. Then its worker is not told that it is stored, so that no handler has
// gone on with a result that another attempt did not find.
func TestStepMeetsTheEndOfItsAttempt(t *testing.T) {
	for name, lost := range map[string]bool{"session lost": true, "session closed": false} {
		t.Run(name, func(t *testing.T) {
			l := lead(t)
			job := l.job()
			a := l.grant(job, 0)
			reached, gate := make(chan struct{}), make(chan struct{})
			l.before = func() { close(reached); <-gate; l.before = func() {} }
			answer := make(chan model.StoredStep, 1)
			go func() { answer <- l.stores(a, "charge", "A") }()
			await.Receive(t, "the write is held up", reached)
			turn := int32(0)
			if lost {
				f := ended(job, 0, model.EndLost, true)
				storetest.MustFlush(t, l, l.reign, f)
				turn = 1
			}
			l.back(job)
			b := l.grant(job, turn)
			if found := l.finds(b); len(found) > 0 {
				t.Fatalf("the next attempt finds %v", found)
			}
			close(gate)
			if got := await.Receive(t, "the answer comes", answer); got.Verdict != model.Stale {
				t.Fatalf("the step of the old attempt: %+v, want stale", got)
			}
			// What has been written first counts, and stays.
			want := "A"
			if lost {
				want = "B"
			}
			got := l.stores(b, "charge", "B")
			if got.Verdict != model.Written || got.Earlier != nil && string(got.Earlier) != want || got.Earlier == nil && want != "B" {
				t.Errorf("the step of the next attempt: %+v, want %s", got, want)
			}
			if found := l.finds(l.grant(job, turn)); found["charge"] != want {
				t.Errorf("the attempt after that finds %v, want %s", found, want)
			}
		})
	}
}

// Losses add up, whether the job runs alone or is delayed, until it stores a step.
func TestStepResetsLosses(t *testing.T) {
	l := lead(t)
	job := l.job()
	turn := int32(0)
	wantLosses := func(want int64) {
		t.Helper()
		if got := storetest.QueryInt(t, l, `SELECT losses FROM jobs WHERE workflow_id = $1`, job.Workflow); got != want {
			t.Fatalf("turn %d: %d losses, want %d", turn, got, want)
		}
	}
	end := func(how model.Ending, isDelayed bool, want int64) {
		t.Helper()
		f := ended(job, turn, how, true)
		f.DelayReplacesIsolation = isDelayed
		storetest.MustFlush(t, l, l.reign, f)
		turn++
		wantLosses(want)
	}
	store := func(name string) {
		t.Helper()
		if got := l.stores(l.grant(job, turn), name, "1"); got.Verdict != model.Written {
			t.Fatalf("step %s: %+v", name, got)
		}
		wantLosses(0)
	}
	end(model.EndLost, false, 1)
	end(model.EndLost, true, -2)
	end(model.EndFailed, false, -2)
	end(model.EndLost, true, -3)
	end(model.EndLost, false, 4)
	store("first")
	end(model.EndLost, false, 1)
	end(model.EndLost, true, -2)
	storetest.Exec(t, l, `UPDATE jobs SET max_attempts = 1000 WHERE workflow_id = $1`, job.Workflow) // a step cannot raise it further
	store("second")
}

// The end of a session waits for its steps: the next attempts find them.
func TestSettle(t *testing.T) {
	l := lead(t)
	l.WaitForPending(t.Context()) // nothing is there
	job := l.job()
	a := l.grant(job, 0)
	reached, gate := make(chan struct{}), make(chan struct{})
	l.before = func() { close(reached); <-gate; l.before = func() {} }
	answer := make(chan model.StoredStep, 1)
	go func() { answer <- l.stores(a, "charge", "A") }()
	await.Receive(t, "the write is held up", reached)
	short, cancel := context.WithCancel(t.Context())
	cancel()
	l.WaitForPending(short) // no longer than it may
	settled := make(chan map[string]string)
	go func() {
		l.WaitForPending(context.Background())
		l.back(job)
		settled <- l.finds(l.grant(job, 0))
	}()
	close(gate)
	if found := await.Receive(t, "the read ends", settled); found["charge"] != "A" {
		t.Errorf("the next attempt finds %v", found)
	}
	await.Receive(t, "the answer comes", answer)
}

// history is what the handlers of a job have had, and what the newest attempt has found.
type history struct {
	mu    sync.Mutex
	had   map[string]string
	found map[string]string
	by    int
}

// reads notes what an attempt finds, and says what it misses.
func (h *history) reads(attempt int, found map[string]string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.found, h.by = found, attempt
	for name, result := range h.had {
		if found[name] != result {
			return fmt.Errorf("attempt %d finds %q for %s, but a handler has had %q", attempt, found[name], name, result)
		}
	}
	return nil
}

// stored notes a step whose result the handler of an attempt has had.
func (h *history) stored(attempt int, name, result string) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.had[name] = result
	if h.by > attempt && h.found[name] != result {
		return fmt.Errorf("attempt %d has had %q for %s, but attempt %d had found %q by then", attempt, result, name, h.by, h.found[name])
	}
	return nil
}

// Attempts come and go at random, as do losses and graceful stops, while their steps are
// under way. A step whose result a handler has had never runs again, and its result stays.
func TestStepsAndAttempts(t *testing.T) {
	l := lead(t)
	const jobs, steps = 12, 10
	var wg sync.WaitGroup
	var acknowledged, late atomic.Int64
	for n := range jobs {
		job := l.job()
		wg.Go(func() {
			rnd := rand.New(rand.NewPCG(uint64(n), 1))
			h := &history{had: make(map[string]string)}
			turn := int32(0)
			for attempt := range rounds.Of(60, 1000) {
				lease := l.grant(job, turn)
				if err := h.reads(attempt, l.finds(lease)); err != nil {
					t.Error(err)
				}
				if len(h.found) == steps { // all over again
					storetest.Exec(t, l, `DELETE FROM steps WHERE workflow_id = $1`, job.Workflow)
					h = &history{had: make(map[string]string)}
					continue
				}
				h, answered, under := h, make(chan struct{}, steps), 0
				for range 1 + rnd.IntN(3) {
					name := fmt.Sprint("step/", rnd.IntN(steps))
					if h.found[name] != "" {
						continue
					}
					under++
					wg.Go(func() {
						defer func() { answered <- struct{}{} }()
						result := fmt.Sprint(name, " in attempt ", attempt)
						got := l.stores(lease, name, result)
						if got.Verdict != model.Written {
							late.Add(1)
							return
						}
						acknowledged.Add(1)
						if got.Earlier != nil {
							result = string(got.Earlier)
						}
						if err := h.stored(attempt, name, result); err != nil {
							t.Error(err)
						}
					})
				}
				for range rnd.IntN(under + 1) { // it ends while others are under way
					<-answered
				}
				if rnd.IntN(2) == 0 {
					if _, _, err := l.Flush(context.Background(), l.reign, []model.Finish{ended(job, turn, model.EndLost, true)}); err != nil {
						t.Error(err)
						return
					}
					turn++
				}
			}
		})
	}
	wg.Wait()
	t.Logf("%d steps were acknowledged, %d came too late", acknowledged.Load(), late.Load())
}

// A job stores so much and no more. Whoever asks for more learns what to do.
func TestStepsHaveBounds(t *testing.T) {
	l := lead(t)
	many := l.grant(l.job(), 0)
	storetest.Exec(t, l, `INSERT INTO steps (workflow_id, node, turn, ran_us, name, result) SELECT $1, 1, 0, 0, 's' || n, '1' FROM generate_series(1, $2) n`,
		many.Job.Workflow, bounds.Steps-1)
	if got := l.stores(many, "last", "1"); got.Verdict != model.Written {
		t.Errorf("the last one that fits: %+v", got)
	}
	if got := l.stores(many, "more", "1"); got.Verdict != model.Invalid || !strings.Contains(got.Reason, "has stored 10000 steps, which is the maximum; do several") {
		t.Errorf("one too many: %+v", got)
	}
	if found := l.finds(many); len(found) != bounds.Steps {
		t.Errorf("%d steps are found", len(found))
	}
	large := l.grant(l.job(), 0)
	mib := strings.Repeat("x", 1<<20)
	for n := range 16 {
		if got := l.stores(large, fmt.Sprint(n), mib); got.Verdict != model.Written {
			t.Fatalf("MiB %d: %+v", n, got)
		}
	}
	l.usage = usageCache{} // as after another node has led
	if got := l.stores(large, "more", "1"); got.Verdict != model.Invalid || !strings.Contains(got.Reason, "exceed 16 MiB; keep large results elsewhere") {
		t.Errorf("a byte too many: %+v", got)
	}
	if found := l.finds(large); len(found) != 16 || found["15"] != mib {
		t.Errorf("%d steps are found", len(found))
	}
	if shown, err := Show(t.Context(), l.pool, large.Job); err != nil || len(shown) != 16 || shown[0].GetName() != "15" || len(shown[0].GetResult()) != 1000 || shown[0].GetSize() != 1<<20 {
		t.Errorf("people see %d steps, the newest as %q: %v", len(shown), shown[0].GetName(), err)
	}
}

// One step that the database refuses keeps no other from being stored, and the same step
// twice is the same.
func TestStepsInOneGroup(t *testing.T) {
	l := lead(t)
	a, b := l.grant(l.job(), 0), l.grant(l.job(), 0)
	step := func(lease fsm.Lease, name, result string) model.Step {
		return model.Step{Job: lease.Job, Lease: lease.ID, Name: name, Result: []byte(result)}
	}
	got := l.Steps.Store(t.Context(), 1, []model.Step{
		step(a, "x", "1"), step(a, "x", "1"), step(a, "x", "2"), step(a, "bad\x00", "1"), step(b, "x", ""), step(fsm.Lease{Job: b.Job, ID: 99}, "y", "1"),
	})
	text := ""
	for _, g := range got {
		text += fmt.Sprint(g.Verdict, string(g.Earlier), " ")
	}
	if want := fmt.Sprint(model.Written, " ", model.Written, " ", model.Written, "1 ", model.Invalid, " ", model.Written, " ", model.Stale, " "); text != want {
		t.Errorf("answers %q, want %q", text, want)
	}
	if found := l.finds(b); len(found) != 1 {
		t.Errorf("a step without a result is not found: %v", found)
	}
}

// Steps go when their job has succeeded, begins anew, or is removed.
func TestStepsEndWithTheirJob(t *testing.T) {
	l := lead(t)
	job := l.job()
	a := l.grant(job, 0)
	l.stores(a, "charge", "A")
	count := func(what string) int64 {
		return storetest.QueryInt(t, l, `SELECT count(`+what+`) FROM steps WHERE workflow_id = $1`, job.Workflow)
	}
	f := ended(job, 0, model.EndFailed, false)
	storetest.MustFlush(t, l, l.reign, f)
	late := ended(job, 0, model.EndSucceeded, false) // a report that comes too late
	late.UsesSteps = true
	if _, _, err := l.Flush(t.Context(), l.reign, []model.Finish{late}); err != nil {
		t.Fatal(err)
	}
	if count("result") != 1 {
		t.Fatal("a failed job has lost its steps")
	}
	retry := func(fresh bool) int32 {
		t.Helper()
		if _, _, err := l.Retry(t.Context(), l.reign, job.Workflow, model.Retry{Fresh: fresh}, nil); err != nil {
			t.Fatal(err)
		}
		return int32(storetest.QueryInt(t, l, `SELECT turn FROM jobs WHERE workflow_id = $1`, job.Workflow))
	}
	turn := retry(false)
	if found := l.finds(l.grant(job, turn)); found["charge"] != "A" {
		t.Errorf("after a retry: %v", found)
	}
	storetest.MustFlush(t, l, l.reign, ended(job, turn, model.EndFailed, false))
	turn = retry(true)
	again := l.grant(job, turn)
	if found := l.finds(again); len(found) > 0 {
		t.Errorf("after a fresh retry: %v", found)
	}
	l.stores(again, "charge", "B")
	storetest.Exec(t, l, `INSERT INTO done_jobs (workflow_id, node, life) VALUES ($1, 1, 0)`, job.Workflow)
	f = ended(job, turn, model.EndSucceeded, false)
	f.UsesSteps = true
	storetest.MustFlush(t, l, l.reign, f)
	if count("*") != 1 || count("result") != 0 {
		t.Errorf("a job that succeeded has %d steps, %d with results", count("*"), count("result"))
	}
	if err := l.Delete(t.Context(), job.Workflow); err != nil {
		t.Fatal(err)
	}
	if n := count("*") + storetest.QueryInt(t, l, `SELECT count(*) FROM done_jobs`); n != 0 {
		t.Errorf("%d rows are left of a deleted job", n)
	}
}
