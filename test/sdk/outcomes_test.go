package sdk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"net/http"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/jackc/pgx/v5"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

// outcomeScene is a schedule whose first night has the result 1. In the second night, the job "all/source" gets its outcome in some way.
type outcomeScene struct {
	*scene
	source heddle.Kind[heddle.None, float64]
	// handler is what the source does next.
	handler atomic.Pointer[func(context.Context) (float64, error)]
	// seen maps the readers inside handlers to what they have last read.
	seen sync.Map
	run  *heddle.Run
}

const sourcePath = "all/source"

func (s *outcomeScene) sourceReturns(result float64, err error) {
	s.handler.Store(new(func(context.Context) (float64, error) { return result, err }))
}

// sourceEnds lets the source start, and waits for its end.
func (s *outcomeScene) sourceEnds(result float64, err error) {
	s.sourceReturns(result, err)
	s.ok(gateSignal.Send(s.ctx, s.run, "start", ""))
	must(s.run.Wait(s.ctx, sourcePath))
}

func (s *outcomeScene) sourceFails() { s.sourceEnds(0, heddle.NoRetry(errors.New("down"))) }

func (s *outcomeScene) sourceNode() int32 {
	return int32(s.count(`SELECT heddle_node_at($1, $2)`, s.run.ID(), sourcePath))
}

// wayToOutcome is one way in which a job gets its outcome, with what readers then get.
type wayToOutcome struct {
	event   string // of package dag
	happens func(s *outcomeScene)
	outcome heddle.Outcome
	// read is what every reader but LastResult gets, and last what that one gets in the next night.
	read, last string
}

var waysToOutcome = map[string]wayToOutcome{
	"success":       {"Report", func(s *outcomeScene) { s.sourceEnds(2, nil) }, heddle.Succeeded, "2", "2"},
	"a zero result": {"Report", func(s *outcomeScene) { s.sourceEnds(0, nil) }, heddle.Succeeded, "0", "0"},
	// The work was done, so going on from the night before would repeat it.
	"a lost result":       {"Report", func(s *outcomeScene) { s.sourceEnds(math.NaN(), nil) }, heddle.Succeeded, "error", "error"},
	"failure":             {"Report", (*outcomeScene).sourceFails, heddle.Failed, "error", "1"},
	"cancel":              {"Cancel", func(s *outcomeScene) { s.ok(s.run.Cancel(s.ctx, sourcePath, "start")) }, heddle.Cancelled, "error", "1"},
	"skip":                {"Settle", func(s *outcomeScene) { s.ok(s.run.Reject(s.ctx, "start", "no")) }, heddle.Skipped, "error", "1"},
	"skip by the handler": {"Report", func(s *outcomeScene) { s.sourceEnds(2, heddle.Skip("nothing to do")) }, heddle.Skipped, "error", "1"},
	"left out": {"LeaveOut", func(s *outcomeScene) {
		must(s.rawAPI().LeaveOut(s.ctx, connect.NewRequest(&heddlev1.LeaveOutRequest{WorkflowId: s.run.ID(), Nodes: []int32{s.sourceNode()}})))
		s.sourceEnds(2, nil)
	}, heddle.Skipped, "error", "1"},
	"given up": {"GiveUp", func(s *outcomeScene) {
		s.sourceFails()
		s.ok(s.run.GiveUp(s.ctx, sourcePath))
	}, heddle.Failed, "error", "1"},
	"retry": {"Retry", func(s *outcomeScene) {
		s.sourceFails()
		s.sourceReturns(3, nil)
		s.retry(s.run, heddle.RetryOptions{})
	}, heddle.Succeeded, "3", "3"},
	"rerun": {"Rerun", func(s *outcomeScene) {
		s.sourceEnds(2, nil)
		s.sourceReturns(5, nil)
		must(s.run.Rerun(s.ctx, sourcePath))
	}, heddle.Succeeded, "5", "5"},
	"retry of many": {"Retry", func(s *outcomeScene) {
		s.sourceFails()
		s.sourceReturns(3, nil)
		must(must(s.c.RetryJobs(s.ctx, heddle.JobFilter{Kind: s.source.Name()})).Wait(s.ctx))
	}, heddle.Succeeded, "3", "3"},
	"dismissal with a result": {"Dismiss", func(s *outcomeScene) {
		s.sourceFails()
		s.ok(s.run.Dismiss(s.ctx, sourcePath, 4, ""))
	}, heddle.Succeeded, "4", "4"},
	"dismissal": {"Dismiss", func(s *outcomeScene) {
		s.sourceFails()
		s.planSays(&heddlev1.DismissRequest{WorkflowId: s.run.ID(), Path: sourcePath}, `would get no result: "reader"`)
		s.planSays(&heddlev1.DismissRequest{WorkflowId: s.run.ID(), Path: sourcePath, ResultJson: "4"}, "")
		s.ok(s.run.Dismiss(s.ctx, sourcePath, nil, ""))
	}, heddle.Succeeded, noResult, "1"},
	"dismissal of many": {"Dismiss", func(s *outcomeScene) {
		s.sourceFails()
		must(s.operationAPI().Start(s.ctx, connect.NewRequest(&heddlev1.OperationServiceStartRequest{
			Id: s.run.ID(), Action: heddlev1.Action_ACTION_DISMISS, Selection: &heddlev1.Selection{Ids: []string{fmt.Sprint(s.run.ID(), "/", s.sourceNode())}},
		})))
		s.until("the dismissal", func() bool { return must(s.run.Wait(s.ctx, sourcePath)) == heddle.Succeeded })
	}, heddle.Succeeded, noResult, "1"},
}

// noResult is an error for the readers of one job, and the zero value for those of a batch.
const noResult = "no result"

// eventsWithoutOwnWay give a job no outcome, or only as the late effect of an event in waysToOutcome. Drop removes what a retry adds again.
var eventsWithoutOwnWay = []string{
	"Seal", "Append", "Arrive", "Step", "Drop", "Call", "Filled", "Use", "Park", "Wake", "ResetStep", "StopRepairs", "Attach", "EndTrial", "StopAwaiting",
	"SelectReruns", "SelectFailures",
}

// outcomeReaders has the readers of results, by the method of Kind. Those that run inside the night's own handlers have noted what they got.
var outcomeReaders = map[string]func(s *outcomeScene) any{
	"Result":       func(s *outcomeScene) any { return s.noted("Result") },
	"AllResults":   func(s *outcomeScene) any { return s.noted("AllResults") },
	"AllResultsOf": func(s *outcomeScene) any { return onlyMember(s.source.AllResultsOf(s.ctx, s.run, "all")) },
	"ResultOf":     func(s *outcomeScene) any { return valueOrError(s.source.ResultOf(s.ctx, s.run, sourcePath)) },
	"ResultsOf":    func(s *outcomeScene) any { return onlyMember(s.source.ResultsOf(s.ctx, s.run, "all")) },
	"Await": func(s *outcomeScene) any {
		run := s.start(func(f *heddle.Flow) error {
			s.seen.Store("Await", valueOrError(s.source.Await(f, s.run.ID(), heddle.EndedOptions{Path: sourcePath}).Get()))
			return nil
		})
		isStuck := func() bool { return len(s.failures.with("no result")) > 0 } // that is how a flow learns of an answer that it cannot read
		s.until("the flow to read", func() bool { return s.noted("Await") != nil || isStuck() })
		s.ok(run.ForceCancel(s.ctx))
		return cmp.Or(s.noted("Await"), "error")
	},
}

func (s *outcomeScene) noted(reader string) any {
	got, _ := s.seen.Load(reader)
	return got
}

func valueOrError(value float64, err error) string {
	if err != nil {
		return "error"
	}
	return fmt.Sprint(value)
}

func onlyMember(members iter.Seq2[heddle.Member[float64], error]) string {
	for m, err := range members {
		if m.Outcome != heddle.Succeeded || m.Error != "" {
			return "error"
		}
		return valueOrError(m.Value, errors.Join(err, m.Err()))
	}
	return "no member"
}

// beginSecondNight plays the first night, and starts the second.
func (s *outcomeScene) beginSecondNight() {
	s.source = heddle.NewKind[heddle.None, float64](s.name + ".source")
	reader := heddle.NewKind[heddle.None, heddle.None](s.name + ".reader")
	s.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		s.source.Handle(w, func(ctx context.Context, _ heddle.None) (float64, error) {
			s.seen.Store("LastResult", valueOrError(s.source.LastResult(ctx)))
			return (*s.handler.Load())(ctx)
		})
		reader.Do(w, func(ctx context.Context, _ heddle.None) error {
			s.seen.Store("Result", valueOrError(s.source.Result(ctx, sourcePath)))
			s.seen.Store("AllResults", onlyMember(s.source.AllResults(ctx, "all")))
			return nil
		})
	})
	night := heddle.NewWorkflow("night")
	all := night.Batch("all")
	all.Add(s.source.Job(heddle.None{}, heddle.JobOptions{Name: "source"})).After(night.Add(gateSignal.Wait(0, heddle.JobOptions{Name: "start"})))
	night.Add(reader.Job(heddle.None{}, heddle.JobOptions{Name: "reader"})).After(all.On(heddle.Always), night.Add(gateNode()))
	s.ok(s.c.PutSchedule(s.ctx, heddle.Schedule{Name: s.name, Cron: "@yearly", Work: night}))
	s.playNight(1)
	s.run = must(s.c.TriggerSchedule(s.ctx, s.name))
}

// playNight runs a night to its end, and returns the last result that it has read.
func (s *outcomeScene) playNight(result float64) any {
	s.run = must(s.c.TriggerSchedule(s.ctx, s.name))
	s.sourceEnds(result, nil)
	s.openGate(s.run)
	s.ends(s.run, heddle.Succeeded)
	return s.noted("LastResult")
}

// Every reader gets the truth about an outcome, however that has come about. A new event or reader needs an entry.
func TestEveryOutcomeAgainstEveryReader(t *testing.T) {
	events := slices.Clone(eventsWithoutOwnWay)
	for _, way := range waysToOutcome {
		events = append(events, way.event)
	}
	_, constants, _ := strings.Cut(string(must(os.ReadFile("../../dag/event.go"))), "const (")
	constants, _, _ = strings.Cut(constants, "\n)")
	for _, match := range regexp.MustCompile(`(?m)^\t([A-Z]\w+)`).FindAllStringSubmatch(constants, -1) {
		if !slices.Contains(events, match[1]) {
			t.Errorf("the event %s is neither in waysToOutcome nor in eventsWithoutOwnWay", match[1])
		}
	}
	for method := range reflect.TypeFor[heddle.Kind[int, int]]().Methods() {
		isReader := strings.Contains(method.Name, "Result") || strings.Contains(method.Name, "Await")
		if isReader && outcomeReaders[method.Name] == nil && method.Name != "LastResult" {
			t.Errorf("Kind.%s is not in outcomeReaders", method.Name)
		}
	}

	scenes := map[string]func(*scene){}
	for name, way := range waysToOutcome {
		scenes[name] = func(host *scene) {
			s := &outcomeScene{scene: host}
			s.beginSecondNight()
			way.happens(s)
			s.openGate(s.run)
			must(s.run.Wait(s.ctx))
			if outcome := must(s.run.Wait(s.ctx, sourcePath)); outcome != way.outcome {
				s.t.Errorf("Wait says %v, want %v", outcome, way.outcome)
			}
			for _, reader := range slices.Sorted(maps.Keys(outcomeReaders)) {
				want := way.read
				if want == noResult {
					want = map[bool]string{true: "0", false: "error"}[strings.Contains(reader, "Results")]
				}
				if got := outcomeReaders[reader](s); got != want {
					s.t.Errorf("%s reads %v, want %s", reader, got, want)
				}
			}
			if got := s.playNight(9); got != way.last {
				s.t.Errorf("LastResult reads %v, want %s", got, way.last)
			}
		}
	}
	playScenes(t, scenes)
}

func (p *place) operationAPI() heddlev1connect.OperationServiceClient {
	return heddlev1connect.NewOperationServiceClient(http.DefaultClient, p.addr)
}

// planSays checks that the notes of a command's plan have a text or, if that is empty, that there are none.
func (p *place) planSays(request any, text string) *heddlev1.Plan {
	p.t.Helper()
	command := &heddlev1.PlannedCommand{}
	switch request := request.(type) {
	case *heddlev1.DismissRequest:
		command.Command = &heddlev1.PlannedCommand_Dismiss{Dismiss: request}
	case *heddlev1.RetryRequest:
		command.Command = &heddlev1.PlannedCommand_Retry{Retry: request}
	case *heddlev1.RerunRequest:
		command.Command = &heddlev1.PlannedCommand_Rerun{Rerun: request}
	case *heddlev1.CancelRequest:
		command.Command = &heddlev1.PlannedCommand_Cancel{Cancel: request}
	}
	plan := must(p.operationAPI().Plan(p.ctx, connect.NewRequest(&heddlev1.OperationServicePlanRequest{Commands: []*heddlev1.PlannedCommand{command}}))).Msg.GetPlans()[0]
	notes := strings.Join(plan.GetNotes(), " ")
	if plan.GetRefused() != "" || !strings.Contains(notes, text) || text == "" && notes != "" {
		p.t.Errorf("the plan is %v, want notes with %q", plan, text)
	}
	return plan
}

// retrySays retries a run, and checks that the plan and the answer both have a text.
func (p *place) retrySays(run *heddle.Run, text string) *heddlev1.Plan {
	p.t.Helper()
	request := &heddlev1.RetryRequest{WorkflowId: run.ID()}
	plan := p.planSays(request, text)
	planned := slices.DeleteFunc(slices.Clone(plan.GetNotes()), func(note string) bool { return strings.Contains(note, "already resolved") }) // only plans look for these
	if notes := must(p.rawAPI().Retry(p.ctx, connect.NewRequest(request))).Msg.GetNotes(); !slices.Equal(notes, planned) {
		p.t.Errorf("the answer has the notes %q, but the plan had %q", notes, plan.GetNotes())
	}
	return plan
}

func TestRepairsSayWhatTheyDo(t *testing.T) {
	// failsAfter plays a flow that fails with a call. If it tells, it makes another call before it returns the error.
	failsAfter := func(isStep, tells bool, note string) func(*scene) {
		return func(s *scene) {
			s.breaks("ship")
			run := s.start(func(f *heddle.Flow) (err error) {
				if isStep {
					err = try(f, "ship", func(context.Context) error { return s.broken() })
				} else {
					err = s.do(f, "ship")
				}
				if tells {
					return errors.Join(err, s.do(f, "tell"))
				}
				return err
			})
			s.ends(run, heddle.Failed)
			s.release.Add(1)
			s.retrySays(run, note)
			if outcome := must(run.Wait(s.ctx)); (outcome == heddle.Failed) != tells {
				s.t.Errorf("after the retry, the flow has ended as %v", outcome)
			}
		}
	}
	playScenes(t, map[string]func(*scene){
		"a retry repeats a child":       failsAfter(false, false, ""),
		"a retry repeats a step":        failsAfter(true, false, ""),
		"a retry repeats no used child": failsAfter(false, true, `its call "ship" failed; to execute that call again, restart`),
		"a retry repeats no used step":  failsAfter(true, true, `its call "ship" failed; to execute that call again, restart`),
		"a retry of a flow and its child advises no cancel": func(s *scene) {
			s.breaks("ship")
			run := s.start(func(f *heddle.Flow) error { return s.do(f, "ship") })
			s.ends(run, heddle.Failed)
			count := must(s.operationAPI().Count(s.ctx, connect.NewRequest(&heddlev1.OperationServiceCountRequest{
				Action: heddlev1.Action_ACTION_RETRY, Selection: &heddlev1.Selection{Filter: &heddlev1.JobFilter{WorkflowId: new(run.ID())}},
			}))).Msg
			if count.GetJobs() != 2 || len(count.GetNotes()) > 0 {
				s.t.Errorf("the dry run says %s", count)
			}
		},
		"the dismissal of a producer names the missing jobs": func(s *scene) {
			w := heddle.NewWorkflow("import")
			w.Batch("files").AddFrom(s.job.Job("", heddle.JobOptions{Name: "list"}))
			run := s.submit(w)
			s.ok(run.Cancel(s.ctx, "files/list"))
			s.planSays(&heddlev1.DismissRequest{WorkflowId: run.ID(), Path: "files/list"}, "1 producer would not add the jobs that are still missing")
		},
		"a retry takes back a cancel": func(s *scene) {
			run := s.submit(s.job.Job("a"))
			s.ok(run.Cancel(s.ctx))
			if plan := s.retrySays(run, "reverts the cancellation of 1 job"); plan.GetCancelsTakenBack() != 1 {
				s.t.Errorf("the plan is %v", plan)
			}
		},
		"a cancel of a part names what still starts": func(s *scene) {
			w := heddle.NewWorkflow("offer")
			offer := w.Add(s.job.Job("", heddle.JobOptions{Name: "offer"}))
			thanks := w.Add(s.job.Job("", heddle.JobOptions{Name: "thanks"})).After(offer)
			w.Add(s.job.Job("", heddle.JobOptions{Name: "reminder"})).After(offer.On(heddle.Finished))
			w.Add(s.job.Job("", heddle.JobOptions{Name: "survey"})).After(thanks.On(heddle.Always))
			run := s.submit(w)
			s.planSays(&heddlev1.CancelRequest{WorkflowId: run.ID(), Path: "offer"}, `would still start: "reminder", "survey".`)
			s.planSays(&heddlev1.CancelRequest{WorkflowId: run.ID()}, "")
		},
		"the success that has ended last counts": func(host *scene) {
			s := &outcomeScene{scene: host}
			s.beginSecondNight()
			second := s.run
			s.sourceFails()
			s.openGate(second)
			s.ends(second, heddle.Failed)
			s.playNight(3)
			s.sourceReturns(4, nil)
			s.retry(second, heddle.RetryOptions{})
			s.ends(second, heddle.Succeeded)
			afterRetry := s.playNight(5)
			// The clock of Postgres was ahead when that night ended.
			must(s.db.Exec(s.ctx, `UPDATE finished_jobs SET finished_at = finished_at + interval '2 hours' WHERE workflow_id = $1`, s.run.ID()))
			if got := fmt.Sprint([]any{afterRetry, s.playNight(6), s.playNight(7)}); got != "[4 5 6]" {
				s.t.Errorf("the last results are %s", got)
			}
		},
		"a repair of an overtaken night warns": func(host *scene) {
			const warning = "a later run of the schedule has succeeded in the meantime"
			s := &outcomeScene{scene: host}
			s.beginSecondNight()
			second := s.run
			s.sourceFails()
			s.openGate(second)
			s.ends(second, heddle.Failed)
			dismissal := &heddlev1.DismissRequest{WorkflowId: second.ID(), Path: sourcePath, ResultJson: "2"}
			for _, request := range []any{dismissal, &heddlev1.RetryRequest{WorkflowId: second.ID()}} {
				if plan := s.planSays(request, `out of date: "reader"`); len(plan.GetNotes()) != 1 {
					s.t.Errorf("before a later night has run, the plan is %v", plan)
				}
			}
			s.playNight(3)
			s.planSays(dismissal, warning)
			s.sourceReturns(2, nil)
			s.retrySays(second, warning)
		},
		"a dismissal of an overtaken job warns only with a result": func(s *scene) {
			export := heddle.NewKind[heddle.None, int](s.name + ".export")
			s.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
				export.Handle(w, func(ctx context.Context, _ heddle.None) (int, error) {
					last, err := export.LastResult(ctx)
					return last + 100, cmp.Or(err, s.broken())
				})
			})
			s.ok(s.c.PutSchedule(s.ctx, heddle.Schedule{Name: s.name, Cron: "@yearly", Work: export.Job(heddle.None{})}))
			failed := must(s.c.TriggerSchedule(s.ctx, s.name))
			s.ends(failed, heddle.Failed)
			s.release.Add(1)
			s.ends(must(s.c.TriggerSchedule(s.ctx, s.name)), heddle.Succeeded)
			s.planSays(&heddlev1.DismissRequest{WorkflowId: failed.ID(), Node: 1}, "")
			s.planSays(&heddlev1.DismissRequest{WorkflowId: failed.ID(), Node: 1, ResultJson: "7"}, "For 1 run, a later run")
			must(s.rawAPI().Dismiss(s.ctx, connect.NewRequest(&heddlev1.DismissRequest{WorkflowId: failed.ID(), Node: 1, ResultJson: "7"})))
			next := must(s.c.TriggerSchedule(s.ctx, s.name))
			s.ends(next, heddle.Succeeded)
			shownAs(s.t, "the next result", must(export.ResultOf(s.ctx, next, "")), "107")
		},
		"one retry repairs runs and the runs behind them": repairsRunsAndWaits(0, false),
		"so it does with a trial":                         repairsRunsAndWaits(10, true),
		"so it does with a trial that has room for more":  repairsRunsAndWaits(25, false),
		"a retry of nothing but waits keeps its trial": func(s *scene) {
			s.inJob = func(context.Context, string) error { return heddle.NoRetry(errors.New("down")) }
			s.serveJobs()
			target := s.submit(s.job.Job(""))
			var waits []string
			for range 3 {
				waiter := s.submitWait(heddle.Ended(target.ID(), asOther))
				s.waitEnds(waiter, heddle.Failed, "down")
				waits = append(waits, waiter.ID()+"/1")
			}
			id := target.ID()
			must(s.operationAPI().Start(s.ctx, connect.NewRequest(&heddlev1.OperationServiceStartRequest{
				Id: id, Action: heddlev1.Action_ACTION_RETRY, Selection: &heddlev1.Selection{Ids: waits}, TryFirst: 1,
			})))
			s.until("the operation", func() bool {
				return s.count(`SELECT count(*) FROM operations WHERE id = $1 AND finished_at IS NOT NULL`, id) == 1
			})
			shownAs(s.t, "the retried waits", s.count(`SELECT changed FROM operations WHERE id = $1`, id), "1")
		},
		"a limit replaces the grace": func(s *scene) {
			s.serveJobs()
			waiter := s.submitWait(heddle.EndedKey(s.name, heddle.EndedOptions{Name: "other", Within: time.Hour}))
			s.searchesPastGrace(waiter)
			s.submit(s.job.Job("late", heddle.JobOptions{Unique: s.name}))
			s.waitEnds(waiter, heddle.Succeeded, "late")
		},
	})
}

// repairsRunsAndWaits returns a scene in which one retry covers failed runs and two runs behind each. Its ids have the waits first.
func repairsRunsAndWaits(tryFirst int32, byFilter bool) func(*scene) {
	return func(s *scene) {
		down := s.name + " is down"
		s.inJob = func(context.Context, string) error {
			if err := s.broken(); err != nil {
				return fmt.Errorf("%s: %w", down, err)
			}
			return nil
		}
		s.serveJobs()
		var last []*heddle.Run
		for range 20 { // the operation needs several transactions for them
			run := s.submit(s.job.Job(""))
			for range 2 {
				s.ends(run, heddle.Failed)
				run = must(s.c.SubmitAfter(s.ctx, s.job.Job(""), run.ID()))
			}
			last = append(last, run)
		}
		for _, run := range last {
			s.ends(run, heddle.Failed)
		}
		rows := must(s.db.Query(s.ctx, `SELECT f.workflow_id || '/' || f.node FROM finished_jobs f WHERE f.outcome = 2 AND f.workflow_id IN (
			SELECT j.workflow_id FROM finished_jobs j JOIN routes r ON r.id = j.route WHERE r.kind = $1) ORDER BY f.batch IS NULL, f.workflow_id DESC`, s.job.Name()))
		selection := &heddlev1.Selection{Ids: must(pgx.CollectRows(rows, pgx.RowTo[string]))}
		if byFilter {
			selection = &heddlev1.Selection{Filter: &heddlev1.JobFilter{Error: new(down)}}
		}
		s.release.Add(1)
		id := last[0].ID()
		must(s.operationAPI().Start(s.ctx, connect.NewRequest(&heddlev1.OperationServiceStartRequest{
			Id: id, Action: heddlev1.Action_ACTION_RETRY, Selection: selection, TryFirst: tryFirst,
		})))
		s.until("the operation", func() bool {
			return s.count(`SELECT count(*) FROM operations WHERE id = $1 AND finished_at IS NOT NULL`, id) == 1
		})
		op := must(s.operationAPI().Get(s.ctx, connect.NewRequest(&heddlev1.OperationServiceGetRequest{Id: id}))).Msg.GetOperation()
		if op.GetChanged() != 60 || op.GetPassedOver() != 0 || len(op.GetTried()) != min(int(tryFirst), 20) {
			s.t.Errorf("the operation is %v", op)
		}
		for _, run := range last {
			s.ends(run, heddle.Succeeded)
		}
	}
}

func TestLastResultsAndPeriodsInSdktest(t *testing.T) {
	load := heddle.NewKind[heddle.None, int]("load")
	e := sdktest.New(t)
	var lastResults, reported []int
	next := 0
	load.Handle(e, func(ctx context.Context, _ heddle.None) (int, error) {
		next++
		lastResults = append(lastResults, must(load.LastResult(ctx)))
		if next == 2 || next == 3 {
			return 0, heddle.NoRetry(errors.New("down"))
		}
		return next, nil
	})
	report := heddle.NewKind[heddle.None, heddle.None]("report")
	report.Do(e, func(ctx context.Context, _ heddle.None) error {
		reported = append(reported, must(load.Result(ctx, "other")))
		return nil
	})
	w := heddle.NewWorkflow("report")
	w.Add(report.Job(heddle.None{})).After(w.Add(heddle.EndedKey("load", asOther)))
	e.PutSchedule(heddle.Schedule{Name: "a report", Cron: "@daily", Work: w})
	loads := e.PutSchedule(heddle.Schedule{Name: "load", Cron: "@daily", Jitter: time.Hour, Work: load.Job(heddle.None{}, heddle.JobOptions{Unique: "load"})})
	midnight := e.Now().Truncate(24 * time.Hour)
	untilNoonOfDay := func(day int) { e.Advance(midnight.AddDate(0, 0, day).Add(12 * time.Hour).Sub(e.Now())) }
	untilNoonOfDay(3)
	loads.Runs()[2].Dismiss("", nil)
	untilNoonOfDay(4)
	loads.Runs()[1].Retry()
	untilNoonOfDay(5)
	if got := fmt.Sprint(lastResults, reported[len(reported)-2:]); got != "[0 1 1 1 4 5] [4 6]" {
		t.Errorf("the last results, and the loads of the last reports, are %s", got)
	}
}
