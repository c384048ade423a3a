package api

import (
	"context"
	"testing"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/protocol/header"
)

func TestChangeOfRightsLeavesAnOpenWriteInDoubt(t *testing.T) {
	ctx, cancel := context.WithCancelCause(t.Context())
	cancel(access.ErrTokenChanged)
	for procedure, want := range map[string]string{
		heddlev1connect.WorkflowServicePostProcedure:         "1",
		heddlev1connect.WorkflowServiceSubmitStreamProcedure: "1",
		heddlev1connect.WorkflowServiceWaitProcedure:         "",
		heddlev1connect.WorkerServicePollProcedure:           "",
	} {
		err := toConnectError(explainTokenEnd(ctx, procedure, ctx.Err()))
		if got := err.Meta().Get(header.Doubt); got != want {
			t.Errorf("%s: %s is %q, want %q", procedure, header.Doubt, got, want)
		}
	}
}
