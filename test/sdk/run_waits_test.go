package sdk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
)

var (
	// asOther names a wait "other".
	asOther = heddle.EndedOptions{Name: "other"}
	// gateSignal ends the node "gate" of a workflow from gatedWorkflow.
	gateSignal = heddle.NewSignal[string]("gate")
)

func workflowOfJobs(opts heddle.WorkflowOptions, jobs ...heddle.Job) *heddle.Workflow {
	w := heddle.NewWorkflow("waiter", opts)
	w.AddAll(slices.Values(jobs))
	return w
}

func gateNode() heddle.Job { return gateSignal.Wait(0, heddle.JobOptions{Name: "gate"}) }

// gatedWorkflow returns a workflow that stays open until openGate.
func gatedWorkflow(opts heddle.WorkflowOptions) *heddle.Workflow {
	return workflowOfJobs(opts, gateNode())
}

func (p *place) submitGated() *heddle.Run { return p.submit(gatedWorkflow(heddle.WorkflowOptions{})) }

func (p *place) openGate(run *heddle.Run) { p.ok(gateSignal.Send(p.ctx, run, "gate", "opened")) }

func (p *place) submitWait(wait heddle.Job) *heddle.Run {
	return p.submit(workflowOfJobs(heddle.WorkflowOptions{}, wait))
}

// waitEnds awaits the end of the node "other", and checks its outcome, and its result or error.
func (p *place) waitEnds(run *heddle.Run, want heddle.Outcome, text string) {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.ctx, 40*time.Second) // it must not take the sweep to end the wait
	defer cancel()
	outcome, err := run.Wait(ctx, "other")
	p.ok(err)
	got := fmt.Sprint(heddle.NewKind[heddle.None, any]("any").ResultOf(p.ctx, run, "other"))
	if outcome != want || !strings.Contains(got, text) {
		p.t.Fatalf("the wait has ended as %v with %.300q, want %v with %.300q", outcome, got, want, text)
	}
}

// stillWaits waits until the leader has examined the waits of a run, and checks what Explain says about a node.
func (s *scene) stillWaits(run *heddle.Run, path, text string) string {
	s.t.Helper()
	s.until("the leader to examine the waits", func() bool {
		return s.count(`SELECT coalesce(bool_and(due_at IS NULL OR sought_since IS NOT NULL), false)::int FROM run_waits WHERE workflow_id = $1`, run.ID()) == 1
	})
	reasons := fmt.Sprint(must(run.Explain(s.ctx, path)))
	if !strings.Contains(reasons, "is waiting for the end of") || !strings.Contains(reasons, text) {
		s.t.Fatalf("the reasons are %s, want %q", reasons, text)
	}
	return reasons
}

// skipGrace makes the waits of a run believe that they have looked for their targets for a minute.
func (s *scene) skipGrace(run *heddle.Run) {
	s.until("the minute to be over", func() bool {
		must(s.db.Exec(s.ctx, `UPDATE run_waits SET sought_since = now() - interval '61 s' WHERE workflow_id = $1 AND sought_since > now() - interval '60 s'`, run.ID()))
		return s.count(`SELECT count(*) FROM run_waits WHERE workflow_id = $1 AND (NOT open OR due_at > now() + interval '20 s')`, run.ID()) > 0
	})
}

func (s *scene) serveJobs() { s.serve(func(*heddle.Flow, int) (int, error) { return 0, nil }) }

func (p *place) rawAPI() *enginetest.Client {
	return enginetest.Dial(p.t, strings.TrimPrefix(p.addr, "http://"))
}

func TestRunWaitsEndWithTheirTargets(t *testing.T) {
	playScenes(t, map[string]func(*scene){
		"the target has ended already": func(s *scene) {
			s.serveJobs()
			large := strings.Repeat("x", 5000)
			target := s.submit(s.job.Job(large))
			s.ends(target, heddle.Succeeded)
			s.waitEnds(s.submitWait(heddle.Ended(target.ID(), asOther)), heddle.Succeeded, large)
			s.waitEnds(s.submitWait(heddle.Ended(target.ID(), heddle.EndedOptions{Name: "other", Within: time.Microsecond})), heddle.Succeeded, large)
		},
		"continuations read results, and are continued": func(s *scene) {
			double := heddle.NewKind[heddle.None, string](s.name + "/double")
			first := s.submit(s.job.Job("a"))
			second := must(s.c.SubmitAfter(s.ctx, double.Job(heddle.None{}, heddle.JobOptions{UniqueByArgs: true}), first.ID()))
			repeat := must(s.c.SubmitAfter(s.ctx, double.Job(heddle.None{}, heddle.JobOptions{UniqueByArgs: true}), first.ID()))
			third := must(s.c.SubmitAfter(s.ctx, double.Job(heddle.None{}), second.ID()))
			s.stillWaits(third, "", double.Name()) // its key begins so
			s.serveJobs()
			s.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
				double.Handle(w, func(ctx context.Context, _ heddle.None) (string, error) {
					before, err := s.job.Result(ctx, "after")
					return before + before, err
				})
			})
			s.ends(third, heddle.Succeeded)
			if got := must(double.ResultOf(s.ctx, third, "")); got != "aaaa" || repeat.ID() != second.ID() {
				s.t.Errorf("the result is %q, and the repeat has %s", got, repeat.Submitted())
			}
		},
		"it waits for its key": func(s *scene) {
			keyed := heddle.WorkflowOptions{Unique: s.name, OnConflict: heddle.ConflictRunAgain}
			holder, next := s.submit(gatedWorkflow(keyed)), s.submit(gatedWorkflow(keyed))
			waiter := s.submitWait(heddle.Ended(next.ID(), asOther))
			s.skipGrace(waiter)
			s.stillWaits(waiter, "other", "to release its unique key")
			s.openGate(holder)
			s.openGate(next)
			s.waitEnds(waiter, heddle.Succeeded, "")
		},
		"it does not exist": func(s *scene) {
			id := enginetest.NewID()
			waiter := s.submitWait(heddle.Ended(id, asOther))
			s.stillWaits(waiter, "other", "does not exist")
			s.skipGrace(waiter)
			s.waitEnds(waiter, heddle.Failed, id+" does not exist")
			s.retry(waiter, heddle.RetryOptions{})
			s.stillWaits(waiter, "other", "does not exist")
			s.submit(workflowOfJobs(heddle.WorkflowOptions{ID: id})) // an empty graph ends in its submission
			s.waitEnds(waiter, heddle.Succeeded, "")
		},
		"it fails, and is retried later": func(s *scene) {
			s.breaks("import")
			s.serveJobs()
			target := s.submit(s.job.Job("import"))
			waiter := must(s.c.SubmitAfter(s.ctx, s.job.Job("report"), target.ID()))
			s.ends(waiter, heddle.Failed)
			if text := s.rawAPI().Await(waiter.ID(), "").GetError(); text != "broken" {
				s.t.Errorf("the continuation has the error %q", text)
			}
			s.release.Add(1)
			s.retry(target, heddle.RetryOptions{})
			s.ends(target, heddle.Succeeded)
			s.ends(waiter, heddle.Failed)
			s.retry(waiter, heddle.RetryOptions{})
			s.ends(waiter, heddle.Succeeded)
		},
		"either run is cancelled, or the time is over": func(s *scene) {
			target := s.submitGated()
			waiter := s.submitWait(heddle.Ended(target.ID(), asOther))
			s.ok(waiter.Cancel(s.ctx))
			s.ends(waiter, heddle.Cancelled)
			s.waitEnds(s.submitWait(heddle.Ended(target.ID(), heddle.EndedOptions{Name: "other", Within: time.Millisecond})), heddle.Failed, "did not end in time")
			s.retry(waiter, heddle.RetryOptions{})
			s.stillWaits(waiter, "other", target.ID())
			s.ok(target.Cancel(s.ctx))
			s.waitEnds(waiter, heddle.Cancelled, "has ended as cancelled")
		},
		"nodes of an open run": func(s *scene) {
			w := heddle.NewWorkflow("target", heddle.WorkflowOptions{Open: true})
			gate := w.Add(gateNode())
			w.Batch("load").After(gate).Add(s.job.Job("7 orders", heddle.JobOptions{Name: "orders"}))
			w.Add(s.job.Job("", heddle.JobOptions{Name: "alarm"})).After(gate.On(heddle.Failed))
			target := s.submit(w)
			waiters := map[string]*heddle.Run{"number": s.submitWait(heddle.Ended(target.ID()+"/1", asOther))}
			for _, path := range []string{"load", "load/orders", "alarm", "added", "typo"} {
				waiters[path] = s.submitWait(heddle.Ended(target.ID(), heddle.EndedOptions{Name: "other", Path: path}))
				s.stillWaits(waiters[path], "other", path)
			}
			s.serveJobs()
			s.openGate(target)
			s.waitEnds(waiters["number"], heddle.Succeeded, "opened")
			s.waitEnds(waiters["load"], heddle.Succeeded, "")
			s.waitEnds(waiters["load/orders"], heddle.Succeeded, "7 orders")
			s.waitEnds(waiters["alarm"], heddle.Cancelled, "has ended as skipped")
			s.waitEnds(s.submitWait(heddle.Ended(target.ID()+"/99", asOther)), heddle.Failed, "no such node")
			s.ok(target.Append(s.ctx, "", func(g *heddle.Group) { g.Add(s.job.Job("late", heddle.JobOptions{Name: "added"})) }))
			s.waitEnds(waiters["added"], heddle.Succeeded, "late")
			s.stillWaits(waiters["typo"], "other", "does not exist yet")
			s.ok(target.Seal(s.ctx))
			s.waitEnds(waiters["typo"], heddle.Failed, "no such node")
		},
		"a key is resolved once, and a joined id is followed": func(s *scene) {
			byKey := s.submitWait(heddle.EndedKey(s.name, asOther))
			joiner := enginetest.NewID()
			byJoiner := s.submitWait(heddle.Ended(joiner, asOther))
			first := s.submit(gatedWorkflow(heddle.WorkflowOptions{Unique: s.name}))
			s.submit(gatedWorkflow(heddle.WorkflowOptions{Unique: s.name, ID: joiner}))
			s.ok(first.Reject(s.ctx, "gate", "the first run says no"))
			s.waitEnds(byJoiner, heddle.Failed, "the first run says no")
			s.waitEnds(byKey, heddle.Failed, "the first run says no")
			s.submit(gatedWorkflow(heddle.WorkflowOptions{Unique: s.name}))
			s.retry(byKey, heddle.RetryOptions{})
			s.waitEnds(byKey, heddle.Failed, "the first run says no")
		},
		"Again is followed": func(s *scene) {
			s.serve(func(f *heddle.Flow, n int) (int, error) {
				item.Receive(f)
				if n == 43 {
					return n, s.do(f, "child")
				}
				return 0, s.flow.Again(n + 1)
			})
			first := s.submit(s.flow.Job(40))
			waiters := []*heddle.Run{s.submitWait(heddle.Ended(first.ID()+"/1", asOther))}
			for range 4 {
				live := must(first.Live(s.ctx))
				waiters = append(waiters, s.submitWait(heddle.Ended(live.ID(), asOther)))
				s.stillWaits(waiters[0], "other", live.ID())
				s.ok(item.Post(s.ctx, live, ""))
				s.until("the run to end", func() bool { return s.count(`SELECT heddle_ended($1)::int`, live.ID()) == 1 })
			}
			for _, waiter := range waiters {
				s.waitEnds(waiter, heddle.Succeeded, "43")
			}
			s.waitEnds(s.submitWait(heddle.Ended(must(first.Live(s.ctx)).ID(), heddle.EndedOptions{Name: "other", Path: "child"})), heddle.Succeeded, "child")
		},
		"a nested flow is forced": func(s *scene) {
			s.serve(func(f *heddle.Flow, depth int) (int, error) {
				if depth == 0 {
					_ = errorOf(s.flow.Start(f, 1, heddle.JobOptions{Name: "inner"}).Get()) // the outer flow goes on
				}
				return len(item.Receive(f)), nil
			})
			target := s.submit(s.flow.Job(0))
			s.listens(target)
			waiter := s.submitWait(heddle.Ended(target.ID()+"/2", asOther))
			s.stillWaits(waiter, "other", "/2")
			s.ok(target.ForceCancel(s.ctx, "inner"))
			s.waitEnds(waiter, heddle.Cancelled, "has ended as cancelled")
		},
		"a flow awaits one run, and leaves another": func(s *scene) {
			target, never := s.submitGated(), s.submitGated()
			run := s.start(func(f *heddle.Flow) error {
				s.job.Await(f, never.ID())
				value, err := s.job.Await(f, target.ID(), heddle.EndedOptions{Path: "gate"}).Get()
				return errors.Join(err, s.do(f, value))
			})
			s.stillWaits(run, "", target.ID())
			s.openGate(target)
			s.endsWith(run, heddle.Succeeded, "opened")
			s.openGate(never)
		},
		"the codes of errors travel": func(s *scene) {
			declined := heddle.NewError("declined")
			s.inJob = func(context.Context, string) error { return heddle.NoRetry(declined) }
			continuation, never := must(s.c.SubmitAfter(s.ctx, s.job.Job("ship"), s.submit(s.job.Job("pay")).ID())), s.submitGated()
			s.ends(s.start(func(f *heddle.Flow) error {
				s.refuses(declined, errorOf(s.job.Await(f, continuation.ID()).Get()))
				s.refuses(heddle.ErrTimeout, errorOf(s.job.Await(f, never.ID(), heddle.EndedOptions{Within: time.Millisecond}).Get()))
				return nil
			}), heddle.Succeeded)
		},
		"a flow that continues a run takes messages": func(s *scene) {
			s.serve(func(f *heddle.Flow, n int) (int, error) {
				n += len(item.Receive(f))
				f.Publish(n)
				if n < 3 {
					return 0, s.flow.Again(n)
				}
				return n, nil
			})
			target := s.submitGated()
			run := must(s.c.SubmitAfter(s.ctx, s.flow.Job(0), target.ID()))
			s.ok(item.Post(s.ctx, run, "a"))
			s.openGate(target)
			s.ok(item.Post(s.ctx, run, "bc"))
			s.waitEnds(s.submitWait(heddle.Ended(run.ID(), asOther)), heddle.Succeeded, "3")
			var published int
			if err := run.Published(s.ctx, "", &published); err != nil || published != 3 {
				s.t.Errorf("the published state is %d, %v", published, err)
			}
		},
		"two ended runs race": func(s *scene) {
			done, never := s.submit(workflowOfJobs(heddle.WorkflowOptions{})), s.submitGated()
			w := heddle.NewWorkflow("race")
			for range 2 {
				w.Batch("").AfterAny(w.Add(heddle.Ended(done.ID())), w.Add(heddle.Ended(done.ID())), w.Add(heddle.Ended(never.ID())))
			}
			s.ends(s.submit(w), heddle.Succeeded)
		},
	})
}

func TestRunWaitsAreShown(t *testing.T) {
	playScenes(t, map[string]func(*scene){
		"two runs wait for each other": func(s *scene) {
			id := enginetest.NewID()
			a := must(s.c.SubmitAfter(s.ctx, s.job.Job(""), id))
			b := s.submit(workflowOfJobs(heddle.WorkflowOptions{ID: id}, heddle.Ended(a.ID()+"/1", asOther)))
			s.stillWaits(b, "other", fmt.Sprintf("in a cycle: %[1]s/1 waits for node %[2]s/1, and %[2]s/2 waits for run %[1]s;", id, a.ID()))
			s.stillWaits(a, "", "in a cycle")
			s.ok(a.Cancel(s.ctx))
			s.waitEnds(b, heddle.Cancelled, "")
		},
		"parts of each other are no circle": func(s *scene) {
			id := enginetest.NewID()
			a := s.submitWait(heddle.Ended(id, heddle.EndedOptions{Name: "other", Path: "gate"}))
			b := s.submit(workflowOfJobs(heddle.WorkflowOptions{ID: id}, gateNode(), heddle.Ended(a.ID(), asOther)))
			if reasons := s.stillWaits(b, "other", ""); strings.Contains(reasons, "circle") {
				s.t.Error(reasons)
			}
			s.openGate(b)
			s.ends(b, heddle.Succeeded)
		},
		"a run waits for itself": func(s *scene) {
			s.waitEnds(s.submit(workflowOfJobs(heddle.WorkflowOptions{Unique: s.name}, heddle.EndedKey(s.name, asOther))), heddle.Failed, "its own completion")
		},
		"both sides name each other": func(s *scene) {
			target := s.submit(gatedWorkflow(heddle.WorkflowOptions{Unique: s.name}))
			waiter := s.submitWait(heddle.EndedKey(s.name, asOther))
			s.stillWaits(waiter, "other", "the end of "+s.name)
			api := s.rawAPI()
			cards := must(api.Graph(s.ctx, connect.NewRequest(&heddlev1.GraphRequest{WorkflowId: waiter.ID()}))).Msg.GetCards()
			for _, shown := range []*heddlev1.Target{api.JobOf(waiter.ID(), 1).GetTarget(), cards[len(cards)-1].GetTarget()} {
				if shown.GetId() != target.ID() || shown.GetUnique() != s.name {
					s.t.Errorf("the target is shown as %v", shown)
				}
			}
			waiters := func() []*heddlev1.Waiter {
				return must(api.Get(s.ctx, connect.NewRequest(&heddlev1.GetRequest{WorkflowId: target.ID(), WithWaiters: true}))).Msg.GetWaiters()
			}
			if got := waiters(); len(got) != 1 || got[0].GetWorkflowId() != waiter.ID() || got[0].GetName() != "other" {
				s.t.Errorf("the waiters are %v", got)
			}
			if _, err := api.Jobs.RunNow(s.ctx, connect.NewRequest(&heddlev1.JobServiceRunNowRequest{Id: waiter.ID()})); !strings.Contains(fmt.Sprint(err), "cancel this wait node and then dismiss it") {
				s.t.Errorf("run now: %v", err)
			}
			s.ok(waiter.Cancel(s.ctx, "other"))
			s.ok(waiter.Dismiss(s.ctx, "other", "by hand", ""))
			s.waitEnds(waiter, heddle.Succeeded, "by hand")
			if got := waiters(); len(got) != 0 {
				s.t.Errorf("the waiters are still %v", got)
			}
		},
	})
}

func TestRunWaitsFromJSONAndSQL(t *testing.T) {
	t.Parallel()
	p, db := openWithTables(t)
	api := p.rawAPI()
	target := p.submit(gatedWorkflow(heddle.WorkflowOptions{Unique: "import"}))
	p.openGate(target)
	for way, submit := range map[string]func(text string) (id, refusal string){
		"JSON": func(text string) (id, refusal string) {
			var req heddlev1.SubmitRequest
			p.ok(protojson.Unmarshal([]byte(`{"submissions": [`+text+`]}`), &req))
			result := must(api.Submit(p.ctx, connect.NewRequest(&req))).Msg.GetResults()[0]
			return result.GetId(), result.GetMessage()
		},
		"SQL": func(text string) (id, refusal string) {
			if err := db.QueryRow(p.ctx, `SELECT heddle_submit($1::text::jsonb)::text`, text).Scan(&id); err != nil {
				return "", err.Error()
			}
			return id, ""
		},
	} {
		for wait, want := range map[string]string{
			`{"id": "ID", "path": "gate"}, "for": "600s"`: "",
			`{"id": "ID/1"}`:                       "",
			`{"unique": "import", "path": "gate"}`: "",
			`{}`:                                   "wait.ended: set exactly one of id, unique",
			`{"id": "ID", "unique": "import"}`:     "wait.ended: set exactly one of id, unique",
			`{"id": "order-7"}`:                    `wait.ended.id: "order-7" is not the id of a run or a job`,
			`{"id": "ID/0"}`:                       "is not the id of a run or a job",
			`{"id": "ID/1", "path": "gate"}`:       "wait.ended.path: is set, but the id names a node already",
			`{"id": "ID", "path": "/gate"}`:        `wait.ended.path: "/gate" has an empty name`,
			`{"id": "ID"}, "signal": "paid"`:       "wait.ended: is set, but so is signal",
		} {
			id, refusal := submit(`{"graph": {"nodes": [{"name": "other", "wait": {"ended": ` + strings.ReplaceAll(wait, "ID", strings.ToUpper(target.ID())) + `}}]}}`)
			switch {
			case want == "" && refusal == "":
				p.waitEnds(p.c.Run(id), heddle.Succeeded, "opened")
			case want == "" || !strings.Contains(refusal, want):
				t.Errorf("%s, %s: %q, want %q", way, wait, refusal, want)
			}
		}
	}
	for _, wait := range []heddle.Job{
		heddle.Ended(""), heddle.Ended("order-7"), heddle.EndedKey(""), heddle.Ended(target.ID()+"/1", heddle.EndedOptions{Path: "gate"}),
		heddle.EndedKey("k", heddle.EndedOptions{Path: "gate/"}), heddle.EndedKey("k", heddle.EndedOptions{Within: -1}),
	} {
		_, _, err := heddle.Encode(p.ctx, nil, workflowOfJobs(heddle.WorkflowOptions{}, wait))
		p.refuses(heddle.ErrInvalid, err)
	}
}

func TestRunWaitsOutliveTheirLeader(t *testing.T) {
	t.Parallel()
	cfg := engine.DefaultConfig()
	cfg.Postgres = enginetest.Database(t)
	cfg.Discover = true
	cfg.Listen, cfg.DiscoverListen = "127.0.0.1:0", "127.0.0.1:0"
	cfg.Logger = new(lines).logger()
	leader := must(engine.New(cfg))
	if err := leader.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	stopLeader := sync.OnceValue(func() error { return leader.Stop(context.Background()) })
	defer stopLeader()
	p := openWith(t, func(c *engine.Config) { *c = cfg })
	before, after := p.submitGated(), p.submitGated()
	late := p.submitWait(heddle.Ended(after.ID(), asOther))
	early := p.submitWait(heddle.Ended(before.ID(), asOther))
	p.openGate(before)
	p.waitEnds(early, heddle.Succeeded, "")
	p.ok(stopLeader())
	p.openGate(after)
	p.waitEnds(late, heddle.Succeeded, "")
}
