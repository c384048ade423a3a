package store

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxImportBytes is about how much one import holds in memory, unless a single submission has more.
const maxImportBytes = 32 << 20

// Import submits what users have written into the inbox, the table submissions, inside their own transactions. It takes
// at most limit submissions, the oldest first, and removes them from the inbox afterwards. A crash in between is
// harmless, because submitting again changes nothing. Several engines may import at once.
//
// If a submission is invalid, its result has the error. It is removed from the inbox too, and is stored as a refusal.
// The returned error is one of the database.
func (s *Store) Import(ctx context.Context, decode func(body []byte) (model.Submission, error), limit int) ([]model.Submitted, error) {
	wrap := func(err error) error { return fmt.Errorf("import submissions: %w", err) }
	first, err := s.findFirstSubmission(ctx)
	if err != nil {
		return nil, wrap(err)
	}
	if len(first) == 0 {
		return nil, nil
	}
	tx, err := s.mainPool.Begin(ctx)
	if err != nil {
		return nil, wrap(err)
	}
	defer tx.Rollback(context.WithoutCancel(ctx))
	q := db.New(tx)
	if err := errors.Join(q.UseIndexes(ctx), q.SetIdleTimeout(ctx, pg.Millis(pg.IdleTimeout))); err != nil {
		return nil, wrap(err)
	}
	rows, err := q.TakeSubmissions(ctx, db.TakeSubmissionsParams{First: first[0], MaxRows: int32(limit)})
	if err != nil {
		return nil, wrap(err)
	}
	if len(rows) == 0 {
		return nil, nil
	}
	s.inbox.noteTaken(rows)
	slices.SortFunc(rows, func(a, b db.TakeSubmissionsRow) int { return uid.Compare(a.WorkflowID, b.WorkflowID) })
	batch, err := readInboxBatch(ctx, q, rows, decode)
	if err != nil {
		return nil, err
	}

	// The submissions are written over other connections, while this transaction keeps their rows locked.
	writtenAt := func(id uid.Workflow) time.Time { return batch.writtenAt[id] }
	for i, result := range s.submit(ctx, batch.submissions, writtenAt) {
		if isDataException(result.Err) {
			result.Err = create.AsInvalid(result.Err)
		}
		batch.results[batch.indexes[i]] = result
		s.auditImport(&batch.submissions[i], &result)
	}
	refusals, err := s.prepareRefusals(ctx, batch.results, batch.writtenAt)
	if err != nil {
		return batch.results, wrap(err)
	}

	if err := s.removeImported(ctx, q, batch.results, refusals); err != nil {
		return batch.results, wrap(err)
	}
	if err := tx.Commit(context.WithoutCancel(ctx)); err != nil {
		return batch.results, wrap(err)
	}
	return batch.results, nil
}

// inboxBatch is what one import has read from the inbox.
type inboxBatch struct {
	results     []model.Submitted  // one for each row that was read
	submissions []model.Submission // those that could be decoded
	indexes     []int              // for each of the submissions, its index in results
	// writtenAt says when each was written. Its id is checked against that time, since it may have waited for long.
	writtenAt map[uid.Workflow]time.Time
}

// readInboxBatch reads and decodes submissions until it has maxImportBytes. The others stay for the next import.
func readInboxBatch(ctx context.Context, q *db.Queries, rows []db.TakeSubmissionsRow, decode func(body []byte) (model.Submission, error)) (*inboxBatch, error) {
	batch := &inboxBatch{results: make([]model.Submitted, len(rows)), writtenAt: map[uid.Workflow]time.Time{}}
	bytesRead := 0
	countAndDecode := func(body []byte) (model.Submission, error) {
		bytesRead += len(body)
		return decode(body)
	}
	for i := range rows {
		if bytesRead > maxImportBytes {
			batch.results = batch.results[:i]
			break
		}
		row := &rows[i]
		batch.results[i].ID = row.WorkflowID
		batch.writtenAt[row.WorkflowID] = row.CreatedAt.Time
		sub, err := readSubmission(ctx, q, row, countAndDecode)
		if pg.Code(err) != "" || ctx.Err() != nil {
			return nil, fmt.Errorf("import submission %s: %w", row.WorkflowID, err)
		}
		if err != nil {
			batch.results[i].Err = err
			continue
		}
		sub.Author = row.Author
		if sub.Unique != nil {
			sub.Unique.Imported = true
		}
		batch.submissions = append(batch.submissions, sub)
		batch.indexes = append(batch.indexes, i)
	}
	return batch, nil
}

// removeImported removes from the inbox what was submitted or refused, and stores the refusals.
// A submission that has failed for another reason stays for the next import.
func (s *Store) removeImported(ctx context.Context, q *db.Queries, results []model.Submitted, refusals db.KeepRefusalsParams) error {
	var finished, refused []uid.Workflow
	for i := range results {
		err := results[i].Err
		if err == nil || Refused(err) {
			finished = append(finished, results[i].ID)
		}
		if Refused(err) {
			refused = append(refused, results[i].ID)
		}
	}
	// A submission that has waited in the inbox for its unique key holds that key now, although it will never run.
	if len(refused) > 0 {
		if err := s.Keys.Free(ctx, refused...); err != nil {
			return err
		}
	}
	if len(refusals.Ids) > 0 {
		if err := q.KeepRefusals(ctx, refusals); err != nil {
			return err
		}
	}
	return q.RemoveSubmissions(ctx, finished)
}

// IsInInbox reports whether a submission is still in the inbox. If an import has locked it, it waits for that import.
func (s *Store) IsInInbox(ctx context.Context, id uid.Workflow) (bool, error) {
	_, err := s.queries.AwaitSubmission(ctx, id)
	if errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("submission %s: %w", id, err)
	}
	return true, nil
}

// isDataException reports whether the database cannot store a value of a submission, such as letters that its encoding
// lacks. Another try would fail too.
func isDataException(err error) bool { return strings.HasPrefix(pg.Code(err), "22") }

// readSubmission decodes a submission. A large one has no body in its row, and is put together from its parts.
func readSubmission(ctx context.Context, q *db.Queries, row *db.TakeSubmissionsRow, decode func(body []byte) (model.Submission, error)) (model.Submission, error) {
	id := row.WorkflowID
	body := row.Whole
	if body == nil {
		parts, err := q.SubmissionParts(ctx, id)
		if err != nil {
			return model.Submission{}, err
		}
		for _, p := range parts {
			if int(p.Parts) != len(parts) {
				return model.Submission{}, tables.Invalid("only %d of its %d parts are stored", len(parts), p.Parts)
			}
			body = append(body, p.Body...)
		}
	}
	sub, err := decode(body)
	if err != nil {
		return model.Submission{}, create.AsInvalid(err)
	}
	if sub.ID != id {
		return model.Submission{}, tables.Invalid("it holds the id %s", sub.ID)
	}
	return sub, nil
}
