package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// authorizer is the interceptor that refuses the calls for which a caller lacks the role. It also
// removes arguments and results from the responses to callers who may not see them.
type authorizer struct{ gate *access.Gate }

var _ connect.Interceptor = authorizer{}

// check returns an error if the caller in ctx may not call a procedure.
func (a authorizer) check(ctx context.Context, procedure string) error {
	required := permissionFor(procedure)
	caller := access.From(ctx)
	hasRole := required.role != access.Nobody && caller.Role.Includes(required.role)
	isAllowedWorker := required.workersToo && caller.Role.Includes(access.Worker)
	isAllowedSubmitter := required.submittersToo && caller.Role.Includes(access.Submitter)
	switch {
	case required.public:
		return a.checkReadOnly(required)
	case hasReadToken(ctx) && takesReadTokens(procedure):
		return nil
	case required.peersOnly && caller.Peer:
		return nil
	case required.peersOnly:
		return connect.NewError(connect.CodePermissionDenied, errors.New("only nodes of the cluster may make this call; they need a certificate or the cluster's secret"))
	case hasRole, isAllowedWorker, isAllowedSubmitter:
		return cmp.Or(checkCanBeLimited(caller, procedure), a.checkReadOnly(required))
	case access.Refusal(ctx) != nil:
		return connect.NewError(connect.CodeUnauthenticated, access.Refusal(ctx))
	case caller.Role == access.Nobody:
		return connect.NewError(connect.CodeUnauthenticated, access.ErrLogin)
	}
	method := procedure[strings.LastIndexByte(procedure, '/')+1:]
	needed := required.role.String()
	if required.submittersToo {
		needed += " or submitter"
	}
	return connect.NewError(connect.CodePermissionDenied, fmt.Errorf("%s needs the role %s, but %s has the role %s", method, needed, caller.Name, caller.Role))
}

// checkCanBeLimited refuses a caller with a scope, if a procedure cannot be limited to that.
func checkCanBeLimited(caller access.Caller, procedure string) error {
	if caller.Scope.IsZero() {
		return nil
	}
	var obstacle string
	switch limitedBy := methods[procedure].limitedBy; {
	case limitedBy == unscopedOnly:
		obstacle = "a scope"
	case limitedBy == byQueue && caller.Scope.Tenant() != "":
		obstacle = "a tenant"
	default:
		return nil
	}
	method := strings.TrimPrefix(procedure, "/heddle.v1.")
	return connect.NewError(connect.CodePermissionDenied, fmt.Errorf("%s needs a token without %s, but %s is limited to %s; ask your Heddle administrator", method, obstacle, caller.Name, caller.Scope))
}

// checkReadOnly refuses a method that changes something if the engine is read-only.
func (a authorizer) checkReadOnly(required permission) error {
	if required.changesState && a.gate.ReadOnly() {
		return connect.NewError(connect.CodePermissionDenied, errors.New("this engine is read-only"))
	}
	return nil
}

// WrapUnary implements connect.Interceptor.
func (a authorizer) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		if err := a.check(ctx, req.Spec().Procedure); err != nil {
			return nil, err
		}
		hidesPayloads := a.gate.Masks(access.From(ctx))
		if hidesPayloads && req.Spec().Procedure == heddlev1connect.ProgressServicePublishedProcedure {
			if !hasReadToken(ctx) { // the checksum would let a viewer guess the state
				return nil, connect.NewError(connect.CodePermissionDenied, errors.New("this engine hides published states from viewers; use a read token that was made for this flow, or the role operator"))
			}
			hidesPayloads = false // whoever has made the token has chosen to show the state
		}
		if hidesPayloads && searchesArgs(req.Any()) {
			return nil, connect.NewError(connect.CodePermissionDenied, errors.New("this engine hides arguments from viewers, so they cannot search them; search for a tag or a unique key"))
		}
		if hidesPayloads && exportsFlows(req.Any()) {
			return nil, connect.NewError(connect.CodePermissionDenied, errors.New("this engine hides arguments and results from viewers, and a flow cannot be previewed or exported without them; use a token with the role operator"))
		}
		res, err := next(ctx, req)
		if err == nil && hidesPayloads {
			maskInPlace(res.Any()) // no other call shares a unary response
		}
		return res, explainTokenEnd(ctx, req.Spec().Procedure, err)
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
		return explainTokenEnd(ctx, conn.Spec().Procedure, next(ctx, conn))
	}
}
