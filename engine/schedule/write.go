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

// decidedSchedule is a schedule about which has been decided.
type decidedSchedule struct {
	row       *lockedSchedule
	situation *recur.Situation
	decision  *recur.Decision
	openRuns  []uid.Workflow // that go on
}

// writeDecisions writes what was decided.
func writeDecisions(ctx context.Context, q *db.Queries, now time.Time, all []decidedSchedule) error {
	rows := newFireRows(now)
	var progress db.MoveSchedulesParams
	for _, d := range all {
		rows.add(d.row.id, d.decision.Fires...)
		progress.Ids = append(progress.Ids, d.row.id)
		progress.DecidedTos = append(progress.DecidedTos, tables.TimeParam(d.decision.DecidedTo))
		progress.DueAts = append(progress.DueAts, timeOrInfinity(d.decision.Due))
		progress.Runs = append(progress.Runs, arrayLiteral(d.openRuns))
	}
	if err := rows.write(ctx, q); err != nil {
		return err
	}
	return q.MoveSchedules(ctx, progress)
}

// fireRows are rows to write.
type fireRows db.AddFiresParams

func newFireRows(now time.Time) *fireRows { return &fireRows{Now: tables.TimeParam(now)} }

func (r *fireRows) add(schedule int64, all ...recur.Fire) {
	for _, f := range all {
		r.Schedules = append(r.Schedules, schedule)
		r.FireAts = append(r.FireAts, tables.TimeParam(f.At))
		r.Sinces = append(r.Sinces, timeOrMinusInfinity(f.Since))
		r.Times = append(r.Times, f.Times)
		r.Fates = append(r.Fates, int16(f.Fate))
		r.Filleds = append(r.Filleds, int16(f.Asked))
		r.Runs = append(r.Runs, f.Run)
		r.Reasons = append(r.Reasons, f.Reason)
	}
}

func (r *fireRows) write(ctx context.Context, q *db.Queries) error {
	if len(r.Schedules) == 0 {
		return nil
	}
	wrote, err := q.AddFires(ctx, db.AddFiresParams(*r))
	if err == nil && len(wrote) != len(r.Schedules) {
		err = errAlreadyDecided
	}
	return err
}

// timeOrInfinity is a time, or infinity for none.
func timeOrInfinity(t time.Time) pgtype.Timestamptz {
	if t.IsZero() {
		return pgtype.Timestamptz{InfinityModifier: pgtype.Infinity, Valid: true}
	}
	return tables.TimeParam(t)
}

func timeOrMinusInfinity(t time.Time) pgtype.Timestamptz {
	if t.IsZero() {
		return pgtype.Timestamptz{InfinityModifier: pgtype.NegativeInfinity, Valid: true}
	}
	return tables.TimeParam(t)
}

// arrayLiteral is the text of a Postgres array.
func arrayLiteral(ids []uid.Workflow) string {
	texts := make([]string, len(ids))
	for i, id := range ids {
		texts[i] = id.String()
	}
	return "{" + strings.Join(texts, ",") + "}"
}
