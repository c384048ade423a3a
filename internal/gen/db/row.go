package db

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/uid"
)

// This file is written by hand. tools/rowgen generates the views and their queries, in row_views.go.

// View is any of the types that read the columns of a row straight from the bytes that Postgres has sent. A view is
// valid only during the call to which it is passed. For a column such as body, it has these methods:
//
//   - Body returns the value, or the zero value for NULL. Times are in microseconds since the Unix epoch.
//   - BodyIsNull reports whether the column is NULL.
//   - BodyNoCopy, for bytes, returns them without a copy. They are valid only as long as the view.
//   - BodyOr, for an int4 that can be NULL, returns its argument for NULL.
type View interface{ ~struct{ raw rawRow } }

// Query is the SQL text of a query whose rows are read as V.
type Query[V View] string

// Queue adds the query to a batch. Call ForEach on the result to read its rows.
func (q Query[V]) Queue(batch *pgx.Batch, args ...any) QueuedQuery[V] {
	return QueuedQuery[V]{batch.Queue(string(q), args...)}
}

// ReadRows calls read with each of the rows that the query has returned, and closes them.
func (Query[V]) ReadRows(rows pgx.Rows, read func(V)) error {
	for rows.Next() {
		read(V{raw: rows.RawValues()})
	}
	rows.Close()
	return rows.Err()
}

// QueuedQuery is a Query in a batch that has not been sent yet.
type QueuedQuery[V View] struct{ queued *pgx.QueuedQuery }

// ForEach arranges that read is called with each row when the batch is sent.
func (q QueuedQuery[V]) ForEach(read func(V)) {
	q.queued.Query(func(rows pgx.Rows) error { return Query[V]("").ReadRows(rows, read) })
}

// rawRow has the columns of a row in PostgreSQL's binary format. A column that is NULL is nil.
type rawRow [][]byte

// postgresEpochMicros is the start of the year 2000, from which Postgres counts, in microseconds since the Unix epoch.
const postgresEpochMicros = 946_684_800_000_000

func (r rawRow) bool(i int) bool { return r[i] != nil && r[i][0] != 0 }

func (r rawRow) int2(i int) int16 {
	if r[i] == nil {
		return 0
	}
	return int16(binary.BigEndian.Uint16(r[i]))
}

func (r rawRow) int4(i int) int32 {
	if r[i] == nil {
		return 0
	}
	return int32(binary.BigEndian.Uint32(r[i]))
}

func (r rawRow) int4Or(i int, ifNull int32) int32 {
	if r[i] == nil {
		return ifNull
	}
	return int32(binary.BigEndian.Uint32(r[i]))
}

func (r rawRow) int8(i int) int64 {
	if r[i] == nil {
		return 0
	}
	return int64(binary.BigEndian.Uint64(r[i]))
}

func (r rawRow) float8(i int) float64 {
	if r[i] == nil {
		return 0
	}
	return math.Float64frombits(binary.BigEndian.Uint64(r[i]))
}

func (r rawRow) id(i int) (id uid.Workflow) {
	copy(id[:], r[i])
	return id
}

func (r rawRow) unixMicros(i int) int64 {
	if r[i] == nil {
		return 0
	}
	return int64(binary.BigEndian.Uint64(r[i])) + postgresEpochMicros
}

func (r rawRow) text(i int) string { return string(r[i]) }

func (r rawRow) bytes(i int) []byte { return bytes.Clone(r[i]) }
