package finish

import (
	"context"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/rules/retry"
)

// applyThrottle handles a report which says that a resource has turned the job away. It closes the resource before
// the job is ready again, and makes the attempt one that does not count. A job that was turned away too often fails
// instead.
func (c *Completer) applyThrottle(ctx context.Context, it *item) error {
	end := &it.end
	if end.ThrottledBy == "" || end.RetryDelay == nil {
		return nil
	}
	if !end.KeepsResourceOpen {
		used, err := c.cfg.CloseResource(ctx, it.lease.Job, it.job.lane, end.ThrottledBy, *end.RetryDelay-end.Ago)
		if err != nil {
			return fmt.Errorf("cannot close %s yet: %w", end.ThrottledBy, err)
		}
		if used {
			end.RetryDelay = new(time.Duration) // the closed resource holds the job back, so it needs no delay of its own
		}
	}
	end.Ending = model.EndThrottled
	// Each refusal raises the turn. While the turn is low, the job cannot be at its limit, and the read is saved.
	if it.lease.Turn < retry.ThrottledTimes-1 {
		return nil
	}
	times, since, err := c.cfg.Refusals(ctx, it.lease.Job)
	if err != nil {
		return fmt.Errorf("cannot tell how often %s was throttled: %w", it.lease.Job, err)
	}
	if failure, fails := retry.Throttled(end.ThrottledBy, times+1, since, time.UnixMicro(c.cfg.Now()), end.Error); fails {
		end.Ending, end.Final, end.Error = model.EndFailed, true, failure
	}
	return nil
}
