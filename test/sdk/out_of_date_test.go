package sdk

import (
	"context"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

// outOfDateScene builds graphs from parts that work, and parts that fail until the outage is over.
type outOfDateScene struct{ *partsScene }

func beginOutOfDate(host *scene) outOfDateScene { return outOfDateScene{beginParts(host, 1)} }

func (s outOfDateScene) working(name string) heddle.Job {
	return s.part.Job(1, heddle.JobOptions{Name: name})
}

func (s outOfDateScene) failing(name string) heddle.Job {
	return s.part.Job(2, heddle.JobOptions{Name: name})
}

// tolerantBatch adds a batch that succeeds although one of its two members fails.
func (s outOfDateScene) tolerantBatch(g *heddle.Group, name string) *heddle.Batch {
	batch := g.Batch(name, heddle.BatchOptions{Tolerance: heddle.Count(1)})
	batch.Add(s.working("good"))
	batch.Add(s.failing("bad"))
	return batch
}

// reportWith returns a job named "report" that has its own handler.
func (s outOfDateScene) reportWith(handler func(context.Context) error) heddle.Job {
	kind := heddle.NewKind[heddle.None, heddle.None](s.name + ".custom")
	s.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		kind.Do(w, func(ctx context.Context, _ heddle.None) error { return handler(ctx) })
	})
	return kind.Job(heddle.None{}, heddle.JobOptions{Name: "report"})
}

func (s outOfDateScene) runToEnd(work heddle.Work) *heddle.Run {
	run := s.submit(work)
	must(run.Wait(s.ctx))
	return run
}

// wantListed waits for a run to finish, and compares the paths that are out of date.
func (s outOfDateScene) wantListed(run *heddle.Run, want string) {
	s.t.Helper()
	must(run.Wait(s.ctx))
	status := must(run.Get(s.ctx))
	var paths []string
	for _, n := range status.OutOfDate {
		paths = append(paths, n.Path)
	}
	for _, c := range status.OutOfDateCalls {
		paths = append(paths, c.Path+" from "+c.FromCall)
	}
	if got := strings.Join(paths, ", "); got != want || status.MoreOutOfDate {
		s.t.Errorf("out of date: %q (more: %t), want %q", got, status.MoreOutOfDate, want)
	}
}

// retryWithForecast retries, and compares the paths that both the plan and the response warn about.
func (s outOfDateScene) retryWithForecast(request *heddlev1.RetryRequest, outOfDate, behind string) {
	s.t.Helper()
	planned := s.notesOfPlan(&heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_Retry{Retry: request}})
	response := must(s.rawAPI().Retry(s.ctx, connect.NewRequest(request))).Msg
	s.wantForecast(outOfDate, behind, planned, response.GetNotes())
}

func (s outOfDateScene) notesOfPlan(commands ...*heddlev1.PlannedCommand) []string {
	request := connect.NewRequest(&heddlev1.OperationServicePlanRequest{Commands: commands})
	return must(s.operationAPI().Plan(s.ctx, request)).Msg.GetPlans()[0].GetNotes()
}

// wantForecast compares the paths that each list of notes warns about.
func (s outOfDateScene) wantForecast(outOfDate, behind string, lists ...[]string) {
	s.t.Helper()
	for _, notes := range lists {
		for phrase, want := range map[string]string{"will be out of date: ": outOfDate, "may be wrong: ": behind} {
			found := regexp.MustCompile(phrase + `("[^"]*"(, )?)+`).FindString(strings.Join(notes, " "))
			if got := strings.ReplaceAll(strings.TrimPrefix(found, phrase), `"`, ""); got != want {
				s.t.Errorf("the notes are %q, want %q after %q", notes, want, phrase)
			}
		}
	}
}

func (s outOfDateScene) overview() *heddlev1.Overview {
	request := connect.NewRequest(&heddlev1.LiveServiceLookRequest{View: &heddlev1.View{Overview: true}})
	return must(api(s.scene, heddlev1connect.NewLiveServiceClient).Look(s.ctx, request)).Msg.GetSight().GetOverview()
}

func TestOutOfDateForecastMatchesStatus(t *testing.T) {
	// Each graph has the tolerant batch "parts", and is retried as a whole after the outage.
	type builder func(s outOfDateScene, g *heddle.Group, parts *heddle.Batch)
	report := func(s outOfDateScene, g *heddle.Group, parts *heddle.Batch) { g.Add(s.working("report")).After(parts) }
	failsAfterStep := func(s outOfDateScene, g *heddle.Group, parts *heddle.Batch) {
		g.Add(s.reportWith(func(ctx context.Context) error {
			_, err := heddle.Step(ctx, "sum", func(context.Context) (int, error) { return 1, nil })
			if s.limit.Load() == 1 {
				return heddle.NoRetry(errors.New("the server is down"))
			}
			return err
		})).After(parts)
	}
	regions := func(s outOfDateScene, g *heddle.Group, parts *heddle.Batch) {
		region := g.Batch("region")
		region.Add(s.working("subtotal")).After(parts)
		g.Add(s.working("total")).After(region, g.Add(s.failing("other")))
	}
	cases := map[string]struct {
		build                         builder
		partsFirst, fresh, downstream bool
		forecast, behind, earlier     string
	}{
		"a report":                          {build: report, forecast: "report"},
		"a report that is repeated":         {build: report, downstream: true},
		"a stored step":                     {build: failsAfterStep, forecast: "report"},
		"a stored step, in a second repair": {build: failsAfterStep, partsFirst: true, forecast: "report"},
		"a stored step that is discarded":   {build: failsAfterStep, fresh: true},
		"a total behind a subtotal":         {build: regions, forecast: "region/subtotal", behind: "total"},
		"a total, in a second repair":       {build: regions, partsFirst: true, earlier: "region/subtotal", behind: "total"},
		"a report that is retried in order": {build: func(s outOfDateScene, g *heddle.Group, parts *heddle.Batch) {
			g.Add(s.failing("report")).After(parts)
		}},
		"a report that skipped itself": {forecast: "report", build: func(s outOfDateScene, g *heddle.Group, parts *heddle.Batch) {
			g.Add(s.reportWith(func(context.Context) error { return heddle.Skip("no data") })).After(parts)
		}},
		"a report behind two timers": {forecast: "report", build: func(s outOfDateScene, g *heddle.Group, parts *heddle.Batch) {
			g.Add(s.working("report")).After(g.Sleep(time.Millisecond).After(g.Sleep(time.Millisecond).After(parts)))
		}},
		"a batch that is retried too": {forecast: "second", build: func(s outOfDateScene, g *heddle.Group, parts *heddle.Batch) {
			s.tolerantBatch(g, "second").After(parts)
		}},
		"a batch whose members all run again": {build: func(s outOfDateScene, g *heddle.Group, parts *heddle.Batch) {
			g.Batch("second").After(parts).Add(s.failing("bad"))
		}},
		"a report after nested batches": {forecast: "report", build: func(s outOfDateScene, g *heddle.Group, _ *heddle.Batch) {
			outer := g.Batch("outer")
			s.tolerantBatch(&outer.Group, "inner")
			g.Add(s.working("report")).After(outer)
		}},
		"a report after a job that was skipped": {forecast: "report", build: func(s outOfDateScene, g *heddle.Group, _ *heddle.Batch) {
			g.Add(s.working("report")).After(g.Add(s.working("load")).After(g.Add(s.failing("extract"))).On(heddle.Always))
		}},
		"a job after an alert that stays skipped": {build: func(s outOfDateScene, g *heddle.Group, parts *heddle.Batch) {
			g.Add(s.working("last")).After(g.Add(s.working("alert")).After(parts.On(heddle.Failed)).On(heddle.Always))
		}},
		"a job that did not need the failed parent": {build: func(s outOfDateScene, g *heddle.Group, _ *heddle.Batch) {
			g.Add(s.working("report")).AfterAny(g.Add(s.failing("primary")), g.Add(s.working("mirror")))
		}},
	}
	scenes := map[string]func(*scene){}
	for name, c := range cases {
		scenes[name] = func(host *scene) {
			s := beginOutOfDate(host)
			wf := heddle.NewWorkflow(s.name)
			c.build(s, &wf.Group, s.tolerantBatch(&wf.Group, "parts"))
			run := s.runToEnd(wf)
			s.retry(run, heddle.RetryOptions{}) // everything fails again
			s.wantListed(run, "")
			s.limit.Store(math.MaxInt32)
			if c.partsFirst {
				s.repair(run, "parts")
				s.wantListed(run, c.earlier)
			}
			s.retryWithForecast(&heddlev1.RetryRequest{WorkflowId: run.ID(), Fresh: c.fresh, Downstream: c.downstream}, c.forecast, c.behind)
			s.wantListed(run, c.forecast+c.earlier)
			for _, n := range must(run.Get(s.ctx)).OutOfDate {
				must(run.Rerun(s.ctx, n.Path))
			}
			s.wantListed(run, "")
		}
	}
	playScenes(t, scenes)
}

// A report that has not started gets the repaired results, whether the repair ends at once or holds the report back.
func TestOnlyAReportThatHasStartedIsForecastAsOutOfDate(t *testing.T) {
	// Each repair returns the notes of its plan.
	dismiss := func(s outOfDateScene, request *heddlev1.DismissRequest) []string {
		notes := s.notesOfPlan(&heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_Dismiss{Dismiss: request}})
		must(s.rawAPI().Dismiss(s.ctx, connect.NewRequest(request)))
		return notes
	}
	repairs := map[string]func(s outOfDateScene, id string) []string{
		"a skip": func(s outOfDateScene, id string) []string {
			return dismiss(s, &heddlev1.DismissRequest{WorkflowId: id, Path: "parts/bad", Skip: true})
		},
		"a dismissal": func(s outOfDateScene, id string) []string {
			return dismiss(s, &heddlev1.DismissRequest{WorkflowId: id, Path: "parts/bad", ResultJson: "2"})
		},
		"a retry": func(s outOfDateScene, id string) []string {
			request := &heddlev1.RetryRequest{WorkflowId: id, Path: "parts/bad"}
			notes := s.notesOfPlan(&heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_Retry{Retry: request}})
			must(s.rawAPI().Retry(s.ctx, connect.NewRequest(request)))
			return notes
		},
		"a rerun of one item": func(s outOfDateScene, id string) []string {
			request := &heddlev1.RerunRequest{WorkflowId: id, Path: "parts/good", Only: true}
			notes := s.notesOfPlan(&heddlev1.PlannedCommand{Command: &heddlev1.PlannedCommand_Rerun{Rerun: request}})
			must(s.rawAPI().Rerun(s.ctx, connect.NewRequest(request)))
			return notes
		},
	}
	scenes := map[string]func(*scene){}
	for name, repair := range repairs {
		for state, outOfDate := range map[string]string{"ready": "", "running": "report"} {
			scenes[name+", while the report is "+state] = func(host *scene) {
				s := beginOutOfDate(host)
				started := make(chan struct{}, 1)
				repairing, finishRepair := context.WithCancel(s.ctx)
				defer finishRepair()
				report := heddle.NewKind[heddle.None, heddle.None](s.name + ".late")
				startWorker := func() {
					s.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
						report.Do(w, func(context.Context, heddle.None) error {
							started <- struct{}{}
							<-repairing.Done()
							return nil
						})
					})
					await.Receive(s.t, "the start of the report", started)
				}
				wf := heddle.NewWorkflow(s.name)
				wf.Add(report.Job(heddle.None{}, heddle.JobOptions{Name: "report"})).After(s.tolerantBatch(&wf.Group, "parts").On(heddle.Always))
				run := s.submit(wf)
				must(run.Wait(s.ctx, "parts"))
				if state == "running" {
					startWorker()
				}
				s.limit.Store(2)
				s.wantForecast(outOfDate, "", repair(s, run.ID()))
				if state == "ready" {
					startWorker()
				}
				must(run.Wait(s.ctx, "parts"))
				finishRepair()
				s.wantListed(run, outOfDate)
			}
		}
	}
	playScenes(t, scenes)
}

func TestOutOfDateResults(t *testing.T) {
	playScenes(t, map[string]func(*scene){
		"a report that overlaps a fast repair": func(host *scene) {
			s := beginOutOfDate(host)
			started := make(chan struct{}, 1)
			repairing, finishRepair := context.WithCancel(s.ctx)
			defer finishRepair()
			wf := heddle.NewWorkflow(s.name)
			parts := s.tolerantBatch(&wf.Group, "parts")
			wf.Add(s.reportWith(func(context.Context) error {
				started <- struct{}{}
				<-repairing.Done()
				return nil
			})).After(parts)
			run := s.submit(wf)
			await.Receive(s.t, "the start of the report", started)
			s.limit.Store(2)
			s.retryWithForecast(&heddlev1.RetryRequest{WorkflowId: run.ID()}, "report", "")
			must(run.Wait(s.ctx, "parts"))
			finishRepair()
			s.wantListed(run, "report")
		},
		"a dismissal, with more than 100 readers": func(host *scene) {
			s := beginOutOfDate(host)
			wf := heddle.NewWorkflow(s.name)
			source := wf.Add(s.failing("source"))
			wf.Add(s.working("in order")).After(source)
			var readers []string
			for i := range 120 {
				readers = append(readers, fmt.Sprint("reader", i))
				wf.Add(s.working(readers[i])).After(source.On(heddle.Finished))
			}
			run := s.runToEnd(wf)
			s.ok(run.Dismiss(s.ctx, "source", 2, "done by hand"))
			s.wantListed(run, strings.Join(readers, ", "))
		},
		"a wait only if its target has changed": func(host *scene) {
			s := beginOutOfDate(host)
			wf := heddle.NewWorkflow(s.name)
			s.tolerantBatch(&wf.Group, "east")
			s.tolerantBatch(&wf.Group, "west")
			run := s.runToEnd(wf)
			waits := heddle.NewWorkflow(s.name)
			for _, path := range []string{"", "east", "west"} {
				waits.Add(heddle.Ended(run.ID(), heddle.EndedOptions{Name: "all" + path, Path: path}))
			}
			waiter := s.runToEnd(waits)
			s.retry(run, heddle.RetryOptions{})
			must(run.Wait(s.ctx))
			s.wantListed(waiter, "")
			s.repair(run, "east")
			must(run.Wait(s.ctx))
			s.wantListed(waiter, "all, alleast")
		},
		"a flow's batch, until the flow is restarted": func(host *scene) {
			s := beginOutOfDate(host)
			run := s.start(func(f *heddle.Flow) error {
				region := f.Batch("region", func(_ context.Context, g *heddle.Group) { s.tolerantBatch(g, "parts") })
				return errors.Join(s.do(f, "meanwhile"), errorOf(region.Get()), s.do(f, "total"))
			})
			must(run.Wait(s.ctx))
			s.retry(run, heddle.RetryOptions{Path: "region"})
			s.wantListed(run, "")
			s.repair(run, "region")
			s.wantListed(run, "region from total")
			s.planSays(&heddlev1.RetryRequest{WorkflowId: run.ID(), FromCall: "region"}, "restarted flow counts as one job")
			s.retry(run, heddle.RetryOptions{Path: "total", Downstream: true})
			s.wantListed(run, "")
		},
		"a scheduled run, in the overview and the schedule's history": func(host *scene) {
			s := beginOutOfDate(host)
			wf := heddle.NewWorkflow(s.name)
			wf.Add(s.working("report")).After(s.tolerantBatch(&wf.Group, "parts"))
			s.ok(s.c.PutSchedule(s.ctx, heddle.Schedule{Name: s.name, Cron: "@yearly", Work: wf}))
			run := must(s.c.TriggerSchedule(s.ctx, s.name))
			s.repair(run, "")
			s.until("the overview lists the run", func() bool { return slices.Contains(s.overview().GetOutOfDateRuns(), run.ID()) })
			request := connect.NewRequest(&heddlev1.ScheduleServiceRunsRequest{Name: s.name})
			if fires := must(api(host, heddlev1connect.NewScheduleServiceClient).Runs(s.ctx, request)).Msg.GetFires(); !fires[0].GetOutOfDate() {
				s.t.Errorf("the schedule's runs are %v", fires)
			}
		},
		"a report that a failed import has cancelled is a problem": func(host *scene) {
			s := beginOutOfDate(host)
			wf := heddle.NewWorkflow(s.name)
			wf.Add(s.working("load")).After(wf.Add(s.failing("extract")))
			report := heddle.NewWorkflow(s.name)
			report.Add(s.working("report")).After(report.Add(heddle.Ended(s.runToEnd(wf).ID(), heddle.EndedOptions{Path: "load"})))
			s.ok(s.c.PutSchedule(s.ctx, heddle.Schedule{Name: s.name, Cron: "@yearly", Work: report}))
			s.ends(must(s.c.TriggerSchedule(s.ctx, s.name)), heddle.Cancelled)
			s.until("the overview lists the schedule", func() bool {
				return slices.ContainsFunc(s.overview().GetProblems(), func(p *heddlev1.Problem) bool {
					return p.GetSubject() == s.name && strings.Contains(p.GetCause(), "the run that it waited for failed")
				})
			})
		},
	})
}

func TestPlansExplainTheirTotals(t *testing.T) {
	playScenes(t, map[string]func(*scene){
		"a failure branch that may be skipped": func(host *scene) {
			s := beginOutOfDate(host)
			wf := heddle.NewWorkflow(s.name)
			wf.Add(s.working("alert")).After(wf.Add(s.failing("load")).On(heddle.Failed))
			s.planSays(&heddlev1.RerunRequest{WorkflowId: s.runToEnd(wf).ID(), Path: "load"}, "resets 1 job in failure branches")
		},
		"a rerun that resumes a batch": func(host *scene) {
			s := beginOutOfDate(host)
			wf := heddle.NewWorkflow(s.name)
			batch := wf.Batch("parts", heddle.BatchOptions{FailFast: true, Concurrency: 1})
			batch.Add(s.failing("first"))
			batch.Add(s.working("second"))
			s.planSays(&heddlev1.RerunRequest{WorkflowId: s.runToEnd(wf).ID(), Path: "parts/first"}, "also resumes 1 member")
		},
	})
}
