package api

import (
	"context"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/header"
)

// auditInterceptor records what the calls that this engine answers have changed and read, and which were refused.
// It is the outermost interceptor, so it sees what the caller gets.
type auditInterceptor struct{}

var _ connect.Interceptor = auditInterceptor{}

// WrapUnary implements connect.Interceptor.
func (auditInterceptor) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		request, _ := req.Any().(proto.Message)
		auditedCallOf(ctx).readFirstRun(ctx, request)
		res, err := next(ctx, req)
		if err != nil {
			auditedCallOf(ctx).recordFailure(request, toConnectError(err))
			return nil, auditRefusal(ctx, err)
		}
		auditedCallOf(ctx).recordResponse(request, res.Any())
		return res, nil
	}
}

// WrapStreamingClient implements connect.Interceptor.
func (auditInterceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

// WrapStreamingHandler implements connect.Interceptor.
func (auditInterceptor) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, conn connect.StreamingHandlerConn) error {
		return auditRefusal(ctx, next(ctx, &auditedConn{StreamingHandlerConn: conn, call: auditedCallOf(ctx)}))
	}
}

// auditedConn is a stream whose responses are recorded.
type auditedConn struct {
	connect.StreamingHandlerConn
	call    *auditedCall
	request proto.Message // the first message of the caller
}

// Receive implements connect.StreamingHandlerConn.
func (c *auditedConn) Receive(message any) error {
	if c.request == nil {
		c.request, _ = message.(proto.Message)
	}
	return c.StreamingHandlerConn.Receive(message)
}

// Send implements connect.StreamingHandlerConn.
func (c *auditedConn) Send(message any) error {
	c.call.recordResponse(c.request, message)
	return c.StreamingHandlerConn.Send(message)
}

func (c *auditedCall) recordResponse(request proto.Message, response any) {
	if message, ok := response.(proto.Message); ok {
		c.recordChange(request, message)
		c.recordRead(request, message)
	}
}

// recordFailure records the errors that matter although their code is not that of a refusal: a wrong link, and a change
// that may have been made all the same. Otherwise a caller could stay out of the audit by hanging up.
func (c *auditedCall) recordFailure(request proto.Message, err *connect.Error) {
	switch request.(type) {
	case *heddlev1.ApprovalServiceOpenRequest, *heddlev1.ApprovalServiceAnswerRequest:
		if err.Code() == connect.CodeNotFound {
			c.recordRefusal(connect.CodeUnauthenticated, "the link is not valid")
		}
		return
	}
	if err.Code() == connect.CodeCanceled || err.Code() == connect.CodeDeadlineExceeded || err.Meta().Get(header.Doubt) != "" {
		c.recordCommand(request, nil)
	}
}
