package create

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/uid"
)

// MinRowsForCopy is the number of rows from which COPY beats a statement with
// arrays.
const MinRowsForCopy = 64

// typicalCopyRowBytes is about what a lone job with a few bytes of arguments takes.
const typicalCopyRowBytes = 160

// CopyBuffer builds the rows of a COPY in PostgreSQL's binary format. Encoding
// them by hand costs a tenth of going through values of any.
type CopyBuffer struct {
	Buf  []byte
	Rows int64
}

var copySignature = []byte("PGCOPY\n\xff\r\n\x00\x00\x00\x00\x00\x00\x00\x00\x00")

func (c *CopyBuffer) Reset() {
	c.Buf = append(c.Buf[:0], copySignature...)
	c.Rows = 0
}

// beginRow begins a row of n columns.
func (c *CopyBuffer) beginRow(n int) {
	c.Buf = binary.BigEndian.AppendUint16(c.Buf, uint16(n))
	c.Rows++
}

func (c *CopyBuffer) null() { c.Buf = append(c.Buf, 0xff, 0xff, 0xff, 0xff) }

func (c *CopyBuffer) uuid(id uid.Workflow) {
	c.Buf = append(c.Buf, 0, 0, 0, 16)
	c.Buf = append(c.Buf, id[:]...)
}

func (c *CopyBuffer) int4(v int32) {
	c.Buf = append(c.Buf, 0, 0, 0, 4)
	c.Buf = binary.BigEndian.AppendUint32(c.Buf, uint32(v))
}

// int4Unless writes NULL for the value that stands for nothing.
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

// Send copies the rows into table.
func (c *CopyBuffer) Send(ctx context.Context, tx pgx.Tx, table string, columns string) error {
	c.Buf = append(c.Buf, 0xff, 0xff)
	tag, err := tx.Conn().PgConn().CopyFrom(ctx, bytes.NewReader(c.Buf), "COPY "+table+" ("+columns+") FROM STDIN BINARY")
	if err != nil {
		return fmt.Errorf("copy into %s: %w", table, err)
	}
	if tag.RowsAffected() != c.Rows {
		return fmt.Errorf("copy into %s: %d of %d rows", table, tag.RowsAffected(), c.Rows)
	}
	return nil
}

const (
	JobColumns = "workflow_id, run_at, expires_at, deadline_at, node, route, batch, flags, need, slack, join_k," +
		" state, priority, max_attempts, key, name, args, opts"
	EdgeColumns    = "workflow_id, parent, child, on_set"
	PayloadColumns = "workflow_id, node, slot, body"
)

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

func (c *CopyBuffer) AddEdge(id uid.Workflow, e dag.Edge) {
	c.beginRow(4)
	c.uuid(id)
	c.int4(int32(e.Parent))
	c.int4(int32(e.Child))
	c.int2(int16(e.On))
}

func (c *CopyBuffer) AddPayload(id uid.Workflow, j *JobRow) {
	c.beginRow(4)
	c.uuid(id)
	c.int4(j.node)
	c.int2(tables.SlotArgs)
	c.bytes(j.Payload)
}
