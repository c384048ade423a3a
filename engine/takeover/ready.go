package takeover

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// beforeAllStreams sorts before all streams whose jobs workers can get. It sorts after the streams of waits, whose
// routes are negative.
var beforeAllStreams = dispatch.LanePriority{Lane: dispatch.Lane{Route: -1}, Priority: math.MaxInt16}

const (
	// rowsPerWalkQuery is how many rows one query of Walk reads, unless a single stream needs more.
	rowsPerWalkQuery = 5_000
	// Once a stream has returned preallocateAfterRows rows, Load expects it to fill its limit, and allocates for that.
	preallocateAfterRows = 64
)

// Load reads the next rows of several streams in one round trip. In each result, Now is the database's time just
// before the snapshot of the read.
func (r *Reader) Load(ctx context.Context, loads []dispatch.Load) ([]dispatch.Loaded, error) {
	if len(loads) == 0 {
		return nil, nil
	}
	loaded := make([]dispatch.Loaded, len(loads))
	var now int64
	batch := &pgx.Batch{}
	r.clock.Ask(batch, func(t time.Time) { now = t.UnixMicro() })
	queueLoads(batch, loads, func(row db.ReadyView) {
		i := row.Ord()
		l := &loaded[i]
		if len(l.Rows) == preallocateAfterRows {
			l.Rows = slices.Grow(l.Rows, max(loads[i].Limit-preallocateAfterRows, 0))
		}
		l.Rows = append(l.Rows, ReadyRow(row))
	})
	if err := r.pool.SendBatch(ctx, batch).Close(); err != nil {
		return nil, fmt.Errorf("load windows: %w", err)
	}
	for i := range loaded {
		loaded[i].Lane = loads[i].Lane
		rows := sortAndLimit(loaded[i].Rows, loads[i].Limit)
		endsAtHorizon := loads[i].Until != 0 && len(rows) > 0 && rows[len(rows)-1].RunAt > loads[i].Until
		loaded[i].Rows = rows
		loaded[i].End = len(rows) < loads[i].Limit && !endsAtHorizon
		loaded[i].Now = now
	}
	return loaded, nil
}

// queueLoads adds the statements for some loads to a batch. The Ord of each row is the index of its load.
func queueLoads(batch *pgx.Batch, loads []dispatch.Load, addRow func(db.ReadyView)) {
	var next db.LoadReadyParams
	var sweeps db.SweepReadyParams
	for i, l := range loads {
		limit := int32(min(l.Limit, math.MaxInt32))
		if l.Until != 0 {
			sweeps.Ords = append(sweeps.Ords, int32(i))
			sweeps.Routes = append(sweeps.Routes, l.Lane.Route)
			sweeps.Keys = append(sweeps.Keys, l.Lane.Key)
			sweeps.Priorities = append(sweeps.Priorities, l.Lane.Priority)
			sweeps.Untils = append(sweeps.Untils, cursorTime(l.Until))
			sweeps.Lims = append(sweeps.Lims, limit)
			continue
		}
		next.Ords = append(next.Ords, int32(i))
		next.Routes = append(next.Routes, l.Lane.Route)
		next.Keys = append(next.Keys, l.Lane.Key)
		next.Priorities = append(next.Priorities, l.Lane.Priority)
		next.RunAts = append(next.RunAts, cursorTime(l.After.RunAt))
		next.Ids = append(next.Ids, l.After.Job.Workflow)
		next.Nodes = append(next.Nodes, l.After.Job.Node)
		next.Lims = append(next.Lims, limit)
	}
	if len(next.Ords) > 0 {
		db.LoadReadyQuery.Queue(batch, next.Ords, next.Routes, next.Keys, next.Priorities, next.RunAts, next.Ids, next.Nodes, next.Lims).ForEach(addRow)
	}
	if len(sweeps.Ords) > 0 {
		db.SweepReadyQuery.Queue(batch, sweeps.Ords, sweeps.Routes, sweeps.Keys, sweeps.Priorities, sweeps.Untils, sweeps.Lims).ForEach(addRow)
	}
}

// sortAndLimit sorts the rows of a stream, because the index has them only nearly in order. It drops the rows beyond
// limit.
func sortAndLimit(rows []dispatch.Row, limit int) []dispatch.Row {
	slices.SortFunc(rows, func(a, b dispatch.Row) int {
		return dispatch.Cursor{RunAt: a.RunAt, Job: a.Job}.Compare(dispatch.Cursor{RunAt: b.RunAt, Job: b.Job})
	})
	return rows[:min(len(rows), limit)]
}

// cursorTime converts the time of a cursor into a parameter. In a row 0 stands for NULL, but here it is a time like
// any other.
func cursorTime(micros int64) pgtype.Timestamptz {
	return pgtype.Timestamptz{Time: time.UnixMicro(micros).UTC(), Valid: true}
}

// Walk reads the first perLane ready jobs of each stream, in the order of the index, until it has about limit rows. It
// begins with the stream that follows after or, if first is set, with the very first. more is true if further streams
// may follow.
func (r *Reader) Walk(ctx context.Context, after dispatch.LanePriority, first bool, perLane, limit int) (loaded []dispatch.Loaded, more bool, err error) {
	w := walk{perLane: perLane, limit: limit}
	if first {
		after = beforeAllStreams
	}
	rowsPerQuery := max(min(rowsPerWalkQuery, limit), perLane+1)
	nextStreamsQuery := func() (db.Query[db.ReadyView], []any) {
		return db.WalkStreamsQuery, []any{after.Route, after.Key, after.Priority, int32(rowsPerQuery)}
	}
	query, args := nextStreamsQuery()
	for {
		var now int64
		rowsRead := 0
		batch := &pgx.Batch{}
		r.clock.Ask(batch, func(t time.Time) { now = t.UnixMicro() })
		query.Queue(batch, args...).ForEach(func(row db.ReadyView) {
			rowsRead++
			w.addRow(row, now)
		})
		if err := r.pool.SendBatch(ctx, batch).Close(); err != nil {
			return nil, false, fmt.Errorf("walk the ready jobs: %w", err)
		}
		switch {
		case w.reachedLimit:
			return w.loaded, true, nil
		case rowsRead < rowsPerQuery:
			w.finishStream()
			return w.loaded, false, nil
		}
		last := &w.loaded[len(w.loaded)-1]
		if len(last.Rows) < perLane { // the query stopped within a stream, so the next one continues there
			row := &last.Rows[len(last.Rows)-1]
			query = db.WalkRowsQuery
			args = []any{row.Lane.Route, row.Lane.Key, row.Priority, cursorTime(row.RunAt), row.Job.Workflow, row.Job.Node, int32(rowsPerQuery)}
			continue
		}
		if w.totalRows >= limit {
			return w.loaded, true, nil
		}
		after = last.Lane
		query, args = nextStreamsQuery()
	}
}

// walk collects the rows of a Walk, which come stream by stream.
type walk struct {
	perLane, limit int
	loaded         []dispatch.Loaded
	totalRows      int
	// reachedLimit is true once the limit is reached and the last stream is complete. Further rows are ignored.
	reachedLimit bool
}

func (w *walk) addRow(r db.ReadyView, now int64) {
	if w.reachedLimit {
		return
	}
	lane := dispatch.LanePriority{Lane: dispatch.Lane{Route: r.Route(), Key: r.Key()}, Priority: r.Priority()}
	if n := len(w.loaded); n == 0 || w.loaded[n-1].Lane != lane {
		w.finishStream()
		if w.totalRows >= w.limit {
			w.reachedLimit = true
			return
		}
		w.loaded = append(w.loaded, dispatch.Loaded{Lane: lane, Now: now})
	}
	last := &w.loaded[len(w.loaded)-1]
	if len(last.Rows) < w.perLane {
		last.Rows = append(last.Rows, ReadyRow(r))
		w.totalRows++
	} else {
		last.End = false // the stream has more rows than were asked for
	}
}

// finishStream notes that the last stream has no further rows, if it has returned fewer than perLane.
func (w *walk) finishStream() {
	if n := len(w.loaded); n > 0 && len(w.loaded[n-1].Rows) < w.perLane {
		w.loaded[n-1].End = true
	}
}

// Lanes returns up to limit streams that have ready jobs, in order, without reading those jobs. It begins with the
// stream that follows after or, if first is set, with the very first.
func (r *Reader) Lanes(ctx context.Context, after dispatch.LanePriority, first bool, limit int) ([]dispatch.LanePriority, error) {
	if first {
		after = beforeAllStreams
	}
	rows, err := r.queries.FindStreams(ctx, db.FindStreamsParams{
		Route:    after.Route,
		Key:      after.Key,
		Priority: after.Priority,
		Lim:      int32(min(limit, math.MaxInt32)),
	})
	if err != nil {
		return nil, fmt.Errorf("find streams: %w", err)
	}
	lanes := make([]dispatch.LanePriority, len(rows))
	for i, row := range rows {
		lanes[i] = dispatch.LanePriority{Lane: dispatch.Lane{Route: row.Route, Key: row.Key}, Priority: row.Priority}
	}
	return lanes, nil
}

// Paused reads which queues and workflows are paused.
func (r *Reader) Paused(ctx context.Context) (queues []string, workflows []uid.Workflow, err error) {
	queues, err = r.queries.PausedQueues(ctx)
	if err == nil {
		workflows, err = r.queries.PausedWorkflows(ctx)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read what is paused: %w", err)
	}
	return queues, workflows, nil
}

// Payloads reads the arguments of jobs from the table payloads, in the order of jobs. An element is nil if its job has
// no arguments there.
func (r *Reader) Payloads(ctx context.Context, jobs []uid.Job) ([][]byte, error) {
	params := db.ArgsOfParams{}
	for i, j := range jobs {
		params.Ords = append(params.Ords, int32(i))
		params.Ids = append(params.Ids, j.Workflow)
		params.Nodes = append(params.Nodes, j.Node)
	}
	rows, err := r.queries.ArgsOf(ctx, params)
	if err != nil {
		return nil, fmt.Errorf("read payloads: %w", err)
	}
	bodies := make([][]byte, len(jobs))
	for _, row := range rows {
		bodies[row.Ord] = row.Body
	}
	return bodies, nil
}

// ArgsInPayloads reports whether the flags of a job say that its arguments are in the table payloads.
func (r *Reader) ArgsInPayloads(flags int32) bool { return flags&tables.FlagArgsInPayloads != 0 }
