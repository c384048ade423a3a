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
	"github.com/heddle-io/heddle/internal/campaign/leftout"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// LeaveOut keeps jobs from ever starting again. The request names existing jobs by their numbers,
// and jobs that are added later by keys. With only_ask, it just returns which keys are left out.
func (s *workflowService) LeaveOut(ctx context.Context, req *connect.Request[heddlev1.LeaveOutRequest]) (*connect.Response[heddlev1.LeaveOutResponse], error) {
	ctx, err := withAuditNote(ctx, req.Msg)
	if err != nil {
		return nil, err
	}
	id, err := wire.WorkflowID("workflow_id", req.Msg.GetWorkflowId())
	if err != nil {
		return nil, err
	}
	leaveOut, err := convertLeaveOut(req.Msg)
	if err != nil {
		return nil, err
	}
	if req.Msg.GetOnlyAsk() {
		keys, err := s.commander.LeftOutKeys(ctx, id, leaveOut.Keys)
		return respond(&heddlev1.LeaveOutResponse{Remembered: keys}, err)
	}
	result, err := s.commander.LeaveOut(ctx, id, leaveOut)
	return respond(&heddlev1.LeaveOutResponse{Succeeded: result.Succeeded, Running: result.Running}, err)
}

// convertLeaveOut checks and converts a request. It sorts the jobs, and removes duplicates.
func convertLeaveOut(m *heddlev1.LeaveOutRequest) (model.LeaveOut, error) {
	leaveOut := model.LeaveOut{Keys: m.GetKeys(), Reason: m.GetReason()}
	switch nodes, keys := len(m.GetNodes()), len(m.GetKeys()); {
	case m.GetOnlyAsk() && nodes > 0:
		return leaveOut, wire.Invalid("only_ask", "cannot be combined with nodes; set only one of them")
	case nodes+keys == 0 && !m.GetOnlyAsk():
		return leaveOut, wire.Invalid("nodes", "is required unless the keys field is set")
	case nodes > leftout.MostJobs:
		return leaveOut, wire.Invalid("nodes", "has %d jobs, but at most %d are allowed; make several calls", nodes, leftout.MostJobs)
	case keys > leftout.MostKeys:
		return leaveOut, wire.Invalid("keys", "has %d keys, but at most %d are allowed; make several calls", keys, leftout.MostKeys)
	}
	isSpaceOrControl := func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }
	for _, key := range leaveOut.Keys {
		if key == "" || len(key) > leftout.KeyBytes || strings.ContainsFunc(key, isSpaceOrControl) {
			return leaveOut, wire.Invalid("keys", "has %.80q; a key has 1 to %d bytes, and no spaces", key, leftout.KeyBytes)
		}
	}
	var fault error
	for _, node := range slices.Compact(slices.Sorted(slices.Values(m.GetNodes()))) {
		if node < 1 {
			fault = wire.Invalid("nodes", "has %d; job numbers start at 1", node)
		}
		leaveOut.Jobs = append(leaveOut.Jobs, dag.ID(node))
	}
	return leaveOut, errors.Join(fault, wire.OptionalText("reason", leaveOut.Reason))
}
