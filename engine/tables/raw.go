package tables

import (
	"bytes"
	"encoding/binary"
	"math"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// Raw is a row in PostgreSQL's binary format. NULL reads as zero. The hot
// reads take rows apart by hand: scanning a wide row into values of any costs
// more than the database spends on it. engine/store/columns_test.go lists the
// columns that each of these reads expects.
type Raw [][]byte

func (r Raw) Int2(i int) int16 {
	if r[i] == nil {
		return 0
	}
	return int16(binary.BigEndian.Uint16(r[i]))
}

func (r Raw) Int4(i int) int32 {
	if r[i] == nil {
		return 0
	}
	return int32(binary.BigEndian.Uint32(r[i]))
}

func (r Raw) Int8(i int) int64 {
	if r[i] == nil {
		return 0
	}
	return int64(binary.BigEndian.Uint64(r[i]))
}

func (r Raw) Bool(i int) bool { return r[i] != nil && r[i][0] != 0 }

// Int4Or gives otherwise for NULL.
func (r Raw) Int4Or(i int, otherwise int32) int32 {
	if r[i] == nil {
		return otherwise
	}
	return int32(binary.BigEndian.Uint32(r[i]))
}

func (r Raw) Float8(i int) float64 {
	if r[i] == nil {
		return 0
	}
	return math.Float64frombits(binary.BigEndian.Uint64(r[i]))
}

func (r Raw) ID(i int) (id uid.Workflow) {
	copy(id[:], r[i])
	return id
}

// Micros gives microseconds since the Unix epoch.
func (r Raw) Micros(i int) int64 {
	if r[i] == nil {
		return 0
	}
	return int64(binary.BigEndian.Uint64(r[i])) + PostgresEpoch
}

func (r Raw) Text(i int) string { return string(r[i]) }

// Bytes gives a copy; nil for NULL.
func (r Raw) Bytes(i int) []byte { return bytes.Clone(r[i]) }

// EachRow calls f with every row. A row is good during its call only.
func EachRow(rows pgx.Rows, f func(Raw)) error {
	for rows.Next() {
		f(Raw(rows.RawValues()))
	}
	rows.Close()
	return rows.Err()
}

// Ready reads a job as the dispatcher wants it. All queries that give such
// rows have these columns, behind one that says which question they answer.
func (r Raw) Ready() dispatch.Row {
	return dispatch.Row{
		Job:  uid.Job{Workflow: r.ID(1), Node: r.Int4(2)},
		Lane: dispatch.Lane{Route: r.Int4(3), Key: r.Text(4)}, Priority: r.Int2(5),
		RunAt: r.Micros(6), ExpiresAt: r.Micros(7), DeadlineAt: r.Micros(8),
		Turn: r.Int4(9), Attempt: r.Int2(10), Losses: r.Int2(11), MaxAttempts: r.Int2(12),
		Batch: r.Int4Or(13, -1), Flags: r.Int4(14), Name: r.Text(15), Args: r.Bytes(16), Opts: r.Bytes(17),
		ArgsElsewhere: ArgsElsewhere(r.Int4(14)),
	}
}
