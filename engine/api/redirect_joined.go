package api

import (
	"context"
	"errors"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/heddle-io/heddle/engine/model"
)

// joinedRunInterceptor handles calls with the id of a submission that never became a run of its
// own, because it joined the run that held its unique key. The handler then fails with a
// model.JoinedError, and the interceptor repeats the call with the id of that run. Calls about
// ordinary runs thus need no extra lookup.
type joinedRunInterceptor struct{}

var _ connect.Interceptor = joinedRunInterceptor{}

// WrapUnary implements connect.Interceptor.
func (joinedRunInterceptor) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		res, err := next(ctx, req)
		var joined *model.JoinedError
		if errors.As(err, &joined) && redirectToJoinedRun(req.Any(), joined) {
			return next(ctx, req)
		}
		return res, err
	}
}

// WrapStreamingClient implements connect.Interceptor.
func (joinedRunInterceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

// WrapStreamingHandler implements connect.Interceptor. Only a call with a single request can be repeated.
func (joinedRunInterceptor) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, conn connect.StreamingHandlerConn) error {
		if conn.Spec().StreamType != connect.StreamTypeServer {
			return next(ctx, conn)
		}
		replaying := &replayingConn{StreamingHandlerConn: conn}
		err := next(ctx, replaying)
		var joined *model.JoinedError
		if errors.As(err, &joined) && replaying.request != nil && redirectToJoinedRun(replaying.request, joined) {
			replaying.replayNext = true
			return next(ctx, replaying)
		}
		return err
	}
}

// replayingConn remembers the request of a call, so that a handler can receive it a second time.
type replayingConn struct {
	connect.StreamingHandlerConn
	request    proto.Message // a copy of the first message that was received
	replayNext bool          // the next Receive returns request
}

// Receive implements connect.StreamingHandlerConn.
func (r *replayingConn) Receive(into any) error {
	m, ok := into.(proto.Message)
	if r.replayNext && ok {
		r.replayNext = false
		proto.Merge(m, r.request)
		return nil
	}
	err := r.StreamingHandlerConn.Receive(into)
	if err == nil && ok && r.request == nil {
		r.request = proto.Clone(m)
	}
	return err
}

// redirectToJoinedRun replaces the id of the submission by that of the run which it has joined, in
// all string fields at the top of a request. That includes job ids, such as "<id>/3". It reports
// whether it has changed anything.
func redirectToJoinedRun(request any, joined *model.JoinedError) (changed bool) {
	message, ok := request.(proto.Message)
	if !ok {
		return false
	}
	submissionID := joined.ID.String()
	runID := joined.Run.String()
	message.ProtoReflect().Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		if field.Kind() != protoreflect.StringKind || field.IsList() || field.IsMap() {
			return true
		}
		rest, hasID := strings.CutPrefix(value.String(), submissionID)
		if hasID && (rest == "" || rest[0] == '/') {
			message.ProtoReflect().Set(field, protoreflect.ValueOfString(runID+rest))
			changed = true
		}
		return true
	})
	return changed
}
