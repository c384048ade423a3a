//go:build slow

package engine

import (
	"context"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

const (
	stateSucceeded = heddlev1.State_STATE_SUCCEEDED
	stateFailed    = heddlev1.State_STATE_FAILED
	stateCancelled = heddlev1.State_STATE_CANCELLED
	stateSkipped   = heddlev1.State_STATE_SKIPPED
)

func ok(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport { return Succeed("") }

// Jobs expire in their queue, where they are counted, and not while a worker runs
// them.
func TestExpiry(t *testing.T) {
	t.Parallel()
	e, c := newEngine(t, nil)
	expire := func() time.Duration {
		t.Helper()
		begin := time.Now()
		waiting := c.Put(Lone("nobody", "", &heddlev1.JobOptions{WaitTimeout: durationpb.New(300 * time.Millisecond)}))[0]
		if res := c.Want(waiting, "", stateFailed); res.GetError() == "" {
			t.Error("the job failed without a reason")
		}
		return time.Since(begin)
	}
	first := expire()
	await.Until(t, "it is counted under its kind", func() bool {
		if err := e.tally.Write(t.Context(), e.store.AddMinutes); err != nil {
			t.Fatal(err)
		}
		h, err := e.views.History(t.Context(), &heddlev1.StatsServiceHistoryRequest{Kind: "nobody", Points: 1})
		if err != nil {
			t.Fatal(err)
		}
		return h.GetPoints()[0].GetFailed() == 1
	})
	gate, started := make(chan struct{}), make(chan struct{})
	c.Work(1, map[string]Handler{"slow": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
		close(started)
		<-gate
		return Succeed("")
	}})
	id := c.Put(Lone("slow", "", &heddlev1.JobOptions{WaitTimeout: durationpb.New(time.Hour)}))[0]
	await.Receive(t, "it starts", started)
	// Its time is over only now: on a busy machine a short one would end before a
	// worker has the job. Another job expires after this one would have.
	ConnectDB(t, e.cfg.Postgres).Exec(`UPDATE heddle.jobs SET expires_at = now() - interval '1 second'`)
	second := expire()
	if min(first, second) < 300*time.Millisecond || min(first, second) > 10*time.Second {
		t.Errorf("expired after %s and %s, want soon after 300ms", first, second)
	}
	close(gate)
	c.Want(id, "", stateSucceeded)
}
