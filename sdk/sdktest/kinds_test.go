package sdktest_test

import (
	"context"
	"maps"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

func TestStoredDefaults(t *testing.T) {
	e := sdktest.New(t)
	client := e.Client()
	if err := client.PutKind(t.Context(), heddle.NewKind[string, heddle.None]("debit", heddle.JobOptions{Queue: "payments", UniqueByValues: true})); err != nil {
		t.Fatal(err)
	}
	debit := heddle.NewKind[string, heddle.None]("debit")
	queues := map[string]string{}
	debit.Do(e, func(ctx context.Context, way string) error {
		queues[way] += heddle.JobInfo(ctx).Queue
		if way == "submitted twice" {
			heddle.Then(ctx).Add(debit.Job("added"))
		}
		return nil
	})
	parent := heddle.NewFlowKind[string, string]("parent")
	parent.Handle(e, func(f *heddle.Flow, _ string) (string, error) {
		if _, err := debit.Run(f, "child"); err != nil {
			return "", err
		}
		return debit.Detach(f, "detached")
	})
	e.Submit(debit.Job("submitted twice"))
	e.Submit(debit.Job("submitted twice"))
	e.Submit(parent.Job(""))
	e.Drain()
	if stored, err := client.Kinds(t.Context()); err != nil || len(stored) != 1 {
		t.Errorf("stored are %v, %v", stored, err)
	}
	if err := client.DeleteKind(t.Context(), "debit"); err != nil {
		t.Fatal(err)
	}
	e.Submit(debit.Job("afterwards"))
	e.Drain()
	want := map[string]string{"submitted twice": "payments", "added": "payments", "child": "payments", "detached": "payments", "afterwards": "default"}
	if !maps.Equal(queues, want) {
		t.Errorf("the jobs have run in %v", queues)
	}
}

func TestSuccessorUnderAStoredKey(t *testing.T) {
	e := sdktest.New(t)
	client := e.Client()
	if err := client.PutKind(t.Context(), heddle.NewKind[string, heddle.None]("poll", heddle.JobOptions{UniqueByValues: true})); err != nil {
		t.Fatal(err)
	}
	poll := heddle.NewKind[string, heddle.None]("poll")
	runs := 0
	poll.Do(e, func(ctx context.Context, feed string) (err error) {
		runs++
		switch runs {
		case 1:
			e.SubmitFrom(ctx, poll.Job(feed))
		case 2:
			_, err = client.Submit(ctx, poll.Job(feed))
		}
		return err
	})
	e.Submit(poll.Job("news"))
	e.Drain()
	if runs != 3 {
		t.Errorf("the job has run %d times, want 3", runs)
	}
}
