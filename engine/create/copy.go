package create

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"math"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// MinRowsForCopy is the number of rows from which COPY is faster than an INSERT with arrays.
const MinRowsForCopy = 64

// Tx is an open transaction: a pgx.Tx, or a connection on which one has begun.
type Tx interface {
	db.DBTX
	SendBatch(ctx context.Context, batch *pgx.Batch) pgx.BatchResults
	Conn() *pgx.Conn
}

// CopyBuffer builds the rows of a COPY in PostgreSQL's binary format. Encoding them by hand costs a tenth of what the
// driver needs for values of type any. Call Reset before the first row.
type CopyBuffer struct {
	Buf  []byte
	Rows int64
}

// copySignature is the header of the binary format: its signature, no flags, and no extension.
var copySignature = []byte("PGCOPY\n\xff\r\n\x00\x00\x00\x00\x00\x00\x00\x00\x00")

// Reset empties the buffer, and writes the header. It keeps the memory.
func (c *CopyBuffer) Reset() {
	c.Buf = append(c.Buf[:0], copySignature...)
	c.Rows = 0
}

// Exceeds reports whether the buffer has rows, and is longer than a number of bytes.
func (c *CopyBuffer) Exceeds(size int) bool { return c.Rows > 0 && len(c.Buf) > size }

// beginRow begins a row of n columns.
func (c *CopyBuffer) beginRow(n int) {
	c.Buf = binary.BigEndian.AppendUint16(c.Buf, uint16(n))
	c.Rows++
}

// Each value begins with its length in four bytes. The length -1 stands for NULL.

func (c *CopyBuffer) null() { c.Buf = append(c.Buf, 0xff, 0xff, 0xff, 0xff) }

func (c *CopyBuffer) uuid(id uid.Workflow) {
	c.Buf = append(c.Buf, 0, 0, 0, 16)
	c.Buf = append(c.Buf, id[:]...)
}

func (c *CopyBuffer) int4(v int32) {
	c.Buf = append(c.Buf, 0, 0, 0, 4)
	c.Buf = binary.BigEndian.AppendUint32(c.Buf, uint32(v))
}

// int4Unless writes v, or NULL if v equals nullValue.
func (c *CopyBuffer) int4Unless(v, nullValue int32) {
	if v == nullValue {
		c.null()
		return
	}
	c.int4(v)
}

func (c *CopyBuffer) int2(v int16) {
	c.Buf = append(c.Buf, 0, 0, 0, 2)
	c.Buf = binary.BigEndian.AppendUint16(c.Buf, uint16(v))
}

func (c *CopyBuffer) float8(v float64) {
	c.Buf = append(c.Buf, 0, 0, 0, 8)
	c.Buf = binary.BigEndian.AppendUint64(c.Buf, math.Float64bits(v))
}

// time writes microseconds since the Unix epoch; 0 is NULL.
func (c *CopyBuffer) time(micros int64) {
	if micros == 0 {
		c.null()
		return
	}
	c.Buf = append(c.Buf, 0, 0, 0, 8)
	c.Buf = binary.BigEndian.AppendUint64(c.Buf, uint64(micros-tables.PostgresEpoch))
}

func (c *CopyBuffer) text(s string) {
	c.Buf = binary.BigEndian.AppendUint32(c.Buf, uint32(len(s)))
	c.Buf = append(c.Buf, s...)
}

// textUnlessEmpty writes NULL for "".
func (c *CopyBuffer) textUnlessEmpty(s string) {
	if s == "" {
		c.null()
		return
	}
	c.text(s)
}

// bytes writes NULL for nil.
func (c *CopyBuffer) bytes(b []byte) {
	if b == nil {
		c.null()
		return
	}
	c.Buf = binary.BigEndian.AppendUint32(c.Buf, uint32(len(b)))
	c.Buf = append(c.Buf, b...)
}

// Send copies the rows into a table. Call Reset before the buffer is used again.
func (c *CopyBuffer) Send(ctx context.Context, tx Tx, table string, columns string) error {
	c.end()
	return copyFrom(ctx, tx, table, columns, bytes.NewReader(c.Buf), c.Rows)
}

// end marks the end of the rows.
func (c *CopyBuffer) end() { c.Buf = append(c.Buf, 0xff, 0xff) }

func copyFrom(ctx context.Context, tx Tx, table, columns string, data io.Reader, rows int64) error {
	tag, err := tx.Conn().PgConn().CopyFrom(ctx, data, "COPY "+table+" ("+columns+") FROM STDIN BINARY")
	if err != nil {
		return fmt.Errorf("copy into %s: %w", table, err)
	}
	if tag.RowsAffected() != rows {
		return fmt.Errorf("copy into %s: %d of %d rows", table, tag.RowsAffected(), rows)
	}
	return nil
}

// copyRows copies one or more rows into a table. Postgres inserts the first rows while the later ones are encoded.
func copyRows[Row any](ctx context.Context, tx Tx, table, columns string, rows []Row, encode func(Row, *CopyBuffer)) error {
	reader := &rowReader[Row]{rows: rows, encode: encode}
	reader.buffer.Reset()
	return copyFrom(ctx, tx, table, columns, reader, int64(len(rows)))
}

// rowReader is the data of a COPY. It encodes each row when it is needed.
type rowReader[Row any] struct {
	rows   []Row // those that are not encoded yet
	encode func(Row, *CopyBuffer)
	buffer CopyBuffer // the bytes that are encoded, but have not been read
}

// Read implements io.Reader.
func (r *rowReader[Row]) Read(p []byte) (int, error) {
	c := &r.buffer
	for len(r.rows) > 0 && len(c.Buf) < len(p) {
		r.encode(r.rows[0], c)
		r.rows = r.rows[1:]
		if len(r.rows) == 0 {
			c.end()
		}
	}
	if len(c.Buf) == 0 {
		return 0, io.EOF
	}
	n := copy(p, c.Buf)
	c.Buf = append(c.Buf[:0], c.Buf[n:]...)
	return n, nil
}

// These are the columns for Send, in the order in which AddJob, AddEdge and AddPayload write them.
const (
	JobColumns = "workflow_id, run_at, expires_at, deadline_at, node, route, batch, flags, need, slack, join_k," +
		" state, priority, max_attempts, key, name, args, opts"
	EdgeColumns    = "workflow_id, parent, child, on_set"
	PayloadColumns = "workflow_id, node, slot, body"
)

// AddJob adds a row for the table jobs.
func (c *CopyBuffer) AddJob(id uid.Workflow, j *JobRow) {
	c.beginRow(18)
	c.uuid(id)
	c.time(j.RunAt)
	c.time(j.ExpiresAt)
	c.time(j.DeadlineAt)
	c.int4(j.node)
	c.int4(j.Route)
	c.int4Unless(j.batch, -1)
	c.int4Unless(j.Flags, 0)
	c.int4Unless(j.Need, 0)
	c.int4Unless(j.Slack, 0)
	c.int4Unless(j.Join, 0)
	c.int2(j.State)
	c.int2(j.priority)
	c.int2(j.maxAttempts)
	c.text(j.key)
	c.textUnlessEmpty(j.name)
	c.bytes(j.Args)
	c.bytes(j.opts)
}

// batchColumns are in the order in which addBatch writes them.
const batchColumns = "workflow_id, started_at, node, parent, lo, hi, need, slack, join_k, flags, total," +
	" tolerance_count, tolerance_percent, state, priority, name, details"

// addBatch adds a row for the table batches.
func (c *CopyBuffer) addBatch(id uid.Workflow, now int64, b *BatchRow) {
	state, started := b.stateAndStart(now)
	c.beginRow(17)
	c.uuid(id)
	c.time(started)
	c.int4(b.Node)
	c.int4(b.Parent)
	c.int4(b.Lo)
	c.int4(b.Hi)
	c.int4(b.need)
	c.int4(b.slack)
	c.int4Unless(b.Join, 0)
	c.int4(b.Flags)
	c.int4(b.Total)
	c.int4(b.Tolerance.Count)
	c.float8(b.Tolerance.Percent)
	c.int2(state)
	c.int2(b.Priority)
	c.textUnlessEmpty(b.Name)
	c.bytes(b.Details)
}

// AddEdge adds a row for the table edges.
func (c *CopyBuffer) AddEdge(id uid.Workflow, e dag.Edge) {
	c.beginRow(4)
	c.uuid(id)
	c.int4(int32(e.Parent))
	c.int4(int32(e.Child))
	c.int2(int16(e.On))
}

// AddPayload adds a row for the table payloads, with the arguments of a job that are too large for its own row.
func (c *CopyBuffer) AddPayload(id uid.Workflow, j *JobRow) {
	c.beginRow(4)
	c.uuid(id)
	c.int4(j.node)
	c.int2(tables.SlotArgs)
	c.bytes(j.Payload)
}
