package store

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// InboxChannel is notified when rows are committed to the table submissions. Of transactions
// that commit at the same time, only the first notifies: see heddle_wake_leader in the schema.
const InboxChannel = "heddle_submissions"

// maxImportBytes is about how much one import holds in memory, unless a single submission has more.
const maxImportBytes = 32 << 20

// Import submits what users have written into the table submissions inside
// transactions of their own, at most limit submissions, the oldest first, and
// then removes it from there. A crash in between is harmless: submitting again
// changes nothing. Several nodes may import at once. The answers carry what is
// wrong with a single submission, which is removed all the same and kept as a
// refusal; the error is the database's.
func (s *Store) Import(ctx context.Context, decode func(body []byte) (model.Submission, error), limit int) ([]model.Submitted, error) {
	tx, err := s.mainPool.Begin(ctx)
	if err != nil {
		return nil, fmt.Errorf("import submissions: %w", err)
	}
	defer tx.Rollback(context.WithoutCancel(ctx))
	q := db.New(tx)
	err = errors.Join(q.UseIndexes(ctx), q.SetIdleTimeout(ctx, pg.Millis(pg.UnkeptFor)))
	var taken []db.TakeSubmissionsRow
	if err == nil {
		taken, err = q.TakeSubmissions(ctx, int32(limit))
	}
	if err != nil {
		return nil, fmt.Errorf("import submissions: %w", err)
	}
	if len(taken) == 0 {
		return nil, nil
	}
	out := make([]model.Submitted, len(taken))
	var subs []model.Submission
	var at []int
	written := map[uid.Workflow]time.Time{}
	read := 0
	counted := func(body []byte) (model.Submission, error) {
		read += len(body)
		return decode(body)
	}
	for i, t := range taken {
		if read > maxImportBytes { // the others stay for the next time
			out = out[:i]
			break
		}
		out[i].ID = t.WorkflowID
		written[t.WorkflowID] = t.CreatedAt.Time
		sub, err := readSubmission(ctx, q, &t, counted)
		if pg.Code(err) != "" || ctx.Err() != nil {
			return nil, fmt.Errorf("import submission %s: %w", t.WorkflowID, err)
		}
		if err != nil {
			out[i].Err = err
			continue
		}
		if sub.Unique != nil {
			sub.Unique.Imported = true
		}
		subs, at = append(subs, sub), append(at, i)
	}
	// The window of ids is that of the writing: it may have waited here long.
	stop := pg.Keep(ctx, tx.Conn(), senderTimeout)
	for i, done := range s.submit(ctx, subs, func(id uid.Workflow) time.Time { return written[id] }) {
		if isDataException(done.Err) {
			done.Err = create.AsInvalid(done.Err)
		}
		out[at[i]] = done
	}
	refused, err := s.prepareRefusals(ctx, out, written)
	stop()
	if err != nil {
		return out, fmt.Errorf("import submissions: %w", err)
	}
	var done, waited []uid.Workflow
	for i := range out {
		err := out[i].Err
		if err == nil || Refused(err) {
			done = append(done, out[i].ID)
		} // else it stays for the next time
		if Refused(err) {
			waited = append(waited, out[i].ID)
		}
	}
	if len(waited) > 0 { // for their unique keys, perhaps: they have them still
		if err := s.Keys.Free(ctx, waited...); err != nil {
			return out, fmt.Errorf("import submissions: %w", err)
		}
	}
	if len(refused.Ids) > 0 {
		if err := q.KeepRefusals(ctx, refused); err != nil {
			return out, fmt.Errorf("import submissions: %w", err)
		}
	}
	if err := q.RemoveSubmissions(ctx, done); err != nil {
		return out, fmt.Errorf("import submissions: %w", err)
	}
	if err := tx.Commit(context.WithoutCancel(ctx)); err != nil {
		return out, fmt.Errorf("import submissions: %w", err)
	}
	return out, nil
}

// PublishLimits lets programs that submit in their own transactions know what this
// engine takes. Of several engines, the last one to start counts.
func (s *Store) PublishLimits(ctx context.Context, l bounds.Engine) error {
	// An engine that starts takes back nothing that the leader has announced, not even in the same moment.
	publish := func(q *db.Queries, write func(comment string) error) error {
		said, err := q.SubmissionLimits(ctx)
		if comment := l.With(bounds.ReadEngine(said)).String(); err == nil && comment != said {
			return write(comment)
		}
		return err
	}
	err := publish(s.flushQueries, func(string) error {
		return pgx.BeginFunc(ctx, s.flushPool, func(tx pgx.Tx) error {
			if _, err := tx.Exec(ctx, "LOCK TABLE submissions IN SHARE UPDATE EXCLUSIVE MODE"); err != nil { // as a comment does
				return err
			}
			return publish(db.New(tx), func(comment string) error {
				// A comment takes no parameters; this one is plain words and numbers.
				_, err := tx.Exec(ctx, "COMMENT ON TABLE submissions IS '"+comment+"'")
				return err
			})
		})
	})
	if err != nil {
		return fmt.Errorf("publish the limits of submissions: %w", err)
	}
	return nil
}

// Submitted reports whether a submission is in the table still. Who is importing
// it is waited for.
func (s *Store) Submitted(ctx context.Context, id uid.Workflow) (bool, error) {
	_, err := s.queries.AwaitSubmission(ctx, id)
	if errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("submission %s: %w", id, err)
	}
	return true, nil
}

// Refused tells the errors by which a submission is refused for good.
func Refused(err error) bool {
	return errors.Is(err, model.ErrInvalid) || errors.Is(err, model.ErrAlreadyExists)
}

// isDataException tells the errors of a database that cannot hold what a submission says,
// such as letters that its encoding lacks: no other try will do better.
func isDataException(err error) bool { return strings.HasPrefix(pg.Code(err), "22") }

// readSubmission puts the parts of a submission together.
func readSubmission(ctx context.Context, q *db.Queries, row *db.TakeSubmissionsRow, decode func(body []byte) (model.Submission, error)) (model.Submission, error) {
	id, body := row.WorkflowID, row.Whole
	if body == nil {
		parts, err := q.SubmissionParts(ctx, id)
		if err != nil {
			return model.Submission{}, err
		}
		for _, p := range parts {
			if int(p.Parts) != len(parts) {
				return model.Submission{}, tables.Invalid("%d of its %d parts are there", len(parts), p.Parts)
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

// listenRetryDelay is the wait before a lost connection is made anew.
const listenRetryDelay = time.Second

// Listen calls wake after each notification that submissions were written, and
// once whenever it begins to listen, until ctx ends. It keeps a connection of
// its own and makes it anew when it is lost.
func (s *Store) Listen(ctx context.Context, wake func()) error {
	lost := false
	for {
		err := s.listen(ctx, wake)
		if ctx.Err() != nil {
			return nil
		}
		if !lost {
			s.log.WarnContext(ctx, "lost the connection that listens for submissions", "error", err)
			lost = true
		}
		timer := time.NewTimer(listenRetryDelay)
		select {
		case <-timer.C:
		case <-ctx.Done():
			timer.Stop()
			return nil
		}
	}
}

func (s *Store) listen(ctx context.Context, wake func()) error {
	conn, err := s.server.ConnectToListen(ctx)
	if err != nil {
		return err
	}
	defer conn.Close(context.WithoutCancel(ctx))
	if _, err := conn.Exec(ctx, "LISTEN "+pgx.Identifier{InboxChannel}.Sanitize()); err != nil {
		return err
	}
	for {
		wake()
		if _, err := conn.WaitForNotification(ctx); err != nil {
			return err
		}
	}
}
