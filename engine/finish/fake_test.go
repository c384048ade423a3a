package finish

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// fakeFacts is a store whose answers are scripted: flush is called with the
// number of the call, from 0.
type fakeFacts struct {
	mu     sync.Mutex
	groups [][]model.Finish
	flush  func(call int, group []model.Finish) ([]model.Flushed, model.Effects, error)
	rows   map[uid.Job]*dispatch.Row
	reads  int
}

func (s *fakeFacts) Flush(_ context.Context, _ model.Reign, group []model.Finish) ([]model.Flushed, model.Effects, error) {
	s.mu.Lock()
	call := len(s.groups)
	s.groups = append(s.groups, group)
	s.mu.Unlock()
	if s.flush == nil {
		return make([]model.Flushed, len(group)), model.Effects{}, nil
	}
	return s.flush(call, group)
}

func (s *fakeFacts) Leases(_ context.Context, leases []fsm.Lease) ([]takeover.LeaseFact, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reads++
	facts := make([]takeover.LeaseFact, len(leases))
	for i, l := range leases {
		facts[i] = takeover.LeaseFact{Lease: l, Held: s.rows[l.Job] != nil, Row: s.rows[l.Job]}
	}
	return facts, nil
}

func (s *fakeFacts) Expired(context.Context, *pace.DueCursor, int) (due []takeover.ExpiredJob, next time.Time, err error) {
	return
}

func (s *fakeFacts) calls() [][]model.Finish {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.groups
}

// fakeKeeper admits every lease with an id below 1000.
type fakeKeeper struct {
	mu     sync.Mutex
	marks  int
	open   int
	done   []raftsched.Done
	fenced []uint64
}

func (k *fakeKeeper) Admit(_ uint64, named []raftsched.HeldLease) ([]raftsched.Admission, []fsm.Lease) {
	admissions, leases := make([]raftsched.Admission, len(named)), make([]fsm.Lease, len(named))
	for i, n := range named {
		switch {
		case n.ID == staleLease:
			admissions[i] = raftsched.Stale
		case n.ID > 1000:
			admissions[i] = raftsched.Unknown
		default:
			admissions[i], leases[i] = raftsched.Admitted, fsm.Lease{Job: n.Job, ID: n.ID, Turn: int32(n.ID)}
		}
	}
	return admissions, leases
}

func (k *fakeKeeper) Begin() raftsched.Mark {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.marks++
	k.open++
	return raftsched.Mark(k.marks)
}

func (k *fakeKeeper) End(raftsched.Mark) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.open--
}

func (k *fakeKeeper) Done(d raftsched.Done) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.open--
	k.done = append(k.done, d)
}

func (k *fakeKeeper) LeaseOf(uid.Job) (lease fsm.Lease, worker string, ok bool) { return }

func (k *fakeKeeper) HoldJob(context.Context, uid.Job) (release func(), leased []fsm.Lease, err error) {
	return func() {}, nil, nil
}

func (k *fakeKeeper) Fenced(epoch uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.fenced = append(k.fenced, epoch)
}

// ended counts the leases that were told to be over.
func (k *fakeKeeper) ended() int {
	k.mu.Lock()
	defer k.mu.Unlock()
	n := 0
	for _, d := range k.done {
		n += len(d.Ended)
	}
	return n
}

const staleLease = 999

func jobID(n int) uid.Job {
	return uid.Job{Workflow: uid.Workflow{0: byte(n >> 8), 15: byte(n)}, Node: 1}
}

// testCompleter runs one flusher over fakes that know the rows of jobs 0 to 99.
func testCompleter(t *testing.T, flush func(int, []model.Finish) ([]model.Flushed, model.Effects, error)) (*Completer, *fakeFacts, *fakeKeeper) {
	t.Helper()
	facts := &fakeFacts{flush: flush, rows: make(map[uid.Job]*dispatch.Row)}
	for n := range 100 {
		facts.rows[jobID(n)] = &dispatch.Row{Job: jobID(n), MaxAttempts: 10, Batch: -1}
	}
	keeper := &fakeKeeper{}
	c := newTestCompleter(facts)
	c.Start(keeper, 1)
	t.Cleanup(func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel()
		c.Stop(ctx)
		keeper.mu.Lock()
		defer keeper.mu.Unlock()
		if keeper.open != 0 {
			t.Errorf("%d marks were never ended", keeper.open)
		}
	})
	return c, facts, keeper
}

func newTestCompleter(facts Store) *Completer {
	return New(Config{
		Store: facts, Logger: slog.New(slog.DiscardHandler),
		Reign: func() (model.Reign, bool) { return model.Reign{Epoch: 7}, true },
		Now:   func() int64 { return 0 }, WorkerName: func(uint64) string { return "w" },
		ExplainFullResources: func(dispatch.LanePriority) string { return "" },
		FindDoneInTx:         func(context.Context, []uid.Job) (map[uid.Job][]byte, error) { return nil, nil },
		BlocksOthers:         func(context.Context, uid.Job) (bool, error) { return false, nil },
		ReportTimeout:        10 * time.Second,
		OnFlushed:            func([]model.Finish, []model.Flushed) {}, OnEffects: func(*model.Effects) {},
	})
}

const (
	succeeded = model.EndSucceeded
	failed    = model.EndFailed
)

func report(n int, lease uint64, ending model.Ending) model.Report {
	return model.Report{Job: jobID(n), Lease: lease, Ending: ending}
}

func statuses(results []model.Reported) string {
	text := ""
	for _, r := range results {
		text += map[model.Verdict]string{model.Written: "D", model.Stale: "S", model.Resend: "R", model.Invalid: "I"}[r.Verdict]
	}
	return text
}
