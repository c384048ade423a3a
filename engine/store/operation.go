package store

import (
	"bytes"
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Selector says which jobs a selection means.
type Selector interface {
	// Freeze gives a selection as it is kept. None: there is nothing to do.
	Freeze(action heddlev1.Action, sel *heddlev1.Selection) (frozen *heddlev1.Selection, none bool, err error)
	// CountSelected counts the jobs that an operation comes across; more: there are
	// at least so many.
	CountSelected(ctx context.Context, action heddlev1.Action, frozen *heddlev1.Selection) (jobs int64, more bool, err error)
}

// StartOperation writes an operation down. One that was written before under the
// same id stays as it is; model.ErrAlreadyExists if it is another one.
func (s *Store) StartOperation(ctx context.Context, req *heddlev1.OperationServiceStartRequest, author string, selector Selector) (uid.Workflow, error) {
	id, err := tables.ParseWorkflowID(req.GetId())
	if err != nil {
		return id, err
	}
	fail := func(err error) (uid.Workflow, error) { return id, fmt.Errorf("operation %s: %w", id, err) }
	frozen, empty, err := selector.Freeze(req.GetAction(), req.GetSelection())
	if err != nil {
		return fail(err)
	}
	stored := proto.CloneOf(req)
	stored.Selection = frozen
	body, err := proto.MarshalOptions{Deterministic: true}.Marshal(stored)
	if err != nil {
		return fail(err)
	}
	if known, err := s.queries.GetOperation(ctx, id); err != nil {
		return fail(err)
	} else if len(known) > 0 {
		return id, checkSameOperation(&known[0], body)
	}
	// Before the count: what comes while it is made was not asked for.
	moment, err := s.queries.Moment(ctx)
	if err != nil {
		return fail(err)
	}
	row := db.AddOperationParams{ID: id, CreatedAt: moment.At, Seen: moment.Seen, Request: body, Author: author, Empty: empty}
	if !empty {
		row.Total, row.More, err = selector.CountSelected(ctx, req.GetAction(), frozen)
		if err != nil {
			return fail(err)
		}
	}
	if err := s.queries.AddOperation(ctx, row); err != nil {
		return fail(err)
	}
	rows, err := s.queries.GetOperation(ctx, id)
	if err != nil {
		return fail(err)
	}
	if len(rows) == 0 {
		return fail(model.ErrNotFound)
	}
	return id, checkSameOperation(&rows[0], body)
}

// checkSameOperation reports whether an operation that is there is the one asked for. One whose words are erased passes for it.
func checkSameOperation(row *db.Operation, body []byte) error {
	if !bytes.Equal(row.Request, body) && !bytes.Contains(row.Request, []byte(erasedWord)) {
		return fmt.Errorf("operation %s: %w with another action or selection", row.ID, model.ErrAlreadyExists)
	}
	return nil
}

// StopOperation asks for the end of an operation. One that has ended stays as
// it is.
func (s *Store) StopOperation(ctx context.Context, id uid.Workflow, author string) error {
	n, err := s.queries.StopOperation(ctx, db.StopOperationParams{ID: id, Author: &author})
	if err == nil && n == 0 {
		var known []db.Operation
		known, err = s.queries.GetOperation(ctx, id)
		if err == nil && len(known) == 0 { // else it has ended
			err = fmt.Errorf("operation %s: %w", id, model.ErrNotFound)
		}
	}
	if err != nil {
		return fmt.Errorf("stop operation %s: %w", id, err)
	}
	return nil
}

// FailTrial stops a retry whose first jobs have not succeeded.
func (s *Store) FailTrial(ctx context.Context, id uid.Workflow, why string) error {
	if err := s.queries.FailTrial(ctx, db.FailTrialParams{ID: id, Why: why}); err != nil {
		return fmt.Errorf("stop operation %s: %w", id, err)
	}
	return nil
}
