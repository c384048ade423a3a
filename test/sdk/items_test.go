package sdk

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	heddle "github.com/heddle-io/heddle/sdk"
)

// digestScene renders and sends an email for each user, and then reports. The sends have a queue of their own.
type digestScene struct {
	*scene
	render heddle.Kind[int, string]
	send   heddle.Kind[int, heddle.None]
	// addsSend makes each render add its send, which otherwise follows it by an edge.
	addsSend bool
	template atomic.Value // a string
	// inSend, if set, can end an attempt before it has sent its email.
	inSend  func(ctx context.Context, user int) error
	reports atomic.Int32

	mu     sync.Mutex
	emails map[int][]string
}

const userWithoutName = 13

func newDigestScene(t *testing.T) *digestScene {
	s := &digestScene{
		scene: openScene(t), emails: map[int][]string{},
		render: heddle.NewKind[int, string]("render", heddle.JobOptions{Name: "render"}),
		send:   heddle.NewKind[int, heddle.None]("send", heddle.JobOptions{Name: "send", Queue: "mail"}),
	}
	s.template.Store("bad")
	return s
}

// start submits the digest for the users from 0 up to a number.
func (s *digestScene) start(users int) *heddle.Run {
	report := heddle.NewKind[heddle.None, heddle.None]("report", heddle.JobOptions{Name: "report"})
	s.work(heddle.WorkerConfig{Queues: []string{"default", "mail"}}, func(w *heddle.Worker) {
		report.Do(w, func(context.Context, heddle.None) error { s.reports.Add(1); return nil })
		s.render.Handle(w, func(ctx context.Context, user int) (string, error) {
			if user >= userWithoutName {
				return "", heddle.NoRetry(errors.New("the user has no name"))
			}
			if s.addsSend {
				heddle.Then(ctx).Add(s.send.Job(user))
			}
			return s.template.Load().(string), nil
		})
		s.send.Do(w, s.sendEmail)
	})
	wf := heddle.NewWorkflow("digest")
	all := wf.Batch("users")
	for user := range users {
		item := all.Batch(fmt.Sprint("u", user))
		rendered := item.Add(s.render.Job(user))
		if !s.addsSend {
			item.Add(s.send.Job(user)).After(rendered)
		}
	}
	wf.Add(report.Job(heddle.None{})).After(all)
	return s.submit(wf)
}

func (s *digestScene) sendEmail(ctx context.Context, user int) error {
	if s.inSend != nil {
		if err := s.inSend(ctx, user); err != nil {
			return err
		}
	}
	text, err := s.render.Result(ctx, "render")
	if err == nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.emails[user] = append(s.emails[user], text)
	}
	return err
}

func (s *digestScene) wantEmails(want string) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	var got []string
	for _, user := range slices.Sorted(maps.Keys(s.emails)) {
		got = append(got, fmt.Sprint(user, "=", strings.Join(s.emails[user], "+")))
	}
	if strings.Join(got, " ") != want {
		s.t.Errorf("the emails are %v, want %s", got, want)
	}
}

func TestCorrectingADigestHalfWay(t *testing.T) {
	for _, addsSend := range []bool{false, true} {
		t.Run(fmt.Sprint("added sends: ", addsSend), func(t *testing.T) {
			s := newDigestScene(t)
			s.addsSend = addsSend
			var isCorrected atomic.Bool
			s.inSend = func(ctx context.Context, user int) error {
				switch {
				case user < 2 || isCorrected.Load():
					return nil
				case user == 2:
					return heddle.RetryAfter(errors.New("the server is down"), time.Hour)
				case user == 3: // its step may have sent something
					if _, err := heddle.Step(ctx, "notice", func(context.Context) (int, error) { return 1, nil }); err != nil {
						return err
					}
				}
				return heddle.Snooze(time.Hour)
			}
			run := s.start(6)
			s.until("each send has finished or waits", func() bool {
				return s.count(`SELECT count(*) FROM jobs WHERE name = 'send' AND turn > 0`) == 4 && s.count(`SELECT count(*) FROM finished_jobs WHERE name = 'send'`) == 2
			})
			s.ok(run.Pause(s.ctx))
			s.template.Store("good")
			isCorrected.Store(true)
			renders := heddle.JobFilter{WorkflowID: run.ID(), Kind: "render"}

			if plain := s.operated(s.c.RerunJobs(s.ctx, renders)); plain.Changed != 0 || len(plain.Refused) != 1 {
				t.Errorf("a plain rerun has the result %+v, want the run refused because of the send that waits to retry", plain)
			}
			request := &heddlev1.OperationServiceCountRequest{
				Action: heddlev1.Action_ACTION_RERUN, Unstarted: true, Selection: &heddlev1.Selection{Filter: &heddlev1.JobFilter{Kind: new("render")}},
			}
			count := viewed(s.place, heddlev1connect.NewOperationServiceClient(http.DefaultClient, s.addr).Count, request)
			if count.GetJobs() != 2 || count.GetOmitted() != 4 || count.GetRepeats() != 2 {
				t.Errorf("the dry run is %v, want 2 jobs, 4 omitted and 2 repeats", count)
			}
			if done := s.operated(s.c.RerunJobs(s.ctx, renders, heddle.RerunJobsOptions{Unstarted: true, Note: "typo"})); done.Changed != 2 || done.PassedOver != 4 {
				t.Errorf("the rerun has the result %+v, want 2 changed and 4 passed over", done)
			}
			s.audited(run, "rerun", "typo", 2)
			s.ok(run.Resume(s.ctx))
			s.until("the renders have finished", func() bool { return s.count(`SELECT count(*) FROM jobs WHERE name = 'render'`) == 0 })
			s.operated(s.c.RunJobsNow(s.ctx, heddle.JobFilter{Kind: "send"}))
			s.ends(run, heddle.Succeeded)
			s.wantEmails("0=bad 1=bad 2=bad 3=bad 4=good 5=good")
		})
	}
}

func TestCorrectingADigestSparesTheUsersWhoWereGivenUp(t *testing.T) {
	s := newDigestScene(t)
	s.ok(s.c.PauseQueue(s.ctx, "mail"))
	run := s.start(3)
	s.until("the renders have finished", func() bool { return s.count(`SELECT count(*) FROM jobs WHERE name = 'render'`) == 0 })
	s.ok(run.Cancel(s.ctx, "users/u0/send"))
	s.ok(run.Cancel(s.ctx, "users/u1/send"))
	s.ok(run.Skip(s.ctx, "users/u1/send", ""))
	s.template.Store("good")
	if done := s.operated(s.c.RerunJobs(s.ctx, heddle.JobFilter{Kind: "render"}, heddle.RerunJobsOptions{Unstarted: true})); done.Changed != 1 || done.PassedOver != 2 {
		t.Errorf("the rerun has the result %+v, want 1 changed and 2 passed over", done)
	}
	s.ok(s.c.ResumeQueue(s.ctx, "mail"))
	s.ends(run, heddle.Cancelled)
	s.wantEmails("2=good")
}

func TestCorrectingSparesAnItemWhoseLaterBatchHasACancelledJob(t *testing.T) {
	s := newDigestScene(t)
	s.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		s.render.Handle(w, func(context.Context, int) (string, error) { return "", nil })
	})
	wf := heddle.NewWorkflow("reminders")
	for user := range 3 {
		item := wf.Batch(fmt.Sprint("u", user))
		later := item.Batch("later")
		later.After(item.Add(s.send.Job(user)).After(item.Add(s.render.Job(user))))
		reminder := later.Batch("reminders").Add(s.send.Job(user))
		item.Add(s.send.Job(user, heddle.JobOptions{Name: "last"})).After(reminder)
	}
	run := s.submit(wf)
	s.until("the renders have finished", func() bool { return s.count(`SELECT count(*) FROM finished_jobs WHERE name = 'render'`) == 3 })
	s.ok(run.Cancel(s.ctx, "u0/later/reminders/send"))
	s.ok(run.Cancel(s.ctx, "u1/last"))
	if done := s.operated(s.c.RerunJobs(s.ctx, heddle.JobFilter{Kind: "render"}, heddle.RerunJobsOptions{Unstarted: true})); done.Changed != 1 || done.PassedOver != 2 {
		t.Errorf("the rerun returned %+v, want 1 job rerun and 2 omitted", done)
	}
}

func TestCorrectingStagesThatAreSeparateBatches(t *testing.T) {
	s := newDigestScene(t)
	s.ok(s.c.PauseQueue(s.ctx, "mail"))
	s.work(heddle.WorkerConfig{Queues: []string{"default", "mail"}}, func(w *heddle.Worker) {
		s.render.Handle(w, func(context.Context, int) (string, error) { return s.template.Load().(string), nil })
		s.send.Do(w, func(ctx context.Context, user int) error {
			text, err := s.render.Result(ctx, fmt.Sprint("renders/u", user))
			s.mu.Lock()
			defer s.mu.Unlock()
			s.emails[user] = append(s.emails[user], text)
			return err
		})
	})
	wf := heddle.NewWorkflow("stages")
	renders, emails := wf.Batch("renders"), wf.Batch("emails")
	emails.After(renders)
	for user, queue := range []string{"default", "mail"} {
		renders.Add(s.render.Job(user, heddle.JobOptions{Name: fmt.Sprint("u", user)}))
		emails.Add(s.send.Job(user, heddle.JobOptions{Name: fmt.Sprint("u", user), Queue: queue}))
	}
	run := s.submit(wf)
	awaitLastEmail := func() {
		s.until("only the second email is left", func() bool { return s.count(`SELECT count(*) FROM jobs WHERE route > 0`) == 1 })
	}
	awaitLastEmail()
	s.template.Store("good")
	if done := s.operated(s.c.RerunJobs(s.ctx, heddle.JobFilter{Kind: "render"}, heddle.RerunJobsOptions{Unstarted: true})); done.Changed != 0 {
		t.Errorf("the rerun has the result %+v, but would repeat the first email", done)
	}
	s.operated(s.c.RerunJobs(s.ctx, heddle.JobFilter{Kind: "render"}, heddle.RerunJobsOptions{Only: true}))
	awaitLastEmail()
	s.ok(s.c.ResumeQueue(s.ctx, "mail"))
	s.ends(run, heddle.Succeeded)
	s.wantEmails("0=bad 1=good")
}

func TestAJobThatWasSkippedBeforeItStartedIsNotOutOfDate(t *testing.T) {
	s := newDigestScene(t)
	s.ok(s.c.PauseQueue(s.ctx, "default"))
	s.work(heddle.WorkerConfig{Queues: []string{"default", "mail"}}, func(w *heddle.Worker) {
		s.send.Do(w, func(context.Context, int) error { return nil })
		s.render.Handle(w, func(ctx context.Context, _ int) (string, error) {
			if heddle.JobInfo(ctx).Attempt == 1 {
				return "", heddle.NoRetry(errors.New("the template is missing"))
			}
			return "", nil
		})
	})
	wf := heddle.NewWorkflow("digest")
	emails := wf.Batch("emails")
	emails.After(wf.Add(s.render.Job(0)))
	for user := range 2 {
		emails.Add(s.send.Job(user, heddle.JobOptions{Name: fmt.Sprint("u", user)}))
	}
	run := s.submit(wf)
	s.ok(run.Cancel(s.ctx, "emails/u0"))
	s.ok(run.Skip(s.ctx, "emails/u0", ""))
	s.ok(s.c.ResumeQueue(s.ctx, "default"))
	s.ends(run, heddle.Failed)
	must(run.Retry(s.ctx, heddle.RetryOptions{}))
	s.ends(run, heddle.Succeeded)
	if listed := must(run.Get(s.ctx)).OutOfDate; len(listed) > 0 {
		t.Errorf("%v is out of date, although the only email has followed the retry", listed)
	}
}

func TestSkippingCancelledUsersLetsTheReportRun(t *testing.T) {
	s := newDigestScene(t)
	s.ok(s.c.PauseQueue(s.ctx, "default"))
	run := s.start(3)
	s.ok(run.Cancel(s.ctx, "users/u0/send"))
	s.ok(run.Cancel(s.ctx, "users/u0/render"))
	s.ok(run.Cancel(s.ctx, "users/u1/send"))
	if done := s.operated(s.c.SkipJobs(s.ctx, heddle.JobFilter{WorkflowID: run.ID()})); done.Changed != 3 {
		t.Errorf("the skip has the result %+v, want 3 changed", done)
	}
	s.ok(s.c.ResumeQueue(s.ctx, "default"))
	s.ends(run, heddle.Succeeded)
	s.wantEmails("2=bad")
	if s.reports.Load() != 1 {
		t.Errorf("the report has run %d times, want once", s.reports.Load())
	}
}

func TestCorrectingAnEmailThatWaitsToRetry(t *testing.T) {
	s := newDigestScene(t)
	s.inSend = func(ctx context.Context, _ int) error {
		if heddle.JobInfo(ctx).Attempt == 1 {
			return heddle.RetryAfter(errors.New("the server is down"), time.Hour)
		}
		return nil
	}
	run := s.start(1)
	s.until("the send waits", func() bool { return s.count(`SELECT count(*) FROM jobs WHERE name = 'send' AND attempt = 1`) == 1 })
	s.template.Store("good")
	s.operated(s.c.CancelJobs(s.ctx, heddle.JobFilter{Kind: "send"}))
	s.operated(s.c.RerunJobs(s.ctx, heddle.JobFilter{Kind: "render"}, heddle.RerunJobsOptions{Only: true}))
	s.ends(run, heddle.Succeeded)
	s.wantEmails("0=good")
}

func TestARerunTakesBackReadyJobs(t *testing.T) {
	s := newDigestScene(t)
	s.ok(s.c.PauseQueue(s.ctx, "mail"))
	run := s.start(3)
	s.until("the renders have finished", func() bool { return s.count(`SELECT count(*) FROM jobs WHERE name = 'render'`) == 0 })
	s.ok(run.Pause(s.ctx))
	s.template.Store("good")
	if done := s.operated(s.c.RerunJobs(s.ctx, heddle.JobFilter{Kind: "render"})); done.Changed != 3 {
		t.Errorf("the rerun has the result %+v, want 3 changed", done)
	}
	s.ok(s.c.ResumeQueue(s.ctx, "mail"))
	s.ok(run.Resume(s.ctx))
	s.ends(run, heddle.Succeeded)
	s.wantEmails("0=good 1=good 2=good")
}

// The dispatcher has these jobs both before and after the rerun.
func TestARerunOfABatchStartsItsReadyMembersOnce(t *testing.T) {
	p := open(t)
	var seen starts
	p.ok(p.c.PauseQueue(p.ctx, "default"))
	wf := heddle.NewWorkflow("ready")
	wf.Batch("batch").AddAll(slices.Values([]heddle.Job{movable.Job("a"), movable.Job("b")}))
	run := p.submit(wf)
	must(run.Rerun(p.ctx, "batch"))
	p.ok(p.c.ResumeQueue(p.ctx, "default"))
	p.workMovables(&seen, "default", 1, nil)
	p.ends(run, heddle.Succeeded)
	if order, _ := seen.read(); len(order) != 2 {
		t.Errorf("these jobs have started: %v, want a and b once", order)
	}
}

func TestSkippingAndResendingSingleUsers(t *testing.T) {
	s := newDigestScene(t)
	run := s.start(userWithoutName + 3)
	s.ends(run, heddle.Failed)
	s.ok(run.Skip(s.ctx, "users/u13", "one"))
	if done := s.operated(s.c.SkipJobs(s.ctx, heddle.JobFilter{Error: "no name"}, heddle.SkipJobsOptions{Note: "rest"})); done.Changed != 2 {
		t.Errorf("the skip has the result %+v, want 2 changed", done)
	}
	s.ends(run, heddle.Succeeded)
	s.audited(run, "skip", "one", 1)
	s.audited(run, "skip", "rest", 2)
	outcomes := map[heddle.Outcome]int{}
	for member, err := range s.send.AllResultsOf(s.ctx, run, "users") {
		s.ok(err)
		outcomes[member.Outcome]++
	}
	if want := (map[heddle.Outcome]int{heddle.Succeeded: userWithoutName, heddle.Skipped: 3}); !maps.Equal(outcomes, want) {
		t.Errorf("the outcomes of the sends are %v, want %v", outcomes, want)
	}

	must(run.Rerun(s.ctx, "users/u1/send", heddle.RerunOptions{Only: true}))
	s.ends(run, heddle.Succeeded)
	s.wantEmails("0=bad 1=bad+bad 2=bad 3=bad 4=bad 5=bad 6=bad 7=bad 8=bad 9=bad 10=bad 11=bad 12=bad")
	if status := must(run.Get(s.ctx)); s.reports.Load() != 1 || len(status.OutOfDate) != 1 || status.OutOfDate[0].Path != "report" {
		t.Errorf("the report has run %d times, and %v is out of date; want once, and the report", s.reports.Load(), status.OutOfDate)
	}
}
