package sdk

import (
	"context"
	"fmt"
	"testing"

	heddle "github.com/heddle-io/heddle/sdk"
)

// A cancelled attempt does not count towards the job's limit, but it may have sent its email.
func TestUnstartedOmitsAnEmailThatWasCancelledInItsAttempt(t *testing.T) {
	for _, isRetried := range []bool{false, true} {
		t.Run(fmt.Sprint("retried: ", isRetried), func(t *testing.T) {
			s := newDigestScene(t)
			sending := make(chan struct{}, 1)
			s.inSend = func(ctx context.Context, _ int) error {
				sending <- struct{}{}
				<-ctx.Done()
				return ctx.Err()
			}
			run := s.start(1)
			s.until("the send is running", func() bool { return len(sending) == 1 })
			s.ok(s.c.PauseQueue(s.ctx, "mail"))
			s.ok(run.Cancel(s.ctx, "users/u0/send"))
			s.ends(run, heddle.Cancelled)
			if isRetried {
				must(run.Retry(s.ctx, heddle.RetryOptions{Path: "users/u0/send"}))
			}
			done := s.operated(s.c.RerunJobs(s.ctx, heddle.JobFilter{Kind: "render"}, heddle.RerunJobsOptions{Unstarted: true}))
			if done.Changed != 0 || done.PassedOver != 1 {
				t.Errorf("the rerun has the result %+v, want the render passed over", done)
			}
		})
	}
}
