package sdk

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// inBatch is a case of a workflow with the batch "b".
func inBatch(o heddle.BatchOptions, fill func(*heddle.Batch, *actor), do func(staged), paths ...string) func(stage, *actor) []string {
	return graph(func(wf *heddle.Workflow, a *actor) { fill(wf.Batch("b", o), a) }, do, paths...)
}

// retryAfterEnd waits for the end of the batch "b", and then retries a path.
func retryAfterEnd(path string) func(staged) {
	return func(r staged) {
		r.end("b")
		r.retry(path)
	}
}

// secondFailsOnce adds three jobs, of which the second fails until it is retried by hand.
func secondFailsOnce(b *heddle.Batch, a *actor) {
	b.Add(a.job("x", thrice))
	b.Add(a.job("y", thrice, "final", "ok"))
	b.Add(a.job("z", thrice))
}

// describeSkip returns the outcome and the message of the OutcomeError in err.
func describeSkip(err error) string {
	var outcome *heddle.OutcomeError
	if !errors.As(err, &outcome) {
		return fmt.Sprint(err)
	}
	return fmt.Sprintf("%s:%s", outcome.Outcome, outcome.Message)
}

var (
	oneByOne      = heddle.BatchOptions{Concurrency: 1}
	oneUntilError = heddle.BatchOptions{Concurrency: 1, FailFast: true}
	toleratesAll  = heddle.BatchOptions{Tolerance: heddle.Percent(100)}
)

var twiceBatchCases = []twiceCase{
	{"a producer fills its batch", inBatch(heddle.BatchOptions{}, func(b *heddle.Batch, a *actor) { b.AddFrom(a.job("list", thrice, "then")) }, nil, "b", "b/added"),
		"succeeded, succeeded | list#1/3 added#1/10"},
	{"a producer's failure is not tolerated", graph(func(wf *heddle.Workflow, a *actor) {
		b := wf.Batch("b", toleratesAll)
		b.AddFrom(a.job("list", thrice, "final"))
		wf.Add(a.job("after", thrice)).After(b)
	}, nil, "after"), "skipped | list#1/3"},
	{"a member keeps its place between attempts", inBatch(oneByOne, func(b *heddle.Batch, a *actor) {
		b.Add(a.job("x", heddle.JobOptions{Retry: tries(3, 50*time.Millisecond)}, "fail", "ok"))
		b.Batch("inner").Add(a.job("y", thrice))
		b.Add(a.job("z", heddle.JobOptions{Priority: 1, Retry: thrice.Retry}))
	}, nil, "b"), "succeeded | x#1/3 x#2/3 y#1/3 z#1/3"},
	{"retried members wait for a place", inBatch(oneByOne, func(b *heddle.Batch, a *actor) {
		b.Add(a.job("x", heddle.JobOptions{Retry: tries(3, 50*time.Millisecond)}, "final", "fail", "ok"))
		b.Add(a.job("y", thrice, "final", "ok"))
	}, retryAfterEnd("b"), "b"), "succeeded | x#1/3 y#1/3 x#2/4 x#3/4 y#2/4"},
	{"FailFast", inBatch(oneUntilError, secondFailsOnce, func(r staged) { r.end("b") }, "b/x", "b/y", "b/z"),
		"succeeded, failed: never, cancelled | x#1/3 y#1/3"},
	{"stopped members continue after a retry of the failure", inBatch(oneUntilError, secondFailsOnce, retryAfterEnd("b/y"), "b"),
		"succeeded | x#1/3 y#1/3 y#2/4 z#1/3"},
	{"stopped members continue after a retry of the batch", inBatch(oneUntilError, secondFailsOnce, retryAfterEnd("b"), "b"),
		"succeeded | x#1/3 y#1/3 y#2/4 z#1/3"},
	{"FailFast stops a job between its attempts", inBatch(heddle.BatchOptions{FailFast: true}, func(b *heddle.Batch, a *actor) {
		b.Add(a.job("x", heddle.JobOptions{Priority: 1, Retry: tries(3, time.Hour)}, "fail"))
		b.Add(a.job("y", thrice, "final"))
	}, nil, "b/x"), "cancelled | x#1/3 y#1/3"},
	{"Skip of a lone job", alone(thrice, "skip"), "skipped | a#1/3"},
	{"Skip in a batch", graph(func(wf *heddle.Workflow, a *actor) {
		b := wf.Batch("b")
		b.Add(a.job("next", thrice)).After(b.Add(a.job("x", thrice, "skip")))
		wf.Add(a.job("report", thrice)).After(b)
	}, nil, "b/x", "b/next", "b", "report"), "skipped, skipped, succeeded, succeeded | x#1/3 report#1/3"},
	{"a retry does not revive a skipped job", inBatch(oneByOne, func(b *heddle.Batch, a *actor) {
		b.Add(a.job("x", thrice, "skip", "ok"))
		b.Add(a.job("y", thrice, "final", "ok"))
	}, retryAfterEnd("b"), "b", "b/x"), "succeeded, skipped | x#1/3 y#1/3 y#2/4"},
	{"Skip in the calls of a flow", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		child := a.run(f, "child", "skip alone")
		_, mapped := a.kind.Map(f, []script{{Name: "member", Does: []string{"skip alone"}}}, thrice)
		step := a.step(f, "step", "skip alone")
		a.say(f, "%s %s %s", describeSkip(child), describeSkip(mapped), describeSkip(step))
		return 0, heddle.Skip("nothing to do")
	}, nil), "failed: nothing to do | child#1/3 member#1/3 step skipped:unsubscribed skipped:unsubscribed failed:unsubscribed"},
	{"a skip does not hide a failure from Map", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		_, err := a.kind.MapN(f, 1, []script{{Name: "x", Does: []string{"skip alone"}}, {Name: "y", Does: []string{"final"}}}, thrice)
		a.say(f, "%s", describeSkip(err))
		return 0, nil
	}, nil), "= 0 | x#1/3 y#1/3 failed:never"},
	{"MapN", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		scripts := []script{{Name: "x", Does: []string{"fail", "ok"}}, {Name: "y"}}
		results, err := a.kind.MapN(f, 1, scripts, heddle.JobOptions{Retry: tries(3, 50*time.Millisecond)})
		return len(results), err
	}, nil), "= 2 | x#1/3 x#2/3 y#1/3"},
	{"MapN of flows", single(func(f *heddle.Flow, a *actor, n int) (int, error) {
		if n > 0 {
			return n, errors.Join(a.run(f, fmt.Sprint("first", n)), a.run(f, fmt.Sprint("second", n)))
		}
		results, err := a.flow.MapN(f, 1, []int{1, 2})
		return len(results), err
	}, nil), "= 2 | first1#1/3 second1#1/3 first2#1/3 second2#1/3"},
	{"a retried flow waits for a place", func(s stage, a *actor) []string {
		a.deploy(func(f *heddle.Flow, a *actor, n int) (int, error) {
			return n, errors.Join(a.run(f, fmt.Sprint("job", n), "final", "ok"))
		})
		return inBatch(oneByOne, func(b *heddle.Batch, a *actor) {
			b.Add(a.flow.Job(1))
			b.Add(a.flow.Job(2))
		}, retryAfterEnd("b"), "b")(s, a)
	}, "succeeded | job1#1/3 job2#1/3 job1#2/4 job2#2/4"},
	{"FailFast in the batch of a flow", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		counts, _ := f.Batch("b", func(_ context.Context, g *heddle.Group) {
			g.AddAll(func(yield func(heddle.Job) bool) {
				_ = yield(a.job("x", thrice, "final")) && yield(a.job("y", thrice)) && yield(a.job("z", thrice))
			})
		}, oneUntilError).Get()
		return int(counts.Cancelled), nil
	}, nil), "= 2 | x#1/3"},
}

func TestCallReturnsTheReasonOfASkip(t *testing.T) {
	p := openShared(t)
	kind := heddle.NewKind[heddle.None, string]("skips itself")
	onFailure := func(_ context.Context, f heddle.Failure) { t.Errorf("OnFailure was called with %v", f.Err) }
	p.work(heddle.WorkerConfig{OnFailure: onFailure}, func(w *heddle.Worker) {
		kind.Handle(w, func(context.Context, heddle.None) (string, error) {
			return "", fmt.Errorf("send: %w", heddle.Skip("unsubscribed"))
		})
	})
	if _, err := kind.Call(p.ctx, p.c, heddle.None{}); describeSkip(err) != "skipped:send: unsubscribed" {
		t.Errorf("Call returned %v", err)
	}
}

// A run that was submitted as one job is skipped with that job, also if it has become a graph.
func TestEveryRunOfOneJobReportsItsSkip(t *testing.T) {
	p := openShared(t)
	kind := heddle.NewKind[string, string]("skips its run")
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		kind.Handle(w, func(ctx context.Context, does string) (string, error) {
			if does == "succeed" {
				return "another result", nil
			}
			if does == "add" {
				p.ok(heddle.AddNow(ctx, "key", func(g *heddle.Group) { g.Add(kind.Job("succeed")) }))
			}
			return "", heddle.Skip("unsubscribed")
		})
	})
	for shape, run := range map[string]*heddle.Run{
		"alone":             p.submit(kind.Job("skip")),
		"with an added job": p.submit(kind.Job("add")),
		"after another run": must(p.c.SubmitAfter(p.ctx, kind.Job("skip"), p.submit(kind.Job("succeed")).ID())),
	} {
		if outcome := must(run.Wait(p.ctx)); outcome != heddle.Skipped {
			t.Errorf("%s: Wait says %v", shape, outcome)
		}
		if _, err := kind.ResultOf(p.ctx, run, ""); !strings.Contains(fmt.Sprint(err), "unsubscribed") {
			t.Errorf("%s: ResultOf returns the error %v", shape, err)
		}
		p.waitEnds(p.submitWait(heddle.Ended(run.ID(), asOther)), heddle.Cancelled, "has ended as skipped")
	}
}

func TestStatusShowsThatABatchHasFailedFast(t *testing.T) {
	p := openShared(t)
	kind := heddle.NewKind[heddle.None, heddle.None]("fails fast")
	p.work(heddle.WorkerConfig{Logger: p.log.logger()}, func(w *heddle.Worker) {
		kind.Do(w, func(context.Context, heddle.None) error { return heddle.NoRetry(errors.New("no")) })
	})
	wf := heddle.NewWorkflow("fails fast")
	b := wf.Batch("b", oneUntilError)
	for range 3 {
		b.Add(kind.Job(heddle.None{}))
	}
	run := p.submit(wf)
	p.ends(run, heddle.Failed)
	status, err := run.Get(p.ctx)
	if err != nil {
		t.Fatal(err)
	}
	if got := status.Batch("b"); !got.FailedFast || got.Members.Failed != 1 || got.Members.Cancelled != 2 {
		t.Errorf("status of the batch: %+v", got)
	}
}
