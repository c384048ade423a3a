package views

import (
	"context"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/approval"
	"github.com/heddle-io/heddle/internal/uid"
)

// Approvals pages through the questions that wait for a decision, the most urgent first.
func (v *Views) Approvals(ctx context.Context, req *heddlev1.ApprovalServiceListRequest) (*heddlev1.ApprovalServiceListResponse, error) {
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	at := firstApproval
	if req.GetPageToken() != "" {
		at, err = paging.ReadEndToken(req.GetPageToken())
		if err != nil {
			return nil, err
		}
	}
	rows, next, err := v.findApprovals(ctx, at, int(size)+1, approvalsBudget)
	if err != nil {
		return nil, fmt.Errorf("list approvals: %w", err)
	}
	resp := &heddlev1.ApprovalServiceListResponse{}
	if next != nil {
		resp.NextPageToken = paging.EndToken(*next)
	}
	for i := range rows {
		r := &rows[i]
		if i == int(size) {
			resp.NextPageToken = paging.EndToken(approvalKey(&rows[i-1]))
			break
		}
		a := &heddlev1.Approval{WorkflowId: r.WorkflowID.String(), Node: r.Node, Name: r.Name, Workflow: r.Workflow}
		if r.RunAt.Time.Before(model.Never) {
			a.Until = tables.ProtoTimeOfColumn(r.RunAt)
		}
		args := r.Args
		if r.Flags&tables.FlagArgsInPayloads != 0 {
			args, _, err = v.readArgsAndResult(ctx, uid.Job{Workflow: r.WorkflowID, Node: r.Node}, r.Flags)
			if err != nil {
				return nil, fmt.Errorf("list approvals: %w", err)
			}
		}
		a.Question, err = approval.Read(args)
		if err != nil {
			return nil, fmt.Errorf("list approvals: %w", err)
		}
		resp.Approvals = append(resp.Approvals, a)
	}
	return resp, nil
}

// firstApproval is the position before all approvals.
var firstApproval = paging.EndKey{At: time.Unix(0, 0)}

func approvalKey(r *db.OpenApprovalsRow) paging.EndKey {
	return paging.EndKey{At: r.RunAt.Time, Key: paging.Key{ID: r.WorkflowID, Node: r.Node}}
}

// approvalsBudget is how long a search passes over the approvals outside the caller's scope.
const approvalsBudget = 3 * time.Second

// findApprovals returns the next open approvals after a position, and where to continue unless it has read all.
func (v *Views) findApprovals(ctx context.Context, after paging.EndKey, size int, budget time.Duration) ([]db.OpenApprovalsRow, *paging.EndKey, error) {
	search := paging.Search[db.OpenApprovalsRow, paging.EndKey]{
		Bound: func(context.Context, paging.EndKey, int32) (paging.EndKey, bool, error) {
			return paging.EndKey{}, false, nil // the index has only approvals, so the search needs no chunks
		},
		Between: func(ctx context.Context, from, _ paging.EndKey, limit int) ([]db.OpenApprovalsRow, error) {
			return v.readDB.OpenApprovals(ctx, db.OpenApprovalsParams{RunAt: tables.TimeParam(from.At), ID: from.ID, Node: from.Node, MaxRows: int32(limit)})
		},
		Position: approvalKey,
	}
	search = searchInScope(ctx, v, search, func(r *db.OpenApprovalsRow) uid.Workflow { return r.WorkflowID })
	return search.Scan(ctx, after, size, time.Now().Add(budget))
}

// FindLink returns the approval that a link decides, and for whom the link was made. hash is the hash of the link's secret.
func (v *Views) FindLink(ctx context.Context, hash []byte) (job uid.Job, madeFor string, err error) {
	rows, err := v.readDB.FindLink(ctx, hash)
	switch {
	case err != nil:
		return uid.Job{}, "", fmt.Errorf("find a link: %w", err)
	case len(rows) == 0:
		return uid.Job{}, "", fmt.Errorf("%w: this approval link is not valid; the approval may have been restarted or deleted, so ask for a new link", model.ErrNotFound)
	}
	return uid.Job{Workflow: rows[0].WorkflowID, Node: rows[0].Node}, rows[0].MadeFor, nil
}
