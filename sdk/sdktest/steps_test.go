package sdktest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

var bill = heddle.NewKind[string, int]("bill", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 2, Backoff: heddle.Fixed, Initial: time.Minute}})

// Later attempts find the steps of the ones before, also after a retry by hand.
func TestStepsOverAttempts(t *testing.T) {
	e := sdktest.New(t)
	charged, tries := []string{}, 0
	bill.Handle(e, func(ctx context.Context, order string) (int, error) {
		n, err := heddle.Step(ctx, "charge/"+order, func(ctx context.Context) (int, error) {
			if len(charged) == 0 {
				charged = append(charged, heddle.StepKey(ctx))
				return 0, errors.New("declined") // a step that fails is not remembered
			}
			charged = append(charged, heddle.StepKey(ctx))
			return 7, nil
		})
		if err != nil {
			return 0, err
		}
		tries++
		if tries < 3 {
			return 0, errors.New("no mail")
		}
		return n, nil
	})
	run := e.Submit(bill.Job("A-1"))
	e.Drain()
	run.Want(map[string]heddle.Outcome{"": heddle.Failed})
	run.Retry("")
	e.Drain()
	run.Want(map[string]heddle.Outcome{"": heddle.Succeeded})
	if len(charged) != 2 || charged[0] != charged[1] || charged[0] == "" {
		t.Errorf("charged %q, want twice under one key", charged)
	}
}

// A result that an engine would not store is refused here too, and the work is not repeated.
func TestStepTooLarge(t *testing.T) {
	e := sdktest.New(t)
	ran := 0
	bill.Handle(e, func(ctx context.Context, _ string) (int, error) {
		_, err := heddle.Step(ctx, "page", func(context.Context) (string, error) { ran++; return strings.Repeat("x", 1<<20), nil })
		return 0, err
	})
	run := e.Submit(bill.Job("A-1"))
	e.Drain()
	if ran != 1 || !strings.Contains(run.Error(""), "over the limit of 1048576") {
		t.Errorf("it ran %d times: %s", ran, run.Error(""))
	}
}
