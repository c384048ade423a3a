package api

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// firstMessageReadDelay is when the state of a new message is read if no notification comes. That read finds
// what the flow has done between the commit of the message and the subscription, which is nearly always nothing.
const firstMessageReadDelay = 100 * time.Millisecond

// awaitReply returns the state of a message once that is final, or once post.Wait is over. A reply usually comes
// straight from the transaction that has committed it. After any other change of the flow, the state is read.
func (s *workflowService) awaitReply(ctx context.Context, post *model.Post, posted model.Posted) (*heddlev1.PostResponse, error) {
	deadline := time.Now().Add(post.Wait)
	message := model.MessageKey{Scope: posted.Scope, Signal: post.Signal, ID: post.ID}
	run := posted.Run
	changes := s.watcher.SubscribeToMessage(run, message)
	defer func() { changes.Stop() }()
	var readAfter time.Duration // a repeated message may have its reply already
	if posted.Stored {
		readAfter = firstMessageReadDelay
	}
	for {
		if err := awaitTouch(ctx, changes, min(readAfter, time.Until(deadline))); err != nil {
			return nil, err
		}
		select {
		case reply := <-changes.Reply:
			return replyResponse(&reply), nil
		default:
		}
		timedOut := !time.Now().Before(deadline)
		res, err := s.flows.MessageState(ctx, message.Scope, message.Signal, message.ID)
		isFinal := res.GetState() > heddlev1.MessageState_MESSAGE_STATE_RECEIVED
		if err != nil || timedOut || isFinal {
			return res, err
		}
		readAfter = recheckInterval
		if res.GetWorkflowId() != run.String() { // the mailbox has moved to the next run of the chain
			run, err = wire.WorkflowID("workflow_id", res.GetWorkflowId())
			if err != nil {
				return nil, err
			}
			changes.Stop()
			changes = s.watcher.SubscribeToMessage(run, message)
			readAfter = 0
		}
	}
}

// awaitTouch waits until a workflow changes or ends, but no longer than limit.
func awaitTouch(ctx context.Context, changes Subscription, limit time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-changes.Ended:
	case <-changes.Touched:
	case <-time.After(limit):
	}
	return nil
}

func replyResponse(reply *model.Reply) *heddlev1.PostResponse {
	res := &heddlev1.PostResponse{WorkflowId: reply.Run.String()}
	if reply.Rejected {
		res.State = heddlev1.MessageState_MESSAGE_STATE_REJECTED
		res.Error = string(reply.Body)
		res.ErrorCodes = reply.ErrorCodes
	} else {
		res.State = heddlev1.MessageState_MESSAGE_STATE_REPLIED
		res.Reply = reply.Body
	}
	return res
}
