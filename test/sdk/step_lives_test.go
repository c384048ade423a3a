package sdk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

var errNoStock = errors.New("out of stock")

// stepCase is a handler that notes what it does. Its job has three attempts, and is retried by hand between its ends.
type stepCase struct {
	name string
	do   func(ctx context.Context, step func(name string, trouble error) error) error
	ends []heddle.Outcome
	want string
}

func inAttempt(ctx context.Context, n int, err error) error {
	if heddle.JobInfo(ctx).Attempt == n {
		return err
	}
	return nil
}

func thenInStep(add func(ctx, inner context.Context, before *heddle.Group)) func(context.Context, func(string, error) error) error {
	return func(ctx context.Context, _ func(string, error) error) error {
		before := heddle.Then(ctx)
		_, err := heddle.Step(ctx, "plan", func(inner context.Context) (bool, error) { add(ctx, inner, before); return true, nil })
		if err == nil || !strings.Contains(err.Error(), "call Then after the step") {
			return heddle.CancelSelf(fmt.Sprint("the step returned: ", err))
		}
		return err
	}
}

var (
	failedOnce = []heddle.Outcome{heddle.Failed}
	stepCases  = []stepCase{
		{"a compensated step stays failed", func(ctx context.Context, step func(string, error) error) error {
			failed := step("ship", inAttempt(ctx, 1, heddle.NoRetry(fmt.Errorf("ship: %w", errNoStock))))
			if !errors.Is(failed, errNoStock) || failed.Error() != "ship: out of stock" {
				return nil
			}
			if err := errors.Join(step("refund", nil), step("apologise", inAttempt(ctx, 1, errors.New("no mail")))); err != nil {
				return err
			}
			return failed
		}, []heddle.Outcome{heddle.Failed, heddle.Failed}, "ship refund apologise apologise"},
		{"a retry forgets the last failure", func(ctx context.Context, step func(string, error) error) error {
			return errors.Join(step("charge", nil), step(strings.Repeat("x", 200), inAttempt(ctx, 1, heddle.NoRetry(errNoStock))))
		}, []heddle.Outcome{heddle.Failed, heddle.Succeeded}, "charge" + strings.Repeat(" "+strings.Repeat("x", 200), 2)},
		{"attempts that get further", func(ctx context.Context, step func(string, error) error) error {
			for i := range 6 {
				if err := step(fmt.Sprint(i), inAttempt(ctx, i, errors.New("rare"))); err != nil {
					return err
				}
			}
			return errors.New("stuck in attempt " + fmt.Sprint(heddle.JobInfo(ctx).Attempt, step("end", errNoStock)))
		}, failedOnce, "0 1 1 2 2 3 3 4 4 5 5 end end end"},
		{"Then with the context of a step", thenInStep(func(_, inner context.Context, _ *heddle.Group) { heddle.Then(inner).Batch("") }), failedOnce, ""},
		{"Then with that of the handler", thenInStep(func(ctx, _ context.Context, _ *heddle.Group) { heddle.Then(ctx).Batch("") }), failedOnce, ""},
		{"Then with a group from before", thenInStep(func(_, _ context.Context, g *heddle.Group) { g.Batch("") }), failedOnce, ""},
		{"Then beside a step", func(ctx context.Context, _ func(string, error) error) error {
			turn, done := make(chan bool), make(chan error)
			go func() {
				_, err := heddle.Step(ctx, "slow", func(context.Context) (bool, error) { turn <- true; return <-turn, nil })
				done <- err
			}()
			<-turn
			heddle.Then(ctx).Batch("")
			turn <- true
			return <-done
		}, []heddle.Outcome{heddle.Succeeded}, ""},
	}
)

func (c stepCase) handler(done *lines) func(context.Context) (int, error) {
	return func(ctx context.Context) (int, error) {
		return 0, c.do(ctx, func(name string, trouble error) error {
			_, err := heddle.Step(ctx, name, func(context.Context) (heddle.None, error) {
				fmt.Fprint(done, " "+name)
				return heddle.None{}, trouble
			})
			return err
		})
	}
}

func TestStepsOverAttemptsAndRetries(t *testing.T) {
	s := openScripts(t)
	for _, c := range stepCases {
		s.run(c.name, func(t *testing.T) {
			var real, simulated lines
			run := s.submit(s.job("", c.handler(&real)))
			s.ends(run, c.ends[0])
			for _, want := range c.ends[1:] {
				s.retry(run, heddle.RetryOptions{}, want)
			}
			e := sdktest.New(t)
			scripted.Handle(e, func(ctx context.Context, _ int32) (int, error) { return c.handler(&simulated)(ctx) })
			r := e.Submit(scripted.Job(0))
			for i, want := range c.ends {
				if i > 0 {
					r.Retry("")
				}
				e.Drain()
				r.Want(map[string]heddle.Outcome{"": want})
			}
			for where, done := range map[string]string{"engine": real.String(), "sdktest": simulated.String()} {
				if strings.TrimSpace(done) != c.want {
					t.Errorf("%s: did%s; want %s", where, done, c.want)
				}
			}
		})
	}
	s.run("people see the failure", func(t *testing.T) {
		run := s.submit(s.job("", stepCases[0].handler(&lines{})))
		s.ends(run, heddle.Failed)
		steps, err := run.Steps(s.ctx, "")
		if err != nil || !slices.ContainsFunc(steps, func(step heddle.StoredStep) bool {
			return step.Name == "ship" && step.Failed && strings.Contains(string(step.Result), "out of stock")
		}) {
			t.Errorf("%+v, %v", steps, err)
		}
	})
}

func TestProgressIsNeitherOldNorEarly(t *testing.T) {
	s := openScripts(t)
	reaches := func(run *heddle.Run, path string, want heddle.JobProgress) {
		s.t.Helper()
		await.NoError(s.t, "the progress of "+path, func() error {
			got, err := run.Progress(s.ctx, path)
			if err != nil {
				s.t.Fatal(err)
			}
			if got != want {
				return fmt.Errorf("it is %+v, want %+v", got, want)
			}
			return nil
		})
	}
	s.run("early", func(*testing.T) {
		work := s.job("", func(ctx context.Context) (int, error) { heddle.Progress(ctx, 100, 100, ""); return 0, nil })
		wf := heddle.NewWorkflow("import")
		b := wf.Batch("files")
		b.Add(work)
		night := wf.Sleep(time.Hour)
		for range 9 {
			b.Add(work).After(night)
		}
		other := wf.Batch("other")
		other.Add(work)
		other.Sleep(time.Hour)
		run := s.submit(wf)
		reaches(run, "files", heddle.JobProgress{Done: 100, Total: 1000})
		reaches(run, "other", heddle.JobProgress{Done: 100, Total: 101})
		reaches(run, "", heddle.JobProgress{Done: 200, Total: 1100})
	})
	for name, end := range map[string]error{"attempt": errNoStock, "retry": heddle.CancelSelf("not today")} {
		s.run("old "+name, func(*testing.T) {
			var again atomic.Bool
			seen := make(chan struct{})
			wf := heddle.NewWorkflow("import")
			wf.Add(s.job("file", func(ctx context.Context) (int, error) {
				if again.Swap(true) {
					<-ctx.Done()
					return 0, ctx.Err()
				}
				heddle.Progress(ctx, 90, 100, "")
				<-seen
				return 0, end
			}))
			run := s.submit(wf)
			reaches(run, "file", heddle.JobProgress{Done: 90, Total: 100})
			close(seen)
			if name == "retry" {
				s.ends(run, heddle.Cancelled)
				_, err := run.Retry(s.ctx, heddle.RetryOptions{})
				s.must(err)
			}
			reaches(run, "file", heddle.JobProgress{})
			reaches(run, "", heddle.JobProgress{})
			s.must(run.Cancel(s.ctx))
		})
	}
}
