package store

import (
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// nextRuns are the runs that follow flows which were submitted alone: because of Again, or for
// messages that asked for a start and were left unread.
type nextRuns struct {
	runs db.StartNextRunsParams
	big  []db.PutArgsParams
	tags create.Tags
}

// add plans the run that follows g, and returns its id. first is the message that starts it; 0: Again does.
func (n *nextRuns) add(now time.Time, g *graph, args []byte, first int64) (uid.Workflow, error) {
	random, err := uuid.NewV7()
	if err != nil {
		return uid.Workflow{}, fmt.Errorf("make an id: %w", err)
	}
	// By the database's clock, whose day has its partitions.
	next, at := uid.Workflow(random), uid.First(now)
	copy(next[:6], at[:6])
	row := g.rows[1]
	flags := tables.FlagFlow | row.flags&tables.FlagUnique
	if first == 0 { // it is the same flow to its user, so a cancel has to run its undo functions
		flags |= tables.FlagBegun
	}
	if len(args) > tables.PayloadThreshold {
		n.big = append(n.big, db.PutArgsParams{ID: next, Node: 1, Body: args})
		flags, args = flags|tables.ArgsFlags(len(args)), nil
	}
	o, delay := jobOptions(row.opts), int64(0)
	if first != 0 {
		delay = micros(o.GetDelay())
	}
	opts, err := g.nextRunOptions(next, first == 0)
	if err != nil {
		return uid.Workflow{}, fmt.Errorf("encode the options of the next run: %w", err)
	}
	n.tags.Add(next, 1, row.opts)
	p := &n.runs
	p.Opts = append(p.Opts, opts)
	p.Ids, p.Nexts, p.Agains, p.Flags = append(p.Ids, g.id), append(p.Nexts, next), append(p.Agains, first == 0), append(p.Flags, flags)
	p.Args, p.Firsts, p.Delays, p.Deadlines = append(p.Args, args), append(p.Firsts, first), append(p.Delays, delay), append(p.Deadlines, micros(o.GetDeadline()))
	return next, nil
}

// queue comes before the old runs end: their rows are copied, and their keys must not become free.
func (n *nextRuns) queue(w *work, eff *effects) {
	p := &n.runs
	if len(p.Ids) == 0 {
		return
	}
	for _, b := range n.big {
		w.queue(db.PutArgsSQL, b.ID, b.Node, b.Body)
	}
	w.each(func(r tables.Raw) { eff.ready(r.Ready()) }, db.StartNextRunsSQL, p.Ids, p.Nexts, p.Agains, p.Flags, p.Args, p.Firsts, p.Delays, p.Deadlines, p.Opts)
	pipe := &create.Pipe{}
	_ = n.tags.Insert(context.Background(), db.New(pipe)) // a pipe does not fail
	w.batch.QueuedQueries = append(w.batch.QueuedQueries, pipe.QueuedQueries...)
	w.queue(db.MoveScheduledRunsSQL, p.Nexts, p.Ids)
	w.queue(db.LockKeysSQL, p.Ids)
	w.queue(db.MoveKeysSQL, p.Ids, p.Nexts)
}

// againInPlace lets a flow inside a larger graph forget its calls, and begin with other arguments.
func (t *turn) againInPlace(args []byte) {
	id := t.g.id
	t.p.more = append(t.p.more, func(w *work) { w.queue(db.SetArgsSQL, id, int32(t.id), args) })
	t.wr.flows.forgetCalls(id, t.id, 0, true)
	t.park(true)
}

// LastRun returns the last of the runs that Again has started from a run, or else that run.
func (s *Store) LastRun(ctx context.Context, id uid.Workflow) (uid.Workflow, error) {
	last, err := s.db.LastRun(ctx, id)
	if err != nil {
		return id, fmt.Errorf("runs that continue %s: %w", id, err)
	}
	return last, nil
}
