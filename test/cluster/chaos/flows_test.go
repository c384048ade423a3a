package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/oracle"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// Flows with children, steps, messages, a race and Undo go through leaders and workers that are killed (-9).
// So do flows that detach, tell and await others, and take turns at locks.
func TestFlowsWhileLeadersAndWorkersDie(t *testing.T) {
	rounds.Long(t)
	w := newWorld(t, func(s *Setup) { s.Pause = time.Second })
	shop := w.openShop(t, 6)
	stopCrews := w.startCrews(t, 6)
	r := rand.New(rand.NewPCG(*seed, 30))
	for end := time.Now().Add(max(12*time.Second, time.Duration(*minutes*float64(time.Minute)))); time.Now().Before(end); {
		w.killWorker(w.worker(r))
		if _, err := w.Hire(); err != nil {
			t.Fatal(err)
		}
		w.killLeaders(t, time.Second)
	}
	shop.close()
	stopCrews()
	w.judge(t, 2*time.Minute)
	if shop.audit(t) == 0 || w.auditCrews(t) == 0 {
		t.Error("no flow has run")
	}
}

// shop starts flows of the kind rig.Sale, posts to them, and cancels some.
type shop struct {
	w     *World
	close func()

	mu sync.Mutex
	// notes has, for each run, how many of the notes 0, 1, 2, ... were acknowledged.
	notes map[string]int
}

func (w *World) openShop(t *testing.T, customers int) *shop {
	t.Helper()
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: w.Cluster.URLs(), RetryFor: 3 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	open, stop := context.WithCancel(t.Context())
	var all sync.WaitGroup
	s := &shop{w: w, notes: map[string]int{}, close: sync.OnceFunc(func() { stop(); all.Wait(); c.Close() })}
	t.Cleanup(s.close)
	for n := range customers {
		r := rand.New(rand.NewPCG(*seed, uint64(100+n)))
		all.Go(func() {
			for pause(open, cmp.Or(w.FlowPause, 100*time.Millisecond)) == nil {
				s.sell(t.Context(), c, r)
			}
		})
	}
	return s
}

// sell may fail at any point: only what was acknowledged is promised.
func (s *shop) sell(ctx context.Context, c *heddle.Client, r *rand.Rand) {
	run, err := c.Submit(ctx, rig.Sale.Job(time.Duration(r.IntN(800))*time.Millisecond))
	if err != nil {
		return
	}
	acknowledged := 0
	for most := r.IntN(6); acknowledged < most && rig.Notes.Post(ctx, run, acknowledged) == nil; {
		acknowledged++
	}
	s.mu.Lock()
	s.notes[run.ID()] = acknowledged
	s.mu.Unlock()
	switch r.IntN(3) {
	case 0:
		_ = rig.Withdraw.Post(ctx, run, heddle.None{})
	case 1:
		if pause(ctx, time.Duration(r.IntN(400))*time.Millisecond) == nil {
			_ = run.Cancel(ctx)
		}
	}
}

const readSale = `
SELECT (SELECT outcome FROM heddle.finished_jobs WHERE workflow_id = $1 AND node = 1),
       count(*) FILTER (WHERE name = 'pay' AND outcome = 1), count(*) FILTER (WHERE name = 'ship' AND outcome = 1), count(*) FILTER (WHERE name = 'refund'),
       count(*) - count(DISTINCT name),
       ARRAY(SELECT convert_from(body, 'UTF8')::int4 FROM heddle.messages WHERE workflow_id = $1 AND signal = 'note' AND taken_by IS NOT NULL ORDER BY taken_by),
       ARRAY(SELECT convert_from(body, 'UTF8')::int4 FROM heddle.messages WHERE workflow_id = $1 AND signal = 'note' AND taken_by IS NULL ORDER BY number),
       coalesce((SELECT published FROM heddle.flows WHERE workflow_id = $1), 'null')
  FROM heddle.finished_jobs WHERE workflow_id = $1 AND node > 1`

// audit checks all sales once they have ended, and returns their number.
func (s *shop) audit(t *testing.T) int {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), s.w.Postgres.Direct())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	shipments, refunds := 0, 0
	for run, acknowledged := range s.notes {
		var outcome int16
		var payments, shipped, refunded, twice int
		var received, unread, seen []int
		var published []byte
		if err := conn.QueryRow(t.Context(), readSale, run).Scan(&outcome, &payments, &shipped, &refunded, &twice, &received, &unread, &published); err != nil {
			t.Fatalf("sale %s: %v", run, err)
		}
		if twice > 0 || payments != shipped+refunded || heddle.Outcome(outcome) == heddle.Succeeded && shipped != 1 {
			t.Errorf("sale %s has %v with %d payments, %d shipments and %d refunds; %d children exist twice", run, heddle.Outcome(outcome), payments, shipped, refunded, twice)
		}
		if err := json.Unmarshal(published, &seen); err != nil || !slices.Equal(seen, received) {
			t.Errorf("sale %s has received the notes %v, but its function has seen %s", run, received, published)
		}
		// One more may have been stored without an answer.
		if all := slices.Concat(received, unread); len(all) < acknowledged || !slices.Equal(all, []int{0, 1, 2, 3, 4, 5}[:min(len(all), acknowledged+1)]) {
			t.Errorf("sale %s has received the notes %v and left %v unread; %d were acknowledged", run, received, unread, acknowledged)
		}
		shipments, refunds = shipments+shipped, refunds+refunded
	}
	s.auditSteps(t)
	t.Logf("%d sales: %d shipped, %d refunded", len(s.notes), shipments, refunds)
	return len(s.notes)
}

// auditSteps checks that no stored step has run again. A step is stored before the next one begins, so
// it must not begin under a later lease than that one.
func (s *shop) auditSteps(t *testing.T) {
	t.Helper()
	logs, err := oracle.Logs(s.w.Logs())
	if err != nil {
		t.Fatal(err)
	}
	begun := map[oracle.Job][]oracle.Event{}
	err = oracle.Merge(logs, func(e *oracle.Event) error {
		if e.What != oracle.Stepped {
			return nil
		}
		for _, other := range begun[e.Job()] {
			if e.Attempt < other.Attempt && e.Lease > other.Lease || e.Attempt > other.Attempt && e.Lease < other.Lease || e.Attempt == other.Attempt && e.Lease == other.Lease {
				t.Errorf("flow %s has run step %d under lease %d, and step %d under lease %d", e.Job(), other.Attempt, other.Lease, e.Attempt, e.Lease)
			}
		}
		begun[e.Job()] = append(begun[e.Job()], *e)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}
