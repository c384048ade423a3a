package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
)

// accessService is the AccessService.
type accessService struct {
	gate *access.Gate // nil: everybody may everything
	dev  bool
}

var _ heddlev1connect.AccessServiceHandler = (*accessService)(nil)

// wireRoles are the roles as the API has them.
var wireRoles = map[access.Role]heddlev1.Role{
	access.Viewer: heddlev1.Role_ROLE_VIEWER, access.Operator: heddlev1.Role_ROLE_OPERATOR,
	access.Admin: heddlev1.Role_ROLE_ADMIN, access.Worker: heddlev1.Role_ROLE_WORKER,
}

// WhoAmI tells callers who they are.
func (s *accessService) WhoAmI(ctx context.Context, _ *connect.Request[heddlev1.AccessServiceWhoAmIRequest]) (*connect.Response[heddlev1.AccessServiceWhoAmIResponse], error) {
	mount := mountPointOf(ctx)
	if s.gate == nil {
		return connect.NewResponse(&heddlev1.AccessServiceWhoAmIResponse{
			Name: access.Anonymous, Role: heddlev1.Role_ROLE_ADMIN, Dev: s.dev, Base: mount.basePath,
		}), nil
	}
	c := access.From(ctx)
	return connect.NewResponse(&heddlev1.AccessServiceWhoAmIResponse{
		Name: c.Name, Role: wireRoles[c.Role], LoginRequired: c.Role == access.Nobody && s.gate.CanLogin(),
		ReadOnly: s.gate.ReadOnly(), PayloadsHidden: s.gate.Masks(c), Dev: s.dev, Base: mount.basePath,
	}), nil
}

// Login sets the cookie by which a browser is known from then on.
func (s *accessService) Login(ctx context.Context, req *connect.Request[heddlev1.AccessServiceLoginRequest]) (*connect.Response[heddlev1.AccessServiceLoginResponse], error) {
	if s.gate == nil {
		return nil, connect.NewError(connect.CodeFailedPrecondition, errors.New("this engine has no tokens, so there is nothing to log in with"))
	}
	mount := mountPointOf(ctx)
	c, cookie, err := s.gate.Login(req.Msg.GetToken(), mount.basePath, mount.usesHTTPS)
	switch {
	case err != nil && !s.gate.CanLogin():
		return nil, connect.NewError(connect.CodeFailedPrecondition, err)
	case err != nil:
		return nil, connect.NewError(connect.CodeUnauthenticated, err)
	}
	res := connect.NewResponse(&heddlev1.AccessServiceLoginResponse{Name: c.Name, Role: wireRoles[c.Role]})
	res.Header().Set("Set-Cookie", cookie.String())
	return res, nil
}

// Logout takes the cookie away.
func (s *accessService) Logout(ctx context.Context, _ *connect.Request[heddlev1.AccessServiceLogoutRequest]) (*connect.Response[heddlev1.AccessServiceLogoutResponse], error) {
	res := connect.NewResponse(&heddlev1.AccessServiceLogoutResponse{})
	if s.gate != nil {
		mount := mountPointOf(ctx)
		res.Header().Set("Set-Cookie", s.gate.Logout(mount.basePath, mount.usesHTTPS).String())
	}
	return res, nil
}

// mountPoint is where a call found the API.
type mountPoint struct {
	basePath  string // path before that of the service
	usesHTTPS bool
}

type mountPointKey struct{}

// withMountPoint notes where calls find the API.
func withMountPoint(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		m := mountPoint{basePath: access.Base(r), usesHTTPS: access.Secure(r)}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), mountPointKey{}, m)))
	})
}

func mountPointOf(ctx context.Context) mountPoint {
	m, _ := ctx.Value(mountPointKey{}).(mountPoint)
	return m
}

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
