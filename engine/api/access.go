package api

import (
	"context"
	"errors"
	"net/http"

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
