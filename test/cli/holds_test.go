package cli

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/thresholds"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestListsTellAHeldRunFromOneWithToleratedFailures(t *testing.T) {
	t.Parallel()
	for _, smallRunNodes := range []int32{1000, 1} { // the failures of a large run are found by another index
		url, api := startEngine(t, func(c *engine.Config) {
			thresholds.Override(c.Postgres, func(set *thresholds.Set) { set.SmallRunNodes = smallRunNodes })
		})
		s := figuresScene{newRepairSceneAt(t, url), api}
		works(t, s.worker)

		campaign := heddle.NewWorkflow("campaign")
		emails := campaign.Batch("emails", heddle.BatchOptions{Tolerance: heddle.Count(4)})
		emails.AddAll(slices.Values(s.parts(3)))
		emails.Add(s.namedPart("unlock", 9)).Cleanup() // it must succeed regardless
		campaign.Add(s.namedPart("last", 9)).HoldOnFailure()
		campaign.Batch("replies", heddle.BatchOptions{Open: true})
		tolerant, err := s.client.Submit(t.Context(), campaign)
		if err != nil {
			t.Fatal(err)
		}
		payroll := heddle.NewWorkflow("payroll")
		payroll.Add(s.namedPart("pay", 0)).After(payroll.Add(s.part.Job(partArgs{1})).HoldOnFailure())
		if err := s.client.PutSchedule(t.Context(), heddle.Schedule{Name: "monthly", Cron: "@yearly", Work: payroll}); err != nil {
			t.Fatal(err)
		}
		s.must("schedule trigger monthly")
		await.Until(t, "the campaign's jobs have failed", func() bool { return s.workflow(tolerant.ID()).GetJobs().GetFailed() == 5 })
		s.until("list --by workflow", "on hold")

		listed := responseTo(t, api.List, &heddlev1.ListRequest{}).GetWorkflows()
		held := listed[0].GetId()
		for _, w := range append(listed, s.workflow(held), s.workflow(tolerant.ID())) {
			wantTolerated := map[string]int64{"campaign": 3}[w.GetName()]
			if w.GetOnHold() != (w.GetId() == held) || w.GetCurrent().GetTolerated() != wantTolerated {
				t.Errorf("%s: on hold: %v, with %d tolerated failures", w.GetName(), w.GetOnHold(), w.GetCurrent().GetTolerated())
			}
		}
		for _, job := range responseTo(t, api.Jobs.List, &heddlev1.JobServiceListRequest{Filter: &heddlev1.JobFilter{WorkflowId: new(tolerant.ID())}}).GetJobs() {
			if job.GetTolerated() != (job.GetName() != "unlock" && job.GetName() != "last") {
				t.Errorf("%s is tolerated: %v", job.GetName(), job.GetTolerated())
			}
		}
		for _, line := range []string{"show " + held, "schedule list", "schedule runs monthly"} {
			s.wantShown(line, "on hold")
		}
		s.wantShown("explain "+held, `until "part" (node 2) which failed`)
		s.must("give-up " + held + "/2")
		if w := s.workflow(held); w.GetOnHold() {
			t.Errorf("the run is still on hold: %v", w)
		}
	}
}

// newUnsimulatedScene has an engine for which every run is too large to simulate in a dry run.
func newUnsimulatedScene(t *testing.T) figuresScene {
	url, api := startEngine(t, func(c *engine.Config) {
		thresholds.Override(c.Postgres, func(set *thresholds.Set) { set.Reads.SimulatedNodes = 1 })
	})
	return figuresScene{newRepairSceneAt(t, url), api}
}

func TestAPlanCountsHeldAndStoppedJobsAtEverySize(t *testing.T) {
	t.Parallel()
	for prefix, s := range map[string]figuresScene{"will run: ": newFiguresScene(t), "will run: up to ": newUnsimulatedScene(t)} {
		works(t, s.worker)
		wf := heddle.NewWorkflow("etl")
		files := wf.Batch("files", heddle.BatchOptions{FailFast: true, Concurrency: 1})
		files.Add(s.namedPart("bad", 1))
		for _, name := range []string{"a", "b", "c"} {
			files.Add(s.namedPart(name, 0))
		}
		wf.Add(s.namedPart("publish", 0)).After(files)
		s.want(s.line("retry --recommended --dry-run "+s.runToEnd(wf)), exitDone, prefix+"5 jobs")

		wf = heddle.NewWorkflow("stages")
		first, second := wf.Batch("first"), wf.Batch("second")
		first.HoldOnFailure()
		first.AddAll(slices.Values(s.parts(2)))
		second.After(first)
		for _, name := range []string{"a", "b", "c"} {
			second.Add(s.namedPart(name, 0))
		}
		run, err := s.client.Submit(t.Context(), wf)
		if err != nil {
			t.Fatal(err)
		}
		await.Until(t, "the run is on hold", func() bool { return s.workflow(run.ID()).GetOnHold() })
		s.want(s.line("retry --dry-run "+run.ID()+"/first"), exitDone, prefix+"5 jobs")
		s.want(s.line("retry --dry-run "+run.ID()+"/first/part1"), exitDone, "will run: 1 job")
		bySearch := "will run: 5 jobs"
		if strings.Contains(prefix, "up to") {
			bySearch = "will run: 2 jobs, plus any dependent work, including the jobs that are on hold or stopped"
		}
		s.want(s.line("retry --dry-run workflow:"+run.ID()), exitDone, bySearch)
	}
}

func TestALargePlanIsAnUpperBoundIfItLeavesOtherFailures(t *testing.T) {
	t.Parallel()
	s := newUnsimulatedScene(t)
	works(t, s.worker)
	wf := heddle.NewWorkflow("etl")
	files := wf.Batch("files")
	files.AddAll(slices.Values(s.parts(2)))
	notices := wf.Batch("notices", heddle.BatchOptions{Tolerance: heddle.Count(1)})
	notices.Add(s.namedPart("notice", 9))
	wf.Add(s.namedPart("publish", 0)).After(files)
	id := s.runToEnd(wf)
	for line, want := range map[string]string{
		"retry " + id + "/files/part1":    "will run: up to 2 jobs",
		"retry " + id + "/files":          "will run: 3 jobs",
		"retry --recommended " + id:       "will run: 3 jobs",
		"retry " + id + "/notices/notice": "will run: 1 job",
	} {
		s.want(s.line(line+" --dry-run"), exitDone, want)
	}
}

func TestALargePlanIsAnUpperBoundIfItLeavesACancelledJob(t *testing.T) {
	t.Parallel()
	s := newUnsimulatedScene(t)
	works(t, s.worker)
	wf := heddle.NewWorkflow("etl")
	files := wf.Batch("files")
	files.Add(s.namedPart("bad", 1))
	files.Add(s.part.Job(partArgs{}, heddle.JobOptions{Name: "late", Delay: time.Hour}))
	wf.Add(s.namedPart("publish", 0)).After(files)
	run, err := s.client.Submit(t.Context(), wf)
	if err != nil {
		t.Fatal(err)
	}
	s.must("cancel --yes " + run.ID() + "/files/late")
	if _, err := run.Wait(t.Context()); err != nil {
		t.Fatal(err)
	}
	s.want(s.line("retry --dry-run "+run.ID()+"/files/bad"), exitDone, "will run: up to 2 jobs")
	s.want(s.line("retry --dry-run "+run.ID()+"/files"), exitDone, "will run: up to 2 jobs")
	s.want(s.line("retry --dry-run --include-omitted "+run.ID()+"/files"), exitDone, "will run: 3 jobs")
}

func TestAnUpperBoundIncludesTheAlertThatRepeats(t *testing.T) {
	t.Parallel()
	s := newUnsimulatedScene(t)
	works(t, s.worker)
	wf := heddle.NewWorkflow("etl")
	files := wf.Batch("files")
	files.Add(s.namedPart("good", 0))
	files.Add(s.namedPart("bad", 1))
	wf.Add(s.namedPart("publish", 0)).After(files)
	wf.Add(s.namedPart("alert", 0)).After(files.On(heddle.Failed))
	s.want(s.line("rerun --dry-run "+s.runToEnd(wf)+"/files/good"), exitDone, "will run: up to 3 jobs")
}

func TestExplainNamesATrial(t *testing.T) {
	t.Parallel()
	s := newStoppingScene(t)
	wf := heddle.NewWorkflow("etl")
	files := []string{"a", "b", "c"}
	for _, file := range files {
		wf.Add(s.namedPart("publish-"+file, 0)).After(wf.Add(s.manual.Job("bad", heddle.JobOptions{Name: file})))
	}
	s.submit(wf)
	for range files {
		s.next("bad") <- errManual
	}
	s.wantOutcome(heddle.Failed)

	op := s.startRetry(heddle.JobFilter{WorkflowID: s.run.ID()}, heddle.RetryJobsOptions{TryFirst: 2})
	slow := s.next("bad")
	s.next("bad") <- nil
	await.Until(t, "the continuation of the succeeded job is explained", func() bool {
		return slices.ContainsFunc(files, func(file string) bool {
			return strings.Contains(s.line("explain "+s.run.ID()+"/publish-"+file).out, `waiting for the trial of a bulk retry, which includes "`+file)
		})
	})
	s.check(s.run.Cancel(t.Context()))
	s.want(s.line("explain "+s.run.ID()), exitDone, "cannot finish until a bulk retry has tried its first jobs", op.ID())
	slow <- nil
}

func TestExplainNamesTheChunksOfALargeChange(t *testing.T) {
	t.Parallel()
	var dsn string
	url, _ := startEngine(t, func(c *engine.Config) {
		dsn = c.Postgres
		thresholds.Override(dsn, func(set *thresholds.Set) { set.Writes = thresholds.TinyWrites })
	})
	s := &stoppingScene{repairScene: newRepairSceneAt(t, url)}
	wf := heddle.NewWorkflow("campaign")
	wf.Batch("emails").AddAll(slices.Values(s.parts(20)))
	wf.Add(s.namedPart("report", 0))
	s.submit(wf)
	const define = `CREATE OR REPLACE FUNCTION stall() RETURNS trigger LANGUAGE plpgsql AS `
	pgtest.Exec(t, dsn, define+`$$ BEGIN RAISE 'stalled by the test'; END $$`)
	pgtest.Exec(t, dsn, `CREATE TRIGGER stall BEFORE UPDATE OF cursor ON heddle.cascades FOR EACH ROW EXECUTE FUNCTION stall()`)
	s.check(s.run.Cancel(t.Context(), "emails"))
	s.want(s.line("explain "+s.run.ID()+"/report"), exitDone, "applying a large change to the run in chunks")
	pgtest.Exec(t, dsn, define+`$$ BEGIN RETURN NEW; END $$`)
}
