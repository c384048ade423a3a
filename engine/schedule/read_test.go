package schedule

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

func (l *leader) get(name string) *heddlev1.ScheduleView {
	l.t.Helper()
	v, err := l.Get(l.ctx, l.now, name)
	if err != nil {
		l.t.Fatal(err)
	}
	return v
}

// Each time says how its run is doing, be it a job or a workflow. A run that was
// joined counts; one that stood in the way does not.
func TestHowRunsEnded(t *testing.T) {
	l := lead(t)
	flow := &heddlev1.Submission{Unique: "one", Work: &heddlev1.Submission_Graph{Graph: &heddlev1.Graph{Nodes: []*heddlev1.NodeSpec{
		{Name: "a", Node: &heddlev1.NodeSpec_Job{Job: &heddlev1.JobSpec{Kind: "task"}}},
		{Name: "b", Node: &heddlev1.NodeSpec_Job{Job: &heddlev1.JobSpec{Kind: "task"}}},
	}}}}
	l.put(&heddlev1.Schedule{Name: "job", Cron: "0 * * * *"})
	l.put(&heddlev1.Schedule{Name: "workflow", Cron: "0 * * * *", Work: flow, Overlap: heddlev1.Overlap_OVERLAP_ALLOW})
	l.at(clock(1, 0))
	l.endAll()
	l.at(clock(2, 0))
	l.at(clock(3, 0))
	want := func(name string, states ...heddlev1.State) {
		t.Helper()
		runs, err := l.Runs(l.ctx, &heddlev1.ScheduleServiceRunsRequest{Name: name, PageSize: 500})
		if err != nil {
			t.Fatal(err)
		}
		for _, fires := range [][]*heddlev1.Fire{runs.GetFires(), l.get(name).GetFires()} {
			if len(fires) != len(states) {
				t.Fatalf("%s: %v", name, fires)
			}
			for i, f := range fires {
				if f.GetState() != states[i] {
					t.Errorf("%s: the run of %v is %v, want %v", name, f, f.GetState(), states[i])
				}
			}
		}
	}
	const none, running, cancelled = heddlev1.State_STATE_UNSPECIFIED, heddlev1.State_STATE_RUNNING, heddlev1.State_STATE_CANCELLED
	want("job", none, running, cancelled)
	want("workflow", running, running, cancelled)
	if on := l.get("workflow").GetRunning(); len(on) != 1 {
		t.Errorf("running: %v", on)
	}
	dsn := l.pg.Main.Config().ConnString()
	pgtest.Exec(t, dsn, "UPDATE heddle.finished_jobs SET outcome = 2")
	pgtest.Exec(t, dsn, "UPDATE heddle.workflows SET outcome = 1 WHERE state = 2")
	want("job", none, running, heddlev1.State_STATE_FAILED)
	want("workflow", running, running, heddlev1.State_STATE_SUCCEEDED)
	pgtest.Exec(t, dsn, "DELETE FROM heddle.finished_jobs")
	pgtest.Exec(t, dsn, "DELETE FROM heddle.workflows WHERE state = 2")
	want("job", none, running, none)
	want("workflow", running, running, none)
}

// A schedule knows who has paused it, and why, until it is resumed.
func TestWhoPaused(t *testing.T) {
	l := lead(t)
	l.put(&heddlev1.Schedule{Name: "s", Cron: "0 * * * *"})
	l.now = clock(0, 30)
	ada, bob := access.With(l.ctx, access.Caller{Name: "ada"}), access.With(l.ctx, access.Caller{Name: "bob"})
	l.must(l.Pause(ada, l.reign, l.now, "s", "until the audit is over"))
	l.must(l.Pause(bob, l.reign, l.now.Add(time.Minute), "s", "too late"))
	if v := l.get("s"); v.GetPausedBy() != "ada" || v.GetPauseNote() != "until the audit is over" || !v.GetPausedAt().AsTime().Equal(l.now) {
		t.Errorf("paused by %q at %v: %q", v.GetPausedBy(), v.GetPausedAt().AsTime(), v.GetPauseNote())
	}
	l.must(l.Resume(l.ctx, l.reign, l.now, "s", false))
	if v := l.get("s"); v.GetPausedBy()+v.GetPauseNote() != "" || v.GetPausedAt() != nil {
		t.Errorf("after it was resumed: %v", v)
	}
}

// A change that names a version is refused once somebody has made another one.
func TestVersions(t *testing.T) {
	l := lead(t)
	put := func(cron, version string) error {
		l.now = l.now.Add(time.Second)
		_, _, err := l.Put(l.ctx, l.reign, l.now, &heddlev1.ScheduleServicePutRequest{
			Schedule: &heddlev1.Schedule{Name: "s", Cron: cron, Work: task()}, Overwrite: true, Version: version,
		})
		return err
	}
	check := func(err, want error, says string) {
		t.Helper()
		if !errors.Is(err, want) || err != nil && !strings.Contains(err.Error(), says) {
			t.Errorf("%v, want %v and %q", err, want, says)
		}
	}
	check(put("@daily", "abc"), model.ErrNotFound, `"s"`)
	check(put("@daily", "new"), nil, "")
	check(put("@daily", "new"), nil, "") // the answer to the first one was lost
	check(put("@weekly", "new"), model.ErrAlreadyExists, "choose another name")
	first := l.get("s").GetVersion()
	l.must(l.Pause(l.ctx, l.reign, l.now, "s", ""))
	check(put("@weekly", first), nil, "")
	check(put("@weekly", first), nil, "")
	check(put("@monthly", first), model.ErrChanged, "read it again")
	check(put("@monthly", l.get("s").GetVersion()), nil, "")
	check(put("@yearly", ""), nil, "")
}
