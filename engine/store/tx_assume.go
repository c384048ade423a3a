package store

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// A transaction that knows what its queries will return need not wait for them. It assumes those rows, decides, and
// sends everything in one round trip. Each query still runs in its place, behind the locks, but inside a statement that
// raises an error unless the rows are the assumed ones. So whatever commits is what the transaction would have written
// after a real read, wherever the expected rows have come from.

// expectation says what a query will probably return, in any order. The zero value means that the rows are unknown.
type expectation struct {
	isKnown bool
	rows    []db.Record
}

// noRows is the expectation of a query that looks for something rare.
var noRows = expectation{isKnown: true}

// expect says what the query will probably return. Call it before forEach.
func (q queuedQuery[V]) expect(expected expectation) queuedQuery[V] {
	q.expected = expected
	return q
}

// keepRowIn copies the row of a query that has only one, so that it can be expected later. Call it before forEach.
func (q queuedQuery[V]) keepRowIn(record *db.Record) queuedQuery[V] {
	q.keptRow = record
	return q
}

// unsentQuery is a queued query of a hop.
type unsentQuery struct {
	queued   *pgx.QueuedQuery
	expected expectation
	read     func(db.Record)
}

func (q queuedQuery[V]) asUnsent(read func(V)) unsentQuery {
	return unsentQuery{queued: q.queued, expected: q.expected, read: func(row db.Record) {
		if q.keptRow != nil {
			*q.keptRow = row
		}
		read(q.query.View(row))
	}}
}

// sendOrAssume is like send. But if the rows of all queued queries are expected, it passes those to their readers, and
// sends nothing. The transaction then has no locks yet, so nothing may be read beside its pipeline that depends on them.
func (tx *pipelinedTx) sendOrAssume(ctx context.Context) error {
	h := tx.hop
	if h == nil || !h.mayAssume || slices.ContainsFunc(h.unsent, func(q unsentQuery) bool { return !q.expected.isKnown }) {
		return tx.send(ctx)
	}
	for _, query := range h.unsent {
		for _, row := range query.expected.rows {
			query.read(row)
		}
		turnIntoCheck(query.queued, query.expected.rows)
	}
	h.unsent = nil
	h.hasAssumed = true
	return nil
}

// checkSQL takes a query, and the number of the argument with its expected rows. The cast of the text raises the error,
// since SQL has no other way to do that without a function in the schema.
const checkSQL = `-- name: CheckAssumedRows
SELECT (CASE WHEN ARRAY(SELECT record_send(assumed) FROM (%s
) assumed ORDER BY 1) <> $%d::bytea[] THEN 'rows have changed since Heddle read them; this is harmless, and it reads them again' END)::int4`

// codeOfFailedCheck is the SQLSTATE of that error: invalid_text_representation.
const codeOfFailedCheck = "22P02"

func isFailedCheck(err error) bool { return pg.Code(err) == codeOfFailedCheck }

// turnIntoCheck changes a queued query into a statement that fails unless the query returns exactly these rows.
// Its text is always a constant from sqlc, and values stay parameters.
func turnIntoCheck(query *pgx.QueuedQuery, rows []db.Record) {
	sorted := make([][]byte, len(rows)) // never nil, which would be sent as NULL and pass every check
	for i, row := range rows {
		sorted[i] = row
	}
	slices.SortFunc(sorted, bytes.Compare)
	query.Arguments = append(slices.Clip(query.Arguments), sorted)
	query.SQL = fmt.Sprintf(checkSQL, query.SQL, len(query.Arguments))
	query.Fn = nil
}
