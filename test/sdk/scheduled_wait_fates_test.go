package sdk

import (
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// periodScene has a yearly import with a unique key, which was last triggered two years ago.
type periodScene struct {
	*scene
	newYear time.Time // the import's latest time
	old     *heddle.Run
}

// beginImports puts the schedule. No worker runs yet, so the old run still holds the key.
func beginImports(host *scene, schedule heddle.Schedule) *periodScene {
	s := &periodScene{scene: host, newYear: time.Date(time.Now().UTC().Year(), 1, 1, 0, 0, 0, 0, time.UTC)}
	schedule.Name = s.name
	schedule.Cron = "@yearly"
	schedule.Work = s.job.Job("import", heddle.JobOptions{Unique: s.name})
	s.ok(s.c.PutSchedule(s.ctx, schedule))
	s.old = must(s.c.TriggerSchedule(s.ctx, s.name))
	s.until("the first look at the schedule", func() bool {
		return s.count(`SELECT count(*) FROM schedules WHERE name = $1 AND due_at > now()`, s.name) == 1
	})
	must(s.db.Exec(s.ctx, `UPDATE schedule_fires SET fire_at = fire_at - interval '2 years' WHERE run = $1`, s.old.ID()))
	must(s.db.Exec(s.ctx, `UPDATE schedules SET created_at = $2, changed_at = $2, decided_to = $3 WHERE name = $1`,
		s.name, s.newYear.AddDate(-3, 0, 0), s.newYear.Add(-time.Second)))
	return s
}

func (s *periodScene) oldRunEnds() {
	s.serveJobs()
	s.ends(s.old, heddle.Succeeded)
}

// timeGets lets the engine decide about a time, and checks its fate. It returns the run that the fate names.
func (s *periodScene) timeGets(at time.Time, fate heddlev1.Fate) (run string) {
	s.ok(s.c.PauseSchedule(s.ctx, s.name)) // that decides all times up to now
	s.ok(s.c.ResumeSchedule(s.ctx, s.name))
	s.until("the fate "+fate.String(), func() bool {
		return s.db.QueryRow(s.ctx, `SELECT coalesce(f.run::text, '') FROM schedule_fires f JOIN schedules s ON s.id = f.schedule
			WHERE s.name = $1 AND f.fire_at = $2 AND f.fate = $3`, s.name, at, int16(fate)).Scan(&run) == nil
	})
	return run
}

func (s *periodScene) backfill(at time.Time) {
	must(s.c.Backfill(s.ctx, s.name, at.Add(-time.Second), at.Add(time.Second), heddle.OverlapQueue, heddle.BackfillOptions{IncludeCovered: true}))
}

func (s *periodScene) startReport() *heddle.Run {
	report := workflowOfJobs(heddle.WorkflowOptions{}, heddle.EndedKey(s.name, asOther))
	s.ok(s.c.PutSchedule(s.ctx, heddle.Schedule{Name: s.name + "-report", Cron: "@yearly", Work: report}))
	return must(s.c.TriggerSchedule(s.ctx, s.name+"-report"))
}

func (s *periodScene) reportTakes(report *heddle.Run, run string) {
	s.waitEnds(report, heddle.Succeeded, "import")
	if s.count(`SELECT count(*) FROM run_waits WHERE workflow_id = $1 AND target = $2`, report.ID(), run) != 1 {
		s.t.Errorf("the report has not taken the run %s", run)
	}
}

// A scheduled wait follows the fate of the other schedule's latest time.
func TestScheduledWaitsFollowEveryFate(t *testing.T) {
	const lost = "its schedule started no run for"
	scenes := map[string]func(*scene){
		"FATE_UNSPECIFIED": func(host *scene) {
			s := beginImports(host, heddle.Schedule{})
			s.oldRunEnds()
			report := s.startReport()
			s.stillWaits(report, "other", "has not started the current occurrence")
			s.searchesPastGrace(report)
			s.reportTakes(report, s.timeGets(s.newYear, heddlev1.Fate_FATE_STARTED))
		},
		"FATE_STARTED": func(host *scene) { // a backfill then has the key last
			s := beginImports(host, heddle.Schedule{})
			s.oldRunEnds()
			current := s.timeGets(s.newYear, heddlev1.Fate_FATE_STARTED)
			lastYear := s.newYear.AddDate(-1, 0, 0)
			s.backfill(lastYear)
			s.timeGets(lastYear, heddlev1.Fate_FATE_STARTED)
			s.reportTakes(s.startReport(), current)
		},
		"FATE_JOINED": func(host *scene) {
			s := beginImports(host, heddle.Schedule{Overlap: heddle.OverlapAllow})
			s.timeGets(s.newYear, heddlev1.Fate_FATE_JOINED)
			s.oldRunEnds()
			s.reportTakes(s.startReport(), s.old.ID())
		},
		"FATE_WAITING": func(host *scene) {
			s := beginImports(host, heddle.Schedule{Overlap: heddle.OverlapQueue})
			s.timeGets(s.newYear, heddlev1.Fate_FATE_WAITING)
			report := s.startReport()
			s.stillWaits(report, "other", "has not started the current occurrence")
			s.oldRunEnds()
			s.reportTakes(report, s.timeGets(s.newYear, heddlev1.Fate_FATE_STARTED))
		},
		"FATE_SKIPPED": func(host *scene) {
			s := beginImports(host, heddle.Schedule{Overlap: heddle.OverlapSkip})
			s.timeGets(s.newYear, heddlev1.Fate_FATE_SKIPPED)
			report := s.startReport()
			s.waitEnds(report, heddle.Failed, lost)
			s.oldRunEnds()
			s.backfill(s.newYear)
			filled := s.timeGets(s.newYear, heddlev1.Fate_FATE_STARTED)
			s.retry(report, heddle.RetryOptions{})
			s.reportTakes(report, filled)
		},
		"FATE_MISSED": func(host *scene) {
			s := beginImports(host, heddle.Schedule{Missed: heddle.MissedSkip})
			s.oldRunEnds()
			s.timeGets(s.newYear, heddlev1.Fate_FATE_MISSED)
			s.waitEnds(s.startReport(), heddle.Failed, lost)
			s.waitEnds(s.submitWait(heddle.EndedKey(s.name, asOther)), heddle.Succeeded, "import") // this wait has no period
		},
		"FATE_FAILED": func(host *scene) {
			s := beginImports(host, heddle.Schedule{Missed: heddle.MissedSkip})
			s.timeGets(s.newYear, heddlev1.Fate_FATE_MISSED)
			must(s.db.Exec(s.ctx, `UPDATE schedule_fires SET fate = 6 WHERE fate = 5 AND schedule = (SELECT id FROM schedules WHERE name = $1)`, s.name))
			s.waitEnds(s.startReport(), heddle.Failed, lost)
		},
		"a schedule of another team": func(host *scene) {
			s := beginImports(host, heddle.Schedule{Overlap: heddle.OverlapSkip})
			s.timeGets(s.newYear, heddlev1.Fate_FATE_SKIPPED)
			report := s.startReport()
			s.waitEnds(report, heddle.Failed, lost)
			reach := must(proto.Marshal(&heddlev1.TargetReach{Caller: "team", Queues: []string{"team"}, SeesScope: true}))
			must(s.db.Exec(s.ctx, `UPDATE run_waits SET reach = $2 WHERE workflow_id = $1`, report.ID(), reach))
			s.retry(report, heddle.RetryOptions{})
			s.waitEnds(report, heddle.Failed, "team is not allowed to access")
		},
		"a pause": func(host *scene) {
			s := beginImports(host, heddle.Schedule{})
			s.oldRunEnds()
			must(s.db.Exec(s.ctx, `UPDATE schedules SET paused_at = decided_to, due_at = NULL WHERE name = $1`, s.name))
			report := s.startReport()
			s.skipGrace(report)
			s.waitEnds(report, heddle.Failed, "its schedule, which is now paused")
			triggered := must(s.c.TriggerSchedule(s.ctx, s.name))
			s.retry(report, heddle.RetryOptions{})
			s.reportTakes(report, triggered.ID())
		},
	}
	for fate := range heddlev1.Fate_value {
		if scenes[fate] == nil {
			t.Errorf("%s has no scene", fate)
		}
	}
	playScenes(t, scenes)
}

// searchesPastGrace makes the wait of a run believe that it has looked for its target for a minute, and checks that it goes on.
func (s *scene) searchesPastGrace(run *heddle.Run) {
	s.until("the wait to go on after its minute", func() bool {
		must(s.db.Exec(s.ctx, `UPDATE run_waits SET sought_since = now() - interval '61 s', due_at = now() WHERE workflow_id = $1 AND sought_since > now() - interval '60 s'`, run.ID()))
		return s.count(`SELECT count(*) FROM run_waits WHERE workflow_id = $1 AND open AND due_at > sought_since + interval '62 s'`, run.ID()) > 0
	})
}

func TestScheduledWaitsFollowFatesInSdktest(t *testing.T) {
	for overlap, want := range map[heddle.Overlap]heddle.Outcome{
		heddle.OverlapAllow: heddle.Succeeded, heddle.OverlapQueue: heddle.Succeeded, heddle.OverlapSkip: heddle.Failed,
	} {
		e := sdktest.New(t)
		load := heddle.NewFlowKind[heddle.None, heddle.None]("load")
		load.Do(e, func(f *heddle.Flow, _ heddle.None) error {
			f.Sleep("load", 25*time.Hour) // so its second time joins, waits or is skipped
			return nil
		})
		e.Advance(e.Now().Truncate(24 * time.Hour).Add(36 * time.Hour).Sub(e.Now()))
		reports := e.PutSchedule(heddle.Schedule{
			Name: "a report", Cron: "@daily", Overlap: heddle.OverlapAllow, Work: workflowOfJobs(heddle.WorkflowOptions{}, heddle.EndedKey("load", asOther)),
		})
		e.PutSchedule(heddle.Schedule{Name: "load", Cron: "@daily", Overlap: overlap, Work: load.Job(heddle.None{}, heddle.JobOptions{Unique: "load"})})
		e.Advance(38 * time.Hour)
		if overlap == heddle.OverlapQueue {
			e.Advance(25 * time.Hour)
		}
		if got := reports.Runs()[1].Outcome(""); got != want {
			t.Errorf("with the overlap %v, the second report has the outcome %v, want %v", overlap, got, want)
		}
	}
}
