package api

import (
	"context"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// auditService implements the AuditService.
type auditService struct{ views Views }

// List returns a page of the audit log, which records who has given which command.
func (s *auditService) List(ctx context.Context, req *connect.Request[heddlev1.AuditServiceListRequest]) (*connect.Response[heddlev1.AuditServiceListResponse], error) {
	return respondFrom(ctx, req, s.views.Deeds)
}
