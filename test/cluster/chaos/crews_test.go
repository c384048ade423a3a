package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// startCrews keeps this many flows of the kind rig.Crew under way, each with a run that follows it, until stop is called.
func (w *World) startCrews(t *testing.T, crews int) (stop func()) {
	t.Helper()
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: w.Cluster.URLs(), RetryFor: 3 * time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	open, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	for n := range crews {
		all.Go(func() {
			for pause(open, cmp.Or(w.FlowPause, 100*time.Millisecond)) == nil {
				// Each call may fail. The audit goes by what the database has.
				crew, err := c.Submit(t.Context(), rig.Crew.Job(1+n%2))
				if err != nil {
					continue
				}
				_, _ = c.SubmitAfter(t.Context(), rig.Debrief.Job(heddle.None{}), crew.ID())
				awaitCrew(open, crew)
			}
		})
	}
	stop = sync.OnceFunc(func() {
		cancel()
		all.Wait()
		c.Close()
	})
	t.Cleanup(stop)
	return stop
}

// awaitCrew returns when the next crew is due. A run of minutes does not wait for one that has lost a worker, or it would play only a few.
func awaitCrew(ctx context.Context, crew *heddle.Run) {
	if *minutes > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 3*time.Second)
		defer cancel()
	}
	_, _ = crew.Wait(ctx)
}

// crewFaults are queries that must count nothing once all work has ended.
var crewFaults = map[string]string{
	"crews, debriefs or flows of locks have not succeeded": `
SELECT count(*) FROM heddle.heddle_jobs
 WHERE (kind IN ('flow:crew', 'crew.debrief') OR kind LIKE 'flow:sdklock.%') AND state <> 'succeeded'`,
	"orders have arrived twice": `SELECT count(*) FROM heddle.messages WHERE signal = 'order' AND taken_by IS NULL`,
	"waits have ended before their runs, or in another way": `
SELECT count(*) FROM heddle.finished_jobs wait
  JOIN heddle.routes r ON r.id = wait.route AND r.kind = 'heddle.ended'
  JOIN heddle.finished_jobs target ON target.node = 1
   AND target.workflow_id::text = CASE WHEN r.kind = 'heddle.ended' THEN convert_from(wait.args, 'UTF8')::jsonb ->> 'id' END
 WHERE wait.outcome <> 4 AND (wait.finished_at < target.finished_at OR wait.outcome <> target.outcome)`,
}

const readShifts = `
SELECT f.published FROM heddle.heddle_jobs j JOIN heddle.flows f USING (workflow_id, node) WHERE j.kind = 'flow:crew.member'`

// auditCrews checks all crews, and returns their number. That all work has ended shows that no waiter was stranded, and
// that no place has outlived its holder.
func (w *World) auditCrews(t *testing.T) int {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), w.Postgres.Direct())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	count := func(query string) (n int) {
		if err := conn.QueryRow(t.Context(), query).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	for fault, query := range crewFaults {
		if n := count(query); n > 0 {
			t.Errorf("%d %s", n, fault)
		}
	}
	rows, _ := conn.Query(t.Context(), readShifts)
	shifts, err := pgx.CollectRows(rows, func(row pgx.CollectableRow) (shift rig.Shift, err error) {
		var published []byte
		if err := row.Scan(&published); err != nil {
			return shift, err
		}
		err = json.Unmarshal(published, &shift)
		return shift, err
	})
	if err != nil {
		t.Fatal(err)
	}
	crews := count(`SELECT count(*) FROM heddle.heddle_jobs WHERE kind = 'flow:crew'`)
	if len(shifts) != crews*rig.CrewSize {
		t.Errorf("%d crews have detached %d members", crews, len(shifts))
	}
	checkShifts(t, shifts)
	t.Logf("%d crews, %d turns at locks, %d waits for other runs", crews, len(shifts), count(`SELECT count(*) FROM heddle.heddle_jobs WHERE kind = 'heddle.ended'`))
	return crews
}

func checkShifts(t *testing.T, shifts []rig.Shift) {
	t.Helper()
	for _, shift := range shifts {
		if !slices.Equal(shift.Orders, []int{0, 1, 2}) || !shift.Ended.After(shift.Began) {
			t.Errorf("a member has not got its orders in order, or has not worked: %+v", shift)
		}
		holders := 0
		for _, other := range shifts {
			if other.Key == shift.Key && !other.Began.After(shift.Began) && other.Ended.After(shift.Began) {
				holders++
			}
		}
		if holders > shift.Places {
			t.Errorf("at %v, a lock with %d places had %d holders", shift.Began, shift.Places, holders)
		}
	}
}
