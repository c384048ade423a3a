package sdk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// yearlyScene has a schedule of imports, and one of reports that wait for them. Each import returns its own time.
type yearlyScene struct {
	*scene
	load heddle.Kind[heddle.None, string]
}

// yearsAgo returns the start of a past year.
func yearsAgo(years int) time.Time {
	return time.Date(time.Now().UTC().Year()-years, 1, 1, 0, 0, 0, 0, time.UTC)
}

// beginYears puts both schedules, and backfills the imports from four years ago until one year ago. The import for failingTime fails.
func beginYears(host *scene, importCron string, failingTime time.Time) *yearlyScene {
	s := &yearlyScene{scene: host, load: heddle.NewKind[heddle.None, string](host.name + ".load")}
	s.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		s.load.Handle(w, func(ctx context.Context, _ heddle.None) (string, error) {
			at, _ := heddle.FireTime(ctx)
			if at.Equal(failingTime) {
				return "", heddle.NoRetry(errors.New("the file is damaged"))
			}
			return at.UTC().Format(time.DateOnly), nil
		})
	})
	s.putImports(importCron)
	s.ok(s.c.PutSchedule(s.ctx, heddle.Schedule{Name: s.name + "-report", Cron: "0 3 1 1 *", Work: workflowOfJobs(heddle.WorkflowOptions{}, heddle.EndedKey(s.name, asOther))}))
	s.backfill(s.name, yearsAgo(4), yearsAgo(1))
	return s
}

func (s *yearlyScene) putImports(cron string) {
	s.ok(s.c.PutSchedule(s.ctx, heddle.Schedule{Name: s.name, Cron: cron, Work: s.load.Job(heddle.None{}, heddle.JobOptions{Unique: s.name})}))
}

// backfill backfills a schedule, and waits until all of its runs have ended.
func (s *yearlyScene) backfill(name string, from, to time.Time) {
	must(s.c.Backfill(s.ctx, name, from, to, heddle.OverlapQueue))
	s.until("the backfill of "+name, func() bool {
		return s.count(`SELECT count(*) FROM schedule_fires f JOIN schedules s ON s.id = f.schedule
			WHERE s.name = $1 AND (f.fate = 2 OR NOT heddle_ended(f.run))`, name) == 0
	})
}

// wantReports backfills the reports from five years ago until one year ago, and checks which import each has read.
func (s *yearlyScene) wantReports(want ...string) {
	s.backfill(s.name+"-report", yearsAgo(5), yearsAgo(1))
	var got []string
	for years := 5; years > 1; years-- {
		var id string
		s.ok(s.db.QueryRow(s.ctx, `SELECT f.run::text FROM schedule_fires f JOIN schedules s ON s.id = f.schedule WHERE s.name = $1 AND f.fire_at = $2`,
			s.name+"-report", yearsAgo(years).Add(3*time.Hour)).Scan(&id))
		read, err := s.load.ResultOf(s.ctx, s.c.Run(id), "other")
		if err != nil {
			read = "failed"
		}
		got = append(got, read)
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("the reports have read %v, want %v", got, want)
	}
}

func TestABackfilledWaitTakesTheRunForItsOwnTime(t *testing.T) {
	date := func(years int, month time.Month) string {
		return fmt.Sprintf("%d-%02d-01", yearsAgo(years).Year(), month)
	}
	failingTime := yearsAgo(3)
	playScenes(t, map[string]func(*scene){
		"the next period does not stand in": func(host *scene) {
			beginYears(host, "@yearly", failingTime).wantReports("failed", date(4, time.January), "failed", date(2, time.January))
		},
		"a later time of the same period stands in": func(host *scene) {
			beginYears(host, "0 0 1 1,7 *", failingTime).wantReports("failed", date(4, time.January), date(3, time.July), date(2, time.January))
		},
		"the next period does not stand in after the schedule has moved": func(host *scene) {
			s := beginYears(host, "@yearly", failingTime)
			s.putImports("30 0 1 1 *")
			s.wantReports("failed", date(4, time.January), "failed", date(2, time.January))
		},
		"a trigger stands in": func(host *scene) {
			s := beginYears(host, "@yearly", failingTime)
			triggered := must(s.c.TriggerSchedule(s.ctx, s.name))
			s.ends(triggered, heddle.Succeeded)
			today := must(s.load.ResultOf(s.ctx, triggered, ""))
			s.wantReports(today, date(4, time.January), today, date(2, time.January))
		},
	})
}

func TestStopBackfill(t *testing.T) {
	playScenes(t, map[string]func(*scene){
		"in a pause": func(s *scene) {
			s.ok(s.c.PutSchedule(s.ctx, heddle.Schedule{Name: s.name, Cron: "@yearly", Work: s.job.Job("import")}))
			s.ok(s.c.PauseSchedule(s.ctx, s.name))
			started := must(s.c.Backfill(s.ctx, s.name, yearsAgo(4), yearsAgo(1), 0))
			if first, second := must(s.c.StopBackfill(s.ctx, s.name)), must(s.c.StopBackfill(s.ctx, s.name)); started != 3 || first != 3 || second != 0 {
				s.t.Errorf("of %d times, the first stop has removed %d, and the second %d", started, first, second)
			}
			if _, err := s.c.StopBackfill(s.ctx, s.name+"-unknown"); !errors.Is(err, heddle.ErrNotFound) {
				s.t.Errorf("the stop for an unknown schedule has returned %v", err)
			}
		},
	})
}

// The wait of each report is reached 30 hours late, when the next night's import has run too.
func TestALateWaitTakesTheRunForItsOwnTimeInSdktest(t *testing.T) {
	for cron, want := range map[string]string{"0 2 * * *": "[succeeded day 1 02:00 failed ]", "0 2,14 * * *": "[succeeded day 1 02:00 succeeded day 2 14:00]"} {
		e := sdktest.New(t)
		start := e.Now().Truncate(24 * time.Hour).Add(24 * time.Hour)
		e.Advance(start.Sub(e.Now()))
		load := heddle.NewKind[heddle.None, string]("load")
		load.Handle(e, func(ctx context.Context, _ heddle.None) (string, error) {
			at, _ := heddle.FireTime(ctx)
			if at.Equal(start.Add(26 * time.Hour)) {
				return "", heddle.NoRetry(errors.New("the file is damaged"))
			}
			return fmt.Sprintf("day %d %s", at.Sub(start)/(24*time.Hour)+1, at.UTC().Format("15:04")), nil
		})
		w := heddle.NewWorkflow("report")
		w.Add(heddle.EndedKey("load", asOther)).After(w.Sleep(30 * time.Hour))
		reports := e.PutSchedule(heddle.Schedule{Name: "report", Cron: "0 3 * * *", Overlap: heddle.OverlapAllow, Work: w})
		e.PutSchedule(heddle.Schedule{Name: "load", Cron: cron, Work: load.Job(heddle.None{}, heddle.JobOptions{Unique: "load"})})
		e.Advance(58 * time.Hour)
		var got []any
		for _, report := range reports.Runs()[:2] {
			var read string
			if report.Outcome("") == heddle.Succeeded {
				read = sdktest.Result(report, load, "other")
			}
			got = append(got, report.Outcome(""), read)
		}
		if fmt.Sprint(got) != want {
			t.Errorf("with imports at %q, the reports are %v, want %s", cron, got, want)
		}
	}
}
