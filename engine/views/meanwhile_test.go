package views

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"
)

// meanwhile does something once, behind the statement of the page's of a number.
type meanwhile struct {
	after, seen int
	do          func()
}

// TraceQueryStart implements pgx.QueryTracer.
func (m *meanwhile) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	if !strings.HasPrefix(data.SQL, "-- name:") {
		return ctx
	}
	return context.WithValue(ctx, m, true)
}

// TraceQueryEnd implements pgx.QueryTracer.
func (m *meanwhile) TraceQueryEnd(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryEndData) {
	if ctx.Value(m) == nil {
		return
	}
	m.seen++
	if m.seen == m.after {
		m.do()
	}
}

// at arms it, and reports later whether there was such a statement.
func (m *meanwhile) at(n int, do func()) (happened func() bool) {
	m.after, m.seen, m.do = n, 0, do
	return func() bool { return m.seen >= n }
}

const moveBack = `WITH d AS (DELETE FROM finished_jobs WHERE workflow_id = $1 AND node = $2 RETURNING *)
INSERT INTO jobs (workflow_id, run_at, node, route, turn, batch, flags, state, priority, attempt, max_attempts, key, name, args, opts)
SELECT workflow_id, run_at, node, route, turn, batch, flags, 1, priority, attempt, max_attempts, key, name, args, opts FROM d`

// caught has a read that panics fail.
func caught(read func() error) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v", r)
		}
	}()
	return read()
}
