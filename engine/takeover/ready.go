package takeover

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// beforeAllStreams are the streams that workers can get, and behind those of waits.
var beforeAllStreams = dispatch.LanePriority{Lane: dispatch.Lane{Route: -1}, Priority: math.MaxInt16}

// Sizes of what one statement reads.
const (
	rowsPerWalkQuery = 5_000
	leasesPerQuery   = 5_000
	// preallocateAfterRows of a stream are a sign that all that were asked for are there.
	preallocateAfterRows = 64
)

// Load reads the next rows of several streams in one round trip. Now of the
// answers is the database's clock before the read's snapshot.
func (r *Reader) Load(ctx context.Context, loads []dispatch.Load) ([]dispatch.Loaded, error) {
	if len(loads) == 0 {
		return nil, nil
	}
	params := db.LoadReadyParams{}
	for i, l := range loads {
		params.Ords = append(params.Ords, int32(i))
		params.Routes = append(params.Routes, l.Lane.Route)
		params.Keys = append(params.Keys, l.Lane.Key)
		params.Priorities = append(params.Priorities, l.Lane.Priority)
		params.RunAts = append(params.RunAts, cursorTime(l.After.RunAt))
		params.Ids = append(params.Ids, l.After.Job.Workflow)
		params.Nodes = append(params.Nodes, l.After.Job.Node)
		params.Lims = append(params.Lims, int32(min(l.Limit, math.MaxInt32)))
	}
	loaded := make([]dispatch.Loaded, len(loads))
	var now int64
	batch := &pgx.Batch{}
	r.clock.Ask(batch, func(t time.Time) { now = t.UnixMicro() })
	db.LoadReadyQuery.Queue(batch, params.Ords, params.Routes, params.Keys, params.Priorities, params.RunAts, params.Ids, params.Nodes, params.Lims).ForEach(func(row db.ReadyView) {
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
		loaded[i].Rows = sortAndLimit(loaded[i].Rows, loads[i].Limit)
		loaded[i].End = len(loaded[i].Rows) < loads[i].Limit
		loaded[i].Now = now
	}
	return loaded, nil
}

// sortAndLimit sorts the rows of a stream, which the index has nearly in order, and cuts what was
// read beyond the limit.
func sortAndLimit(rows []dispatch.Row, limit int) []dispatch.Row {
	slices.SortFunc(rows, func(a, b dispatch.Row) int {
		return dispatch.Cursor{RunAt: a.RunAt, Job: a.Job}.Compare(dispatch.Cursor{RunAt: b.RunAt, Job: b.Job})
	})
	return rows[:min(len(rows), limit)]
}

// cursorTime is the bound of a cursor: unlike in a row, 0 is a time.
func cursorTime(micros int64) pgTime {
	return pgTime{Time: time.UnixMicro(micros).UTC(), Valid: true}
}

// Walk reads the ready index in order from behind after: the first perLane
// rows of each stream, until about limit rows are read. more says that streams
// may lie behind the last one.
func (r *Reader) Walk(ctx context.Context, after dispatch.LanePriority, first bool, perLane, limit int) (loaded []dispatch.Loaded, more bool, err error) {
	w := walk{perLane: perLane, limit: limit}
	if first {
		after = beforeAllStreams
	}
	chunk := max(min(rowsPerWalkQuery, limit), perLane+1)
	nextStreamsQuery := func() (db.Query[db.ReadyView], []any) {
		return db.WalkStreamsQuery, []any{after.Route, after.Key, after.Priority, int32(chunk)}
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
		case rowsRead < chunk:
			w.finishStream()
			return w.loaded, false, nil
		}
		last := &w.loaded[len(w.loaded)-1]
		if len(last.Rows) < perLane {
			row := &last.Rows[len(last.Rows)-1]
			query, args = db.WalkRowsQuery, []any{row.Lane.Route, row.Lane.Key, row.Priority, cursorTime(row.RunAt), row.Job.Workflow, row.Job.Node, int32(chunk)}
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
	reachedLimit   bool // the limit is reached; the last stream is complete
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
		last.End = false
	}
}

// finishStream closes the last stream: nothing lies behind the rows it has, unless it
// was cut.
func (w *walk) finishStream() {
	if n := len(w.loaded); n > 0 && len(w.loaded[n-1].Rows) < w.perLane {
		w.loaded[n-1].End = true
	}
}

// Lanes finds streams that have rows by a loose scan from behind after, in
// order, at most limit.
func (r *Reader) Lanes(ctx context.Context, after dispatch.LanePriority, first bool, limit int) ([]dispatch.LanePriority, error) {
	if first {
		after = beforeAllStreams
	}
	rows, err := r.queries.FindStreams(ctx, db.FindStreamsParams{Route: after.Route, Key: after.Key, Priority: after.Priority, Lim: int32(min(limit, math.MaxInt32))})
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

// Payloads reads the arguments of jobs whose rows do not carry them, in the
// order given; nil where there are none.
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

// ArgsInPayloads tells from a row's flags whether Payloads has its args.
func (r *Reader) ArgsInPayloads(flags int32) bool { return flags&tables.FlagArgsInPayloads != 0 }
