package sdk

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

var (
	keyedJob   = heddle.NewKind[string, heddle.None]("keyed")
	keyedAdder = heddle.NewKind[string, heddle.None]("adder")
	keyedFlow  = heddle.NewFlowKind[string, heddle.None]("keyed")
	keyedLoop  = heddle.NewFlowKind[keyedTurn, heddle.None]("loop")
	keyedRetry = heddle.NewFlowKind[string, heddle.None]("retried")
)

type keyedTurn struct {
	Who  string
	Turn int
}

// fixedRun is work that has the same id and unique key wherever it is submitted.
type fixedRun struct {
	id   string
	work heddle.Work
}

func (r fixedRun) config() heddle.ClientConfig {
	setID := func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			if submit, ok := req.Any().(*heddlev1.SubmitRequest); ok {
				submit.Submissions[0].Id, submit.Submissions[0].Unique = r.id, r.id
			}
			return next(ctx, req)
		}
	}
	return heddle.ClientConfig{Interceptors: []connect.Interceptor{connect.UnaryInterceptorFunc(setID)}}
}

func (r fixedRun) onEngine(p *place) *heddle.Run {
	p.t.Helper()
	config := r.config()
	config.Addrs = []string{p.addr}
	client, err := heddle.NewClient(config)
	if err != nil {
		p.t.Fatal(err)
	}
	defer client.Close()
	if _, err := client.Submit(p.ctx, r.work); err != nil {
		p.t.Fatal(err)
	}
	return p.c.Run(r.id)
}

func (r fixedRun) inMemory(t *testing.T, e *sdktest.Engine) *sdktest.Run {
	t.Helper()
	client := e.Client(r.config())
	defer client.Close()
	if _, err := client.Submit(t.Context(), r.work); err != nil {
		t.Fatal(err)
	}
	return e.Find(r.id)
}

// keyLedger notes the idempotency keys that each piece of work has had.
type keyLedger struct {
	mu   sync.Mutex
	keys map[string][]string
	// reversed makes the handlers start and add their work in the opposite order, as they may after a restore.
	reversed bool
}

// note returns how often the work has run before.
func (l *keyLedger) note(ctx context.Context, work string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.keys == nil {
		l.keys = map[string][]string{}
	}
	l.keys[work] = append(l.keys[work], heddle.IdempotencyKey(ctx))
	return len(l.keys[work]) - 1
}

func (l *keyLedger) ordered(names ...string) []string {
	if l.reversed {
		slices.Reverse(names)
	}
	return names
}

func (l *keyLedger) step(f *heddle.Flow, name, work string) error {
	return heddle.DoStep(f, name, func(ctx context.Context) error { l.note(ctx, work); return nil })
}

// addJobs adds jobs in each way that a group has.
func (l *keyLedger) addJobs(g *heddle.Group, who string) {
	for _, name := range l.ordered("a", "b") {
		g.Add(keyedJob.Job(who+" named "+name, heddle.JobOptions{Name: who + name}))
		g.Add(keyedJob.Job(who + " nameless " + name))
		g.Add(keyedJob.Job(who + " twins"))
		g.Batch(who + " batch " + name).Add(keyedJob.Job(who+" inner "+name, heddle.JobOptions{Name: "inner"}))
	}
}

func (l *keyLedger) register(w heddle.Registry) {
	keyedJob.Do(w, func(ctx context.Context, work string) error {
		l.note(ctx, work)
		if !strings.HasSuffix(work, "named a") {
			return nil
		}
		_, err := heddle.Step(ctx, "charge", func(ctx context.Context) (int, error) { return l.note(ctx, work+" step"), nil })
		return err
	})
	keyedAdder.Do(w, func(ctx context.Context, who string) error {
		l.note(ctx, who+" adder")
		l.addJobs(heddle.Then(ctx), who+" then")
		return heddle.AddNow(ctx, "once", func(g *heddle.Group) { l.addJobs(g, who+" now") })
	})
	keyedFlow.Do(w, func(f *heddle.Flow, who string) error {
		for _, name := range l.ordered("a", "b") {
			keyedJob.Start(f, who+" child "+name, heddle.JobOptions{Name: name})
			keyedLoop.Start(f, keyedTurn{Who: who + " inner loop " + name}, heddle.JobOptions{Name: "loop " + name})
		}
		f.Batch("batch", func(_ context.Context, g *heddle.Group) {
			l.addJobs(g, who+" batch")
			g.Add(keyedAdder.Job(who + " member"))
		})
		f.Batch("nested", func(_ context.Context, g *heddle.Group) {
			g.Batch("inner").AddAll(slices.Values([]heddle.Job{keyedJob.Job(who + " sequence")}))
		})
		_, err := keyedJob.Map(f, l.ordered(who+" map a", who+" map b"))
		return errors.Join(err, l.step(f, "charge", who+" step"))
	})
	keyedLoop.Do(w, func(f *heddle.Flow, t keyedTurn) error {
		work := fmt.Sprint(t.Who, " turn ", t.Turn)
		_, err := keyedJob.Run(f, work+" child")
		if err := errors.Join(err, l.step(f, "charge", work+" step")); err != nil || t.Turn == 2 {
			return err
		}
		return keyedLoop.Again(keyedTurn{t.Who, t.Turn + 1})
	})
}

// distinct checks that no key stands for two pieces of work, or for two runs of one.
func (l *keyLedger) distinct(t *testing.T) {
	t.Helper()
	owners := map[string]string{}
	for work, keys := range l.keys {
		for _, key := range keys {
			if other, taken := owners[key]; taken || len(key) != 36 {
				t.Errorf("%q has the key %q, as has %q", work, key, other)
			}
			owners[key] = work
		}
	}
}

func (l *keyLedger) sameAs(t *testing.T, where string, other *keyLedger) {
	t.Helper()
	if len(l.keys) != len(other.keys) {
		t.Errorf("%s, %d pieces of work have run, and not %d", where, len(other.keys), len(l.keys))
	}
	for _, work := range slices.Sorted(maps.Keys(l.keys)) {
		want, got := slices.Sorted(slices.Values(l.keys[work])), slices.Sorted(slices.Values(other.keys[work]))
		if !slices.Equal(got, want) {
			t.Errorf("%s, %q has the keys %v, and not %v", where, work, got, want)
		}
	}
}

// The same runs are played twice, and their work gets other numbers the second time. A restore does the same to them.
func TestIdempotencyKeysDoNotDependOnTheOrderOfWork(t *testing.T) {
	p := open(t)
	graphID, loopID, loneID := enginetest.NewID(), enginetest.NewID(), enginetest.NewID()
	runs := func() []fixedRun {
		graph := heddle.NewWorkflow("sales")
		for _, who := range []string{"ann", "bob"} {
			graph.Add(keyedFlow.Job(who))
			graph.Add(keyedAdder.Job(who))
		}
		return []fixedRun{{graphID, graph}, {loopID, keyedLoop.Job(keyedTurn{Who: "alone"})}, {loneID, keyedAdder.Job("alone")}}
	}
	play := func(p *place, l *keyLedger) {
		p.work(heddle.WorkerConfig{Logger: p.log.logger()}, func(w *heddle.Worker) { l.register(w) })
		for _, work := range runs() {
			p.ends(work.onEngine(p), heddle.Succeeded)
		}
	}
	before, after, simulated := &keyLedger{}, &keyLedger{reversed: true}, &keyLedger{}
	play(p, before)
	play(openWith(t, func(*engine.Config) {}), after)
	e := sdktest.New(t)
	simulated.register(e)
	for _, work := range runs() {
		work.inMemory(t, e)
	}
	e.Drain()

	before.distinct(t)
	before.sameAs(t, "in another order", after)
	before.sameAs(t, "in sdktest", simulated)
}

// A large batch is stored in several writes. Equal jobs in different ones are different work.
func TestEqualJobsOfALargeBatchHaveDifferentKeys(t *testing.T) {
	p, id := openShared(t), enginetest.NewID()
	work := strings.Repeat("x", 900)
	register := func(w heddle.Registry, l *keyLedger) {
		l.register(w)
		keyedRetry.Do(w, func(f *heddle.Flow, _ string) error {
			_, err := keyedJob.Map(f, slices.Repeat([]string{work}, 4100))
			return err
		})
	}
	served, simulated, e := &keyLedger{}, &keyLedger{}, sdktest.New(t)
	p.work(heddle.WorkerConfig{Slots: 500, Logger: p.log.logger()}, func(w *heddle.Worker) { register(w, served) })
	p.ends(fixedRun{id, keyedRetry.Job("")}.onEngine(p), heddle.Succeeded)
	register(e, simulated)
	fixedRun{id, keyedRetry.Job("")}.inMemory(t, e)
	e.Drain()

	keys := slices.Compact(slices.Sorted(slices.Values(served.keys[work])))
	if len(keys) != 4100 || !slices.Equal(keys, slices.Sorted(slices.Values(simulated.keys[work]))) {
		t.Errorf("4100 jobs have %d keys, or other ones than in sdktest", len(keys))
	}
}

// keyStage runs one piece of work on an engine or in sdktest, and retries it after each end.
type keyStage func(l *keyLedger, register func(heddle.Registry), work fixedRun, retries ...heddle.RetryOptions)

func keyStages(t *testing.T) (served, simulated keyStage) {
	p := open(t)
	served = func(l *keyLedger, register func(heddle.Registry), work fixedRun, retries ...heddle.RetryOptions) {
		p.work(heddle.WorkerConfig{Logger: p.log.logger()}, func(w *heddle.Worker) { l.register(w); register(w) })
		run := work.onEngine(p)
		for _, retry := range retries {
			_, waited := run.Wait(p.ctx)
			if _, err := run.Retry(p.ctx, retry); err != nil || waited != nil {
				t.Fatal(waited, err)
			}
		}
		p.ends(run, heddle.Succeeded)
	}
	simulated = func(l *keyLedger, register func(heddle.Registry), work fixedRun, retries ...heddle.RetryOptions) {
		e := sdktest.New(t)
		l.register(e)
		register(e)
		run := memoryRun{&inMemory{TB: t, e: e}, work.inMemory(t, e)}
		for _, retry := range retries {
			e.Drain()
			run.retryWith(retry)
		}
		e.Drain()
	}
	return served, simulated
}

func TestOnlyForgottenCallsGetNewKeys(t *testing.T) {
	served, simulated := keyStages(t)
	id, long := enginetest.NewID(), strings.Repeat("é", 90)
	play := func(stage keyStage, failures int, retries ...heddle.RetryOptions) *keyLedger {
		l := &keyLedger{}
		stage(l, func(w heddle.Registry) {
			keyedRetry.Do(w, func(f *heddle.Flow, _ string) error {
				err := l.step(f, "first", "first")
				for range 130 { // places and names of more than one byte
					f.Sleep("pause", 0)
				}
				_, childErr := keyedJob.Run(f, "child", heddle.JobOptions{Name: "child"})
				stepErr := heddle.DoStep(f, long, func(ctx context.Context) error {
					if l.note(ctx, "failing") < failures {
						return heddle.NoRetry(errors.New("declined"))
					}
					return nil
				})
				if err := errors.Join(err, childErr, stepErr); err != nil {
					return err
				}
				_, err = keyedJob.Run(f, "last child")
				return errors.Join(err, l.step(f, "last", "last step"))
			})
		}, fixedRun{id, keyedRetry.Job("")}, retries...)
		return l
	}
	retries := []heddle.RetryOptions{{}, {Path: "child", Downstream: true}, {Fresh: true}}
	undisturbed, retried := play(simulated, 0), play(served, 3, retries...)
	retried.sameAs(t, "in sdktest", play(simulated, 3, retries...))

	// The keys of each piece of work, as letters. "a" is the one that it has without any retry.
	for work, want := range map[string]string{"first": "ab", "child": "abc", "failing": "aabc", "last child": "a", "last step": "a"} {
		known, got := undisturbed.keys[work], ""
		for _, key := range retried.keys[work] {
			if !slices.Contains(known, key) {
				known = append(known, key)
			}
			got += string(rune('a' + slices.Index(known, key)))
		}
		if got != want {
			t.Errorf("%s has had the keys %s, want %s", work, got, want)
		}
	}
}

func TestJobsThatAreAddedAnewGetNewKeys(t *testing.T) {
	served, simulated := keyStages(t)
	id, input := enginetest.NewID(), heddle.NewKind[string, heddle.None]("input")
	play := func(stage keyStage) *keyLedger {
		l, graph := &keyLedger{}, heddle.NewWorkflow("anew")
		graph.Add(keyedAdder.Job("ann")).After(graph.Add(input.Job("input", heddle.JobOptions{Name: "input"})).On(heddle.Succeeded | heddle.Failed))
		again := heddle.RetryOptions{Path: "input", Downstream: true}
		register := func(w heddle.Registry) {
			input.Do(w, func(ctx context.Context, work string) error {
				if l.note(ctx, work) < 2 {
					return heddle.NoRetry(errors.New("not there"))
				}
				return nil
			})
		}
		stage(l, register, fixedRun{id, graph}, again, again)
		return l
	}
	l := play(served)
	l.sameAs(t, "in sdktest", play(simulated))
	for _, work := range []string{"input", "ann adder"} {
		if keys := l.keys[work]; len(keys) != 3 || len(slices.Compact(keys)) != 1 {
			t.Errorf("%s has had the keys %v, want one key three times", work, keys)
		}
		delete(l.keys, work)
	}
	l.distinct(t)
}

// The options of a run are copied into the next one, but its key must not be.
func TestARunThatAMessageStartsHasItsOwnKeys(t *testing.T) {
	p, l := openShared(t), &keyLedger{}
	job := keyedRetry.Job("first", heddle.JobOptions{Unique: "one"})
	run, err := bell.PostOrStart(p.ctx, p.c, job, 1)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := bell.PostOrStart(p.ctx, p.c, keyedRetry.Job("started", heddle.JobOptions{Unique: "one"}), 2); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	p.work(heddle.WorkerConfig{Logger: p.log.logger()}, func(w *heddle.Worker) {
		keyedRetry.Do(w, func(f *heddle.Flow, who string) error {
			if err := l.step(f, "charge", who); err != nil || who == "first" {
				return errors.Join(err, keyedRetry.Again("continued"))
			}
			if n := bell.Receive(f); n == 2 {
				return heddle.DoStep(f, "done", func(context.Context) error { close(done); return nil })
			}
			return nil
		})
	})
	p.ends(run, heddle.Succeeded)
	select {
	case <-done:
	case <-p.ctx.Done():
		t.Fatal("the second message has not started a run")
	}
	l.distinct(t)
	if len(l.keys) != 3 {
		t.Errorf("keys: %v", l.keys)
	}
}

// An append from outside is known by its key.
func TestAppendedJobsKeepTheirKeys(t *testing.T) {
	first, id := open(t), enginetest.NewID()
	play := func(p *place, l *keyLedger) *keyLedger {
		graph := heddle.NewWorkflow("uploads")
		graph.Add(keyedJob.Job("submitted"))
		run := fixedRun{id, graph}.onEngine(p)
		workflows := heddlev1connect.NewWorkflowServiceClient(http.DefaultClient, p.addr)
		for _, who := range l.ordered("ann", "bob") {
			job := &heddlev1.JobSpec{Kind: "keyed", ArgsJson: strconv.Quote(who)}
			nodes := []*heddlev1.NodeSpec{{Node: &heddlev1.NodeSpec_Job{Job: job}}}
			if _, err := workflows.Append(p.ctx, connect.NewRequest(&heddlev1.AppendRequest{WorkflowId: id, Key: who, Graph: &heddlev1.Graph{Nodes: nodes}})); err != nil {
				t.Fatal(err)
			}
		}
		p.work(heddle.WorkerConfig{Logger: p.log.logger()}, func(w *heddle.Worker) { l.register(w) })
		p.ends(run, heddle.Succeeded)
		return l
	}
	before := play(first, &keyLedger{})
	before.distinct(t)
	before.sameAs(t, "in another order", play(openWith(t, func(*engine.Config) {}), &keyLedger{reversed: true}))
}

func TestASubmittedStampDoesNotChooseTheKeys(t *testing.T) {
	p, l := openShared(t), &keyLedger{}
	var nodes []*heddlev1.NodeSpec
	for _, who := range []string{"ann", "bob"} {
		job := &heddlev1.JobSpec{Kind: "keyed", ArgsJson: strconv.Quote(who), Options: &heddlev1.JobOptions{KeyStamp: make([]byte, 16)}}
		nodes = append(nodes, &heddlev1.NodeSpec{Node: &heddlev1.NodeSpec_Job{Job: job}})
	}
	copied := &heddlev1.Submission{Id: enginetest.NewID(), Name: "copied", Work: &heddlev1.Submission_Graph{Graph: &heddlev1.Graph{Nodes: nodes}}}
	workflows := heddlev1connect.NewWorkflowServiceClient(http.DefaultClient, p.addr)
	if _, err := workflows.Submit(p.ctx, connect.NewRequest(&heddlev1.SubmitRequest{Submissions: []*heddlev1.Submission{copied}})); err != nil {
		t.Fatal(err)
	}
	p.work(heddle.WorkerConfig{Logger: p.log.logger()}, func(w *heddle.Worker) { l.register(w) })
	p.ends(p.c.Run(copied.GetId()), heddle.Succeeded)
	l.distinct(t)
}
