package api

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// authorizer refuses what a caller may not do, and hides what it may not see.
type authorizer struct{ gate *access.Gate }

var _ connect.Interceptor = authorizer{}

// check tells why a caller may not call a procedure.
func (a authorizer) check(ctx context.Context, procedure string) error {
	n := permissionFor(procedure)
	caller := access.From(ctx)
	switch {
	case n.public && !(n.changesState && a.gate.ReadOnly()):
		return nil
	case hasReadToken(ctx) && procedure == heddlev1connect.ProgressServiceGetProcedure:
		return nil
	case n.public:
		return connect.NewError(connect.CodePermissionDenied, errors.New("this engine is read-only"))
	case n.peersOnly && caller.Peer:
		return nil
	case n.peersOnly:
		return connect.NewError(connect.CodePermissionDenied, errors.New("only nodes of the cluster may make this call; they need a certificate or the cluster's secret"))
	case n.role != access.Nobody && caller.Role.Includes(n.role), n.workersToo && caller.Role == access.Worker:
		if n.changesState && a.gate.ReadOnly() {
			return connect.NewError(connect.CodePermissionDenied, errors.New("this engine is read-only"))
		}
		return nil
	case access.Refusal(ctx) != nil:
		return connect.NewError(connect.CodeUnauthenticated, access.Refusal(ctx))
	case caller.Role == access.Nobody:
		return connect.NewError(connect.CodeUnauthenticated, access.ErrLogin)
	}
	method := procedure[strings.LastIndexByte(procedure, '/')+1:]
	return connect.NewError(connect.CodePermissionDenied, fmt.Errorf("%s needs the role %s, but %s has the role %s", method, n.role, caller.Name, caller.Role))
}

// WrapUnary implements connect.Interceptor.
func (a authorizer) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		if err := a.check(ctx, req.Spec().Procedure); err != nil {
			return nil, err
		}
		if a.gate.Masks(access.From(ctx)) && searchesArgs(req.Any()) {
			return nil, connect.NewError(connect.CodePermissionDenied, errors.New("this engine hides arguments from viewers, so they cannot search them; search for a tag or a unique key"))
		}
		if a.gate.Masks(access.From(ctx)) && exportsFlows(req.Any()) {
			return nil, connect.NewError(connect.CodePermissionDenied, errors.New("this engine hides arguments and results from viewers, and a flow cannot be previewed or exported without them; use a token with the role operator"))
		}
		res, err := next(ctx, req)
		if err == nil && a.gate.Masks(access.From(ctx)) {
			maskInPlace(res.Any()) // an answer belongs to its call
		}
		return res, err
	}
}

// WrapStreamingClient implements connect.Interceptor.
func (authorizer) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return next
}

// WrapStreamingHandler implements connect.Interceptor.
func (a authorizer) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return func(ctx context.Context, conn connect.StreamingHandlerConn) error {
		if err := a.check(ctx, conn.Spec().Procedure); err != nil {
			return err
		}
		if a.gate.Masks(access.From(ctx)) {
			conn = maskedConn{conn}
		}
		return next(ctx, conn)
	}
}
