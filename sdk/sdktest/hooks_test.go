package sdktest_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

func TestStepMiddleware(t *testing.T) {
	type trail struct{}
	var seen []string
	named := func(label string) func(heddle.StepFunc) heddle.StepFunc {
		return func(next heddle.StepFunc) heddle.StepFunc {
			return func(ctx context.Context, name string) ([]byte, error) {
				if name == "wipe" {
					return nil, heddle.NoRetry(errors.New("forbidden"))
				}
				before, _ := ctx.Value(trail{}).(string)
				result, err := next(context.WithValue(ctx, trail{}, before+label), name)
				if before == "" {
					seen = append(seen, name+"="+string(result))
				}
				return result, err
			}
		}
	}
	e := sdktest.New(t)
	e.CheckFlows()
	e.UseHooks(heddle.ClientConfig{}, heddle.WorkerConfig{StepMiddleware: []func(heddle.StepFunc) heddle.StepFunc{named("a"), named("b")}})
	work := func(ctx context.Context) (any, error) {
		if len(seen) == 0 {
			return nil, errors.New("not yet")
		}
		return ctx.Value(trail{}), nil
	}
	job := heddle.NewKind[int, heddle.None]("job")
	job.Do(e, func(ctx context.Context, _ int) error {
		_, err := heddle.Step(ctx, "load", work)
		if heddle.JobInfo(ctx).Attempt == 1 {
			return errors.New("once more")
		}
		return err
	})
	kind := heddle.NewFlowKind[int, heddle.None]("flow")
	kind.Do(e, func(f *heddle.Flow, _ int) error {
		f.Undo(func() error {
			_, err := heddle.RunStep(f, "refund", work)
			return err
		})
		_, _ = heddle.RunStep(f, "pay", work)
		_, _ = heddle.RunStep(f, "pay", work)
		_, _ = job.Run(f, 0)
		_, err := heddle.RunStep(f, "wipe", work)
		return err
	})
	e.Submit(kind.Job(0))
	e.Drain()
	if got := strings.Join(seen, " "); got != `pay= pay="ab" pay#2="ab" load="ab" refund="ab"` {
		t.Error(got)
	}
}

func TestMessagesOfATestPassTheHooks(t *testing.T) {
	e := sdktest.New(t)
	var methods []string
	client := e.UseHooks(heddle.ClientConfig{MessageMiddleware: []func(heddle.MessageFunc) heddle.MessageFunc{func(next heddle.MessageFunc) heddle.MessageFunc {
		return func(ctx context.Context, m heddle.OutgoingMessage) error {
			methods = append(methods, m.Method)
			m.Headers["way"] = m.Method
			return next(ctx, m)
		}
	}}}, heddle.WorkerConfig{})
	signal := heddle.NewSignal[int]("signal")
	listener := heddle.NewFlowKind[string, heddle.None]("listener")
	listener.Do(e, func(f *heddle.Flow, ways string) error {
		f.Publish(ways)
		m := signal.Take(f)
		switch m.Value {
		case 3:
			signal.Tell(f, "key", 4)
		case 5:
			return nil
		}
		return listener.Again(ways + " " + m.Headers["way"])
	})
	run, err := sdktest.PostOrStart(e, signal, listener.Job("", heddle.JobOptions{Unique: "key"}), 1)
	if err := errors.Join(err, sdktest.Post(run, signal, 2), signal.PostTo(t.Context(), client, "key", 3)); err != nil {
		t.Fatal(err)
	}
	watch := func() (states []string, last error) {
		var state string
		for last = range client.Run(run.ID()).WatchPublished(t.Context(), "", &state) {
			states = append(states, state)
		}
		return states, last
	}
	if states, err := watch(); len(states) != 6 || states[4] != " PostOrStart Post PostTo Tell" || !strings.Contains(fmt.Sprint(err), "the state does not change") {
		t.Errorf("%q, %v", states, err)
	}
	_ = sdktest.Post(run, signal, 5)
	if states, err := watch(); len(states) != 1 || err != nil {
		t.Errorf("to the end: %q, %v", states, err)
	}
	w := heddle.NewWorkflow("wait")
	w.Add(signal.Wait(time.Hour, heddle.JobOptions{Name: "wait"}))
	sdktest.Send(e.Submit(w), signal, "wait", 6)
	if got := strings.Join(methods, " "); got != "PostOrStart Post PostTo Tell Post Send" {
		t.Error(got)
	}
}
