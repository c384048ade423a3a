package finish

import (
	"context"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/retry"
)

// throttle closes the resource that turned a job away, before the job is ready again. The
// job then waits behind the others.
func (c *Completer) throttle(ctx context.Context, it *item) error {
	e := &it.end
	if e.Throttled == "" || e.After == nil {
		return nil
	}
	used, err := c.cfg.Throttled(ctx, it.lease.Job, it.job.lane, e.Throttled, *e.After-e.Ago)
	if err != nil {
		return fmt.Errorf("cannot close %s yet: %w", e.Throttled, err)
	}
	e.Ending = model.EndThrottled
	if used {
		e.After = new(time.Duration)
	}
	if it.lease.Turn < retry.ThrottledTimes-1 { // each time has raised it
		return nil
	}
	times, since, err := c.cfg.Refusals(ctx, it.lease.Job)
	if err != nil {
		return fmt.Errorf("cannot tell how often %s was throttled: %w", it.lease.Job, err)
	}
	if failure, fails := retry.Throttled(e.Throttled, times+1, since, time.UnixMicro(c.cfg.Now()), e.Error); fails {
		e.Ending, e.Final, e.Error = model.EndFailed, true, failure
	}
	return nil
}
