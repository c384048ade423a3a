package store

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// nextRun is the run that follows a flow which was submitted alone.
type nextRun struct {
	args     []byte
	settings flowSettings
	// message is the number of the unread message that starts it. If it is 0, Again does.
	message int64
	// afterSuccess says that the run before it has succeeded, so it leaves only the messages that ask for a start.
	afterSuccess bool
}

// nextRuns are the next runs that one transaction creates.
type nextRuns struct {
	runs      db.StartNextRunsParams
	mailboxes handOvers
	spent     db.SpendStartsParams
	big       []db.PutArgsParams
	tags      create.Tags
}

// add plans the run that follows g, and returns its id.
func (n *nextRuns) add(now time.Time, g *graph, run *nextRun) (uid.Workflow, error) {
	random, err := uuid.NewV7()
	if err != nil {
		return uid.Workflow{}, fmt.Errorf("make an id: %w", err)
	}
	// By the database's clock, whose day has its partitions.
	next, at := uid.Workflow(random), uid.First(now)
	copy(next[:6], at[:6])
	again, settings := run.message == 0, &run.settings
	opts, err := g.nextRunOptions(next, settings.opts, again)
	if err != nil {
		return uid.Workflow{}, fmt.Errorf("encode the options of the next run: %w", err)
	}
	args, flags := run.args, tables.FlagFlow|g.rows[1].flags&tables.FlagUnique
	if len(args) > tables.PayloadThreshold {
		n.big = append(n.big, db.PutArgsParams{ID: next, Node: 1, Body: args})
		flags, args = flags|tables.ArgsFlags(len(args)), nil
	}
	var runAt, deadlineAt, expiresAt int64
	if again {
		flags |= tables.FlagBegun // it is the same flow to its user, so a cancel has to run its undo functions
		n.mailboxes.add(g.id, next, handOver{everything: true})
	} else {
		runAt, deadlineAt, expiresAt = settings.clocks(now)
		n.mailboxes.add(g.id, next, handOver{starts: true, followers: !run.afterSuccess})
		n.spent.Ids, n.spent.Numbers = append(n.spent.Ids, next), append(n.spent.Numbers, run.message)
	}
	if runAt != 0 {
		flags |= tables.FlagTimed
	}
	n.tags.Add(next, 1, opts)
	p := &n.runs
	p.Ids, p.Nexts, p.Agains, p.Flags = append(p.Ids, g.id), append(p.Nexts, next), append(p.Agains, again), append(p.Flags, flags)
	p.Args, p.Opts, p.Keys = append(p.Args, args), append(p.Opts, opts), append(p.Keys, settings.key)
	p.Routes, p.Priorities, p.Attempts = append(p.Routes, settings.route), append(p.Priorities, settings.priority), append(p.Attempts, settings.maxAttempts)
	p.RunAts = append(p.RunAts, create.Micros(runAt))
	p.ExpiresAts, p.DeadlineAts = append(p.ExpiresAts, create.Micros(expiresAt)), append(p.DeadlineAts, create.Micros(deadlineAt))
	return next, nil
}

// queue comes before the old runs end: their rows are read, and their keys must not become free.
func (n *nextRuns) queue(tx *pipelinedTx, effects *effectsBuilder) {
	p := &n.runs
	if len(p.Ids) == 0 {
		return
	}
	for _, b := range n.big {
		tx.queue(db.PutArgsSQL, b.ID, b.Node, b.Body)
	}
	queueQuery(tx, db.StartNextRunsQuery,
		p.Ids, p.Nexts, p.Agains, p.Flags, p.Args, p.Routes, p.Priorities, p.Attempts, p.Keys, p.Opts, p.RunAts, p.ExpiresAts, p.DeadlineAts).forEach(func(r db.ReadyView) { effects.addReady(takeover.ReadyRow(r)) })
	tx.queue(db.HandOverMailboxesSQL, n.mailboxes.args()...)
	if len(n.spent.Ids) > 0 {
		tx.queue(db.SpendStartsSQL, n.spent.Ids, n.spent.Numbers)
	}
	queueTags(tx, &n.tags)
	tx.queue(db.MoveScheduledRunsSQL, p.Nexts, p.Ids)
	tx.queue(db.LockKeysSQL, p.Ids)
	tx.queue(db.MoveKeysSQL, p.Ids, p.Nexts)
}

func queueTags(tx *pipelinedTx, tags *create.Tags) {
	pipe := &create.Pipe{}
	_ = tags.Insert(context.Background(), db.New(pipe)) // a pipe does not fail
	tx.batch.QueuedQueries = append(tx.batch.QueuedQueries, pipe.QueuedQueries...)
}

// handOver says which unread messages a run leaves to the next one: everything, or those that ask for a start, or
// those that follow the unique key.
type handOver struct{ everything, starts, followers bool }

// handOvers are the arguments of HandOverMailboxes.
type handOvers db.HandOverMailboxesParams

func (h *handOvers) add(from, to uid.Workflow, what handOver) {
	h.Ids, h.Nexts = append(h.Ids, from), append(h.Nexts, to)
	h.Everything, h.Starts, h.Followers = append(h.Everything, what.everything), append(h.Starts, what.starts), append(h.Followers, what.followers)
}

func (h *handOvers) args() []any { return []any{h.Ids, h.Nexts, h.Everything, h.Starts, h.Followers} }

// againAsNewRun plans the run that continues a flow which was submitted alone, and returns its id.
func (t *roundPlanner) againAsNewRun() (uid.Workflow, error) {
	settings, err := t.settingsAfterAgain()
	if err != nil {
		return uid.Workflow{}, err
	}
	return t.p.next.add(t.f.now, t.g, &nextRun{args: t.item.Round.ContinueArgs, settings: settings})
}

// startForMessage plans the run that an unread message starts.
func (t *roundPlanner) startForMessage(succeeded bool) error {
	run := t.round.started
	run.settings = *cmp.Or(t.round.senderSettings, new(t.settings()))
	run.afterSuccess = succeeded
	_, err := t.p.next.add(t.f.now, t.g, &run)
	return err
}

// againInPlace lets a flow inside a larger graph forget its calls, and begin with other arguments.
func (t *roundPlanner) againInPlace() error {
	id, node, in := t.g.id, int32(t.id), t.item.Round
	t.p.more = append(t.p.more, func(tx *pipelinedTx) { tx.queue(db.SetArgsSQL, id, node, in.ContinueArgs) })
	if in.ContinueOptions != nil {
		settings, err := t.settingsAfterAgain()
		if err != nil {
			return err
		}
		t.p.more = append(t.p.more, func(tx *pipelinedTx) {
			tx.queue(db.SetFlowJobSQL, settings.route, settings.priority, settings.maxAttempts, settings.key, settings.opts, id, node)
			var tags create.Tags
			tags.Add(id, node, settings.opts)
			queueTags(tx, &tags)
		})
	}
	t.wr.flows.forgetCalls(id, t.id, 0, true)
	t.park(true)
	return nil
}

// LastRun returns the last of the runs that Again has started from a run, or else that run.
func (s *Store) LastRun(ctx context.Context, id uid.Workflow) (uid.Workflow, error) {
	chain, err := flows.Resolve(ctx, s.queries, id)
	return chain.Live, err
}
