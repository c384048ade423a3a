package heddle

import (
	"context"
	"errors"
	"fmt"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// openStates are the states of jobs that have not ended.
var openStates = []State{StateBlocked, StateScheduled, StateAvailable, StateRunning, StateRetryable}

// RetryFlowsOptions are the settings of [Client.RetryFlowsFrom]. If there are several, the last one counts.
type RetryFlowsOptions struct {
	// Downstream also reruns what already ran after flows that are part of a graph.
	Downstream bool
	// Note says why, for the record; at most 8 KiB.
	Note string
}

// RetryFlowsFrom runs the flows that match the filter again from a call. Give its name without a number: each flow
// forgets its last call of that name and all later ones, and makes them again. Nothing is undone first, so a payment
// among them is made twice. It takes open flows and ended ones, also those that have succeeded, unless States says otherwise.
//
// The open calls that a flow forgets are cancelled. A flow is passed over if one of them cannot end at once, if it is in
// a round, if it is stopping or has begun to undo its work, or if it has no such call.
//
// It returns once the engine has stored the operation; use [Operation.Wait] for its end and its counts.
// It returns ErrInvalid for a filter without a condition, unless All is set, and needs the role operator.
func (c *Client) RetryFlowsFrom(ctx context.Context, f JobFilter, call string, opts ...RetryFlowsOptions) (*Operation, error) {
	const op = "retry flows"
	if call == "" {
		return nil, fmt.Errorf("%s: %w", op, invalid(errors.New("the call is empty; give its name, such as \"label\"")))
	}
	var o RetryFlowsOptions
	if len(opts) > 0 {
		o = opts[len(opts)-1]
	}
	req := &heddlev1.OperationServiceStartRequest{Action: heddlev1.Action_ACTION_RETRY_FROM, FromCall: call, Downstream: o.Downstream, Note: o.Note}
	return c.startOperation(ctx, op, &f, req, append([]State{StateSucceeded, StateFailed, StateCancelled}, openStates...)...)
}

// RunJobsNow makes the jobs due that match the filter and are scheduled for later or waiting to retry. If the filter
// is about flows, such as by their kind or their call, it also wakes them, and ends the retry delays of the jobs inside
// them. It does not cut the sleep of a flow short.
//
// It returns once the engine has stored the operation; use [Operation.Wait] for its end and its counts.
// It returns ErrInvalid for a filter without a condition, unless All is set, and needs the role operator.
func (c *Client) RunJobsNow(ctx context.Context, f JobFilter) (*Operation, error) {
	req := &heddlev1.OperationServiceStartRequest{Action: heddlev1.Action_ACTION_RUN_NOW}
	return c.startOperation(ctx, "run jobs now", &f, req, StateBlocked, StateScheduled, StateRetryable)
}

// PostToAll posts one message to each open flow that matches the filter. No flow gets it twice, even if the engines
// restart. A flow whose mailbox is full counts as failed, and a job that is not a flow as passed over.
//
// It returns once the engine has stored the operation; use [Operation.Wait] for its end and its counts.
// It returns ErrInvalid for a filter without a condition, unless All is set, and needs the role operator.
//
//go:noinline
func (s Signal[T]) PostToAll(ctx context.Context, c *Client, f JobFilter, value T) (*Operation, error) {
	return untypedSignal(s).postToAll(ctx, c, f, value)
}

func (s untypedSignal) postToAll(ctx context.Context, c *Client, f JobFilter, value any) (*Operation, error) {
	op := "post " + s.name
	encoded, err := encode(value)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", op, invalid(err))
	}
	req := &heddlev1.OperationServiceStartRequest{Action: heddlev1.Action_ACTION_POST, Signal: s.name, ValueJson: string(encoded)}
	var started *Operation
	err = c.sendMessage(ctx, OutgoingMessage{Method: "PostToAll", Signal: s.name, Value: encoded}, func(ctx context.Context, h messageHeaders) error {
		return c.requestWithHeaders(ctx, op, h, func(headers map[string]string) (err error) {
			req.Headers = headers
			started, err = c.startOperation(ctx, op, &f, req, openStates...)
			return err
		})
	})
	return started, err
}
