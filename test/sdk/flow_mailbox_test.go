package sdk

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	heddle "github.com/heddle-io/heddle/sdk"
)

var misspelt = heddle.NewSignal[string]("itme")

// keyed returns the scene's flow with its unique key.
func (s *scene) keyed(opts ...heddle.JobOptions) heddle.Job {
	return s.flow.Job(0, append(opts, heddle.JobOptions{Unique: s.name})...)
}

// take receives a message, and notes it in a step.
func (s *scene) take(f *heddle.Flow) string {
	value := item.Receive(f)
	_ = try(f, "note", func(context.Context) error { s.note(value); return nil }) // the step cannot fail
	return value
}

// takeOpen is take for a message that the flow can reply to.
func (s *scene) takeOpen(f *heddle.Flow) *heddle.Message[string] {
	m := item.Take(f)
	_ = try(f, "note", func(context.Context) error { s.note(m.Value); return nil }) // the step cannot fail
	return m
}

func (s *scene) idle() {
	s.t.Helper()
	s.until("the key to be free", func() bool { return s.count(`SELECT count(*) FROM unique_keys WHERE key = $1`, s.name) == 0 })
}

func (s *scene) drop(run *heddle.Run, signal string, numbers ...int64) (int32, error) {
	selection := &heddlev1.UnreadSelection{Id: run.ID(), Signal: signal, Numbers: numbers}
	res, err := api(s, heddlev1connect.NewFlowServiceClient).DropMessages(s.ctx,
		connect.NewRequest(&heddlev1.FlowServiceDropMessagesRequest{Messages: selection, Note: "outdated"}))
	if err != nil {
		return 0, err
	}
	return res.Msg.GetDropped(), nil
}

func (s *scene) redirect(run *heddle.Run, signal, toID, toSignal string) error {
	req := &heddlev1.FlowServiceRedirectMessagesRequest{Messages: &heddlev1.UnreadSelection{Id: run.ID(), Signal: signal}, ToId: toID, ToSignal: toSignal}
	return errorOf(api(s, heddlev1connect.NewFlowServiceClient).RedirectMessages(s.ctx, connect.NewRequest(req)))
}

func (s *scene) hasCode(want connect.Code, text string, err error) {
	s.t.Helper()
	if connect.CodeOf(err) != want || !strings.Contains(err.Error(), text) {
		s.t.Errorf("%v, want %s with %q", err, want, text)
	}
}

func TestMailboxBelongsToTheFlow(t *testing.T) {
	// unwritten posts five messages and lets each run take one. From the second run on, the last message is not written.
	unwritten := func(next func(s *scene) error) func(*scene) {
		return func(s *scene) {
			var first *heddle.Run
			for _, value := range []string{"a", "b", "c", "d", "e"} {
				first = must(item.PostOrStart(s.ctx, s.c, s.keyed(), value, heddle.PostOptions{ID: s.name + value}))
			}
			versions := map[int]bool{}
			s.serve(func(f *heddle.Flow, _ int) (int, error) {
				value := s.take(f)
				if value == "e" {
					return 0, nil
				}
				if value != "a" {
					versions[s.count(`SELECT xmin::text::int8 FROM messages WHERE id = $1`, s.name+"e")] = true
				}
				return 0, next(s)
			})
			s.idle()
			s.is(s.t, "a b c d e")
			if len(versions) != 1 {
				s.t.Errorf("the last message was written in the transactions %v", versions)
			}
			if n := s.count(`SELECT count(DISTINCT workflow_id) FROM messages WHERE scope = '1/key ' || $1`, s.name); n != 5 {
				s.t.Errorf("the messages of %s are in %d runs", first.ID(), n)
			}
		}
	}
	playScenes(t, map[string]func(*scene){
		"Again does not write unread messages":                  unwritten(func(s *scene) error { return s.flow.Again(0) }),
		"a run that a message starts does not write the others": unwritten(func(*scene) error { return nil }),
		"a message that asks for no start stays with its run": func(s *scene) {
			run := must(item.PostOrStart(s.ctx, s.c, s.keyed(), "a"))
			s.ok(misspelt.Post(s.ctx, run, "x", heddle.PostOptions{ID: "x"}))
			must(item.PostOrStart(s.ctx, s.c, s.keyed(), "b"))
			s.serve(func(f *heddle.Flow, n int) (int, error) {
				if n == 0 {
					return 0, s.flow.Again(1)
				}
				s.take(f)
				return 0, nil
			})
			s.idle()
			s.is(s.t, "a b")
			s.refuses(heddle.ErrNoResult, misspelt.Post(s.ctx, run, "x", heddle.PostOptions{ID: "x", Reply: new(int)}))
			if n := s.count(`SELECT count(*) FROM messages WHERE workflow_id = heddle_last_run($1) AND signal = 'itme'`, run.ID()); n != 1 {
				s.t.Errorf("the last run of the first chain has %d such messages", n)
			}
		},
		"a retry returns messages to the mailbox of a chain, and a delete removes that": func(s *scene) {
			run := s.submit(s.keyed())
			s.ok(errors.Join(item.Post(s.ctx, run, "a"), misspelt.Post(s.ctx, run, "x")))
			s.serve(func(f *heddle.Flow, n int) (int, error) {
				if n == 0 {
					return 0, s.flow.Again(1)
				}
				s.take(f)
				return 0, s.broken()
			})
			s.endsWith(run, heddle.Failed, "a")
			s.release.Add(1)
			s.retry(run, heddle.RetryOptions{Fresh: true})
			s.endsWith(run, heddle.Succeeded, "a a")
			s.ok(must(s.c.Find(s.ctx, s.name)).Delete(s.ctx))
			if n := s.count(`SELECT count(*) FROM messages WHERE scope = '1/key ' || $1`, s.name); n != 0 {
				s.t.Errorf("%d messages remain", n)
			}
		},
		"a signal that nobody receives keeps no other out": func(s *scene) {
			run := s.start(func(f *heddle.Flow) error { s.take(f); return nil })
			must(s.db.Exec(s.ctx, `INSERT INTO messages (workflow_id, node, size, signal, scope, id, sent_by, body)
				SELECT $1, 1, 0, 'itme', $2, n::text, '', '' FROM generate_series(1, $3::int4) n`, run.ID(), s.name, flow.MaxUnreadMessages))
			post := &heddlev1.PostRequest{WorkflowId: run.ID(), Signal: "itme"}
			_, err := api(s, heddlev1connect.NewWorkflowServiceClient).Post(s.ctx, connect.NewRequest(post))
			s.hasCode(connect.CodeResourceExhausted, `10000 unread messages of the signal "itme"`, err)
			shown := must(api(s, heddlev1connect.NewFlowServiceClient).Get(s.ctx, connect.NewRequest(&heddlev1.FlowServiceGetRequest{Id: run.ID()}))).Msg
			if unread := shown.GetUnreadSignals(); len(unread) != 1 || !unread[0].GetFilling() || unread[0].GetMessages() != flow.MaxUnreadMessages {
				s.t.Errorf("the flow shows %v", unread)
			}
			s.ok(item.Post(s.ctx, run, "a"))
			s.endsWith(run, heddle.Succeeded, "a")
		},
		"a flow that is locked holds up no other": func(s *scene) {
			locked, other := s.submit(s.flow.Job(0)), s.submit(s.flow.Job(0))
			tx := must(s.db.Begin(s.ctx))
			defer tx.Rollback(s.ctx)
			must(tx.Exec(s.ctx, `SELECT FROM jobs WHERE workflow_id = $1 FOR UPDATE`, locked.ID()))
			client := api(s, heddlev1connect.NewWorkflowServiceClient)
			post := func(run *heddle.Run) error {
				return errorOf(client.Post(s.ctx, connect.NewRequest(&heddlev1.PostRequest{WorkflowId: run.ID(), Signal: "item"})))
			}
			answered := make(chan error, 1)
			go func() { answered <- post(locked) }()
			s.until("the post to the locked flow is answered", func() bool {
				s.ok(post(other))
				return len(answered) > 0
			})
			s.hasCode(connect.CodeUnavailable, "has locked the flow", <-answered)
			s.ok(tx.Rollback(s.ctx))
			s.ok(post(locked))
		},
	})
}

func TestMessagesReachTheNextRunOfTheirKey(t *testing.T) {
	// beside stops a flow, lets a run wait for its key, and posts meanwhile.
	beside := func(post func(s *scene) error) func(*scene) {
		return func(s *scene) {
			s.serve(func(f *heddle.Flow, n int) (int, error) {
				if n == 0 {
					f.Undo(func() error { leave.Receive(f); return nil })
				}
				s.take(f)
				return n, nil
			})
			first := s.submit(s.keyed())
			s.listens(first)
			s.ok(first.Cancel(s.ctx))
			waiting := s.submit(s.flow.Job(7, heddle.JobOptions{Unique: s.name}))
			s.ok(post(s))
			s.ok(leave.Post(s.ctx, first, heddle.None{}))
			s.endsWith(waiting, heddle.Succeeded, "a")
			if result := must(s.flow.ResultOf(s.ctx, waiting, "")); result != 7 {
				s.t.Errorf("the run that got the message had the arguments %d", result)
			}
		}
	}
	// failsFirst lets the first run fail before it receives anything.
	failsFirst := func(s *scene) {
		s.serve(func(f *heddle.Flow, n int) (int, error) {
			if n == 0 {
				return 0, errors.New("broken")
			}
			for m := s.takeOpen(f); m.Value != "last"; m = s.takeOpen(f) {
				m.Reply(nil, nil)
			}
			return 0, nil
		})
	}
	healthy := func(s *scene) heddle.Job { return s.flow.Job(1, heddle.JobOptions{Unique: s.name}) }
	playScenes(t, map[string]func(*scene){
		"PostTo while the holder is stopping":      beside(func(s *scene) error { return item.PostTo(s.ctx, s.c, s.name, "a") }),
		"PostOrStart while the holder is stopping": beside(func(s *scene) error { return errorOf(item.PostOrStart(s.ctx, s.c, s.keyed(), "a")) }),
		"a failed run with a later message": func(s *scene) {
			must(item.PostOrStart(s.ctx, s.c, s.keyed(), "a"))
			must(item.PostOrStart(s.ctx, s.c, healthy(s), "last"))
			failsFirst(s)
			s.idle()
			s.is(s.t, "a last")
		},
		"a failed run, and a message after its end": func(s *scene) {
			failsFirst(s)
			for _, value := range []string{"a", "b"} {
				s.ends(must(item.PostOrStart(s.ctx, s.c, s.keyed(), value)), heddle.Failed)
			}
			s.endsWith(must(item.PostOrStart(s.ctx, s.c, healthy(s), "last")), heddle.Succeeded, "a b last")
		},
		"a sender who was told that its message is unread": func(s *scene) {
			failsFirst(s)
			passOn := func(ctx context.Context, w heddle.Work, next heddle.SubmitFunc) (*heddle.Run, error) {
				return next(ctx, w)
			}
			for _, client := range []*heddle.Client{s.c, s.through(passOn)} {
				s.refuses(heddle.ErrNoResult, errorOf(item.PostOrStart(s.ctx, client, s.keyed(), "a", heddle.PostOptions{Reply: new(int)})))
			}
			s.endsWith(must(item.PostOrStart(s.ctx, s.c, healthy(s), "last")), heddle.Succeeded, "last")
		},
	})
}

func TestOptionsOfTheNextRun(t *testing.T) {
	// noteOptions notes what a step of the flow sees.
	noteOptions := func(s *scene, f *heddle.Flow) {
		_ = try(f, "options", func(ctx context.Context) error { // the step cannot fail
			info := heddle.JobInfo(ctx)
			tenant := s.jobs(heddle.JobFilter{Kind: info.Kind, Tag: info.Tags[0], Tenant: info.Tags[len(info.Tags)-1]})
			s.note(fmt.Sprintf("%s,%s,%d,%d,%t", info.Headers["user"], info.Headers["app"], info.Priority, info.MaxAttempts, len(tenant) > 0))
			return nil
		})
	}
	of := func(user string, priority, attempts int) heddle.JobOptions {
		return heddle.JobOptions{
			Tenant: user, Tags: []string{user}, Headers: map[string]string{"user": user}, Priority: priority, Retry: &heddle.Retry{Attempts: attempts},
		}
	}
	app := heddle.JobOptions{Headers: map[string]string{"app": "shop"}}
	// again keeps the options once, changes them, and then moves to a queue without a worker.
	again := func(work func(s *scene) heddle.Work) func(*scene) {
		return func(s *scene) {
			s.serve(func(f *heddle.Flow, n int) (int, error) {
				noteOptions(s, f)
				switch n {
				case 0:
					return 0, s.flow.Again(1)
				case 1:
					return 0, s.flow.AgainWith(2, of("bob", 4, 7))
				}
				return 0, s.flow.AgainWith(3, heddle.JobOptions{Queue: s.name})
			})
			s.submit(work(s))
			s.until("the flow to be in its new queue", func() bool { return len(s.jobs(heddle.JobFilter{Queue: s.name, Tenant: "bob", Tag: "ada"})) == 1 })
			s.is(s.t, "ada,shop,1,5,true ada,shop,1,5,true bob,shop,4,7,true")
		}
	}
	playScenes(t, map[string]func(*scene){
		"a run that a message starts has those of its sender": func(s *scene) {
			must(item.PostOrStart(s.ctx, s.c, s.keyed(of("ada", 1, 5), app), "a"))
			must(item.PostOrStart(s.ctx, s.c, s.keyed(of("bob", 4, 7)), "b"))
			must(item.PostOrStart(s.ctx, s.c, s.keyed(heddle.JobOptions{Queue: s.name, Delay: time.Hour}), "c"))
			s.serve(func(f *heddle.Flow, _ int) (int, error) {
				item.Receive(f)
				noteOptions(s, f)
				return 0, nil
			})
			s.until("the third run to wait", func() bool {
				return len(s.jobs(heddle.JobFilter{Queue: s.name, States: []heddle.State{heddle.StateScheduled}})) == 1
			})
			s.is(s.t, "ada,shop,1,5,true bob,,4,7,true")
		},
		"AgainWith": again(func(s *scene) heddle.Work { return s.flow.Job(0, of("ada", 1, 5), app) }),
		"AgainWith in a graph": again(func(s *scene) heddle.Work {
			w := heddle.NewWorkflow(s.name)
			w.Add(s.flow.Job(0, of("ada", 1, 5), app))
			return w
		}),
		"AgainWith refuses what belongs to the whole flow": func(s *scene) {
			s.start(func(*heddle.Flow) error { return s.flow.AgainWith(1, heddle.JobOptions{Deadline: time.Hour}) })
			s.sticks("cannot be changed after submission")
		},
	})
}

func TestOperatorsMoveUnreadMessages(t *testing.T) {
	// asks posts a message and waits for its reply, in the background. It returns once the message is stored.
	asks := func(s *scene, signal heddle.Signal[string], run *heddle.Run, reply *string) <-chan error {
		s.ok(signal.Post(s.ctx, run, "a", heddle.PostOptions{ID: "a"}))
		answered := make(chan error, 1)
		go func() { answered <- signal.Post(s.ctx, run, "a", heddle.PostOptions{ID: "a", Reply: reply}) }()
		return answered
	}
	playScenes(t, map[string]func(*scene){
		"a drop by the first id of a chain rejects them": func(s *scene) {
			run := s.submit(s.keyed())
			answered := asks(s, misspelt, run, new(string))
			s.serve(func(f *heddle.Flow, n int) (int, error) {
				if n == 0 {
					return 0, s.flow.Again(1)
				}
				s.take(f)
				return 0, nil
			})
			s.ok(misspelt.Post(s.ctx, run, "b"))
			s.until("the second run", func() bool { return must(s.c.Find(s.ctx, s.name)).ID() != run.ID() })
			if dropped := must(s.drop(run, "itme")); dropped != 2 {
				s.t.Errorf("%d were dropped", dropped)
			}
			if err := <-answered; !errors.Is(err, heddle.ErrRejected) || !strings.Contains(err.Error(), "dropped: outdated") {
				s.t.Error(err)
			}
			s.hasCode(connect.CodeNotFound, "no unread message", errorOf(s.drop(run, "itme")))
			if n := s.count(`SELECT count(*) FROM audit WHERE workflow_id = heddle_last_run($1) AND action = 'drop messages'`, run.ID()); n != 1 {
				s.t.Errorf("%d records", n)
			}
		},
		"a round that has read a message does not receive it after its drop": func(s *scene) {
			run := s.submit(s.flow.Job(0))
			s.ok(errors.Join(item.Post(s.ctx, run, "a"), item.Post(s.ctx, run, "b")))
			first := int64(s.count(`SELECT min(number) FROM messages WHERE workflow_id = $1`, run.ID()))
			s.afterRound = func(_ context.Context, round int) {
				if round == 1 {
					must(s.drop(run, "", first))
				}
			}
			s.serve(func(f *heddle.Flow, _ int) (int, error) { return 0, s.do(f, item.Receive(f)) })
			s.endsWith(run, heddle.Succeeded, "b")
		},
		"a step does not run again if the message after it is dropped": func(s *scene) {
			run := s.submit(s.flow.Job(0))
			s.ok(errors.Join(item.Post(s.ctx, run, "a"), item.Post(s.ctx, run, "b"), item.Post(s.ctx, run, "c")))
			second := int64(s.count(`SELECT number FROM messages WHERE workflow_id = $1 ORDER BY number OFFSET 1 LIMIT 1`, run.ID()))
			s.serve(func(f *heddle.Flow, _ int) (int, error) {
				value := item.Receive(f)
				err := try(f, "drop", func(context.Context) error {
					s.note(value)
					return errorOf(s.drop(run, "", second))
				})
				s.take(f)
				return 0, err
			})
			s.endsWith(run, heddle.Succeeded, "a c")
		},
		"another signal wakes the flow": func(s *scene) {
			run := s.start(func(f *heddle.Flow) error { s.take(f); s.take(f); return nil })
			s.ok(errors.Join(misspelt.Post(s.ctx, run, "a"), misspelt.Post(s.ctx, run, "b")))
			s.listens(run)
			s.ok(s.redirect(run, "itme", "", "item"))
			s.endsWith(run, heddle.Succeeded, "a b")
		},
		"a redirect can be taken back, but makes no double": func(s *scene) {
			run := s.submit(s.flow.Job(0))
			s.ok(item.Post(s.ctx, run, "a"))
			s.ok(errors.Join(s.redirect(run, "item", "", "itme"), s.redirect(run, "itme", "", "item")))
			s.ok(errors.Join(misspelt.Post(s.ctx, run, "b", heddle.PostOptions{ID: "b"}), item.Post(s.ctx, run, "b", heddle.PostOptions{ID: "b"})))
			s.hasCode(connect.CodeFailedPrecondition, "receive it twice", s.redirect(run, "itme", "", "item"))
			s.serve(func(f *heddle.Flow, _ int) (int, error) { s.take(f); s.take(f); return 0, nil })
			s.endsWith(run, heddle.Succeeded, "a b")
		},
		"the sender gets the reply of the other flow": func(s *scene) {
			s.serve(func(f *heddle.Flow, n int) (int, error) {
				if n == 0 {
					return s.flow.Run(f, 1, heddle.JobOptions{Name: "inner"})
				}
				m := item.Take(f)
				m.Reply(m.Value+"!", nil)
				return 0, nil
			})
			run := s.submit(s.flow.Job(0))
			s.listens(run)
			var reply string
			answered := asks(s, item, run, &reply)
			s.ok(s.redirect(run, "item", run.ID()+"/2", ""))
			if err := <-answered; err != nil || reply != "a!" {
				s.t.Errorf("%q, %v", reply, err)
			}
			s.ends(run, heddle.Succeeded)
		},
		"what cannot be done changes nothing": func(s *scene) {
			run, plain := s.submit(s.flow.Job(0)), s.submit(s.job.Job("x"))
			s.ok(item.Post(s.ctx, run, "a"))
			number := int64(s.count(`SELECT number FROM messages WHERE workflow_id = $1`, run.ID()))
			s.hasCode(connect.CodeNotFound, "the number -4", errorOf(s.drop(run, "", number, -4)))
			s.hasCode(connect.CodeInvalidArgument, "not both", errorOf(s.drop(run, "item", number)))
			s.hasCode(connect.CodeInvalidArgument, "select the messages by signal or by number", errorOf(s.drop(run, "")))
			s.hasCode(connect.CodeInvalidArgument, "to_signal", s.redirect(run, "item", "", ""))
			s.hasCode(connect.CodeInvalidArgument, "already", s.redirect(run, "item", run.ID(), "item"))
			s.hasCode(connect.CodeFailedPrecondition, "not an open flow", s.redirect(run, "item", plain.ID(), ""))
			s.serve(func(f *heddle.Flow, _ int) (int, error) { s.take(f); return 0, nil })
			s.ends(run, heddle.Succeeded)
		},
	})
}
