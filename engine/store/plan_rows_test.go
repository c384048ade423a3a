package store

import (
	"testing"

	"github.com/jackc/pgx/v5"
)

func TestADryRunRejectsATruncatedResult(t *testing.T) {
	conn := planConn{DBTX: openStore(t).Pool(), maxRows: 3}
	for size, want := range map[int]bool{3: false, 4: true, 100: true} {
		rows, err := conn.Query(t.Context(), "SELECT generate_series(1, $1::int4)", size)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := pgx.CollectRows(rows, pgx.RowTo[int32]); tooLargeToPlan(err) != want {
			t.Errorf("a query with %d rows returns %v", size, err)
		}
	}
}
