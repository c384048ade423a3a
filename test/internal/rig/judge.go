package rig

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/test/internal/oracle"
)

// StillOpen counts what has not ended (I12).
func StillOpen(ctx context.Context, db *pgx.Conn) (rows int, err error) {
	err = db.QueryRow(ctx, `SELECT (SELECT count(*) FROM heddle.jobs) + (SELECT count(*) FROM heddle.workflows WHERE state <> 2)
		+ (SELECT count(*) FROM heddle.batches WHERE state <> 2) + (SELECT count(*) FROM heddle.cascades)`).Scan(&rows)
	return rows, err
}

// Judge asks the oracle, and fails the test for each promise that was broken.
func Judge(t testing.TB, c oracle.Case) *oracle.Verdict {
	t.Helper()
	v, err := oracle.Judge(context.Background(), c)
	if err != nil {
		t.Fatal(err)
	}
	for i, broken := range v.Violations {
		if i == 20 {
			t.Errorf("and %d more", len(v.Violations)-i)
			break
		}
		t.Error(broken)
	}
	t.Logf("judged: %v", v)
	return v
}
