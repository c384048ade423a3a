package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/schedule/recur"
	"github.com/heddle-io/heddle/internal/test/rounds"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// Leaders are killed (-9) at random while many schedules are due every second: each
// time has one fate, and each run belongs to one time. "make soak" does it for ten
// minutes.
func TestSchedulesWhileLeadersDie(t *testing.T) {
	lasting, many := time.Minute, 200
	if *minutes > 0 {
		lasting = time.Duration(*minutes * float64(time.Minute))
	} else {
		rounds.Long(t)
	}
	w := newWorld(t, func(s *Setup) { s.Pause = time.Second })
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: w.Cluster.URLs()})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	task := rig.TaskKind(nil)
	overlaps := []heddle.Overlap{heddle.OverlapAllow, heddle.OverlapSkip, heddle.OverlapQueue}
	all := make([]heddle.Schedule, many)
	for i := range all {
		all[i] = heddle.Schedule{Name: fmt.Sprintf("s%03d", i), Cron: "* * * * * *", Overlap: overlaps[i%len(overlaps)], Work: task.Job(rig.Task{Busy: i % 30})}
	}
	if err := c.ApplySchedules(t.Context(), "chaos", all); err != nil {
		t.Fatal(err)
	}
	killed := w.killLeaders(t, lasting)
	for _, s := range all {
		if err := c.PauseSchedule(t.Context(), s.Name); err != nil {
			t.Fatal(err)
		}
	}
	w.checkFates(t, many, killed)
	if v := w.judge(t, 2*time.Minute); v.Losses != 0 {
		t.Errorf("%d attempts were charged", v.Losses)
	}
}

// killLeaders kills and revives one leader after the other for a while, and returns how many.
func (w *World) killLeaders(t *testing.T, lasting time.Duration) int {
	t.Helper()
	r := rand.New(rand.NewPCG(*seed, 14))
	killed := 0
	for end := time.Now().Add(lasting); time.Now().Before(end); killed++ {
		if err := pause(t.Context(), time.Duration(1000+r.IntN(3000))*time.Millisecond); err != nil {
			t.Fatal(err)
		}
		n, err := w.Cluster.AwaitLeader(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		w.killNode(n)
		if err := w.revive(n); err != nil {
			t.Fatal(err)
		}
		if err := w.Cluster.AwaitMember(t.Context(), n); err != nil {
			t.Fatal(err)
		}
	}
	return killed
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// checkFates compares what became of the times with the clock.
func (w *World) checkFates(t *testing.T, many, killed int) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), w.Postgres.Direct())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(context.WithoutCancel(t.Context()))
	type schedule struct {
		Name    string
		Created time.Time
		Decided time.Time
		Spec    []byte
		Fires   int64 // times that have a fate
		Runs    int64 // that exist, each of one time
		Started int64
	}
	rows, err := conn.Query(t.Context(), `
SELECT s.name, s.created_at, s.decided_to, s.spec, sum(f.times),
       count(DISTINCT f.run) FILTER (WHERE f.fate = 1 AND (EXISTS (SELECT FROM heddle.jobs j WHERE j.workflow_id = f.run) OR EXISTS (SELECT FROM heddle.finished_jobs j WHERE j.workflow_id = f.run))),
       count(*) FILTER (WHERE f.fate = 1)
  FROM heddle.schedules s JOIN heddle.schedule_fires f ON f.schedule = s.id GROUP BY s.id`)
	if err != nil {
		t.Fatal(err)
	}
	found, err := pgx.CollectRows(rows, pgx.RowToStructByPos[schedule])
	if err != nil {
		t.Fatal(err)
	}
	started := int64(0)
	for _, s := range found {
		var msg heddlev1.Schedule
		if err := proto.Unmarshal(s.Spec, &msg); err != nil {
			t.Fatal(err)
		}
		rules, err := recur.New(&msg, s.Created)
		if err != nil {
			t.Fatal(err)
		}
		if want := int64(rules.Count(s.Created, s.Decided)); s.Fires != want {
			t.Errorf("%s: %d of %d times have a fate", s.Name, s.Fires, want)
		}
		if s.Runs != s.Started {
			t.Errorf("%s: %d times have started, and %d runs exist", s.Name, s.Started, s.Runs)
		}
		started += s.Started
	}
	var strangers int64
	if err := conn.QueryRow(t.Context(), `
SELECT count(*) FROM (SELECT workflow_id, opts FROM heddle.jobs UNION ALL SELECT workflow_id, opts FROM heddle.finished_jobs) j
 WHERE position('heddle-fire-time' IN encode(j.opts, 'escape')) > 0 AND NOT EXISTS (SELECT FROM heddle.schedule_fires f WHERE f.run = j.workflow_id AND f.fate = 1)`).Scan(&strangers); err != nil {
		t.Fatal(err)
	}
	if strangers > 0 {
		t.Errorf("%d runs belong to no time", strangers)
	}
	t.Logf("%d schedules, %d leaders killed, %d runs started", len(found), killed, started)
	if len(found) != many || killed == 0 || started == 0 {
		t.Error("too little has happened")
	}
}
