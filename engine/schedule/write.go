package schedule

import (
	"context"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/recur"
	"github.com/heddle-io/heddle/internal/uid"
)

// decided is a schedule about which has been decided.
type decided struct {
	row  *locked
	in   *recur.Situation
	out  *recur.Decision
	runs []uid.Workflow // that go on
}

// write writes what was decided.
func write(ctx context.Context, q *db.Queries, now time.Time, all []decided) error {
	rows := newFires(now)
	var moved db.MoveSchedulesParams
	for _, d := range all {
		rows.add(d.row.id, d.out.Fires...)
		moved.Ids = append(moved.Ids, d.row.id)
		moved.DecidedTos = append(moved.DecidedTos, tables.TimeParam(d.out.DecidedTo))
		moved.DueAts = append(moved.DueAts, orNever(d.out.Due))
		moved.Runs = append(moved.Runs, array(d.runs))
	}
	if err := rows.write(ctx, q); err != nil {
		return err
	}
	return q.MoveSchedules(ctx, moved)
}

// fires are rows to write.
type fires db.AddFiresParams

func newFires(now time.Time) *fires { return &fires{Now: tables.TimeParam(now)} }

func (r *fires) add(schedule int64, all ...recur.Fire) {
	for _, f := range all {
		r.Schedules = append(r.Schedules, schedule)
		r.FireAts = append(r.FireAts, tables.TimeParam(f.At))
		r.Sinces = append(r.Sinces, orBefore(f.Since))
		r.Times = append(r.Times, f.Times)
		r.Fates = append(r.Fates, int16(f.Fate))
		r.Filleds = append(r.Filleds, int16(f.Asked))
		r.Runs = append(r.Runs, f.Run)
		r.Reasons = append(r.Reasons, f.Reason)
	}
}

func (r *fires) write(ctx context.Context, q *db.Queries) error {
	if len(r.Schedules) == 0 {
		return nil
	}
	wrote, err := q.AddFires(ctx, db.AddFiresParams(*r))
	if err == nil && len(wrote) != len(r.Schedules) {
		err = errDecided
	}
	return err
}

// orNever is a time, or infinity for none.
func orNever(t time.Time) pgtype.Timestamptz {
	if t.IsZero() {
		return pgtype.Timestamptz{InfinityModifier: pgtype.Infinity, Valid: true}
	}
	return tables.TimeParam(t)
}

func orBefore(t time.Time) pgtype.Timestamptz {
	if t.IsZero() {
		return pgtype.Timestamptz{InfinityModifier: pgtype.NegativeInfinity, Valid: true}
	}
	return tables.TimeParam(t)
}

// array is the text of a Postgres array.
func array(ids []uid.Workflow) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = id.String()
	}
	return "{" + strings.Join(texts, ",") + "}"
}
