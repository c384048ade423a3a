package sdkmail

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/mailtest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

var (
	emailJob  = heddle.NewKind[Message, Receipt]("email")
	emailFlow = heddle.NewFlowKind[Message, Receipt]("email-flow")
)

// sendFunc has the signature of Mailer.Send.
type sendFunc = func(context.Context, Message) (Receipt, error)

// A caller registers a handler that calls send, and returns the constructor of its jobs.
type caller func(e *sdktest.Engine, send sendFunc) func(Message, ...heddle.JobOptions) heddle.Job

// callers are the places from which a program can call Send.
var callers = map[string]caller{
	"job": func(e *sdktest.Engine, send sendFunc) func(Message, ...heddle.JobOptions) heddle.Job {
		emailJob.Handle(e, send)
		return emailJob.Job
	},
	"step of a job": func(e *sdktest.Engine, send sendFunc) func(Message, ...heddle.JobOptions) heddle.Job {
		emailJob.Handle(e, func(ctx context.Context, msg Message) (Receipt, error) {
			return heddle.Step(ctx, "send", func(ctx context.Context) (Receipt, error) { return send(ctx, msg) })
		})
		return emailJob.Job
	},
	"HandleMany": func(e *sdktest.Engine, send sendFunc) func(Message, ...heddle.JobOptions) heddle.Job {
		emailJob.HandleMany(e, heddle.ManyOptions{}, func(_ context.Context, items []*heddle.Item[Message, Receipt]) error {
			for _, item := range items {
				item.Result, item.Err = send(item.Context, item.Args)
			}
			return nil
		})
		return emailJob.Job
	},
	"step of a flow": func(e *sdktest.Engine, send sendFunc) func(Message, ...heddle.JobOptions) heddle.Job {
		emailFlow.Handle(e, func(f *heddle.Flow, msg Message) (Receipt, error) {
			return heddle.RunStep(f, "send", func(ctx context.Context) (Receipt, error) { return send(ctx, msg) })
		})
		return emailFlow.Job
	},
}

// scenario is a mailer, its scripted server and an engine, all in simulated time.
type scenario struct {
	*sdktest.Engine
	server *mailtest.Scripted
	newJob func(Message, ...heddle.JobOptions) heddle.Job
	sends  atomic.Int64
}

// forEachCaller runs a test once for each of callers. The test starts its scenario with the server's script.
func forEachCaller(t *testing.T, test func(t *testing.T, start func(func(mailtest.Turn) string) *scenario)) {
	for name, register := range callers {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				test(t, func(answer func(mailtest.Turn) string) *scenario {
					c := startCampaign(t, 1, answer)
					s := &scenario{Engine: sdktest.New(t), server: c.server}
					s.newJob = register(s.Engine, func(ctx context.Context, msg Message) (Receipt, error) {
						s.sends.Add(1)
						return c.workers[0].Send(ctx, msg)
					})
					return s
				})
			})
		})
	}
}

func (s *scenario) submit(msg Message, attempts int) *sdktest.Run {
	return s.Submit(s.newJob(msg, heddle.JobOptions{Retry: &heddle.Retry{Attempts: attempts}}))
}

// pass advances the mailer's clock and the engine's together.
func (s *scenario) pass(d time.Duration) {
	const tick = 5 * time.Second
	for range d / tick {
		s.Advance(tick)
		<-time.After(tick)
	}
}

// Each email has only one attempt, so it would fail if a refusal were counted.
func TestEmailsOutlastALimit(t *testing.T) {
	for _, reply := range []string{"550 5.4.5 Daily user sending limit exceeded", "450 4.7.1 Error: too much mail from 192.0.2.1"} {
		for _, emails := range []int{1, 10} {
			t.Run(fmt.Sprint(reply[:3], "/", emails), func(t *testing.T) {
				forEachCaller(t, func(t *testing.T, start func(func(mailtest.Turn) string) *scenario) {
					var lifted atomic.Bool
					s := start(documentedReply{text: reply}.script(".", func(mailtest.Turn) bool { return !lifted.Load() }))
					var runs []*sdktest.Run
					for i := range emails {
						runs = append(runs, s.submit(Message{To: []string{fmt.Sprintf("reader%d@b.c", i)}, Text: "t"}, 1))
					}
					s.pass(3 * time.Hour)
					for _, run := range runs {
						run.Want(map[string]heddle.Outcome{"": 0})
					}
					lifted.Store(true)
					s.pass(time.Hour)
					for _, run := range runs {
						run.Want(map[string]heddle.Outcome{"": heddle.Succeeded})
					}
					if s.server.Mails() != emails || s.server.Count(".") <= emails {
						t.Errorf("%d emails arrived in %d tries", s.server.Mails(), s.server.Count("."))
					}
				})
			})
		}
	}
}

func TestUnknownRecipientFailsAtOnce(t *testing.T) {
	forEachCaller(t, func(t *testing.T, start func(func(mailtest.Turn) string) *scenario) {
		s := start(mailtest.At("RCPT", "550 5.1.1 no such user"))
		run := s.submit(hello, 5)
		s.Drain()
		if run.Outcome("") != heddle.Failed || !strings.Contains(run.Error(""), "550 5.1.1 no such user") || s.sends.Load() != 1 {
			t.Errorf("%v after %d attempts: %s", run.Outcome(""), s.sends.Load(), run.Error(""))
		}
	})
}

// For such a reply the mailer stores a step of its own, which must not disturb the caller's.
func TestUnexplainedRefusalFailsOnlyItsEmail(t *testing.T) {
	forEachCaller(t, func(t *testing.T, start func(func(mailtest.Turn) string) *scenario) {
		s := start(refusingBad(unexplained))
		bad, good := s.submit(Message{To: []string{"bad@b.c"}, Text: "t"}, 5), s.submit(hello, 1)
		s.pass(time.Minute)
		good.Want(map[string]heddle.Outcome{"": heddle.Succeeded})
		if bad.Outcome("") != heddle.Failed || !strings.Contains(bad.Error(""), unexplained) || s.sends.Load() != 3 {
			t.Errorf("%v after %d calls: %s", bad.Outcome(""), s.sends.Load(), bad.Error(""))
		}
	})
}

func TestALoneUnexplainedRefusalFailsWithinHalfAnHour(t *testing.T) {
	forEachCaller(t, func(t *testing.T, start func(func(mailtest.Turn) string) *scenario) {
		s := start(mailtest.At(".", unexplained))
		run := s.submit(hello, 1)
		s.pass(15 * time.Minute)
		run.Want(map[string]heddle.Outcome{"": 0})
		s.pass(15 * time.Minute)
		run.Want(map[string]heddle.Outcome{"": heddle.Failed})
	})
}

func TestAWrongPasswordClosesTheResourceOnlyWhileItsWorkerRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wrong := startCampaign(t, 1, mailtest.At("AUTH", "535 5.7.8 wrong password"))
		m, s := wrong.workers[0], &scenario{Engine: sdktest.New(t)}
		emailJob.Handle(s.Engine, func(ctx context.Context, msg Message) (Receipt, error) { return m.Send(ctx, msg) })
		run := s.Submit(emailJob.Job(hello, heddle.JobOptions{Uses: []string{"smtp/shop"}}))
		s.pass(5 * time.Minute)
		m = startCampaign(t, 1, mailtest.At("", "")).workers[0]
		s.pass(closedForLogin)
		run.Want(map[string]heddle.Outcome{"": heddle.Succeeded})
		if logins := wrong.server.Count("AUTH"); logins != 1 {
			t.Errorf("%d wrong logins", logins)
		}
	})
}

func TestEmailInDoubtIsRepeatedOnlyIfAllowed(t *testing.T) {
	for repeat, copies := range map[bool]int{false: 1, true: 3} {
		forEachCaller(t, func(t *testing.T, start func(func(mailtest.Turn) string) *scenario) {
			s := start(mailtest.At(".", mailtest.HangUp))
			run := s.submit(Message{To: hello.To, Text: "t", RepeatIfUnknown: repeat}, 3)
			s.pass(time.Hour)
			if !errors.Is(run.Err(""), ErrInDoubt) || s.server.Mails() != copies {
				t.Errorf("repeat %v: %d copies: %v", repeat, s.server.Mails(), run.Err(""))
			}
		})
	}
}

// A flow gets the stored error of its step in every replay, and must take the same branch each time.
func TestFlowRecognizesErrInDoubtInEveryReplay(t *testing.T) {
	_, m := serveScript(t, mailtest.At(".", mailtest.HangUp))
	if _, err := m.Send(t.Context(), hello); !errors.Is(err, ErrInDoubt) || !heddle.IsNoRetry(err) {
		t.Errorf("outside a handler: %v", err)
	}
	e := sdktest.New(t)
	emailFlow.Handle(e, func(f *heddle.Flow, msg Message) (Receipt, error) {
		_, err := heddle.RunStep(f, "send", func(ctx context.Context) (Receipt, error) { return m.Send(ctx, msg) })
		if !errors.Is(err, ErrInDoubt) {
			t.Errorf("the step returned %v", err)
		}
		f.Sleep("pause", time.Hour)
		return Receipt{}, nil
	})
	run := e.Submit(emailFlow.Job(hello))
	e.Advance(2 * time.Hour)
	run.Want(map[string]heddle.Outcome{"": heddle.Succeeded})
}

func TestDeferredRecipientsAreLeftToTheCaller(t *testing.T) {
	box, m := serveMail(t)
	e := sdktest.New(t)
	emailJob.Handle(e, m.Send)
	run := e.Submit(emailJob.Job(Message{To: []string{"ann@b.c", "busy@b.c", "nobody@b.c"}, Text: "t"}))
	e.Advance(24 * time.Hour)
	got := sdktest.Result(run, emailJob, "")
	if !slices.Equal(got.Accepted, []string{"ann@b.c"}) || !maps.Equal(got.Later, map[string]string{"busy@b.c": "451 4.7.1 come back later"}) ||
		!maps.Equal(got.Refused, map[string]string{"nobody@b.c": "550 5.1.1 no such user"}) {
		t.Errorf("receipt: %+v", got)
	}
	// An added job would have run, or would keep the run open.
	if calls := len(sdktest.Calls(e, emailJob)); calls != 1 || len(box.Mails) != 1 || run.Outcome("") != heddle.Succeeded {
		t.Errorf("%v after %d calls and %d emails", run.Outcome(""), calls, len(box.Mails))
	}
}

func TestMessageIDIsTheSameInEveryAttempt(t *testing.T) {
	for name, register := range callers {
		box, m := serveMail(t)
		e := sdktest.New(t)
		var ids []string
		newJob := register(e, func(ctx context.Context, msg Message) (Receipt, error) {
			receipt, err := m.Send(ctx, msg)
			ids = append(ids, receipt.MessageID)
			if len(ids) == 1 {
				return Receipt{}, errors.New("the handler fails after the email is sent")
			}
			return receipt, err
		})
		for range 2 {
			e.Submit(newJob(hello))
			e.Advance(time.Hour)
		}
		if len(ids) != 3 || ids[0] != ids[1] || ids[1] == ids[2] || !strings.HasSuffix(ids[0], "@example.com>") {
			t.Fatalf("%s: two attempts and another run have the ids %q", name, ids)
		}
		for i, raw := range box.Mails {
			if got := mailtest.Read(t, raw).Get("Message-Id"); got != ids[i] {
				t.Errorf("%s: the header is %s, and the receipt has %s", name, got, ids[i])
			}
		}
	}
}

func TestDifferentEmailsHaveDifferentMessageIDs(t *testing.T) {
	box, m := serveMail(t)
	e := sdktest.New(t)
	emailFlow.Handle(e, func(f *heddle.Flow, msg Message) (Receipt, error) {
		for _, step := range []string{"offer", "reminder"} {
			if _, err := heddle.RunStep(f, step, func(ctx context.Context) (Receipt, error) { return m.Send(ctx, msg) }); err != nil {
				return Receipt{}, err
			}
		}
		return Receipt{}, nil
	})
	emailJob.Handle(e, func(ctx context.Context, _ Message) (Receipt, error) {
		ben := []string{"ben@b.c"}
		for _, msg := range []Message{{To: hello.To}, {To: ben}, {To: hello.To, Cc: ben}, {To: hello.To, Bcc: ben}, {To: hello.To, Subject: "s"}} {
			msg.Text = "t"
			if _, err := m.Send(ctx, msg); err != nil {
				return Receipt{}, err
			}
		}
		return Receipt{}, nil
	})
	e.Submit(emailFlow.Job(hello))
	e.Submit(emailJob.Job(hello))
	e.Drain()
	if err := errors.Join(sendMany(t, m, 2)...); err != nil { // outside a handler
		t.Fatal(err)
	}
	ids := map[string]bool{}
	for _, raw := range box.Mails {
		ids[mailtest.Read(t, raw).Get("Message-Id")] = true
	}
	if len(box.Mails) != 9 || len(ids) != 9 {
		t.Errorf("%d emails have the ids %v", len(box.Mails), ids)
	}
}

func TestSendAfterClose(t *testing.T) {
	s, m := serveScript(t, mailtest.At("", ""))
	if _, err := m.Send(t.Context(), hello); err != nil {
		t.Fatal(err)
	}
	m.Close()
	m.Close()
	_, err := m.Send(t.Context(), hello)
	if verdict(err) != "retried" || !strings.Contains(err.Error(), "the mailer is closed") || s.Count("HELLO") != 1 || s.Count("QUIT") != 1 {
		t.Errorf("%v, %v", err, s.Seen())
	}
}

// The email that has a connection is finished, and the one that waits for a connection is not sent.
func TestCloseDuringSend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		arrived, answer := make(chan bool, 2), make(chan bool)
		c := startCampaign(t, 1, func(now mailtest.Turn) string {
			if now.Verb == "." {
				arrived <- true
				<-answer
			}
			return ""
		})
		m := c.workers[0]
		m.pool.connections = 1
		results := make(chan error, 2)
		send := func() {
			_, err := m.Send(t.Context(), hello)
			results <- err
		}
		go send()
		await.Receive(t, "the first email arrives", arrived)
		go send()
		synctest.Wait()
		m.Close()
		if err := await.Receive(t, "the waiting call returns", results); !errors.Is(err, errClosed) {
			t.Errorf("the waiting email: %v", err)
		}
		close(answer)
		if err := await.Receive(t, "the first call returns", results); err != nil || c.server.Mails() != 1 {
			t.Errorf("the first email: %v, %v", err, c.server.Seen())
		}
	})
}
