package sdktest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/rules/approval"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
)

// serveMethod serves a method of the client. serve runs under the engine's lock, sees plain payloads, and returns the errors of the SDK.
func serveMethod[Req, Res any](e *Engine, mux *http.ServeMux, procedure string, serve func(*Req) (*Res, error)) {
	mux.Handle(procedure, connect.NewUnaryHandler(procedure, func(ctx context.Context, req *connect.Request[Req]) (*connect.Response[Res], error) {
		if err := payload.TransformInPlace(ctx, req.Any().(proto.Message), e.codecChain().Decode); err != nil {
			return nil, connect.NewError(connect.CodeInvalidArgument, err)
		}
		defer e.lock()()
		answer, err := serve(req.Msg)
		switch {
		case errors.Is(err, heddle.ErrOverloaded):
			return nil, connect.NewError(connect.CodeResourceExhausted, err)
		case err != nil:
			return nil, connect.NewError(callerr.RefusalCode(err), err)
		}
		res := connect.NewResponse(answer)
		return res, payload.TransformInPlace(ctx, res.Any().(proto.Message), e.codecChain().Encode)
	}))
}

func (e *Engine) serveFind(req *heddlev1.FindRequest) (*heddlev1.FindResponse, error) {
	r := e.findByKey(req.GetUnique())
	if r == nil {
		return nil, fmt.Errorf("%w: no run has the unique key %q", heddle.ErrNotFound, req.GetUnique())
	}
	return &heddlev1.FindResponse{WorkflowId: r.ID(), Holds: e.holder(req.GetUnique()) != nil}, nil
}

func (e *Engine) servePost(req *heddlev1.PostRequest) (*heddlev1.PostResponse, error) {
	switch size := e.storedBytes(req.GetValue()); {
	case size > attempt.DefaultMaxResultBytes:
		return nil, fmt.Errorf("%w: value: %d bytes are over the limit of %d", heddle.ErrInvalid, size, attempt.DefaultMaxResultBytes)
	case req.GetSignal() == "" || max(len(req.GetSignal()), len(req.GetId())) > bounds.Text:
		return nil, fmt.Errorf("%w: the signal and the id must have 1 to %d bytes", heddle.ErrInvalid, bounds.Text)
	case req.GetStart() != nil && (req.GetStart().GetOnConflict() > heddlev1.OnConflict_ON_CONFLICT_JOIN || req.GetPath() != ""):
		return nil, fmt.Errorf("%w: OnConflict or Path is set, but the message goes to the run that holds the unique key; leave both unset", heddle.ErrInvalid)
	case e.isForLock(req):
		return nil, fmt.Errorf("%w: %s", heddle.ErrRefused, builtin.PostToLockText)
	}
	if err := flow.CheckMessageID(req.GetId()); err != nil {
		return nil, fmt.Errorf("%w: %w", heddle.ErrInvalid, err)
	}
	if err := e.refuseIfQueued(req.GetWorkflowId()); err != nil {
		return nil, err
	}
	m, started, err := e.postRequest(req)
	if err != nil {
		return nil, err
	}
	res := &heddlev1.PostResponse{Started: started}
	if waitsForReply(req) {
		e.drain()
		res.State = m.state()
		if res.State == heddlev1.MessageState_MESSAGE_STATE_WAITING || res.State == heddlev1.MessageState_MESSAGE_STATE_RECEIVED {
			return nil, idleError{fmt.Errorf("sdktest: there is no reply yet, because %s; post the message with PostOptions.ID, call Advance, and post it again with the same ID and PostOptions.Reply", m.run.explain(m.node)[0].Text)}
		}
		res.Reply = m.reply.GetValue()
		res.Error = m.reply.GetError()
		res.ErrorCodes = m.reply.GetErrorCodes()
	}
	res.WorkflowId = m.run.ID()
	return res, nil
}

// waitsForReply is false for the shortest wait, which only announces a later one.
func waitsForReply(req *heddlev1.PostRequest) bool {
	return req.GetWait().AsDuration() > time.Microsecond
}

// idleError ends a call that would have to wait until the test does something else.
type idleError struct{ error }

func (e *Engine) servePublished(req *heddlev1.PublishedRequest) (*heddlev1.PublishedResponse, error) {
	if err := e.refuseIfQueued(req.GetWorkflowId()); err != nil {
		return nil, err
	}
	r, node, err := e.recipientOf(&heddlev1.PostRequest{WorkflowId: req.GetWorkflowId(), Path: req.GetPath()})
	if err != nil {
		return nil, err
	}
	state := r.jobs[node].flow.published
	return &heddlev1.PublishedResponse{WorkflowId: r.ID(), Published: state != nil, State: state}, nil
}

func (e *Engine) serveSignal(req *heddlev1.SignalRequest) (*heddlev1.SignalResponse, error) {
	r, err := e.findRun(req.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	id, err := r.resolve(dag.Root, req.GetPath())
	if err != nil {
		return nil, err
	}
	return r.respondToSignal(id, approval.Signal{Name: req.GetSignal(), Value: req.GetValue(), Reject: req.GetReject()})
}

// isForLock reports whether a message is for a keeper or a claim.
func (e *Engine) isForLock(req *heddlev1.PostRequest) bool {
	if start := req.GetStart(); start != nil {
		return builtin.IsLockKind(flow.Prefix + start.GetFlow().GetKind())
	}
	r, node, err := e.recipientOf(req)
	return err == nil && builtin.IsLockKind(r.jobs[node].spec.GetKind())
}
