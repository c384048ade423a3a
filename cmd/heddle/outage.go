package main

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/cmd/internal/cli/dial"
	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
)

// outage tracks whether the engine answers, so that the user is told once when it stops and once when it is back.
type outage struct{ isOngoing bool }

// pauseIfUnanswered pauses and returns true if err says that the engine did not answer. The caller then repeats its call.
func (o *outage) pauseIfUnanswered(ctx context.Context, line *output.Progress, err error) bool {
	isUnanswered := dial.NoAnswer(err)
	switch {
	case ctx.Err() != nil:
		return false
	case isUnanswered && !o.isOngoing:
		line.Say("the engine is not responding; trying again")
	case !isUnanswered && o.isOngoing:
		line.Say("the engine is responding again")
	}
	o.isOngoing = isUnanswered
	return isUnanswered && pace.Sleep(ctx, reconnectInterval) == nil
}

// repeatUntilAnswered repeats a call until the engine answers. The call must be safe to repeat.
func (p *program) repeatUntilAnswered(ctx context.Context, call func(repeat bool) error) error {
	var o outage
	line := p.progressLine()
	for repeat := false; ; repeat = true {
		err := call(repeat)
		if connect.CodeOf(err) == connect.CodeResourceExhausted && hasRetryAfter(err) && pace.Sleep(ctx, reconnectInterval) == nil {
			continue
		}
		if !o.pauseIfUnanswered(ctx, line, err) {
			return err
		}
	}
}

// resendTime is how long callWithID keeps trying after a response was lost. It covers a failover.
const resendTime = 20 * time.Second

// callWithID makes a call that the engine deduplicates by an ID in the request, and resends it if the response is lost.
// A user who repeated the command instead would send a new ID, and so do the work twice.
func callWithID[Response any](ctx context.Context, p *program, call func(repeat bool) (Response, error)) (Response, error) {
	res, err := call(false)
	if !dial.MayHaveArrived(err) {
		return res, err
	}
	var o outage
	line := p.progressLine()
	for deadline := time.Now().Add(resendTime); time.Now().Before(deadline) && o.pauseIfUnanswered(ctx, line, err); {
		res, err = call(true)
	}
	if dial.NoAnswer(err) || dial.MayHaveArrived(err) {
		p.say("the request may have taken effect; check that before you repeat the command")
	}
	return res, err
}

// hasRetryAfter reports whether an error says to try again later. Without that, the request is too large to ever fit.
func hasRetryAfter(err error) bool {
	var e *connect.Error
	return errors.As(err, &e) && e.Meta().Get("Retry-After") != ""
}
