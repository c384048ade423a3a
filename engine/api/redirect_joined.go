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

// joined answers calls about a submission that joined another run, because of its
// unique key, by that run: it repeats the call with the other id. Only calls that find
// nothing pay for it.
type joined struct{}

var _ connect.Interceptor = joined{}

// WrapUnary implements connect.Interceptor.
func (joined) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		res, err := next(ctx, req)
		var other *model.JoinedError
		if errors.As(err, &other) && rename(req.Any(), other) {
			return next(ctx, req)
		}
		return res, err
	}
}

// WrapStreamingClient implements connect.Interceptor.
func (joined) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

// WrapStreamingHandler implements connect.Interceptor.
func (joined) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, conn connect.StreamingHandlerConn) error {
		if conn.Spec().StreamType != connect.StreamTypeServer {
			return next(ctx, conn)
		}
		first := &replayed{StreamingHandlerConn: conn}
		err := next(ctx, first)
		var other *model.JoinedError
		if errors.As(err, &other) && first.request != nil && rename(first.request, other) {
			first.again = true
			return next(ctx, first)
		}
		return err
	}
}

// replayed gives its one request a second time.
type replayed struct {
	connect.StreamingHandlerConn
	request proto.Message
	again   bool
}

// Receive implements connect.StreamingHandlerConn.
func (r *replayed) Receive(into any) error {
	m, ok := into.(proto.Message)
	if r.again && ok {
		r.again = false
		proto.Merge(m, r.request)
		return nil
	}
	err := r.StreamingHandlerConn.Receive(into)
	if err == nil && ok && r.request == nil {
		r.request = proto.Clone(m)
	}
	return err
}

// rename puts the id of the run in the place of the submission's, also where a node
// follows it, and reports whether the request had it.
func rename(request any, other *model.JoinedError) (found bool) {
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
