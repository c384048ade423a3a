package api

import (
	"context"
	"errors"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/internal/audit"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// auditFlushTimeout bounds how long a list of the audit waits for this engine's newest entries to be stored.
const auditFlushTimeout = 2 * time.Second

// auditService implements the AuditService.
type auditService struct {
	views    Views
	recorder *audit.Recorder // may be nil
}

// List returns a page of the audit.
func (s *auditService) List(ctx context.Context, req *connect.Request[heddlev1.AuditServiceListRequest]) (*connect.Response[heddlev1.AuditServiceListResponse], error) {
	m := req.Msg
	err := errors.Join(wire.CheckKnownFields(m), wire.Note("author", m.GetAuthor()), wire.OptionalText("action", m.GetAction()), wire.OptionalText("workflow_id", m.GetWorkflowId()))
	if err != nil {
		return nil, err
	}
	if until := m.GetUntil(); until != nil && !m.GetSince().AsTime().Before(until.AsTime()) {
		return nil, wire.Invalid("until", "%s is not after since, %s", until.AsTime().Format(time.RFC3339), m.GetSince().AsTime().Format(time.RFC3339))
	}
	if s.recorder != nil {
		// A flush that a caller cuts off may be stored twice.
		flushCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), auditFlushTimeout)
		defer cancel()
		_ = s.recorder.Flush(flushCtx) // the recorder tries again, and the older entries can be read meanwhile
	}
	return respondFrom(ctx, req, s.views.Deeds)
}
