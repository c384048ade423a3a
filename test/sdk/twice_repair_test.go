package sdk

import (
	"context"
	"errors"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

func (r engineRun) rerun(path string, opts ...heddle.RerunOptions) string {
	_, err := r.run.Rerun(r.ctx, path, opts...)
	return accepted(err)
}

func (r memoryRun) rerun(path string, opts ...heddle.RerunOptions) string {
	if r.refuses(func() { r.run.Rerun(path, opts...) }) {
		return "refused"
	}
	return "ok"
}

// noteKey notes whether the actor has had an idempotency key before.
func (a *actor) noteKey(key string) {
	a.mu.Lock()
	a.seen[key]++
	word := map[bool]string{true: "new", false: "old"}[a.seen[key] == 1]
	a.mu.Unlock()
	a.note("%s", word)
}

// rerunAfterEnd is a case that lets a workflow end, and reruns paths one after the other. It sees how each rerun ends.
func rerunAfterEnd(build func(*heddle.Workflow, *actor), paths ...string) func(stage, *actor) []string {
	return func(s stage, a *actor) []string {
		wf := heddle.NewWorkflow(a.kind.Name())
		build(wf, a)
		run := s.put(wf)
		seen := []string{run.end("")}
		for _, path := range paths {
			seen = append(seen, run.rerun(path), run.end(""))
		}
		return seen
	}
}

// sendEmails runs the batch "emails", whose member y fails until it is retried by hand. It returns how many have failed.
func sendEmails(f *heddle.Flow, a *actor, tolerance heddle.Tolerance, yDoes ...string) (int, error) {
	counts, err := f.Batch("emails", func(_ context.Context, g *heddle.Group) {
		g.Add(a.job("x", thrice))
		g.Add(a.job("y", thrice, append([]string{"final"}, yDoes...)...))
	}, heddle.BatchOptions{Tolerance: tolerance, Concurrency: 1}).Get()
	return int(counts.Failed), err
}

// reportsEmails tolerates the failure, and then reports. Its result is the number of failures that it has read.
func reportsEmails(f *heddle.Flow, a *actor, _ int) (int, error) {
	failed, err := sendEmails(f, a, heddle.Count(1), "ok")
	return failed, errors.Join(err, a.run(f, "report"))
}

// retriesInTurn lets a flow end, and then makes retries. It sees the result after each.
func retriesInTurn(retries ...heddle.RetryOptions) flowPlay {
	return func(_ stage, a *actor, r staged) (seen []string) {
		for _, retry := range retries {
			seen = append(seen, r.result(a, ""), r.retryWith(retry))
			r.end("")
		}
		return seen
	}
}

// repairsWhileWaiting repairs the batch once the flow has said "waiting", waits for a note, and then rings the bell.
func repairsWhileWaiting(note string) flowPlay {
	return func(s stage, a *actor, r staged) []string {
		s.until(a, "waiting")
		seen := []string{r.retryWith(heddle.RetryOptions{Path: "emails", Despite: []string{"say"}})}
		s.until(a, note)
		return append(seen, r.post(bell, 1, heddle.PostOptions{}))
	}
}

var twiceRepairCases = []twiceCase{
	{"a rerun repeats a job and what follows it, with new keys", rerunAfterEnd(func(wf *heddle.Workflow, a *actor) {
		first := wf.Add(a.job("first", thrice))
		second := wf.Add(a.job("second", thrice, "step+key")).After(first)
		wf.Add(a.job("third", thrice, "key")).After(second)
	}, "second"), "succeeded, ok, succeeded | first#1/3 second#1/3 charged new third#1/3 new second#2/4 charged new third#2/4 new"},
	{"each rerun of a lone job has another key, and may have other arguments", func(s stage, a *actor) []string {
		run := s.put(a.kind.Job(script{Name: "a", Does: []string{"key"}}, thrice))
		other := heddle.RerunOptions{Args: script{Name: "b", Does: []string{"key"}}}
		return []string{run.end(""), run.rerun(""), run.end(""), run.rerun("", other), run.end("")}
	}, "succeeded, ok, succeeded, ok, succeeded | a#1/3 new a#2/4 new b#3/5 new"},
	{"a rerun replaces what a job has added", rerunAfterEnd(func(wf *heddle.Workflow, a *actor) {
		b := wf.Batch("b", oneByOne)
		b.AddFrom(a.job("list", thrice, "now"))
		wf.Add(a.job("report", thrice)).After(b)
	}, "b/list", "b", ""), "succeeded, ok, succeeded, ok, succeeded, ok, succeeded | list#1/3 added#1/10 report#1/3 " +
		"list#2/4 added#1/10 report#2/4 list#3/5 added#1/10 report#3/5 list#4/6 added#1/10 report#4/6"},
	{"a rerun takes the other branch", rerunAfterEnd(func(wf *heddle.Workflow, a *actor) {
		check := wf.Add(a.job("check", thrice, "skip alone", "ok"))
		wf.Add(a.job("load", thrice)).After(check)
		wf.Add(a.job("alert", thrice)).After(check.On(heddle.Skipped))
	}, "load", "check"), "succeeded, refused, succeeded, ok, succeeded | check#1/3 alert#1/3 check#2/4 load#1/3"},
	{"a rerun resets a job that has had no attempt", func(s stage, a *actor) []string {
		wf := heddle.NewWorkflow(a.kind.Name())
		wf.Add(a.job("later", heddle.JobOptions{Delay: time.Hour})).After(wf.Add(a.job("first", thrice)))
		run := s.put(wf)
		seen := []string{run.end("first"), run.rerun("first"), run.end("first")}
		run.cancel()
		return append(seen, run.end(""))
	}, "succeeded, ok, succeeded, cancelled | first#1/3 first#2/4"},
	{"a cancelled attempt refuses a rerun while its retry waits", func(s stage, a *actor) []string {
		s.limit(heddle.Limit{Match: a.resource(), Rate: 1, Per: time.Hour})
		wf := heddle.NewWorkflow(a.kind.Name())
		wf.Add(a.job("send", heddle.JobOptions{Uses: []string{a.resource()}}, "quit")).After(wf.Add(a.job("render", thrice)))
		run := s.put(wf)
		run.end("")
		run.retry("send")
		refusal := run.rerun("render")
		run.cancel()
		return []string{refusal, run.end("")}
	}, "refused, cancelled | render#1/3 send#1/10"},
	{"a rerun of one item leaves the work after its batch alone", func(s stage, a *actor) []string {
		wf := heddle.NewWorkflow(a.kind.Name())
		item := wf.Batch("item")
		item.Add(a.job("send", thrice, "key")).After(item.Add(a.job("render", thrice)))
		wf.Add(a.job("report", thrice)).After(item)
		run, only := s.put(wf), heddle.RerunOptions{Only: true}
		return []string{run.end(""), run.rerun("item/send", only), run.end(""), run.rerun("item", only), run.end("")}
	}, "succeeded, ok, succeeded, ok, succeeded | render#1/3 send#1/3 new report#1/3 send#2/4 new render#2/4 send#3/5 new"},
	{"a skipped item starts none of its later jobs, until it is rerun", func(s stage, a *actor) []string {
		wf := heddle.NewWorkflow(a.kind.Name())
		item := wf.Batch("item")
		item.Add(a.job("send", thrice)).After(item.Add(a.job("render", thrice, "final", "ok")))
		wf.Add(a.job("report", thrice)).After(item)
		run := s.put(wf)
		run.end("")
		return []string{
			run.skip("item/send"), run.skip("item"), run.end(""), run.end("item/render"), run.skip("item"),
			run.rerun("item/render", heddle.RerunOptions{Only: true}), run.end(""),
		}
	}, "refused, ok, succeeded, skipped, refused, ok, succeeded | render#1/3 report#1/3 render#2/4 send#1/3"},
	{"a skip loses no refund", func(s stage, a *actor) []string {
		wf := heddle.NewWorkflow(a.kind.Name())
		item := wf.Batch("item")
		item.Add(a.job("refund", thrice, "final", "ok")).After(item.Add(a.job("ship", thrice, "final")).On(heddle.Failed))
		run := s.put(wf)
		run.end("")
		seen := []string{run.skip("item"), run.skip("item/ship", "refund")}
		run.retry("item/refund")
		run.end("")
		return append(seen, run.skip("item"), run.skip("item", "refund"), run.end(""))
	}, "refused, refused, refused, ok, succeeded | ship#1/3 refund#1/3 refund#2/4"},
	{"a flow is rerun as a whole", single(func(f *heddle.Flow, a *actor, n int) (int, error) {
		return n, a.run(f, "child", "key")
	}, func(_ stage, a *actor, r staged) []string {
		return []string{r.result(a, ""), r.rerun("child"), r.rerun("", heddle.RerunOptions{Args: 7})}
	}), "= 0, refused, ok, = 7 | child#1/3 new child#1/3 new"},
	{"in a flow's batch, only a continuation can be rerun", single(func(f *heddle.Flow, a *actor, n int) (int, error) {
		_, err := f.Batch("region", func(_ context.Context, g *heddle.Group) {
			part := g.Add(a.job("part", thrice))
			g.Add(a.job("subtotal", thrice, "key")).After(part)
		}).Get()
		return n, errors.Join(err, a.run(f, "total"))
	}, func(_ stage, a *actor, r staged) []string {
		return []string{r.result(a, ""), r.rerun("region"), r.rerun("region/part"), r.rerun("region/subtotal"), r.end("")}
	}), "= 0, refused, refused, ok, succeeded, = 0 | part#1/3 subtotal#1/3 new total#1/3 subtotal#2/4 new"},

	{"the batch of a flow that has ended is repaired", single(reportsEmails, retriesInTurn(heddle.RetryOptions{Path: "emails"})),
		"= 1, ok, = 1 | x#1/3 y#1/3 report#1/3 y#2/4"},
	{"the next call reads the repaired answer", single(reportsEmails,
		retriesInTurn(heddle.RetryOptions{Path: "emails/y"}, heddle.RetryOptions{Path: "report", Downstream: true})),
		"= 1, ok, = 1, ok, = 0 | x#1/3 y#1/3 report#1/3 y#2/4 report#1/3"},
	{"a later call does not read the repaired answer", single(func(f *heddle.Flow, a *actor, n int) (int, error) {
		failed, err := reportsEmails(f, a, n)
		return failed, errors.Join(err, a.run(f, "last"))
	}, retriesInTurn(heddle.RetryOptions{Path: "emails"}, heddle.RetryOptions{Path: "last", Downstream: true})),
		"= 1, ok, = 1, ok, = 1 | x#1/3 y#1/3 report#1/3 last#1/3 y#2/4 last#1/3"},
	{"a flow that has failed because of its batch is retried with it", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		failed, err := sendEmails(f, a, heddle.Count(0), "ok")
		if err != nil {
			return 0, errors.New("not all were sent")
		}
		return failed, nil
	}, retriesInTurn(heddle.RetryOptions{Path: "emails"})), "failed: not all were sent, ok, = 0 | x#1/3 y#1/3 y#2/4"},
	{"a waiting flow keeps the answer of a repaired Map", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		_, err := a.kind.MapN(f, 1, []script{{Name: "x"}, {Name: "y", Does: []string{"final", "key"}}}, heddle.JobOptions{Name: "emails", Retry: thrice.Retry})
		a.say(f, "waiting")
		bell.Receive(f)
		a.say(f, "%s", describeSkip(err))
		return 0, nil
	}, repairsWhileWaiting("new")), "ok, ok, = 0 | x#1/3 y#1/3 waiting y#2/4 new failed:never"},
	{"undoing cancels a repair, and refuses the next", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		a.undo(f, "refund")
		_, _ = sendEmails(f, a, heddle.Count(1), "snooze long")
		a.say(f, "waiting")
		bell.Receive(f)
		return 0, errors.New("called off")
	}, func(s stage, a *actor, r staged) []string {
		seen := repairsWhileWaiting("y#2/4")(s, a, r)
		r.end("")
		return append(seen, r.end("emails/y"), r.retryWith(heddle.RetryOptions{Path: "emails"}))
	}), "ok, ok, cancelled, refused, failed: called off | x#1/3 y#1/3 waiting y#2/4 refund#1/3"},
	{"a repair does not hold the key of a flow that has ended", keyed(func(f *heddle.Flow, a *actor, n int) (int, error) {
		if n > 0 {
			return n, nil
		}
		return sendEmails(f, a, heddle.Count(1), "snooze long")
	}, func(s stage, a *actor, job func(int, ...heddle.JobOptions) heddle.Job) []string {
		first := s.put(job(0))
		seen := []string{first.result(a, ""), first.retryWith(heddle.RetryOptions{Path: "emails"})}
		s.until(a, "y#2/4")
		return append(seen, s.put(job(7)).result(a, ""))
	}), "= 1, ok, = 7 | x#1/3 y#1/3 y#2/4"},
	{"a flow that ends during a repair frees its key", keyed(func(f *heddle.Flow, a *actor, n int) (int, error) {
		if n == 0 {
			_, _ = sendEmails(f, a, heddle.Count(1), "snooze long")
			a.say(f, "waiting")
			bell.Receive(f)
		}
		a.say(f, "done %d", n)
		return n, nil
	}, func(s stage, a *actor, job func(int, ...heddle.JobOptions) heddle.Job) []string {
		first := s.put(job(0))
		s.until(a, "waiting")
		next := s.put(job(7, heddle.JobOptions{OnConflict: heddle.ConflictRunAgain}))
		seen := repairsWhileWaiting("y#2/4")(s, a, first)
		return append(seen, next.result(a, ""))
	}), "ok, ok, = 7 | x#1/3 y#1/3 waiting y#2/4 done 0 done 7"},
	{"a cancel reaches the repair in a flow that has ended", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		return sendEmails(f, a, heddle.Count(1), "snooze long")
	}, func(s stage, a *actor, r staged) []string {
		seen := []string{r.result(a, ""), r.retryWith(heddle.RetryOptions{Path: "emails"})}
		s.until(a, "y#2/4")
		r.cancel()
		return append(seen, r.end("emails/y"))
	}), "= 1, ok, cancelled, = 1 | x#1/3 y#1/3 y#2/4"},
}
