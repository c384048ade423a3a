package pg

import (
	"bytes"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/internal/uid"
)

// TestArrays compares the columns' bytes with those that pgx makes.
func TestArrays(t *testing.T) {
	theirs, ours := pgtype.NewMap(), pgtype.NewMap()
	useArrays(ours)
	for _, c := range []struct {
		oid   uint32
		value any
	}{
		{pgtype.UUIDArrayOID, []uid.Workflow{{}, {1, 2, 15: 255}}},
		{pgtype.UUIDArrayOID, []uid.Workflow{}},
		{pgtype.UUIDArrayOID, []uid.Workflow(nil)},
		{pgtype.Int2ArrayOID, []int16{0, -1, math.MaxInt16, math.MinInt16}},
		{pgtype.Int4ArrayOID, []int32{0, -1, math.MaxInt32, math.MinInt32}},
		{pgtype.Int4ArrayOID, []int32{}},
		{pgtype.Int4ArrayOID, []*int32{nil, new(int32)}}, // pgx's way
		{pgtype.Int8ArrayOID, []int64{0, -1, math.MaxInt64, math.MinInt64}},
		{pgtype.TextArrayOID, []string{"", "a", strings.Repeat("ü", 1000), "NULL"}},
		{pgtype.TextArrayOID, []string(nil)},
		{pgtype.ByteaArrayOID, [][]byte{nil, {}, {0}, bytes.Repeat([]byte{255}, 300)}},
		{pgtype.ByteaArrayOID, [][]byte{{}}},
		{pgtype.TimestamptzArrayOID, []pgtype.Timestamptz{
			{}, {Time: time.UnixMicro(1), Valid: true}, {Time: time.Unix(1_800_000_000, 123_456_789), Valid: true},
			{InfinityModifier: pgtype.Infinity, Valid: true}, {InfinityModifier: pgtype.NegativeInfinity, Valid: true},
		}},
		{pgtype.BoolArrayOID, []bool{true, false}}, // pgx's way
	} {
		for _, format := range []int16{pgtype.BinaryFormatCode, pgtype.TextFormatCode} {
			before := []byte("before")
			want, err := theirs.Encode(c.oid, format, c.value, before)
			if err != nil {
				if format == pgtype.TextFormatCode {
					continue
				}
				t.Fatal(err)
			}
			got, err := ours.Encode(c.oid, format, c.value, before)
			if err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(got, want) || (got == nil) != (want == nil) {
				t.Errorf("%T %.20v, format %d:\n got %x\nwant %x", c.value, c.value, format, got, want)
			}
		}
	}
}

func BenchmarkArrays(b *testing.B) {
	ids := make([]uid.Workflow, 1000)
	m := pgtype.NewMap()
	useArrays(m)
	buf := make([]byte, 0, 1<<16)
	b.ReportAllocs()
	for range b.N {
		if _, err := m.Encode(pgtype.UUIDArrayOID, pgtype.BinaryFormatCode, ids, buf); err != nil {
			b.Fatal(err)
		}
	}
}
