package api

import (
	"context"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// auditService is the AuditService.
type auditService struct{ pages Pages }

// List pages through what people did.
func (s *auditService) List(ctx context.Context, req *connect.Request[heddlev1.AuditServiceListRequest]) (*connect.Response[heddlev1.AuditServiceListResponse], error) {
	return respondFrom(ctx, req, s.pages.Deeds)
}
