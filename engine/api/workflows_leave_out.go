package api

import (
	"context"
	"errors"
	"slices"
	"strings"
	"unicode"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/leftout"
)

// LeaveOut keeps jobs from ever starting again.
func (s *workflowService) LeaveOut(ctx context.Context, req *connect.Request[heddlev1.LeaveOutRequest]) (*connect.Response[heddlev1.LeaveOutResponse], error) {
	ctx, err := withAuditNote(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	asked, err := convertLeaveOut(req.Msg)
	if err != nil {
		return nil, err
	}
	if req.Msg.GetOnlyAsk() {
		keys, err := s.commander.LeftOutKeys(ctx, id, asked.Keys)
		return respond(&heddlev1.LeaveOutResponse{Remembered: keys}, err)
	}
	answer, err := s.commander.LeaveOut(ctx, id, asked)
	return respond(&heddlev1.LeaveOutResponse{Succeeded: answer.Succeeded, Running: answer.Running}, err)
}

func convertLeaveOut(m *heddlev1.LeaveOutRequest) (model.LeaveOut, error) {
	asked := model.LeaveOut{Keys: m.GetKeys(), Reason: m.GetReason()}
	switch nodes, keys := len(m.GetNodes()), len(m.GetKeys()); {
	case m.GetOnlyAsk() && nodes > 0:
		return asked, wire.Invalid("only_ask", "is set, but so is nodes; set only one of them")
	case nodes+keys == 0 && !m.GetOnlyAsk():
		return asked, wire.Invalid("nodes", "is empty, and so is keys; set at least one of them")
	case nodes > leftout.MostJobs:
		return asked, wire.Invalid("nodes", "has %d jobs, but at most %d are allowed; make several calls", nodes, leftout.MostJobs)
	case keys > leftout.MostKeys:
		return asked, wire.Invalid("keys", "has %d keys, but at most %d are allowed; make several calls", keys, leftout.MostKeys)
	}
	unfit := func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }
	for _, key := range asked.Keys {
		if key == "" || len(key) > leftout.KeyBytes || strings.ContainsFunc(key, unfit) {
			return asked, wire.Invalid("keys", "has %.80q; a key has 1 to %d bytes, and no spaces", key, leftout.KeyBytes)
		}
	}
	var fault error
	for _, node := range slices.Compact(slices.Sorted(slices.Values(m.GetNodes()))) {
		if node < 1 {
			fault = wire.Invalid("nodes", "has %d; the numbers of jobs begin with 1", node)
		}
		asked.Jobs = append(asked.Jobs, dag.ID(node))
	}
	return asked, errors.Join(fault, wire.Key("reason", asked.Reason))
}
