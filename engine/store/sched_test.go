package store

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/test/storetest"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// lanesStore has n jobs in each of some lanes, due one second apart.
func lanesStore(t *testing.T, keys []string, n int) *opened {
	s := openStore(t)
	var subs []model.Submission
	base := time.Now().Add(-time.Hour)
	for _, key := range keys {
		for i := range n {
			sub := lone("k")
			sub.Nodes[0].Job.Key = key
			sub.Nodes[0].Job.RunAt = base.Add(time.Duration(n-i) * time.Second)
			subs = append(subs, sub)
		}
	}
	for _, out := range s.Submit(context.Background(), subs) {
		if out.Err != nil {
			t.Fatal(out.Err)
		}
	}
	return s
}

func ordered(rows []dispatch.Row) bool {
	return slices.IsSortedFunc(rows, func(a, b dispatch.Row) int {
		if a.RunAt != b.RunAt {
			return int(a.RunAt - b.RunAt)
		}
		return slices.Compare(a.Job.Workflow[:], b.Job.Workflow[:])
	})
}

func TestLoadByCursor(t *testing.T) {
	s := lanesStore(t, []string{"", "b", "é"}, 7)
	ctx := context.Background()
	lanes, err := s.Lanes(ctx, dispatch.LanePriority{}, true, 10)
	if err != nil || len(lanes) != 3 {
		t.Fatalf("lanes %v, %v", lanes, err)
	}
	if some, err := s.Lanes(ctx, lanes[0], false, 1); err != nil || len(some) != 1 || some[0] != lanes[1] {
		t.Errorf("behind the first: %v, %v", some, err)
	}
	var loads []dispatch.Load
	for _, lane := range lanes {
		loads = append(loads, dispatch.Load{Lane: lane, Limit: 4})
	}
	loads = append(loads, dispatch.Load{Lane: dispatch.LanePriority{Lane: dispatch.Lane{Route: 99}, Priority: 1}, Limit: 4})
	before, err := s.clock.Read(ctx)
	if err != nil {
		t.Fatal(err)
	}
	loaded, err := s.Load(ctx, loads)
	if err != nil {
		t.Fatal(err)
	}
	for i, l := range loaded {
		want := 4
		if i == 3 {
			want = 0
		}
		if len(l.Rows) != want || l.End != (i == 3) || l.Lane != loads[i].Lane || l.Now < before.UnixMicro() || !ordered(l.Rows) {
			t.Errorf("load %d: %+v", i, l)
		}
		if i == 3 {
			break
		}
		last := l.Rows[3]
		loads[i].After = dispatch.Cursor{RunAt: last.RunAt, Job: last.Job}
	}
	rest, err := s.Load(ctx, loads[:3])
	if err != nil {
		t.Fatal(err)
	}
	for i, l := range rest {
		if len(l.Rows) != 3 || !l.End || !ordered(append(loaded[i].Rows, l.Rows...)) {
			t.Errorf("rest %d: %+v", i, l)
		}
	}
}

func TestWalkGivesLanesAndWindows(t *testing.T) {
	var keys []string
	for i := range 9 {
		keys = append(keys, fmt.Sprintf("k%d", i))
	}
	s := lanesStore(t, keys, 8)
	ctx := context.Background()
	for _, c := range []struct{ perLane, limit int }{{3, 7}, {8, 5}, {20, 10}, {1, 1}, {100, 1000}} {
		var all []dispatch.Loaded
		var after dispatch.LanePriority
		for first := true; ; first = false {
			loaded, more, err := s.Walk(ctx, after, first, c.perLane, c.limit)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, loaded...)
			if !more {
				break
			}
			after = loaded[len(loaded)-1].Lane
		}
		if len(all) != len(keys) {
			t.Fatalf("%+v: %d lanes", c, len(all))
		}
		for i, l := range all {
			if l.Lane.Key != keys[i] || len(l.Rows) != min(c.perLane, 8) || !ordered(l.Rows) || l.Now == 0 {
				t.Errorf("%+v: lane %d: %+v", c, i, l)
			}
			if l.End && c.perLane < 8 || !l.End && c.perLane > 8 {
				t.Errorf("%+v: lane %d: end is %v", c, i, l.End)
			}
		}
	}
}

func TestLeases(t *testing.T) {
	s := openStore(t)
	reign := newReign(t, s)
	ctx := context.Background()
	held := submitOne(t, s, lone("a")).Ready[0]
	gone := submitOne(t, s, lone("b")).Ready[0]
	moved := submitOne(t, s, lone("c")).Ready[0]
	mustFlush(t, s, reign, finish(gone, model.EndSucceeded), again(moved, model.EndSnoozed))
	lease := func(row dispatch.Row, id uint64) fsm.Lease { return fsm.Lease{Job: row.Job, Turn: row.Turn, ID: id} }
	facts, err := s.Leases(ctx, []fsm.Lease{lease(gone, 1), lease(held, 2), lease(moved, 3)})
	if err != nil || len(facts) != 3 {
		t.Fatalf("%+v, %v", facts, err)
	}
	if facts[0].Held || facts[0].Row != nil || facts[0].Lease.ID != 1 {
		t.Errorf("an ended job: %+v", facts[0])
	}
	if !facts[1].Held || facts[1].Row == nil || facts[1].Row.Job != held.Job {
		t.Errorf("a held job: %+v", facts[1])
	}
	if facts[2].Held || facts[2].Row == nil || facts[2].Row.Turn != 1 {
		t.Errorf("a snoozed job: %+v", facts[2])
	}
}

func TestPayloadsInOrder(t *testing.T) {
	s := openStore(t)
	large := lone("a")
	large.Nodes[0].Job.Args = bytes.Repeat([]byte("a"), tables.PayloadThreshold+1)
	row := submitOne(t, s, large).Ready[0]
	small := submitOne(t, s, lone("b")).Ready[0]
	if !s.ArgsInPayloads(row.Flags) || s.ArgsInPayloads(small.Flags) || row.Args != nil {
		t.Errorf("flags %d and %d", row.Flags, small.Flags)
	}
	bodies, err := s.Payloads(context.Background(), []uid.Job{small.Job, row.Job})
	if err != nil || bodies[0] != nil || !bytes.Equal(bodies[1], large.Nodes[0].Job.Args) {
		t.Errorf("%d bodies, %v", len(bodies), err)
	}
}

func TestExpired(t *testing.T) {
	s := openStore(t)
	ctx := context.Background()
	wait, deadline, later := lone("a"), lone("b"), lone("c")
	wait.Nodes[0].Job.WaitTimeout = time.Hour
	deadline.Nodes[0].Job.Deadline = time.Hour
	later.Nodes[0].Job.WaitTimeout = 3 * time.Hour
	for _, sub := range []model.Submission{wait, deadline, later} {
		submitOne(t, s, sub)
	}
	if jobs, next, err := s.Expired(ctx, &pace.DueCursor{}, 10); err != nil || len(jobs) != 0 || !next.IsZero() {
		t.Fatalf("%v, next %s, %v", jobs, next, err)
	}
	exec(t, s, `UPDATE jobs SET expires_at = expires_at - interval '2 hours', deadline_at = deadline_at - interval '2 hours'`)
	exec(t, s, `UPDATE jobs SET expires_at = now() + interval '15 seconds' WHERE workflow_id = $1`, later.ID)
	jobs, next, err := s.Expired(ctx, &pace.DueCursor{}, 10)
	if err != nil || len(jobs) != 2 || next.IsZero() {
		t.Fatalf("%v, next %s, %v", jobs, next, err)
	}
	laneOf := func(sub model.Submission) dispatch.LanePriority {
		route := int32(queryInt(t, s, `SELECT id FROM routes WHERE kind = $1`, sub.Nodes[0].Job.Kind))
		return dispatch.LanePriority{Lane: dispatch.Lane{Route: route}, Priority: 2}
	}
	for i, want := range []takeover.ExpiredJob{
		{Job: uid.Job{Workflow: wait.ID, Node: 1}, Lane: laneOf(wait), Batch: -1},
		{Job: uid.Job{Workflow: deadline.ID, Node: 1}, Lane: laneOf(deadline), Batch: -1, Overdue: true},
	} {
		if jobs[i] != want {
			t.Errorf("expired %+v, want %+v", jobs[i], want)
		}
	}
}

// The jobs of a batch come by their nodes, however the rows lie in the table and wherever
// a window ends.
func TestWindowsWithinABatch(t *testing.T) {
	s := openStore(t)
	const jobs = 200
	nodes := []model.NewNode{storetest.Batch("all")}
	for range jobs {
		nodes = append(nodes, storetest.In(0, storetest.Job("k")))
	}
	rows := submitOne(t, s, storetest.GraphOf(nodes)).Ready
	// A new version of a row lies behind the others.
	storetest.Exec(t, s, `UPDATE jobs SET losses = 1 WHERE node % 3 = 0`)
	lane := dispatch.LanePriority{Lane: rows[0].Lane, Priority: rows[0].Priority}
	for _, limit := range []int{1, 7, 63, 64, 65, 128, jobs, jobs + 1} {
		var got []int32
		for after := (dispatch.Cursor{}); ; {
			loaded, err := s.Load(t.Context(), []dispatch.Load{{Lane: lane, After: after, Limit: limit}})
			if err != nil {
				t.Fatal(err)
			}
			for _, r := range loaded[0].Rows {
				got = append(got, r.Job.Node)
				after = dispatch.Cursor{RunAt: r.RunAt, Job: r.Job}
			}
			if len(loaded[0].Rows) > limit {
				t.Fatalf("%d rows, asked for %d", len(loaded[0].Rows), limit)
			}
			if loaded[0].End {
				break
			}
		}
		if len(got) != jobs || !slices.IsSorted(got) {
			t.Errorf("windows of %d: %v", limit, got)
		}
		walked, _, err := s.Walk(t.Context(), dispatch.LanePriority{}, true, limit, 1)
		if err != nil || !ordered(walked[0].Rows) || len(walked[0].Rows) != min(limit, jobs) || walked[0].Rows[0].Job.Node != got[0] ||
			!slices.IsSortedFunc(walked[0].Rows, func(a, b dispatch.Row) int { return int(a.Job.Node - b.Job.Node) }) {
			t.Errorf("walk of %d: %+v, %v", limit, walked, err)
		}
	}
}

func TestLoadEndsBehindItsHorizon(t *testing.T) {
	s := lanesStore(t, []string{"a"}, 5)
	exec(t, s, `UPDATE jobs j SET run_at = now() + interval '1 hour' * (SELECT count(*) FROM jobs i WHERE i.workflow_id > j.workflow_id)`)
	walked, _, err := s.Walk(t.Context(), dispatch.LanePriority{}, true, 9, 9)
	if err != nil {
		t.Fatal(err)
	}
	lane, all := walked[0].Lane, walked[0].Rows
	for _, c := range []struct {
		until       int64
		limit, want int
		end         bool
	}{
		{all[0].RunAt - 1, 9, 1, false},
		{all[1].RunAt, 9, 3, false},
		{all[3].RunAt, 2, 2, false},
		{all[4].RunAt, 9, 5, true},
	} {
		loaded, err := s.Load(t.Context(), []dispatch.Load{{Lane: lane, Limit: 9}, {Lane: lane, Limit: c.limit, Until: c.until}})
		if err != nil {
			t.Fatal(err)
		}
		isSameJob := func(a, b dispatch.Row) bool { return a.Job == b.Job }
		if got := loaded[1]; !slices.EqualFunc(got.Rows, all[:c.want], isSameJob) || got.End != c.end || len(loaded[0].Rows) != len(all) {
			t.Errorf("%+v: %d rows, end %v; %d rows without a horizon", c, len(got.Rows), got.End, len(loaded[0].Rows))
		}
	}
}
