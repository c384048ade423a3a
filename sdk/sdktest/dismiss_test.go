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

func TestDismissReplacesAnswers(t *testing.T) {
	large := strings.Repeat("x", 2<<20)
	text, order := heddle.NewKind[int, string]("text"), heddle.NewFlowKind[int, string]("order")
	for path, read := range map[string]func(f *heddle.Flow) (string, error){
		"pdf/invoice": func(f *heddle.Flow) (string, error) {
			return heddle.RunStep(f, "pdf/invoice", func(context.Context) (string, error) { return large, nil })
		},
		"text": func(f *heddle.Flow) (string, error) { return text.Run(f, len(large)) },
		"text/2": func(f *heddle.Flow) (string, error) {
			texts, err := text.Map(f, []int{0, len(large)})
			return strings.Join(texts, ""), err
		},
	} {
		for depth := range 2 {
			e := sdktest.New(t)
			e.AllowStuck()
			text.Handle(e, func(_ context.Context, n int) (string, error) { return large[:n], nil })
			order.Handle(e, func(f *heddle.Flow, depth int) (string, error) {
				if depth > 0 {
					return order.Run(f, 0)
				}
				return read(f)
			})
			run := e.Submit(order.Job(depth))
			e.Drain()
			run.Dismiss(strings.Repeat("order/", depth)+path, "small")
			e.Drain()
			if got := sdktest.Result(run, order, ""); got != "small" {
				t.Errorf("%s at depth %d: %.20q", path, depth, got)
			}
		}
	}
}

func TestDismissWaivesUndoFunctions(t *testing.T) {
	e, order := sdktest.New(t), heddle.NewFlowKind[int, heddle.None]("order")
	e.AllowStuck()
	e.AllowUnreached("delivery")
	released := false
	order.Do(e, func(f *heddle.Flow, _ int) error {
		if released {
			return errors.New("no VAT number")
		}
		f.Undo(func() error { return nil })
		f.Sleep("delivery", time.Hour)
		return nil
	})
	run := e.Submit(order.Job(0))
	e.Drain()
	released = true
	run.Cancel()
	e.Drain()
	if why := fmt.Sprint(run.Explain("")); !strings.Contains(why, "the cancellation is pending") {
		t.Errorf("the explanation is %s", why)
	}
	run.Dismiss("", nil)
	e.Drain()
	if run.Outcome("") != heddle.Cancelled || run.Mark("") != heddle.MarkUndoSkipped {
		t.Errorf("it has ended as %v, %q", run.Outcome(""), run.Mark(""))
	}
}

func TestDismissCountsAJobAsSucceeded(t *testing.T) {
	e, charge := sdktest.New(t), heddle.NewKind[int, int]("charge")
	charge.Handle(e, func(_ context.Context, n int) (int, error) {
		if n == 0 {
			return 0, heddle.NoRetry(errors.New("declined"))
		}
		return n, nil
	})
	wf := heddle.NewWorkflow("sale")
	first := wf.Add(charge.Job(0, heddle.JobOptions{Name: "first"}))
	wf.Add(charge.Job(1, heddle.JobOptions{Name: "second"})).After(first)
	run := e.Submit(wf)
	e.Drain()
	run.Dismiss("first", 7)
	e.Drain()
	if run.Outcome("") != heddle.Succeeded || sdktest.Result(run, charge, "first") != 7 {
		t.Errorf("it has ended as %v", run.Outcome(""))
	}
}
