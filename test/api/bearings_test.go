package api

import (
	"context"
	"strings"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
)

var echo = heddle.NewKind[int, int]("echo")

func submitted(t *testing.T, c *heddle.Client, work heddle.Work) string {
	t.Helper()
	run, err := c.Submit(t.Context(), work)
	if err != nil {
		t.Fatal(err)
	}
	return run.ID()
}

func succeeds(t *testing.T, c *heddle.Client, id string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if _, err := c.Run(id).Wait(ctx); err != nil {
		t.Fatal(err)
	}
}

// A job that a worker takes again and again without reporting it ends, and its history says why.
func TestJobThatIsNeverReported(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	id := c.Put(enginetest.Lone("k", "", &heddlev1.JobOptions{Retry: &heddlev1.RetryPolicy{Attempts: 1}}))[0]
	open, err := c.OpenSession(t.Context(), connect.NewRequest(&heddlev1.OpenSessionRequest{Worker: "forgetful", Slots: 1}))
	if err != nil {
		t.Fatal(err)
	}
	for poll := uint64(1); poll <= 5; poll++ {
		got, err := c.Poll(t.Context(), connect.NewRequest(&heddlev1.PollRequest{
			Session: open.Msg.GetSession(), Poll: poll, MaxJobs: 1, Queues: []*heddlev1.QueueWeight{{Queue: "default"}}, Kinds: []string{"k"},
		}))
		if err != nil || len(got.Msg.GetLeases()) != 1 {
			t.Fatalf("poll %d: %v, %v", poll, got, err)
		}
		if _, err := c.Heartbeat(t.Context(), connect.NewRequest(&heddlev1.HeartbeatRequest{Session: open.Msg.GetSession(), PollsClosed: poll})); err != nil {
			t.Fatal(err)
		}
	}
	c.Want(id, "", heddlev1.State_STATE_FAILED)
	if job := c.JobOf(id, 1); !strings.Contains(job.GetError(), `5 times in a row and never reported, last to the worker "forgetful"`) {
		t.Errorf("the job: %v", job)
	}
}
