package sdk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
)

// flowPlay is what a case does with a run of its flow.
type flowPlay func(s stage, a *actor, r staged) []string

// single is a case of a flow that is submitted alone. It does something with the run, and then looks at the result.
func single(fn flowFunc, play flowPlay, opts ...heddle.JobOptions) func(stage, *actor) []string {
	return func(s stage, a *actor) (seen []string) {
		a.deploy(fn)
		r := s.put(a.flow.Job(0, opts...))
		if play != nil {
			seen = play(s, a, r)
		}
		return append(seen, r.result(a, ""))
	}
}

// between is single for the flow "f" of a graph, with a job before it and one after it.
func between(fn flowFunc, play flowPlay) func(stage, *actor) []string {
	return func(s stage, a *actor) (seen []string) {
		a.deploy(fn)
		wf := heddle.NewWorkflow(a.kind.Name())
		flow := wf.Add(a.flow.Job(0, heddle.JobOptions{Name: "f"})).After(wf.Add(a.job("before", thrice)))
		wf.Add(a.job("after", thrice)).After(flow)
		r := s.put(wf)
		if play != nil {
			seen = play(s, a, r)
		}
		return append(seen, r.result(a, "f"), r.end("after"))
	}
}

// keyed is a case that submits the flow itself. job has a unique key.
func keyed(fn flowFunc, play func(s stage, a *actor, job func(n int, opts ...heddle.JobOptions) heddle.Job) []string) func(stage, *actor) []string {
	return func(s stage, a *actor) []string {
		a.deploy(fn)
		return play(s, a, func(n int, opts ...heddle.JobOptions) heddle.Job {
			return a.flow.Job(n, append(opts, heddle.JobOptions{Unique: a.kind.Name()})...)
		})
	}
}

// retried lets a flow end, and retries it.
func retried(flow string, o heddle.RetryOptions) flowPlay {
	return func(_ stage, a *actor, r staged) []string { return []string{r.result(a, flow), r.retryWith(o)} }
}

// cancelled cancels something once the flow has said "waiting".
func cancelled(path string, force bool) flowPlay {
	return func(s stage, a *actor, r staged) []string {
		s.until(a, "waiting")
		r.cancelAt(path, force)
		return nil
	}
}

// rung posts messages before the flow begins.
func rung(values ...int) flowPlay {
	return func(_ stage, _ *actor, r staged) []string {
		for _, v := range values {
			r.post(bell, v, plainly)
		}
		return nil
	}
}

func withReply(id string) heddle.PostOptions { return heddle.PostOptions{ID: id, Reply: new(int)} }

var (
	plainly heddle.PostOptions
	knock   = heddle.NewSignal[int]("knock")
)

// saga pays, and waits with a child that has not begun.
func saga(f *heddle.Flow, a *actor, _ int) (int, error) {
	_ = a.run(f, "pay")
	a.undo(f, "refund")
	ship := a.idle(f, "ship")
	f.Undo(func() error {
		_, err := ship.Get()
		a.say(f, "%v", err)
		return nil
	})
	a.say(f, "waiting")
	_, err := ship.Get()
	return 0, err
}

// inTurn runs a step, a job and another step, the last two by their scripts.
func inTurn(job, step []string) flowFunc {
	return func(f *heddle.Flow, a *actor, _ int) (int, error) {
		_ = a.step(f, "first")
		if err := a.run(f, "job", job...); err != nil {
			return 0, err
		}
		return 1, a.step(f, "last", step...)
	}
}

// adder adds up messages until one is 0, and begins anew after every second one.
func adder(f *heddle.Flow, a *actor, sum int) (int, error) {
	f.Publish(&sum)
	for range 2 {
		m := bell.Take(f)
		switch n := m.Value; {
		case n == 0:
			return sum, nil
		case n < 0:
			m.Reply(nil, errors.New("too small"))
		default:
			sum += n
			m.Reply(sum, nil)
		}
	}
	return 0, a.flow.Again(sum)
}

// takesOne receives one message.
func takesOne(f *heddle.Flow, a *actor, n int) (int, error) {
	got := bell.Receive(f)
	a.say(f, "%d:%d", n, got)
	return got, nil
}

// takesAllOrFails fails at once if n is 0. Otherwise it returns the digits of its messages.
func takesAllOrFails(f *heddle.Flow, _ *actor, n int) (digits int, err error) {
	if n == 0 {
		return 0, errors.New("broken")
	}
	for {
		digit, received := bell.ReceiveWithin(f, 0)
		if !received {
			return digits, nil
		}
		digits = 10*digits + digit
	}
}

// asks returns 1 for yes, 2 for no and 3 for no decision.
func asks(limit time.Duration) flowFunc {
	return func(f *heddle.Flow, a *actor, _ int) (int, error) {
		answer := question.Ask(f, "ask", limit)
		a.say(f, "waiting")
		_, err := answer.Get()
		return 1 + slices.IndexFunc([]error{nil, heddle.ErrRejected, heddle.ErrUndecided}, func(known error) bool { return errors.Is(err, known) }), nil
	}
}

func decided(yes bool) flowPlay {
	return func(s stage, a *actor, r staged) []string {
		s.until(a, "waiting")
		r.decide("ask", yes)
		return nil
	}
}

// races returns the place of the signal that wins.
func races(f *heddle.Flow, a *actor, _ int) (int, error) {
	m := bell.Take(f)
	m.Reply(m.Value, nil) // the reply is stored with the wait that follows
	events := []heddle.Event{bell, knock, heddle.For(time.Hour)}
	return slices.Index(events, f.First("race", events...)), nil
}

var failsOnce = []string{"final", "ok"}

var twiceFlowCases = []twiceCase{
	{"a flow's children", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		_ = a.run(f, "a", "fail", "ok")
		a.say(f, "%v", a.run(f, "b", "final"))
		a.say(f, "%v", a.run(f, "c", "quit"))
		a.start(f, "d")
		return 1, nil
	}, nil), "= 1 | a#1/3 a#2/3 b#1/3 b failed: never c#1/3 c cancelled: not needed d#1/3"},
	{"what children inherit", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		return 0, a.run(f, "a", "info")
	}, nil, heddle.JobOptions{Queue: "other", Priority: 3, Key: "k", Tenant: "t", Tags: []string{"x"}, Headers: map[string]string{"h": "v"}}),
		"= 0 | a#1/3 default 3 [] v"},
	{"a child that uses Then", single(inTurn([]string{"then"}, nil), nil), "failed: cannot add nodes with Then | first job#1/3"},
	{"a flow inside a flow", single(func(f *heddle.Flow, a *actor, n int) (int, error) {
		a.say(f, "%q", f.Path())
		if n == 2 {
			return 1, nil
		}
		got, err := a.flow.Run(f, n+1, heddle.JobOptions{Name: "inner"})
		return got + 1, err
	}, func(_ stage, a *actor, r staged) []string { r.end(""); return []string{r.result(a, "inner/inner")} }), `= 1, = 3 | "" "inner" "inner/inner"`},
	{"Map", single(func(f *heddle.Flow, a *actor, n int) (int, error) {
		if n > 0 {
			return 2 * n, nil
		}
		all, _ := a.flow.Map(f, []int{3, 1, 2})
		a.say(f, "%v", all)
		_, err := a.kind.Map(f, []script{{Name: "a"}, {Name: "a", Does: []string{"ok", "final"}}}, heddle.JobOptions{Name: "map"})
		a.say(f, "%t", err != nil)
		return 0, nil
	}, nil), "= 0 | [6 2 4] a#1/10 a#1/10 true"},
	{"Batch", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		counts, err := f.Batch("batch", func(_ context.Context, g *heddle.Group) {
			first := g.Add(a.job("a", thrice, "then"))
			g.Add(a.job("b", thrice)).After(first.On(heddle.Failed))
		}).Get()
		a.say(f, "%d/%d/%d", counts.Succeeded, counts.Skipped, counts.Total)
		if err != nil {
			return 0, err
		}
		return heddle.RunStep(f, "count", func(ctx context.Context) (n int, err error) {
			for range a.kind.AllResults(ctx, "batch") {
				n++
			}
			return n, nil
		})
	}, nil), "= 3 | a#1/3 added#1/10 2/1/3"},
	{"a Batch that is filled anew", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		counts, err := f.Batch("batch", func(ctx context.Context, g *heddle.Group) {
			g.AddSeq(func(yield func(heddle.Job, error) bool) {
				if _, err := a.do(ctx, script{Name: "fill", Does: []string{"fail", "ok"}}); err == nil {
					yield(a.job("a", thrice), nil)
					return
				}
				for range 2500 { // more than one part
					if !yield(a.kind.Job(script{Name: "never"}), nil) {
						return
					}
				}
				yield(heddle.Job{}, errors.New("the list has broken off"))
			})
		}).Get()
		return int(counts.Total), err
	}, nil), "= 1 | a#1/3"},
	{"a flow's steps", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		_ = a.step(f, "a", "fail", "snooze", "later", "ok")
		a.say(f, "%v", a.step(f, "b", "fail"))
		a.say(f, "%v", a.step(f, "c", "quit"))
		return 0, a.step(f, "d", "final")
	}, nil), "failed: d failed: never | a a a a b b b b failed: no c c cancelled: not needed d"},
	{"the Timeout of a step", single(func(f *heddle.Flow, a *actor, _ int) (int, error) { return 0, a.step(f, "a", "hang") }, nil, heddle.JobOptions{Timeout: time.Millisecond}),
		"failed: a failed: attempt timed out: the timeout of 1ms has expired | a a a"},
	{"a flow that sleeps", single(func(f *heddle.Flow, _ *actor, _ int) (int, error) {
		until := f.Now().Add(2 * time.Second)
		f.Sleep("nap", time.Millisecond)
		f.SleepUntil("past", time.Unix(1e9, 0))
		f.SleepUntil("until", until)
		return min(f.Now().Compare(until), 0), nil
	}, nil), "= 0 | "},
	{"First of a child and a time", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		slow, quick, soon := a.idle(f, "slow"), a.start(f, "quick"), heddle.For(time.Millisecond)
		a.say(f, "%t", f.First("one", slow, quick, heddle.For(time.Hour)) == quick)
		a.say(f, "%t", f.First("two", slow, bell, soon) == soon)
		slow.Cancel()
		_, err := slow.Get()
		return 0, err
	}, nil), "failed: slow cancelled | quick#1/3 true true"},
	{"First of messages that were there", single(races, func(_ stage, _ *actor, r staged) []string {
		return []string{r.post(knock, 1, plainly), r.post(bell, 1, plainly), r.post(bell, 2, plainly)}
	}), "ok, ok, ok, = 0 | "},
	{"First of messages that come", single(races, func(_ stage, _ *actor, r staged) []string {
		seen := []string{r.post(bell, 7, withReply("")), r.post(knock, 1, plainly)}
		r.post(bell, 2, plainly) // the flow may have ended
		return seen
	}), "7, ok, = 1 | "},
	{"a flow's approval", single(asks(0), decided(true)), "= 1 | waiting"},
	{"a flow's rejection", single(asks(0), decided(false)), "= 2 | waiting"},
	{"a flow without a decision", single(asks(time.Millisecond), nil), "= 3 | waiting"},
	{"a question that is withdrawn", single(func(f *heddle.Flow, _ *actor, _ int) (int, error) { question.Ask(f, "ask", 0); return 0, nil },
		func(_ stage, _ *actor, r staged) []string { r.end(""); return []string{r.end("ask")} }), "cancelled, = 0 | "},

	{"Undo", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		a.undo(f, "undo a")
		a.undo(f, "undo b", failsOnce...)
		a.undo(f, "undo c")
		a.idle(f, "idle")
		return 0, a.run(f, "d", "final")
	}, retried("", heddle.RetryOptions{})), "failed: d failed: never; undoing the work has failed too: undo b failed: never, ok, failed: d failed: never | " +
		"d#1/3 undo c#1/3 undo b#1/3 undo b#2/4 undo a#1/3"},
	{"a flow that is cancelled", single(saga, cancelled("", false)), "cancelled | pay#1/3 waiting ship cancelled refund#1/3"},
	{"a flow that is cancelled with force", single(saga, cancelled("", true)), "cancelled | pay#1/3 waiting"},
	{"a child that is cancelled", single(saga, cancelled("ship", false)), "failed: ship cancelled | pay#1/3 waiting ship cancelled refund#1/3"},
	{"a flow that has not begun", single(saga, func(_ stage, _ *actor, r staged) []string { r.cancel(); return nil }), "cancelled | "},
	{"a cancel of the graph around a flow", between(saga, cancelled("", false)), "cancelled, cancelled | before#1/3 pay#1/3 waiting ship cancelled refund#1/3"},
	{"a cancel of the flow around a flow", single(func(f *heddle.Flow, a *actor, n int) (int, error) {
		if n > 0 {
			return saga(f, a, n)
		}
		a.undo(f, "outer")
		return a.flow.Run(f, 1)
	}, cancelled("", false)), "cancelled | pay#1/3 waiting ship cancelled refund#1/3 outer#1/3"},
	{"a flow's Deadline", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		a.undo(f, "release")
		m := bell.Take(f)
		m.Reply(m.Value, nil)
		return bell.Receive(f), nil
	}, func(_ stage, _ *actor, r staged) []string {
		return []string{r.post(bell, 1, withReply("")), r.end(""), r.retryWith(heddle.RetryOptions{})}
	}, heddle.JobOptions{Deadline: 5 * time.Second}),
		"1, failed: deadline exceeded, ok, failed: the flow has undone its work after an earlier failure or cancel; to start it over, retry it with the fresh option | release#1/3"},
	{"an undo function with a time limit", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		f.Undo(func() error {
			slow := a.idle(f, "slow")
			f.First("undone?", slow, heddle.For(100*time.Millisecond))
			slow.Cancel()
			return a.run(f, "alarm")
		})
		return 0, errors.New("no")
	}, nil), "failed: no | alarm#1/3"},

	{"a retry of a flow after its child", single(inTurn(failsOnce, nil), retried("", heddle.RetryOptions{})), "failed: job failed: never, ok, = 1 | first job#1/3 job#2/4 last"},
	{"a retry of a flow after its step", single(inTurn(nil, failsOnce), retried("", heddle.RetryOptions{})), "failed: last failed: never, ok, = 1 | first job#1/3 last last"},
	{"a retry of the child", single(inTurn(failsOnce, nil), retried("", heddle.RetryOptions{Path: "job"})), "failed: job failed: never, ok, = 1 | first job#1/3 job#2/4 last"},
	{"a retry of a failure that was handled", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		_ = a.run(f, "a", failsOnce...)
		return 0, a.run(f, "b", failsOnce...)
	}, func(_ stage, _ *actor, r staged) []string {
		return []string{r.end(""), r.retryWith(heddle.RetryOptions{Path: "a"}), r.retryWith(heddle.RetryOptions{})}
	}), "failed: b failed: never, refused, ok, = 0 | a#1/3 b#1/3 b#2/4"},
	{"a retry of a cancelled flow", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		a.say(f, "waiting")
		return bell.Receive(f), nil
	}, func(s stage, a *actor, r staged) []string {
		cancelled("", false)(s, a, r)
		return []string{r.end(""), r.post(bell, 1, plainly), r.retryWith(heddle.RetryOptions{}), r.post(bell, 2, plainly)}
	}), "cancelled, refused, ok, ok, = 2 | waiting"},
	{"Fresh", single(inTurn(nil, failsOnce), retried("", heddle.RetryOptions{Fresh: true})), "failed: last failed: never, ok, = 1 | first job#1/3 last first job#1/3 last"},
	{"Fresh for a job", graph(func(wf *heddle.Workflow, a *actor) { wf.Add(a.job("a", thrice, "step+final", "step+ok")) },
		func(r staged) { r.end("a"); r.retryWith(heddle.RetryOptions{Fresh: true}) }, "a"), "succeeded | a#1/3 charged a#2/4 charged"},
	{"again from a child", single(inTurn(nil, nil), retried("", heddle.RetryOptions{Path: "job", Downstream: true})), "= 1, ok, = 1 | first job#1/3 last job#1/3 last"},
	{"again from a step", between(inTurn(nil, nil), func(_ stage, _ *actor, r staged) []string {
		return []string{r.end(""), r.retryWith(heddle.RetryOptions{Path: "f/last", Downstream: true})}
	}), "succeeded, ok, = 1, succeeded | before#1/3 first job#1/3 last after#1/3 last after#2/4"},
	{"again from a message", single(takesOne, func(s stage, a *actor, r staged) []string {
		rung(4, 5)(s, a, r)
		return retried("", heddle.RetryOptions{Path: "bell", Downstream: true})(s, a, r)
	}), "= 4, ok, = 4 | 0:4 0:4"},
	{"not again after Undo", single(saga, func(s stage, a *actor, r staged) []string {
		s.until(a, "waiting")
		from := heddle.RetryOptions{Path: "ship", Downstream: true}
		open := r.retryWith(from)
		r.cancel()
		return []string{open, r.end(""), r.retryWith(from)}
	}), "refused, cancelled, refused, cancelled | pay#1/3 waiting ship cancelled refund#1/3"},
	{"a flow with other inputs", func(s stage, a *actor) []string {
		a.deploy(inTurn(nil, nil))
		wf := heddle.NewWorkflow(a.kind.Name())
		wf.Add(a.flow.Job(0, heddle.JobOptions{Name: "f"})).After(wf.Add(a.job("a", thrice, failsOnce...)).On(heddle.Succeeded | heddle.Failed))
		r := s.put(wf)
		return []string{r.end("f"), r.retryWith(heddle.RetryOptions{Path: "a", Downstream: true}), r.end("")}
	}, "succeeded, ok, succeeded | a#1/3 first job#1/3 last a#2/4 first job#1/3 last"},

	{"messages in order", single(func(f *heddle.Flow, _ *actor, n int) (int, error) {
		for {
			digit, ok := bell.ReceiveWithin(f, 0)
			if !ok {
				return n, nil
			}
			n = 10*n + digit
		}
	}, rung(3, 1, 2)), "= 312 | "},
	{"replies, ids and state over Again", single(adder, func(_ stage, _ *actor, r staged) []string {
		return []string{
			r.published(""), r.post(bell, 1, withReply("x")), r.post(bell, -1, withReply("")), r.post(bell, 5, withReply("x")), r.post(bell, 2, withReply("")), r.published(""),
			r.post(bell, 0, withReply("")), r.post(bell, 1, plainly), r.post(bell, 1, heddle.PostOptions{ID: "x"}),
		}
	}), "nothing, 1, post bell: rejected: too small, 1, 3, 3, post bell: no result: the flow received the message but continued without a reply, refused, ok, = 3 | "},
	{"a message that is left unread", single(takesOne, func(_ stage, _ *actor, r staged) []string {
		return []string{r.post(bell, 1, plainly), r.post(bell, 2, heddle.PostOptions{ID: "x"}), r.post(bell, 2, withReply("x"))}
	}), "ok, ok, post bell: no result: the flow finished without receiving the message, = 1 | 0:1"},
	{"Again takes the mail along", single(adder, rung(1, 2, 3, 4, 5, 0)), "= 15 | "},
	{"a cancel follows Again", single(adder, func(s stage, a *actor, r staged) []string {
		rung(1, 2)(s, a, r)
		defer r.cancel()
		return []string{r.post(bell, 3, withReply(""))}
	}), "6, cancelled | "},
	{"Again in a graph", between(func(f *heddle.Flow, a *actor, sum int) (int, error) {
		_ = a.run(f, "job")
		return adder(f, a, sum)
	}, func(_ stage, _ *actor, r staged) []string {
		to := heddle.PostOptions{Path: "f"}
		return []string{
			r.post(bell, 1, plainly), r.post(bell, 1, to), r.post(bell, 2, to), r.post(bell, 3, heddle.PostOptions{Path: "f", Reply: new(int)}), r.published("f"), r.post(bell, 0, to),
		}
	}), "refused, ok, ok, 6, 6, ok, = 6, succeeded | before#1/3 job#1/3 job#1/3 after#1/3"},
	{"PostOrStart", keyed(adder, func(s stage, a *actor, job func(int, ...heddle.JobOptions) heddle.Job) (seen []string) {
		post := func(value int, o heddle.PostOptions) staged {
			r, reply := s.postOrStart(job(100), value, o)
			seen = append(seen, r.submitted()+" "+reply)
			return r
		}
		first := post(1, withReply("x"))
		post(2, withReply(""))
		post(0, plainly)
		seen = append(seen, first.result(a, ""))
		post(1, withReply("x"))
		post(7, withReply(""))
		return seen
	}), "created 101, joined 103, joined ok, = 103, joined 101, created 107 | "},
	{"unread messages start the next runs", keyed(takesOne, func(s stage, a *actor, job func(int, ...heddle.JobOptions) heddle.Job) []string {
		first, _ := s.postOrStart(job(1), 1, plainly)
		first.post(bell, 9, plainly)
		s.postOrStart(job(2), 2, plainly)
		s.postOrStart(job(3), 3, plainly)
		s.until(a, "3:3")
		return []string{first.result(a, ""), s.find(a.kind.Name()).result(a, "")}
	}), "= 1, = 3 | 1:1 2:2 3:3"},
	{"a message starts one run", keyed(func(f *heddle.Flow, a *actor, n int) (int, error) { a.say(f, "%d", n); return n, nil },
		func(s stage, _ *actor, job func(int, ...heddle.JobOptions) heddle.Job) []string {
			s.postOrStart(job(1), 1, plainly)
			s.postOrStart(job(2), 2, heddle.PostOptions{ID: "x"})
			_, reply := s.postOrStart(job(2), 2, withReply("x"))
			return []string{reply}
		}), "post bell: no result: the flow finished without receiving the message | 1 2"},
	{"a failed run leaves its first message to the next one", keyed(takesAllOrFails, func(s stage, a *actor, job func(int, ...heddle.JobOptions) heddle.Job) []string {
		first, _ := s.postOrStart(job(0), 1, plainly)
		first.end("")
		s.postOrStart(job(0), 2, withReply(""))
		last, _ := s.postOrStart(job(1), 3, plainly)
		return []string{last.result(a, "")}
	}), "= 13 | "},
	{"a run that is past its deadline leaves no message", keyed(func(f *heddle.Flow, a *actor, n int) (int, error) {
		if n > 0 {
			return takesAllOrFails(f, a, n)
		}
		f.Undo(func() error {
			answer := question.Ask(f, "ask", 0)
			a.say(f, "undoing")
			return errorOf(answer.Get())
		})
		a.say(f, "waiting")
		f.Sleep("long", time.Hour)
		return 0, nil
	}, func(s stage, a *actor, job func(int, ...heddle.JobOptions) heddle.Job) []string {
		ctx, client := s.client()
		first := s.put(job(0, heddle.JobOptions{Deadline: 5 * time.Second}))
		s.until(a, "undoing")
		posted := accepted(bell.PostTo(ctx, client, a.kind.Name(), 1))
		first.decide("ask", true)
		end := first.end("")
		next, _ := s.postOrStart(job(1), 2, plainly)
		return []string{posted, end, next.result(a, "")}
	}), "ok, failed: deadline exceeded, = 2 | waiting undoing"},
	{"a run that waits for the key gets the messages", keyed(takesOne, func(s stage, a *actor, job func(int, ...heddle.JobOptions) heddle.Job) []string {
		s.postOrStart(job(1), 1, plainly)
		next := s.put(job(5, heddle.JobOptions{OnConflict: heddle.ConflictRunAgain}))
		s.postOrStart(job(2), 2, plainly)
		s.until(a, "5:2")
		return []string{next.result(a, "")}
	}), "= 2 | 1:1 5:2"},
	{"the next run has other options", keyed(func(f *heddle.Flow, a *actor, n int) (int, error) {
		_ = heddle.DoStep(f, "options", func(ctx context.Context) error {
			a.note("%d:%s:%d", n, heddle.JobInfo(ctx).Headers["user"], heddle.JobInfo(ctx).Priority)
			return nil
		})
		if n == 1 {
			return 0, a.flow.AgainWith(2, heddle.JobOptions{Priority: 3})
		}
		return bell.Receive(f), nil
	}, func(s stage, a *actor, job func(int, ...heddle.JobOptions) heddle.Job) []string {
		s.postOrStart(job(1, heddle.JobOptions{Headers: map[string]string{"user": "ada"}}), 1, plainly)
		s.postOrStart(job(3, heddle.JobOptions{Headers: map[string]string{"user": "bob"}, Priority: 1}), 2, plainly)
		s.until(a, "3:bob:1")
		return []string{s.find(a.kind.Name()).result(a, "")}
	}), "= 2 | 1:ada:2 2:ada:3 3:bob:1"},
	{"a cancelled flow starts no next run", keyed(saga, func(s stage, a *actor, job func(int, ...heddle.JobOptions) heddle.Job) []string {
		r := s.put(job(0))
		s.postOrStart(job(0), 1, plainly)
		cancelled("", false)(s, a, r)
		return []string{r.end(""), s.find(a.kind.Name()).end("")}
	}), "cancelled, cancelled | pay#1/3 waiting ship cancelled refund#1/3"},
	{"flows with one key", keyed(adder, func(s stage, a *actor, job func(int, ...heddle.JobOptions) heddle.Job) []string {
		first := s.put(job(0))
		rung(1, 2)(s, a, first)
		first.post(bell, 3, withReply(""))
		plain := s.put(a.kind.Job(script{}, heddle.JobOptions{Unique: a.kind.Name()}))
		late := s.put(job(7, heddle.JobOptions{OnConflict: heddle.ConflictReplace}))
		next := s.put(job(10, heddle.JobOptions{OnConflict: heddle.ConflictRunAgain}))
		first.post(bell, 0, plainly)
		return []string{fmt.Sprint(plain == nil), late.submitted(), next.submitted(), first.result(a, ""), next.post(bell, 1, withReply(""))}
	}), "true, joined, waits, = 6, 11 | "},
	{"a flow on a schedule", func(s stage, a *actor) []string {
		a.deploy(func(f *heddle.Flow, a *actor, n int) (int, error) {
			a.say(f, "%d", n)
			f.Sleep("nap", 1500*time.Millisecond)
			if n < 2 {
				return 0, a.flow.Again(n + 1)
			}
			return bell.Receive(f), nil // no other run may overlap
		})
		s.schedule(a.kind.Name(), a.flow.Job(0))
		s.until(a, "2")
		return nil
	}, " | 0 1 2"},
	{"a deploy", single(func(f *heddle.Flow, a *actor, _ int) (int, error) {
		_, _ = a.step(f, "old"), a.run(f, "kept")
		m := bell.Take(f)
		m.Reply(m.Value, nil)
		return bell.Receive(f), nil
	}, func(_ stage, a *actor, r staged) []string {
		seen := []string{r.post(bell, 1, withReply(""))}
		a.deploy(func(f *heddle.Flow, a *actor, _ int) (int, error) {
			_, _ = a.step(f, map[bool]string{false: "old", true: "unused"}[f.Since("rename")]), a.run(f, "kept")
			sum := 10*bell.Receive(f) + bell.Receive(f)
			if f.Since("add") {
				return sum, a.step(f, "new")
			}
			return sum, nil
		})
		return append(seen, r.post(bell, 2, plainly))
	}), "1, ok, = 12 | old kept#1/3 new"},
}
