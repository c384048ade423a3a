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

func TestExplainNamesConcurrencyAndFailFast(t *testing.T) {
	e := sdktest.New(t)
	send := heddle.NewKind[string, heddle.None]("send")
	send.Do(e, func(_ context.Context, to string) error {
		if to == "bad" {
			return heddle.NoRetry(errors.New("no such address"))
		}
		return nil
	})
	wf := heddle.NewWorkflow("mailing")
	b := wf.Batch("b", heddle.BatchOptions{Concurrency: 1, FailFast: true})
	b.Add(send.Job("bad", heddle.JobOptions{Name: "bad"}))
	b.Batch("inner").Add(send.Job("good", heddle.JobOptions{Name: "good"}))
	run := e.Submit(wf)
	wantReason := func(code string) {
		t.Helper()
		if reasons := run.Explain("b/inner/good"); len(reasons) != 1 || reasons[0].Code != code {
			t.Errorf("reasons: %v, want %q", reasons, code)
		}
	}
	wantReason("concurrency")
	e.Drain()
	wantReason("failed fast")
	run.Want(map[string]heddle.Outcome{"b": heddle.Failed, "b/inner/good": heddle.Cancelled})
	run.Dismiss("b/bad", nil)
	e.Drain()
	run.Want(map[string]heddle.Outcome{"": heddle.Succeeded, "b/inner/good": heddle.Succeeded})
}

func TestAWaitInsideABatchWithoutAPlaceDoesNotBegin(t *testing.T) {
	e := sdktest.New(t)
	wf := heddle.NewWorkflow("in turn")
	b := wf.Batch("b", heddle.BatchOptions{Concurrency: 1})
	b.Batch("first").Sleep(time.Hour)
	b.Batch("second").Sleep(time.Hour)
	run := e.Submit(wf)
	e.Advance(90 * time.Minute)
	run.Want(map[string]heddle.Outcome{"b/first": heddle.Succeeded, "b/second": 0})
	e.Advance(time.Hour)
	run.Want(map[string]heddle.Outcome{"": heddle.Succeeded})
}

func TestALargeThenIsAddedCompletelyOrNotAtAll(t *testing.T) {
	for _, c := range []struct {
		name         string
		lastName     string // of a job after the sequence
		want         heddle.Outcome
		wantAttempts int
		wantItems    int
	}{
		{"a broken sequence fails the attempt", "last", heddle.Succeeded, 2, 251},
		{"a name that is taken fails the job", "list", heddle.Failed, 2, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			e := sdktest.New(t)
			item := heddle.NewKind[string, heddle.None]("item")
			list := heddle.NewKind[heddle.None, heddle.None]("list")
			var attempts, items int
			item.Do(e, func(context.Context, string) error { items++; return nil })
			list.Do(e, func(ctx context.Context, _ heddle.None) error {
				attempts++
				heddle.Then(ctx).AddSeq(func(yield func(heddle.Job, error) bool) {
					for range 250 {
						if !yield(item.Job(strings.Repeat("x", 20_000)), nil) {
							return
						}
					}
					if attempts == 1 {
						yield(heddle.Job{}, fmt.Errorf("read a row: %w", heddle.ErrInvalid))
					}
				})
				heddle.Then(ctx).Add(item.Job("", heddle.JobOptions{Name: c.lastName}))
				return nil
			})
			wf := heddle.NewWorkflow("large")
			wf.Batch("b", heddle.BatchOptions{Concurrency: 3}).AddFrom(list.Job(heddle.None{}, heddle.JobOptions{Name: "list"}))
			run := e.Submit(wf)
			e.Advance(time.Hour)
			run.Want(map[string]heddle.Outcome{"b": c.want})
			if attempts != c.wantAttempts || items != c.wantItems {
				t.Errorf("%d attempts and %d items, want %d and %d", attempts, items, c.wantAttempts, c.wantItems)
			}
		})
	}
}
