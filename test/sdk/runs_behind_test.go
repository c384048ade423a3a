package sdk

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/engine/access"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/thresholds"
	heddle "github.com/heddle-io/heddle/sdk"
)

// publishKind has no worker unless a test starts one, so its runs keep their keys.
var publishKind = heddle.NewKind[string, heddle.None]("publish")

func publishAgain(key string) heddle.Job {
	return publishKind.Job(key, heddle.JobOptions{Unique: key, Tenant: key, OnConflict: heddle.ConflictRunAgain})
}

func publishingWorkflow(key string, build func(wf *heddle.Workflow, job heddle.Job)) *heddle.Workflow {
	wf := heddle.NewWorkflow("publish", heddle.WorkflowOptions{Unique: key, OnConflict: heddle.ConflictRunAgain, Tags: []string{key}})
	build(wf, publishKind.Job(key, heddle.JobOptions{Tenant: key}))
	return wf
}

func TestAQueuedRunCanBeCancelled(t *testing.T) {
	p := open(t)
	publishFlow := heddle.NewFlowKind[string, heddle.None]("publish")
	graph := func(build func(wf *heddle.Workflow, job heddle.Job)) func(key string) heddle.Work {
		return func(key string) heddle.Work { return publishingWorkflow(key, build) }
	}
	shapes := map[string]func(key string) heddle.Work{
		"job": func(key string) heddle.Work { return publishAgain(key) },
		"flow": func(key string) heddle.Work {
			return publishFlow.Job(key, heddle.JobOptions{Unique: key, OnConflict: heddle.ConflictRunAgain})
		},
		"empty batch": graph(func(wf *heddle.Workflow, job heddle.Job) { wf.Add(job).After(wf.Batch("none")) }),
		"wait": graph(func(wf *heddle.Workflow, job heddle.Job) {
			wf.Add(job).After(wf.Add(heddle.EndedKey("never submitted", heddle.EndedOptions{Within: time.Hour})))
		}),
		"large batch": graph(func(wf *heddle.Workflow, job heddle.Job) {
			batch := wf.Batch("all", heddle.BatchOptions{Concurrency: 2100})
			for range 2200 {
				batch.Add(job)
			}
		}),
		"cleanup": graph(func(wf *heddle.Workflow, job heddle.Job) { wf.Add(job).After(wf.Add(job).On(heddle.Always)).Cleanup() }),
	}
	queuedRuns := map[string]*heddle.Run{}
	for key, shape := range shapes {
		t.Log(key)
		holder, queued, joined := p.submit(shape(key)), p.submit(shape(key)), p.submit(shape(key))
		if queued.Submitted() != "waits" || joined.ID() != queued.ID() {
			t.Fatalf("the second submission is %q, and the third is run %s", queued.Submitted(), joined.ID())
		}
		if plan := p.planSays(&heddlev1.CancelRequest{WorkflowId: queued.ID()}, ""); plan.GetJobs() == 0 {
			t.Errorf("the plan is %v", plan)
		}
		p.planSays(&heddlev1.CancelRequest{WorkflowId: holder.ID()}, queued.ID()) // the dry run has changed nothing
		p.ok(queued.Cancel(p.ctx))
		p.ok(queued.Cancel(p.ctx))
		p.ends(queued, heddle.Cancelled)
		if _, err := queued.Retry(p.ctx, heddle.RetryOptions{}); !errors.Is(err, heddle.ErrRefused) {
			t.Errorf("a retry while another run holds the key: %v", err)
		}
		if found := must(p.c.Find(p.ctx, key)); found.ID() != holder.ID() {
			t.Errorf("the key is held by %s, want %s", found.ID(), holder.ID())
		}
		next := p.submit(shape(key))
		if next.Submitted() != "waits" || next.ID() == queued.ID() {
			t.Errorf("a later submission is %q as run %s", next.Submitted(), next.ID())
		}
		p.ok(next.Cancel(p.ctx))
		p.ok(holder.ForceCancel(p.ctx))
		p.ends(holder, heddle.Cancelled)
		if found := must(p.c.Find(p.ctx, key)); found.ID() != holder.ID() {
			t.Errorf("the free key leads to %s, want its last holder %s", found.ID(), holder.ID())
		}
		queuedRuns[key] = queued
	}
	if warnings := p.log.with("the cancellation may not"); len(warnings) > 0 {
		t.Errorf("no run was released, but the log has %s", warnings)
	}
	if jobs := p.jobs(heddle.JobFilter{States: []heddle.State{heddle.StateAvailable, heddle.StateBlocked}}); len(jobs) > 0 {
		t.Errorf("%d jobs can still run", len(jobs))
	}

	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) { publishKind.Do(w, func(context.Context, string) error { return nil }) })
	for _, key := range []string{"job", "empty batch", "cleanup"} {
		must(queuedRuns[key].Retry(p.ctx, heddle.RetryOptions{}))
		p.ends(queuedRuns[key], heddle.Succeeded)
	}
}

// Whichever cancellation comes first, the queued run is cancelled, and the key is free afterwards.
func TestAQueuedRunCanBeCancelledWhileItGetsItsKey(t *testing.T) {
	p := open(t)
	for range 20 {
		holder, queued := p.submit(publishAgain("page")), p.submit(publishAgain("page"))
		var cancels sync.WaitGroup
		for _, run := range []*heddle.Run{holder, queued} {
			cancels.Go(func() {
				if err := run.Cancel(p.ctx); err != nil {
					t.Error(err)
				}
			})
		}
		cancels.Wait()
		p.ends(queued, heddle.Cancelled)
		if holder.Submitted() != "created" {
			t.Fatalf("the key was not free: %s", holder.Submitted())
		}
	}
}

func TestAWaitForAKeyIgnoresACancelledQueuedRun(t *testing.T) {
	p := open(t)
	holder, queued := p.submit(publishAgain("page")), p.submit(publishAgain("page"))
	p.ok(queued.Cancel(p.ctx))
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) { publishKind.Do(w, func(context.Context, string) error { return nil }) })
	p.ends(holder, heddle.Succeeded)
	wf := heddle.NewWorkflow("announce")
	wf.Add(heddle.EndedKey("page"))
	p.ends(p.submit(wf), heddle.Succeeded)

	must(queued.Retry(p.ctx, heddle.RetryOptions{}))
	p.ends(queued, heddle.Succeeded)
	if found := must(p.c.Find(p.ctx, "page")); found.ID() != queued.ID() {
		t.Errorf("the key leads to %s, want the retried run %s", found.ID(), queued.ID())
	}
}

func TestUnreadMessagesPassOverACancelledQueuedRun(t *testing.T) {
	p := open(t)
	collect := heddle.NewFlowKind[bool, string]("collect")
	first := collect.Job(true, heddle.JobOptions{Unique: "basket"})
	holder := must(item.PostOrStart(p.ctx, p.c, first, "tea")) // this message has started its run, and starts no other
	queued := p.submit(collect.Job(false, heddle.JobOptions{Unique: "basket", OnConflict: heddle.ConflictRunAgain}))
	p.ok(queued.Cancel(p.ctx))
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		collect.Handle(w, func(f *heddle.Flow, fails bool) (string, error) {
			if fails {
				return "", errors.New("a bug")
			}
			return item.Receive(f), nil
		})
	})
	p.ends(holder, heddle.Failed)
	next := must(item.PostOrStart(p.ctx, p.c, collect.Job(false, heddle.JobOptions{Unique: "basket"}), "milk"))
	p.ends(next, heddle.Succeeded)
	if got := must(collect.ResultOf(p.ctx, next, "")); got != "tea" {
		t.Errorf("the next run receives %q first, want the unread tea", got)
	}
}

func TestEveryCancellationNamesTheRunsThatItReleases(t *testing.T) {
	p := open(t)
	logged := func(queued *heddle.Run) string { return fmt.Sprint(p.log.with("level=WARN", queued.ID())) }
	count := func(selection *heddlev1.Selection) string {
		req := &heddlev1.OperationServiceCountRequest{Action: heddlev1.Action_ACTION_CANCEL, Selection: selection}
		return fmt.Sprint(must(p.operationAPI().Count(p.ctx, connect.NewRequest(req))).Msg.GetNotes())
	}
	ways := map[string]func(key string, holder, queued *heddle.Run) (said string){
		"cancel": func(_ string, holder, queued *heddle.Run) string {
			p.ok(holder.Cancel(p.ctx))
			return logged(queued)
		},
		"force": func(_ string, holder, queued *heddle.Run) string {
			p.ok(holder.ForceCancel(p.ctx))
			return logged(queued)
		},
		"bulk": func(key string, _, queued *heddle.Run) string {
			p.operated(p.c.CancelJobs(p.ctx, heddle.JobFilter{Tenant: key}))
			return logged(queued)
		},
		"plan": func(_ string, holder, _ *heddle.Run) string {
			return fmt.Sprint(p.planSays(&heddlev1.CancelRequest{WorkflowId: holder.ID(), Node: 1}, "queued").GetNotes())
		},
		"count": func(key string, _, _ *heddle.Run) string {
			return count(&heddlev1.Selection{Filter: &heddlev1.JobFilter{Tenant: &key}})
		},
		"count-ids": func(_ string, holder, _ *heddle.Run) string {
			return count(&heddlev1.Selection{Ids: []string{holder.ID() + "/1"}})
		},
	}
	for name, cancel := range ways {
		graph := publishingWorkflow(name+"-graph", func(wf *heddle.Workflow, job heddle.Job) { wf.Add(job).After(wf.Add(job)) })
		for key, work := range map[string]heddle.Work{name: publishAgain(name), name + "-graph": graph} {
			holder, queued := p.submit(work), p.submit(work)
			if said := cancel(key, holder, queued); strings.Count(said, "heddle cancel "+queued.ID()) != 1 || !strings.Contains(said, " 1 run ") {
				t.Errorf("%s says %s", key, said)
			}
		}
	}
}

// repairScene has a worker whose jobs fail until fixed is set.
type repairScene struct {
	*place
	fixed       atomic.Bool
	load, thank heddle.Kind[int, int]
	loadFlow    heddle.FlowKind[int, int]
}

func startRepairScene(p *place) *repairScene {
	s := &repairScene{
		place: p, load: heddle.NewKind[int, int]("load", noSecondTry), thank: heddle.NewKind[int, int]("thank", noSecondTry),
		loadFlow: heddle.NewFlowKind[int, int]("load"),
	}
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		s.load.Do(w, func(context.Context, int) error {
			if !s.fixed.Load() {
				return errors.New("a bug")
			}
			return nil
		})
		s.thank.Do(w, func(context.Context, int) error { return nil })
		s.loadFlow.Handle(w, func(f *heddle.Flow, round int) (int, error) {
			if round == 0 {
				return 0, s.loadFlow.Again(1)
			}
			return s.load.Run(f, round)
		})
	})
	return s
}

// strand returns a failed run and its failed continuation.
func (s *repairScene) strand(work heddle.Work) (parent, continuation *heddle.Run) {
	s.fixed.Store(false)
	parent = s.submit(work)
	continuation = must(s.c.SubmitAfter(s.ctx, s.thank.Job(0), parent.ID()))
	s.ends(continuation, heddle.Failed)
	s.fixed.Store(true)
	return parent, continuation
}

func TestEveryRepairNamesTheFailedContinuations(t *testing.T) {
	s := startRepairScene(open(t))
	graph := heddle.NewWorkflow("import")
	graph.Add(s.load.Job(0, heddle.JobOptions{Name: "load"}))
	retry := func(parent *heddle.Run) { must(parent.Retry(s.ctx, heddle.RetryOptions{Recommended: true})) }
	for name, c := range map[string]struct {
		work   heddle.Work
		repair func(parent *heddle.Run)
	}{
		"job":              {s.load.Job(0), retry},
		"workflow":         {graph, retry},
		"flow after Again": {s.loadFlow.Job(0), retry},
		"path":             {graph, func(parent *heddle.Run) { must(parent.Retry(s.ctx, heddle.RetryOptions{Path: "load"})) }},
		"rerun":            {graph, func(parent *heddle.Run) { must(parent.Rerun(s.ctx, "")) }},
		"dismissal":        {graph, func(parent *heddle.Run) { s.ok(parent.Dismiss(s.ctx, "load", nil, "")) }},
		"bulk": {s.load.Job(0), func(*heddle.Run) {
			s.operated(s.c.RetryJobs(s.ctx, heddle.JobFilter{Kind: "load"}))
		}},
	} {
		t.Log(name)
		parent, continuation := s.strand(c.work)
		s.planSays(&heddlev1.RetryRequest{WorkflowId: parent.ID()}, "heddle retry "+continuation.ID())
		c.repair(parent)
		if warnings := s.log.with("level=WARN", "1 other run", "heddle retry "+continuation.ID()); len(warnings) != 1 {
			t.Errorf("%s: the log has %s", name, s.log.with("level=WARN"))
		}
		must(continuation.Retry(s.ctx, heddle.RetryOptions{}))
		s.ends(continuation, heddle.Succeeded)
	}
}

func TestARepairNamesOnlyTheContinuationsThatItLeavesBehind(t *testing.T) {
	s := startRepairScene(open(t))
	graph := heddle.NewWorkflow("import")
	graph.Add(s.load.Job(0, heddle.JobOptions{Name: "orders"}))
	graph.Add(s.load.Job(0, heddle.JobOptions{Name: "stock"}))
	graph.Add(s.thank.Job(0, heddle.JobOptions{Name: "users"}))
	parent := s.submit(graph)
	waiters := map[string]*heddle.Run{}
	for _, path := range []string{"orders", "stock", "users"} { // the last one fails although its wait succeeds
		wf := heddle.NewWorkflow(path)
		wf.Add(s.load.Job(0)).After(wf.Add(heddle.Ended(parent.ID(), heddle.EndedOptions{Path: path})))
		waiters[path] = s.submit(wf)
		s.ends(waiters[path], heddle.Failed)
	}
	s.ends(parent, heddle.Failed)
	s.planSays(&heddlev1.RetryRequest{WorkflowId: parent.ID(), Path: "stock"}, "afterwards: heddle retry "+waiters["stock"].ID())
	s.planSays(&heddlev1.RerunRequest{WorkflowId: parent.ID()}, "2 other runs")
	s.operated(s.c.RetryJobs(s.ctx, heddle.JobFilter{All: true}))
	if warnings := s.log.with("does not resume"); len(warnings) > 0 {
		t.Errorf("the retry includes the continuations, but the log has %s", warnings)
	}
}

func TestTheSearchForContinuationsSaysThatItIsIncomplete(t *testing.T) {
	t.Parallel()
	const maxRuns = 20
	s := startRepairScene(openWith(t, func(c *engine.Config) {
		thresholds.Override(c.Postgres, func(limits *thresholds.Set) { limits.PlanRows = maxRuns })
	}))
	for range maxRuns { // the failures of other work do not count towards the limit
		s.strand(s.load.Job(0))
	}
	parent, continuation := s.strand(s.load.Job(0))
	if notes := s.planSays(&heddlev1.RetryRequest{WorkflowId: parent.ID()}, continuation.ID()).GetNotes(); len(notes) != 1 {
		t.Errorf("the notes are %q", notes)
	}
	for range maxRuns {
		s.ends(must(s.c.SubmitAfter(s.ctx, s.thank.Job(0), parent.ID())), heddle.Failed)
	}
	s.retrySays(parent, "Too many runs wait")
}

func TestAScopedTokenLearnsNoIDsOfOtherRuns(t *testing.T) {
	t.Parallel()
	as, secrets := openForTokens(t, access.Token{Name: "ops", Role: access.Admin},
		access.Token{Name: "team", Role: access.Operator, Scope: must(access.NewScope([]string{"default"}, ""))})
	ops := as["ops"]
	scoped, log := ops.configured(heddle.ClientConfig{Token: secrets["team"]}), &ops.log

	holder, queued := ops.submit(publishAgain("page")), ops.submit(publishAgain("page"))
	continuation := must(ops.c.SubmitAfter(ops.ctx, publishKind.Job("thanks"), queued.ID()))
	ops.ok(scoped.Run(holder.ID()).Cancel(ops.ctx))
	ops.ok(queued.Cancel(ops.ctx))
	ops.ends(continuation, heddle.Cancelled)
	must(scoped.Run(queued.ID()).Retry(ops.ctx, heddle.RetryOptions{}))
	for text, hidden := range map[string]*heddle.Run{"1 run queued": queued, "1 other run": continuation} {
		if len(log.with(text)) != 1 || len(log.with(text, hidden.ID())) > 0 {
			t.Errorf("the log has %s", log.with(text))
		}
	}
}
