package views

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/conflict"
	"github.com/heddle-io/heddle/internal/uid"
)

// Operation returns one operation.
func (v *Views) Operation(ctx context.Context, id uid.Workflow) (*heddlev1.Operation, error) {
	rows, err := v.readDB.GetOperation(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("operation %s: %w", id, err)
	}
	if len(rows) == 0 {
		return nil, fmt.Errorf("operation %s: %w", id, model.ErrNotFound)
	}
	if author := visibleAuthor(ctx); author != "" && author != rows[0].Author {
		return nil, fmt.Errorf("%w: %s is limited to %s, and did not start operation %s; use the token that started it, or one without a scope", model.ErrDenied, author, scopeOf(ctx), id)
	}
	op, err := v.operationOf(ctx, &rows[0])
	if err == nil {
		op.Skipped, op.Refused = rows[0].Skipped, refusedRunsOf(&rows[0])
	}
	return op, err
}

// refusedRunsOf returns each run once, although several pages of a dismissal may have refused it.
func refusedRunsOf(row *db.Operation) (runs []*heddlev1.RefusedRun) {
	isListed := map[uid.Workflow]bool{}
	for i, id := range row.RefusedRuns {
		if !isListed[id] {
			isListed[id] = true
			runs = append(runs, &heddlev1.RefusedRun{Id: id.String(), Reason: conflict.Cause(row.RefusalCauses[i]).String()})
		}
	}
	return runs
}

// Operations pages through operations, newest first. A caller with a scope gets only its own.
func (v *Views) Operations(ctx context.Context, req *heddlev1.OperationServiceListRequest) (*heddlev1.OperationServiceListResponse, error) {
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	at, err := paging.ReadToken(req.GetPageToken(), paging.LastKey)
	if err != nil {
		return nil, err
	}
	var rows []db.Operation
	if req.GetRunning() {
		rows, err = v.readDB.ListRunningOperations(ctx, db.ListRunningOperationsParams{Before: at.ID, Author: visibleAuthor(ctx), MaxRows: size + 1})
	} else {
		rows, err = v.readDB.ListOperations(ctx, db.ListOperationsParams{Before: at.ID, Author: visibleAuthor(ctx), MaxRows: size + 1})
	}
	if err != nil {
		return nil, fmt.Errorf("list operations: %w", err)
	}
	res := &heddlev1.OperationServiceListResponse{}
	for i := range rows {
		if i == int(size) {
			res.NextPageToken = paging.Token(paging.Key{ID: rows[i-1].ID})
			break
		}
		op, err := v.operationOf(ctx, &rows[i])
		if err != nil {
			return nil, err
		}
		res.Operations = append(res.Operations, op)
	}
	return res, nil
}

func (v *Views) operationOf(ctx context.Context, row *db.Operation) (*heddlev1.Operation, error) {
	req, _, err := frozenRequest(row)
	if err != nil {
		return nil, err
	}
	total, more := row.Total, row.More
	if more { // the count at the start ran out of time, so the total grows as the operation goes on
		total = max(total, row.Done)
		more = !row.FinishedAt.Valid || row.Stop
	}
	var tried []string
	for i, id := range row.TriedIds {
		tried = append(tried, uid.Job{Workflow: id, Node: row.TriedNodes[i]}.String())
	}
	_, passed := trialOf(row)
	isInTurn := row.Cursor == model.InTurnCursor && !row.FinishedAt.Valid
	if isInTurn {
		hasOtherJobs, err := v.readDB.HasStoredSelection(ctx, row.ID)
		if err != nil {
			return nil, fmt.Errorf("operation %s: %w", row.ID, err)
		}
		isInTurn = !hasOtherJobs
	}
	return &heddlev1.Operation{
		Tried:          tried,
		Trying:         req.GetTryFirst() > 0 && !passed && !row.FinishedAt.Valid && !row.Stop,
		InTurn:         isInTurn,
		Recommended:    req.GetRecommended(),
		SkipInDoubt:    req.GetSkipInDoubt(),
		IncludeOmitted: req.GetIncludeOmitted(),
		Despite:        req.GetDespite(),
		RefusedRuns:    int64(len(refusedRunsOf(row))),
		Id:             row.ID.String(),
		Action:         req.GetAction(),
		Selection:      req.GetSelection(),
		Note:           req.GetNote(),
		Author:         row.Author,
		CreatedAt:      tables.ProtoTimeOfColumn(row.CreatedAt),
		FinishedAt:     tables.ProtoTimeOfColumn(row.FinishedAt),
		Total:          total,
		More:           more,
		Done:           row.Done,
		Changed:        row.Changed,
		PassedOver:     row.PassedOver,
		Failed:         row.Failed,
		Error:          textOrEmpty(row.Error),
		Force:          req.GetForce(),
		Move:           req.GetMove(),
		Skip:           req.GetSkip(),
		Only:           req.GetOnly(),
		Unstarted:      req.GetUnstarted(),
		Signal:         req.GetSignal(),
		FromCall:       req.GetFromCall(),
		StopRequested:  row.Stop,
		StoppedBy:      textOrEmpty(row.StoppedBy),
	}, nil
}

// frozenRequest decodes the stored request of an operation, and the scope to which it is limited.
func frozenRequest(row *db.Operation) (*heddlev1.OperationServiceStartRequest, access.Scope, error) {
	req, scopeText, err := tables.DecodeOperationRequest(row.Request)
	if err != nil {
		return nil, access.Scope{}, fmt.Errorf("operation %s: request: %w", row.ID, err)
	}
	if sel := req.GetSelection(); sel.GetFilter() != nil {
		sel.Ids = nil // old rows can have a placeholder beside their filter
	}
	if scopeText == "" {
		return req, access.Scope{}, nil
	}
	scope, err := access.ParseScope(scopeText)
	if err != nil {
		return nil, scope, fmt.Errorf("operation %s: scope: %w", row.ID, err)
	}
	return req, scope, nil
}
