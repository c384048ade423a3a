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

// joinedRunInterceptor answers calls about a submission that joined another run, because of its
// unique key, by that run: it repeats the call with the other id. Only calls that find
// nothing pay for it.
type joinedRunInterceptor struct{}

var _ connect.Interceptor = joinedRunInterceptor{}

// WrapUnary implements connect.Interceptor.
func (joinedRunInterceptor) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		res, err := next(ctx, req)
		var other *model.JoinedError
		if errors.As(err, &other) && redirectToJoinedRun(req.Any(), other) {
			return next(ctx, req)
		}
		return res, err
	}
}

// WrapStreamingClient implements connect.Interceptor.
func (joinedRunInterceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

// WrapStreamingHandler implements connect.Interceptor.
func (joinedRunInterceptor) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, conn connect.StreamingHandlerConn) error {
		if conn.Spec().StreamType != connect.StreamTypeServer {
			return next(ctx, conn)
		}
		first := &replayingConn{StreamingHandlerConn: conn}
		err := next(ctx, first)
		var other *model.JoinedError
		if errors.As(err, &other) && first.request != nil && redirectToJoinedRun(first.request, other) {
			first.replayNext = true
			return next(ctx, first)
		}
		return err
	}
}

// replayingConn gives its one request a second time.
type replayingConn struct {
	connect.StreamingHandlerConn
	request    proto.Message
	replayNext bool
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

// redirectToJoinedRun puts the id of the run in the place of the submission's, also where a node
// follows it, and reports whether the request had it.
func redirectToJoinedRun(request any, other *model.JoinedError) (found bool) {
	m, ok := request.(proto.Message)
	if !ok {
		return false
	}
	old, run := other.ID.String(), other.Run.String()
	m.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		if f.Kind() != protoreflect.StringKind || f.IsList() || f.IsMap() {
			return true
		}
		if rest, same := strings.CutPrefix(v.String(), old); same && (rest == "" || rest[0] == '/') {
			m.ProtoReflect().Set(f, protoreflect.ValueOfString(run+rest))
			found = true
		}
		return true
	})
	return found
}
