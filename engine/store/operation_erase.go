package store

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// erasedWord replaces a search word in the record of an operation. Such words may name a person, whose data a delete
// is meant to remove.
const erasedWord = "(erased)"

// personalWords returns the conditions of a filter that may name a person. Those that are not set are nil.
func personalWords(f *heddlev1.JobFilter) []*string {
	if f == nil {
		return nil
	}
	return []*string{f.Unique, f.Tag, f.Key, f.Tenant, f.Args}
}

// eraseWordsOfDelete erases the search words of a finished operation that has deleted whole flows, if it has removed
// everything that these words find. The words stay if the filter had other conditions, such as a kind or a time,
// because that was only tidying up. They also stay if some deletes have failed, because it has to be repeated.
func eraseWordsOfDelete(ctx context.Context, q *db.Queries, op *model.Operation) error {
	sel := op.Request.GetSelection()
	f := sel.GetFilter()
	if f == nil || !sel.GetWholeFlows() {
		return nil
	}
	words := &heddlev1.JobFilter{Unique: f.Unique, Tag: f.Tag, Key: f.Key, Tenant: f.Tenant, Args: f.Args, States: f.GetStates()}
	if !proto.Equal(words, f) {
		return nil
	}
	records, err := q.GetOperation(ctx, op.ID)
	if err != nil || len(records) == 0 || records[0].Failed > 0 {
		return err
	}
	return eraseSearchWords(ctx, q, words, op.Author, op.HasScope)
}

// eraseSearchWords erases the words of a filter in the records of all finished operations. It also erases the messages
// that those operations have posted. If the author of the delete has a scope, the records of other authors stay as they are.
func eraseSearchWords(ctx context.Context, q *db.Queries, words *heddlev1.JobFilter, author string, hasScope bool) error {
	var encoded [][]byte
	for _, word := range personalWords(words) {
		if word != nil {
			encoded = append(encoded, []byte(*word))
		}
	}
	if len(encoded) == 0 {
		return nil
	}
	rows, err := q.FinishedOperationsWith(ctx, encoded)
	if err != nil {
		return err
	}
	for _, row := range rows {
		if hasScope && row.Author != author {
			continue
		}
		req, scope, err := tables.DecodeOperationRequest(row.Request)
		if err != nil {
			return fmt.Errorf("operation %s: request: %w", row.ID, err)
		}
		if !eraseWordsInRequest(req, words) {
			continue
		}
		body, err := tables.EncodeOperationRequest(req, scope)
		if err != nil {
			return err
		}
		if err := q.SetOperationRequest(ctx, db.SetOperationRequestParams{ID: row.ID, Request: body}); err != nil {
			return err
		}
	}
	return nil
}

// eraseWordsInRequest erases those words in the filter of a request that equal the given ones, and then also its message.
// It reports whether it has found any.
func eraseWordsInRequest(req *heddlev1.OperationServiceStartRequest, words *heddlev1.JobFilter) (found bool) {
	erased := personalWords(words)
	for field, word := range personalWords(req.GetSelection().GetFilter()) {
		if word != nil && erased[field] != nil && *word == *erased[field] {
			*word = erasedWord
			req.ValueJson = ""
			req.Headers = nil
			found = true
		}
	}
	return found
}

// ErasePostedValue takes the message out of the record of a post to many flows that has finished. Otherwise it would
// outlast the flows that got it.
func (s *Store) ErasePostedValue(ctx context.Context, id uid.Workflow) error {
	records, err := s.queries.GetOperation(ctx, id)
	if err != nil || len(records) == 0 || !records[0].FinishedAt.Valid {
		return err
	}
	req, scope, err := tables.DecodeOperationRequest(records[0].Request)
	if err != nil {
		return fmt.Errorf("operation %s: request: %w", id, err)
	}
	req.ValueJson = erasedWord
	req.Headers = nil
	body, err := tables.EncodeOperationRequest(req, scope)
	if err != nil {
		return err
	}
	return s.queries.SetOperationRequest(ctx, db.SetOperationRequestParams{ID: id, Request: body})
}
