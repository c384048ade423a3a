package payload

import (
	"context"
	"reflect"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
)

// Interceptor transforms the payloads of all calls of a client.
type Interceptor struct {
	// Encode gets the payloads of requests. If nil, they are sent as they are.
	Encode Transform
	// Decode gets the payloads of responses.
	Decode Transform
	// Skips reports whether the callers of a unary method transform its payloads themselves. It may be nil.
	Skips func(procedure string) bool
}

// WrapUnary implements connect.Interceptor.
func (i *Interceptor) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		if i.Skips != nil && i.Skips(req.Spec().Procedure) {
			return next(ctx, req)
		}
		plain := req.Any()
		encoded, err := i.encodedCopy(ctx, plain)
		if err != nil {
			return nil, err
		}
		// AnyRequest has no method that sets the message. The caller gets the plain one back, since it may send the request again.
		message := reflect.ValueOf(req).Elem().FieldByName("Msg")
		message.Set(reflect.ValueOf(encoded))
		defer message.Set(reflect.ValueOf(plain))
		res, err := next(ctx, req)
		if err != nil {
			return nil, err
		}
		if err := TransformInPlace(ctx, res.Any().(proto.Message), i.Decode); err != nil {
			return nil, err
		}
		return res, nil
	}
}

func (i *Interceptor) encodedCopy(ctx context.Context, message any) (any, error) {
	if i.Encode == nil {
		return message, nil
	}
	return TransformCopy(ctx, message.(proto.Message), i.Encode)
}

// WrapStreamingClient implements connect.Interceptor.
func (i *Interceptor) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return func(ctx context.Context, spec connect.Spec) connect.StreamingClientConn {
		return &transformingStream{StreamingClientConn: next(ctx, spec), ctx: ctx, interceptor: i}
	}
}

// WrapStreamingHandler implements connect.Interceptor.
func (i *Interceptor) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return next
}

type transformingStream struct {
	connect.StreamingClientConn
	ctx         context.Context
	interceptor *Interceptor
}

func (s *transformingStream) Send(message any) error {
	encoded, err := s.interceptor.encodedCopy(s.ctx, message)
	if err != nil {
		return err
	}
	return s.StreamingClientConn.Send(encoded)
}

func (s *transformingStream) Receive(message any) error {
	if err := s.StreamingClientConn.Receive(message); err != nil {
		return err
	}
	return TransformInPlace(s.ctx, message.(proto.Message), s.interceptor.Decode)
}
