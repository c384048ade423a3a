package views

import (
	"context"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/approval"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Approvals pages through the questions that wait for a decision, the most urgent first.
func (v *Views) Approvals(ctx context.Context, req *heddlev1.ApprovalServiceListRequest) (*heddlev1.ApprovalServiceListResponse, error) {
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	at := paging.EndKey{At: time.Unix(0, 0)}
	if req.GetPageToken() != "" {
		at, err = paging.ReadEndToken(req.GetPageToken())
		if err != nil {
			return nil, err
		}
	}
	rows, err := v.readDB.OpenApprovals(ctx, db.OpenApprovalsParams{
		RunAt:   tables.TimeParam(at.At),
		ID:      at.ID,
		Node:    at.Node,
		MaxRows: size + 1,
	})
	if err != nil {
		return nil, fmt.Errorf("list approvals: %w", err)
	}
	resp := &heddlev1.ApprovalServiceListResponse{}
	for i := range rows {
		r := &rows[i]
		if i == int(size) {
			last := &rows[i-1]
			resp.NextPageToken = paging.EndToken(paging.EndKey{At: last.RunAt.Time, Key: paging.Key{ID: last.WorkflowID, Node: last.Node}})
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

// FindLink returns the approval that a link decides, and for whom the link was made. hash is the hash of the link's secret.
func (v *Views) FindLink(ctx context.Context, hash []byte) (job uid.Job, madeFor string, err error) {
	rows, err := v.readDB.FindLink(ctx, hash)
	switch {
	case err != nil:
		return uid.Job{}, "", fmt.Errorf("find a link: %w", err)
	case len(rows) == 0:
		return uid.Job{}, "", fmt.Errorf("%w: this link leads to no question; it may have been asked anew or deleted, so ask for a new link", model.ErrNotFound)
	}
	return uid.Job{Workflow: rows[0].WorkflowID, Node: rows[0].Node}, rows[0].MadeFor, nil
}
