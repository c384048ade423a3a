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

// beforeAll are the streams that workers can get, and behind those of waits.
var beforeAll = dispatch.LanePriority{Lane: dispatch.Lane{Route: -1}, Priority: math.MaxInt16}

// Sizes of what one statement reads.
const (
	walkChunk  = 5_000
	leaseChunk = 5_000
	// manyRows of a stream are a sign that all that were asked for are there.
	manyRows = 64
)

// Load reads the next rows of several streams in one round trip. Now of the
// answers is the database's clock before the read's snapshot.
func (s *Reader) Load(ctx context.Context, loads []dispatch.Load) ([]dispatch.Loaded, error) {
	if len(loads) == 0 {
		return nil, nil
	}
	p := db.LoadReadyParams{}
	for i, l := range loads {
		p.Ords = append(p.Ords, int32(i))
		p.Routes = append(p.Routes, l.Lane.Route)
		p.Keys = append(p.Keys, l.Lane.Key)
		p.Priorities = append(p.Priorities, l.Lane.Priority)
		p.RunAts = append(p.RunAts, cursorTime(l.After.RunAt))
		p.Ids = append(p.Ids, l.After.Job.Workflow)
		p.Nodes = append(p.Nodes, l.After.Job.Node)
		p.Lims = append(p.Lims, int32(min(l.Limit, math.MaxInt32)))
	}
	loaded := make([]dispatch.Loaded, len(loads))
	var now int64
	batch := &pgx.Batch{}
	s.clock.Ask(batch, func(t time.Time) { now = t.UnixMicro() })
	db.LoadReadyQuery.Queue(batch, p.Ords, p.Routes, p.Keys, p.Priorities, p.RunAts, p.Ids, p.Nodes, p.Lims).ForEach(func(r db.ReadyView) {
		i := r.Ord()
		l := &loaded[i]
		if len(l.Rows) == manyRows {
			l.Rows = slices.Grow(l.Rows, max(loads[i].Limit-manyRows, 0))
		}
		l.Rows = append(l.Rows, ReadyRow(r))
	})
	if err := s.flush.SendBatch(ctx, batch).Close(); err != nil {
		return nil, fmt.Errorf("load windows: %w", err)
	}
	for i := range loaded {
		loaded[i].Lane = loads[i].Lane
		loaded[i].Rows = inOrder(loaded[i].Rows, loads[i].Limit)
		loaded[i].End = len(loaded[i].Rows) < loads[i].Limit
		loaded[i].Now = now
	}
	return loaded, nil
}

// inOrder sorts the rows of a stream, which the index has nearly in order, and cuts what was
// read beyond the limit.
func inOrder(rows []dispatch.Row, limit int) []dispatch.Row {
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
func (s *Reader) Walk(ctx context.Context, after dispatch.LanePriority, first bool, perLane, limit int) (loaded []dispatch.Loaded, more bool, err error) {
	w := walk{perLane: perLane, limit: limit}
	if first {
		after = beforeAll
	}
	chunk := max(min(walkChunk, limit), perLane+1)
	streams := func() (db.Query[db.ReadyView], []any) {
		return db.WalkStreamsQuery, []any{after.Route, after.Key, after.Priority, int32(chunk)}
	}
	query, args := streams()
	for {
		var now int64
		read := 0
		batch := &pgx.Batch{}
		s.clock.Ask(batch, func(t time.Time) { now = t.UnixMicro() })
		query.Queue(batch, args...).ForEach(func(r db.ReadyView) {
			read++
			w.row(r, now)
		})
		if err := s.flush.SendBatch(ctx, batch).Close(); err != nil {
			return nil, false, fmt.Errorf("walk the ready jobs: %w", err)
		}
		switch {
		case w.done:
			return w.loaded, true, nil
		case read < chunk:
			w.end()
			return w.loaded, false, nil
		}
		last := &w.loaded[len(w.loaded)-1]
		if len(last.Rows) < perLane {
			r := &last.Rows[len(last.Rows)-1]
			query, args = db.WalkRowsQuery, []any{r.Lane.Route, r.Lane.Key, r.Priority, cursorTime(r.RunAt), r.Job.Workflow, r.Job.Node, int32(chunk)}
			continue
		}
		if w.total >= limit {
			return w.loaded, true, nil
		}
		after = last.Lane
		query, args = streams()
	}
}

// walk collects the rows of a Walk, which come stream by stream.
type walk struct {
	perLane, limit int
	loaded         []dispatch.Loaded
	total          int
	done           bool // the limit is reached; the last stream is complete
}

func (w *walk) row(r db.ReadyView, now int64) {
	if w.done {
		return
	}
	lane := dispatch.LanePriority{Lane: dispatch.Lane{Route: r.Route(), Key: r.Key()}, Priority: r.Priority()}
	if n := len(w.loaded); n == 0 || w.loaded[n-1].Lane != lane {
		w.end()
		if w.total >= w.limit {
			w.done = true
			return
		}
		w.loaded = append(w.loaded, dispatch.Loaded{Lane: lane, Now: now})
	}
	last := &w.loaded[len(w.loaded)-1]
	if len(last.Rows) < w.perLane {
		last.Rows = append(last.Rows, ReadyRow(r))
		w.total++
	} else {
		last.End = false
	}
}

// end closes the last stream: nothing lies behind the rows it has, unless it
// was cut.
func (w *walk) end() {
	if n := len(w.loaded); n > 0 && len(w.loaded[n-1].Rows) < w.perLane {
		w.loaded[n-1].End = true
	}
}

// Lanes finds streams that have rows by a loose scan from behind after, in
// order, at most limit.
func (s *Reader) Lanes(ctx context.Context, after dispatch.LanePriority, first bool, limit int) ([]dispatch.LanePriority, error) {
	if first {
		after = beforeAll
	}
	rows, err := s.fdb.FindStreams(ctx, db.FindStreamsParams{Route: after.Route, Key: after.Key, Priority: after.Priority, Lim: int32(min(limit, math.MaxInt32))})
	if err != nil {
		return nil, fmt.Errorf("find streams: %w", err)
	}
	lanes := make([]dispatch.LanePriority, len(rows))
	for i, r := range rows {
		lanes[i] = dispatch.LanePriority{Lane: dispatch.Lane{Route: r.Route, Key: r.Key}, Priority: r.Priority}
	}
	return lanes, nil
}

// Paused reads which queues and workflows are paused.
func (s *Reader) Paused(ctx context.Context) (queues []string, workflows []uid.Workflow, err error) {
	queues, err = s.fdb.PausedQueues(ctx)
	if err == nil {
		workflows, err = s.fdb.PausedWorkflows(ctx)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read what is paused: %w", err)
	}
	return queues, workflows, nil
}

// Payloads reads the arguments of jobs whose rows do not carry them, in the
// order given; nil where there are none.
func (s *Reader) Payloads(ctx context.Context, jobs []uid.Job) ([][]byte, error) {
	p := db.ArgsOfParams{}
	for i, j := range jobs {
		p.Ords = append(p.Ords, int32(i))
		p.Ids = append(p.Ids, j.Workflow)
		p.Nodes = append(p.Nodes, j.Node)
	}
	rows, err := s.fdb.ArgsOf(ctx, p)
	if err != nil {
		return nil, fmt.Errorf("read payloads: %w", err)
	}
	bodies := make([][]byte, len(jobs))
	for _, r := range rows {
		bodies[r.Ord] = r.Body
	}
	return bodies, nil
}

// ArgsInPayloads tells from a row's flags whether Payloads has its args.
func (s *Reader) ArgsInPayloads(flags int32) bool { return flags&tables.FlagArgsInPayloads != 0 }
