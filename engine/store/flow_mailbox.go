package store

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// queueMailboxReads queues the read of what some flows have not received. The flows must be locked by then.
func queueMailboxReads(tx *pipelinedTx, flows jobList) map[uid.Job]flow.Mailbox {
	boxes := make(map[uid.Job]flow.Mailbox, len(flows.ids))
	for i, id := range flows.ids {
		boxes[uid.Job{Workflow: id, Node: flows.nodes[i]}] = flow.Mailbox{}
	}
	queueQuery(tx, db.MailboxSizesQuery, flows.ids, flows.nodes).forEach(func(r db.MailboxSizesView) {
		job, signal := uid.Job{Workflow: r.ID(), Node: r.Node()}, r.Signal()
		boxes[job][signal] = flow.Unread{Messages: int(r.Messages()), Bytes: int(r.Bytes())}
	})
	return boxes
}

// MoveUnread drops or redirects unread messages, and returns how many. It returns model.ErrKeyBusy if one of the flows
// has begun anew meanwhile.
//
// A round may have read such a message already. If it receives it, its write counts as outdated, so it starts again.
func (s *Store) MoveUnread(ctx context.Context, reign model.Reign, move *model.UnreadMove) (moved int, effects model.Effects, err error) {
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return 0, effects, err
	}
	defer tx.close()
	var flows jobList
	flows.add(move.From.Workflow, dag.ID(move.From.Node))
	if move.To != nil && *move.To != move.From {
		flows.add(move.To.Workflow, dag.ID(move.To.Node))
	}
	graphs := s.newGraphSet()
	graphs.queueFlowLocks(tx, flows)
	boxes := queueMailboxReads(tx, flows)
	if err := tx.send(ctx); err != nil {
		return 0, effects, err
	}
	messages, err := pickUnread(ctx, db.New(tx.conn), move, flows)
	if err != nil {
		return 0, effects, err
	}
	if move.To != nil {
		if err := admitRedirected(graphs, boxes[*move.To], move, messages); err != nil {
			return 0, effects, err
		}
	}
	queueUnreadMove(ctx, tx, move, messages)
	writer := &decisionWriter{}
	writer.effects.Touched = append(writer.effects.Touched, flows.ids...)
	effects, err = graphs.decideAndCommit(ctx, tx, writer)
	return len(messages), effects, err
}

// pickUnread reads and locks the messages of a move. It refuses the move unless all that it names are unread.
func pickUnread(ctx context.Context, q *db.Queries, move *model.UnreadMove, flows jobList) ([]db.PickUnreadRow, error) {
	for _, id := range flows.ids {
		last, err := q.LastRun(ctx, id)
		if err != nil {
			return nil, err
		}
		if last != id {
			return nil, model.ErrKeyBusy
		}
	}
	from := move.From
	messages, err := q.PickUnread(ctx, db.PickUnreadParams{ID: from.Workflow, Node: from.Node, Signal: move.Signal, ToSignal: move.ToSignal, Numbers: move.Numbers})
	if err != nil {
		return nil, err
	}
	if len(move.Numbers) == 0 && len(messages) == 0 {
		return nil, fmt.Errorf("%w: flow %s has no unread message of the signal %q", model.ErrNotFound, from, move.Signal)
	}
	found := make(map[int64]bool, len(messages))
	for _, m := range messages {
		found[m.Number] = true
	}
	for _, number := range move.Numbers {
		if !found[number] {
			return nil, fmt.Errorf("%w: flow %s has no unread message with the number %d; it may have received it meanwhile", model.ErrNotFound, from, number)
		}
	}
	return messages, nil
}

// admitRedirected refuses a move unless its target can take all messages, and wakes the target if it is waiting for one.
func admitRedirected(graphs *graphSet, box flow.Mailbox, move *model.UnreadMove, messages []db.PickUnreadRow) error {
	to := *move.To
	g := graphs.get(to.Workflow)
	row := g.flows[dag.ID(to.Node)]
	if row == nil || !g.rows[dag.ID(to.Node)].before.Flow {
		return fmt.Errorf("%w: %s is not an open flow, so it would not receive the messages; name one that is", model.ErrRefused, to)
	}
	wakes := false
	for _, m := range messages {
		signal := move.SignalOf(m.Signal)
		if to == move.From && signal == m.Signal {
			return tables.Invalid("message %d has the signal %q in that flow already; name another flow or another signal", m.Number, signal)
		}
		if to == move.From && m.PostedTwice {
			return fmt.Errorf("%w: the sender of message %d has posted it as %q too, so the flow would receive it twice; drop it instead", model.ErrRefused, m.Number, signal)
		}
		if why := box.Refusal(signal, int(m.Size), row.listensFor(signal)); why != "" {
			return fmt.Errorf("%w: flow %s has no room for all of them: it then %s; redirect fewer at a time", model.ErrRefused, to, why)
		}
		box.Add(signal, int(m.Size))
		wakes = wakes || row.listensFor(signal)
	}
	if wakes {
		g.events = append(g.events, dag.Event{Kind: dag.Wake, Node: dag.ID(to.Node)})
	}
	return nil
}

// queueUnreadMove queues the change of the messages, and its record.
func queueUnreadMove(ctx context.Context, tx *pipelinedTx, move *model.UnreadMove, messages []db.PickUnreadRow) {
	numbers := make([]int64, len(messages))
	for i, m := range messages {
		numbers[i] = m.Number
	}
	author := access.From(ctx).Name
	action, what := "drop messages", "dropped"
	var toRun *uid.Workflow
	var toNode int32
	if move.To != nil {
		toRun, toNode = &move.To.Workflow, move.To.Node
		action, what = "redirect messages", "redirected"
		if *move.To != move.From {
			what += " to flow " + move.To.String()
		}
		if move.ToSignal != "" {
			what += fmt.Sprintf(" as %q", move.ToSignal)
		}
	}
	if note := access.Note(ctx); note != "" {
		what += ": " + note
	}
	from := move.From
	tx.queue(db.RejectUnreadSQL, toRun, toNode, move.ToSignal, from.Workflow, from.Node, numbers, []byte("the message was "+what))
	which := fmt.Sprint(len(messages))
	if move.Signal != "" {
		which += fmt.Sprintf(" of the signal %q", move.Signal)
	}
	tx.queue(db.AddAuditSQL, from.Workflow, from.Node, action, which+" "+what, author)
}
