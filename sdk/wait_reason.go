package heddle

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"
)

const (
	// firstLook is how long something is waited for before anybody asks why.
	firstLook = 3 * time.Second
	// lookAhead is the most time before a deadline at which it is asked for the
	// last time, and lookLeast the least for which it is worth it.
	lookAhead = time.Second
	lookLeast = 50 * time.Millisecond
	// lookAfter is how long a call that was cancelled may take to say why it had
	// to wait.
	lookAfter = 100 * time.Millisecond
)

// doubt finds out what keeps somebody waiting for a node. It asks while the wait
// continues, so a slow answer does not delay the news that the node has ended.
type doubt struct {
	run    *Run
	path   string
	last   bool               // the deadline is near: no other look
	cancel context.CancelFunc // ends the newest look; nil before the first
	looked chan struct{}      // closed when that look has ended
	reason string             // belongs to the look until then
}

// patience is how long the next call waits: until it is time to look.
func (d *doubt) patience(ctx context.Context) time.Duration {
	wait := waitFor
	if d.cancel == nil {
		wait = firstLook
	}
	end, limited := ctx.Deadline()
	if !limited || d.last {
		return wait
	}
	left := time.Until(end)
	ahead := min(left/4, lookAhead)
	if left-ahead <= wait {
		d.last = true
		if ahead >= lookLeast {
			return left - ahead
		}
	}
	return wait
}

// start begins a look, unless one is under way.
func (d *doubt) start(ctx context.Context) {
	if d.cancel != nil {
		select {
		case <-d.looked:
		default:
			return
		}
	}
	ctx, cancel := context.WithTimeout(ctx, waitFor)
	looked := make(chan struct{})
	d.cancel, d.looked = cancel, looked
	go func() {
		defer close(looked)
		defer cancel()
		d.look(ctx)
	}()
}

// stop ends the look that is under way, and waits for it.
func (d *doubt) stop() {
	if d.cancel != nil {
		d.cancel()
		<-d.looked
	}
}

// look asks what the node is waiting for. It logs a missing worker, because a
// caller without a deadline would otherwise never find out. If the engine does
// not answer in time, look keeps the previous reason.
func (d *doubt) look(ctx context.Context) {
	reasons, err := d.run.Explain(ctx, d.path)
	if err != nil {
		return
	}
	var missing, others []string
	for _, r := range reasons {
		if !strings.HasPrefix(r.Code, "no worker") {
			others = append(others, r.Text)
			continue
		}
		missing = append(missing, r.Text)
		if c := d.run.c; c.idle.News(r.Text) {
			c.cfg.Logger.Warn("waiting for a job that no worker takes", "workflow", d.run.id, "reason", r.Text)
		}
	}
	if len(missing) > 0 {
		others = missing
	}
	d.reason = strings.Join(others, "; ")
}

// explain stops asking, and adds the reason to an error that is the end of the context.
func (d *doubt) explain(ctx context.Context, err error) error {
	d.stop()
	// An engine may notice the deadline a moment before this side does.
	if !errors.Is(err, context.DeadlineExceeded) && !errors.Is(err, context.Canceled) || errors.Is(err, ErrUnavailable) {
		return err
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		after, cancel := context.WithTimeout(context.WithoutCancel(ctx), lookAfter)
		defer cancel()
		d.look(after)
	}
	if d.reason == "" {
		return err
	}
	return fmt.Errorf("%w: %s", err, d.reason)
}
