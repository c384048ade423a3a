package sdktest_test

import (
	"context"
	"errors"
	"testing"

	"github.com/google/uuid"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdktest"
)

func TestClientCancelsARunningJob(t *testing.T) {
	e := sdktest.New(t)
	client := e.Client()
	run := submit(t, client, dispatch.Job(parcel{}))
	dispatch.Do(e, func(ctx context.Context, _ parcel) error {
		if err := run.Cancel(t.Context()); err != nil {
			t.Error(err)
		}
		if cause := context.Cause(ctx); !errors.Is(cause, heddle.ErrCancelled) {
			t.Errorf("the cause of the handler's context is %v", cause)
		}
		return ctx.Err()
	})
	e.Drain()
	if status, err := run.Get(t.Context()); err != nil || status.Outcome() != heddle.Cancelled || status.Jobs.Cancelled != 1 {
		t.Errorf("status %+v, %v", status, err)
	}
}

// The code under test gets the errors, and the test continues.
func TestClientReturnsErrorsAboutRuns(t *testing.T) {
	client := sdktest.New(t).Client()
	run, unknown := submit(t, client, dispatch.Job(parcel{})), client.Run(uuid.Must(uuid.NewV7()).String())
	_, getErr := unknown.Get(t.Context())
	_, progressErr := run.Progress(t.Context(), "nowhere")
	for i, err := range []error{getErr, progressErr, unknown.Cancel(t.Context()), run.Cancel(t.Context(), "nowhere")} {
		if !errors.Is(err, heddle.ErrNotFound) {
			t.Errorf("call %d: %v, want ErrNotFound", i, err)
		}
	}
	for range 2 { // a user may click twice
		if err := run.Cancel(t.Context()); err != nil {
			t.Error(err)
		}
	}
}

func TestClientCancelsAQueuedRun(t *testing.T) {
	e := sdktest.New(t)
	client := e.Client()
	options := heddle.JobOptions{Unique: "k", OnConflict: heddle.ConflictRunAgain}
	sdktest.Stub(e, dispatch, heddle.None{})
	submit(t, client, dispatch.Job(parcel{To: "Ada"}, options))
	if err := submit(t, client, dispatch.Job(parcel{To: "Bob"}, options)).Cancel(t.Context()); err != nil {
		t.Fatal(err)
	}
	submit(t, client, dispatch.Job(parcel{To: "Cy"}, options))
	e.Drain()
	if calls := sdktest.Calls(e, dispatch); len(calls) != 2 || calls[0].To != "Ada" || calls[1].To != "Cy" {
		t.Errorf("calls: %v, want Ada and Cy", calls)
	}
}
