package cli

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/google/uuid"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// shop runs jobs, graphs and flows that end up in every state, and keeps a ledger of their work.
type shop struct {
	url    string
	e      *enginetest.Client
	client *heddle.Client
	work   heddle.Kind[task, heddle.None]
	sell   heddle.FlowKind[order, heddle.None]

	mu     sync.Mutex
	done   map[string]map[string]int // how often each task of an order has succeeded
	mended map[string]bool           // orders whose tasks no longer fail
	rounds map[string]int            // how often the function of each order has begun
}

// order is the argument of a flow. Its story says how it goes.
type order struct{ Key, Story string }

// task is a piece of work. Until its order is mended, it fails as Fault says: "always", "for now", or not at all.
type task struct{ Key, Name, Fault string }

var packed = heddle.NewSignal[heddle.None]("packed")

func newShop(t *testing.T) *shop {
	url, e := startEngine(t, func(*engine.Config) {})
	// Nothing gets another attempt by itself, so every run comes to rest.
	opts := heddle.JobOptions{Retry: &heddle.Retry{Attempts: 3, Backoff: heddle.Fixed, Initial: time.Hour}}
	s := &shop{
		url: url, e: e, client: sdkClient(t, url), done: map[string]map[string]int{}, mended: map[string]bool{}, rounds: map[string]int{},
		work: heddle.NewKind[task, heddle.None]("work", opts), sell: heddle.NewFlowKind[order, heddle.None]("sell", opts),
	}
	w := heddle.NewWorker(s.client, heddle.WorkerConfig{Logger: slog.New(slog.DiscardHandler)})
	s.work.Do(w, s.do)
	s.sell.Do(w, s.flow)
	works(t, w)
	return s
}

func (s *shop) do(_ context.Context, a task) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mended[a.Key]:
	case a.Fault == "always":
		return heddle.NoRetry(errors.New(a.Name + " is broken"))
	case a.Fault == "for now":
		return errors.New(a.Name + " is away")
	}
	if s.done[a.Key] == nil {
		s.done[a.Key] = map[string]int{}
	}
	s.done[a.Key][a.Name]++
	return nil
}

func (s *shop) mend(key string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mended[key] = true
}

func (s *shop) ledger(key string) map[string]int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.done[key])
}

func (s *shop) roundsOf(key string) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.rounds[key]
}

func (s *shop) flow(f *heddle.Flow, o order) error {
	s.mu.Lock()
	s.rounds[o.Key]++
	s.mu.Unlock()
	run := func(name, fault string) error {
		_, err := s.work.Run(f, task{o.Key, name, fault}, heddle.JobOptions{Name: name})
		return err
	}
	step := func(name string) error {
		return heddle.DoStep(f, name, func(ctx context.Context) error { return s.do(ctx, task{o.Key, name, ""}) })
	}
	if o.Story == "lone" {
		err := step("pay")
		packed.Receive(f)
		return err
	}
	if next, again := strings.CutPrefix(o.Story, "again "); again {
		return s.sell.Again(order{o.Key, next})
	}
	if inner, nested := strings.CutPrefix(o.Story, "around "); nested {
		_, err := s.sell.Run(f, order{o.Key, inner}, heddle.JobOptions{Name: "pay"})
		return err
	}
	if err := run("pay", ""); err != nil {
		return err
	}
	switch o.Story {
	case "succeeded":
		return step("label")
	case "failed":
		return run("label", "always")
	case "failing":
		return run("label", "for now")
	case "handled":
		_ = run("label", "always") // the flow does without
		return nil
	case "failed map", "handled map":
		_, err := s.work.Map(f, []task{{o.Key, "label", "always"}, {o.Key, "tag", "always"}}, heddle.JobOptions{Name: "label"})
		if o.Story == "handled map" {
			return nil
		}
		return err
	case "sleeping":
		f.Sleep("label", time.Hour)
		return nil
	}
	f.Undo(func() error { return run("refund", map[string]string{"half undone": "always"}[o.Story]) })
	switch o.Story {
	case "waiting":
		packed.Receive(f)
		return nil
	case "stuck":
		f.Sleep("release", time.Millisecond)
		panic("no VAT number")
	}
	return run("label", "always")
}

// scenes are the runs that the commands meet. Those that are not built here are flows with that story.
var scenes = []string{
	"job", "failed job", "failing job", "graph", "failed graph", "graph with a flow", "key taken",
	"lone", "waiting", "sleeping", "failing", "succeeded", "failed", "handled", "failed map", "handled map",
	"around failed", "around failing", "around handled", "around undone", "undone", "half undone", "stuck", "again waiting", "again failed",
}

// scene is one such run.
type scene struct {
	*shop
	t       *testing.T
	id, key string
}

// stage starts a run, and waits until it has come to rest.
func (s *shop) stage(t *testing.T, story string) *scene {
	t.Helper()
	key := uuid.NewString()
	job := func(name, fault string) heddle.Job {
		return s.work.Job(task{key, name, fault}, heddle.JobOptions{Name: name})
	}
	graph := func(first heddle.Job) *heddle.Workflow {
		w := heddle.NewWorkflow("graph")
		pay := w.Add(first)
		w.Add(job("label", "")).After(pay)
		return w
	}
	var run *heddle.Run
	var err error
	switch story {
	case "job", "failed job", "failing job":
		run, err = s.client.Submit(t.Context(), s.work.Job(task{key, "pay", map[string]string{"failed job": "always", "failing job": "for now"}[story]}))
	case "graph":
		run, err = s.client.Submit(t.Context(), graph(job("pay", "for now")))
	case "failed graph":
		w := heddle.NewWorkflow("graph")
		w.Add(job("report", "")).After(w.Add(job("pay", "always")).On(heddle.Succeeded | heddle.Failed))
		run, err = s.client.Submit(t.Context(), w)
	case "graph with a flow":
		run, err = s.client.Submit(t.Context(), graph(s.sell.Job(order{key, "waiting"}, heddle.JobOptions{Name: "order"})))
	case "key taken":
		run, err = s.client.Submit(t.Context(), s.work.Job(task{key, "pay", "always"}, heddle.JobOptions{Unique: key}))
		if err == nil {
			(&scene{s, t, run.ID(), key}).rest()
			_, err = s.client.Submit(t.Context(), s.work.Job(task{"other", "pay", "for now"}, heddle.JobOptions{Unique: key}))
		}
	default:
		run, err = s.client.Submit(t.Context(), s.sell.Job(order{key, story}))
	}
	if err != nil {
		t.Fatal(err)
	}
	sc := &scene{s, t, run.ID(), key}
	if strings.HasPrefix(story, "again ") {
		sc.rest()
		res, err := s.e.WorkflowServiceClient.Get(t.Context(), connect.NewRequest(&heddlev1.GetRequest{WorkflowId: sc.id}))
		sc.check(err)
		sc.id = res.Msg.GetWorkflow().GetLiveRun()
	}
	for jobs := sc.rest(); story == "stuck" && jobs[1].GetStuck() == nil; jobs = sc.rest() { // after its sleep
	}
	return sc
}

// rest waits until no job of the run is due or running, and returns all of them by their numbers.
func (s *scene) rest() map[int32]*heddlev1.Job {
	s.t.Helper()
	var before string
	var jobs map[int32]*heddlev1.Job
	await.Until(s.t, "the run is at rest", func() bool {
		res, err := s.e.Jobs.List(s.t.Context(), connect.NewRequest(&heddlev1.JobServiceListRequest{Filter: s.filter()}))
		if err != nil {
			s.t.Fatal(err)
		}
		jobs = map[int32]*heddlev1.Job{}
		busy := false
		for _, j := range res.Msg.GetJobs() {
			jobs[j.GetNode()] = j
			busy = busy || j.GetState() == heddlev1.State_STATE_AVAILABLE || j.GetState() == heddlev1.State_STATE_RUNNING
		}
		// A list is not one snapshot, so two must agree.
		now := looks(jobs)
		agree := now == before
		before = now
		return !busy && agree
	})
	return jobs
}

// calls says which calls the run has made, and when. It is empty unless the run is a flow.
func (s *scene) calls() (text string) {
	res, err := s.e.Flows.Get(s.t.Context(), connect.NewRequest(&heddlev1.FlowServiceGetRequest{Id: s.id + "/1"}))
	if err != nil {
		return ""
	}
	for _, c := range res.Msg.GetCalls() {
		text += fmt.Sprintln(c.GetName(), c.GetMadeAt().AsTime())
	}
	return text
}

func (s *scene) filter() *heddlev1.JobFilter { return &heddlev1.JobFilter{WorkflowId: &s.id} }

// looks describes jobs by all that a command could change.
func looks(jobs map[int32]*heddlev1.Job) string {
	texts := map[int32]string{}
	for node, j := range jobs {
		texts[node] = fmt.Sprint(j.GetName(), j.GetState(), j.GetPriority(), j.GetAttempt(), j.GetCancelRequested(), j.GetMarkOpen(), j.GetRunAt().AsTime(), j.GetFinishedAt().AsTime())
	}
	return fmt.Sprintln("jobs:", texts)
}
