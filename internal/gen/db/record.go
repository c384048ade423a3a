package db

import (
	"encoding/binary"
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/internal/uid"
)

// This file is written by hand.

// Record is a row as Postgres's function record_send encodes it: the number of columns, and then the type, the length
// and the bytes of each. So a statement can compare its own rows with records that it gets as arguments.
type Record []byte

// nullLength stands for NULL in place of the length of a column.
const nullLength = 0xffffffff

func newRecord(columns int) Record { return binary.BigEndian.AppendUint32(nil, uint32(columns)) }

// withColumn appends a column, which is NULL if value is nil.
func (r Record) withColumn(typeOID uint32, value []byte) Record {
	r = binary.BigEndian.AppendUint32(r, typeOID)
	if value == nil {
		return binary.BigEndian.AppendUint32(r, nullLength)
	}
	return append(binary.BigEndian.AppendUint32(r, uint32(len(value))), value...)
}

// CurrentRecord returns a copy of the current row of a query.
func CurrentRecord(rows pgx.Rows) Record {
	values := rows.RawValues()
	record := newRecord(len(values))
	for i, field := range rows.FieldDescriptions() {
		record = record.withColumn(field.DataTypeOID, values[i])
	}
	return record
}

// NullIfZero is an int4 for RecordOf that is NULL if it is 0.
type NullIfZero int32

// RecordOf returns the row with these columns. A nil slice of bytes is NULL.
func RecordOf(columns ...any) Record {
	record := newRecord(len(columns))
	for _, column := range columns {
		switch value := column.(type) {
		case int16:
			record = record.withColumn(pgtype.Int2OID, binary.BigEndian.AppendUint16(nil, uint16(value)))
		case int32:
			record = record.withColumn(pgtype.Int4OID, binary.BigEndian.AppendUint32(nil, uint32(value)))
		case NullIfZero:
			var encoded []byte
			if value != 0 {
				encoded = binary.BigEndian.AppendUint32(nil, uint32(value))
			}
			record = record.withColumn(pgtype.Int4OID, encoded)
		case string:
			record = record.withColumn(pgtype.TextOID, append([]byte{}, value...))
		case []byte:
			record = record.withColumn(pgtype.ByteaOID, value)
		case uid.Workflow:
			record = record.withColumn(pgtype.UUIDOID, value[:])
		default:
			panic(fmt.Sprintf("a record cannot have a column of the type %T", column))
		}
	}
	return record
}

// columns yields the type and the bytes of each column.
func (r Record) columns(yield func(typeOID uint32, value []byte) bool) {
	for rest := r[4:]; len(rest) > 0; {
		typeOID := binary.BigEndian.Uint32(rest)
		length := binary.BigEndian.Uint32(rest[4:])
		rest = rest[8:]
		var value []byte
		if length != nullLength {
			value, rest = rest[:length], rest[length:]
		}
		if !yield(typeOID, value) {
			return
		}
	}
}

// Run returns the first column that is a UUID. In the rows of workflows and their nodes, that is the id of the run.
func (r Record) Run() (id uid.Workflow) {
	for typeOID, value := range r.columns {
		if typeOID == pgtype.UUIDOID {
			copy(id[:], value)
			break
		}
	}
	return id
}

// View returns a record as if the query had returned it.
func (Query[V]) View(record Record) V {
	row := make(rawRow, 0, binary.BigEndian.Uint32(record))
	for _, value := range record.columns {
		row = append(row, value)
	}
	return V{raw: row}
}
