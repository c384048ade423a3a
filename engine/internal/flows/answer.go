package flows

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// EncodeAnswer returns what a round reads now for a call whose batch has ended, for the column calls.answer.
func EncodeAnswer(ctx context.Context, q *db.Queries, id uid.Workflow, call *heddlev1.Call) ([]byte, error) {
	rows, err := q.GetBatch(ctx, db.GetBatchParams{WorkflowID: id, Node: call.GetNode()})
	if err != nil {
		return nil, err
	}
	if len(rows) == 0 {
		return nil, fmt.Errorf("%w: batch %d", model.ErrNotFound, call.GetNode())
	}
	batch := &rows[0]
	answer := &heddlev1.Call{
		Type: call.GetType(), Node: call.GetNode(), Outcome: heddlev1.Outcome(batch.Outcome), EndedUs: batch.FinishedAt.Time.UnixMicro(),
		CancelRequested: batch.Flags&tables.FlagCancelled != 0,
		Counts: &heddlev1.Counts{
			Total: int64(batch.Total), Succeeded: int64(batch.Succeeded), Failed: int64(batch.Failed), Cancelled: int64(batch.Cancelled), Skipped: int64(batch.Skipped),
		},
	}
	if flow.NeedsMembers(answer) {
		if _, err := readJobsOfMap(ctx, q, id, answer); err != nil {
			return nil, err
		}
	}
	return proto.Marshal(answer)
}

// useAnswer gives a call the answer that EncodeAnswer has returned for it.
func useAnswer(call *heddlev1.Call, encoded []byte) error {
	stored := &heddlev1.Call{}
	if err := proto.Unmarshal(encoded, stored); err != nil {
		return fmt.Errorf("read the result of flow call %q: %w", call.GetName(), err)
	}
	flow.CopyAnswer(call, stored)
	return nil
}

// readJobsOfMap adds its jobs to a map that has ended, and returns their size. If a repair has begun since the call was read,
// they come from the answer that it has kept.
func readJobsOfMap(ctx context.Context, q *db.Queries, id uid.Workflow, call *heddlev1.Call) (bytes int, err error) {
	rows, err := q.MapMembers(ctx, db.MapMembersParams{ID: id, Node: call.GetNode(), Bytes: flow.Bytes})
	if err != nil || len(rows) > 0 || call.GetCounts().GetTotal() == 0 {
		return addMembers(call, rows), err
	}
	stored, err := q.KeptAnswer(ctx, db.KeptAnswerParams{ID: id, Batch: call.GetNode()})
	if err != nil || len(stored) == 0 {
		return 0, err
	}
	return len(stored[0]), useAnswer(call, stored[0])
}
