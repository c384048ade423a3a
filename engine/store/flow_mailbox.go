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

// queueMailboxReads queues the read of how many unread messages some flows have, by signal. The map that it returns is
// filled when the query is sent. The locks of the flows must be queued before.
func queueMailboxReads(tx *pipelinedTx, flows nodeList) map[uid.Job]flow.Mailbox {
	mailboxes := make(map[uid.Job]flow.Mailbox, len(flows.ids))
	for i, id := range flows.ids {
		mailboxes[uid.Job{Workflow: id, Node: flows.nodes[i]}] = flow.Mailbox{}
	}
	queueQuery(tx, db.MailboxSizesQuery, flows.ids, flows.nodes).expect(rowsReadAhead(tx.hop, db.MailboxSizesQuery, flows)).forEach(func(row db.MailboxSizesView) {
		job := uid.Job{Workflow: row.ID(), Node: row.Node()}
		mailboxes[job][row.Signal()] = flow.Unread{Messages: int(row.Messages()), Bytes: int(row.Bytes())}
	})
	return mailboxes
}

// MoveUnread drops or redirects unread messages, and returns how many. It returns model.ErrKeyBusy if Again has
// continued one of the two flows with a new run meanwhile.
//
// A round may have read such a message already. If it receives it, its write counts as outdated, so it starts again.
func (s *Store) MoveUnread(ctx context.Context, reign model.Reign, move *model.UnreadMove) (moved int, effects model.Effects, err error) {
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return 0, effects, err
	}
	defer tx.close()
	var flows nodeList
	flows.add(move.From.Workflow, dag.ID(move.From.Node))
	if move.To != nil && *move.To != move.From {
		flows.add(move.To.Workflow, dag.ID(move.To.Node))
	}
	graphs := s.newGraphSet()
	graphs.queueFlowLocks(tx, flows)
	mailboxes := queueMailboxReads(tx, flows)
	if err := tx.send(ctx); err != nil {
		return 0, effects, err
	}

	q := db.New(tx.conn)
	if err := checkRunsAreLive(ctx, q, flows.ids); err != nil {
		return 0, effects, err
	}
	messages, err := lockMessagesToMove(ctx, q, move)
	if err != nil {
		return 0, effects, err
	}
	if move.To != nil {
		g := graphs.get(move.To.Workflow)
		if err := admitRedirected(g, mailboxes[*move.To], move, messages); err != nil {
			return 0, effects, err
		}
		if err := s.checkNotOfLock(ctx, g.flows[dag.ID(move.To.Node)]); err != nil {
			return 0, effects, err
		}
	}
	queueUnreadMove(ctx, tx, move, messages)
	writer := &decisionWriter{}
	writer.effects.Touched = append(writer.effects.Touched, flows.ids...)
	effects, err = graphs.decideAndCommit(ctx, tx, writer)
	return len(messages), effects, err
}

// checkRunsAreLive returns model.ErrKeyBusy unless each run is the last one of its chain.
func checkRunsAreLive(ctx context.Context, q *db.Queries, runs []uid.Workflow) error {
	for _, run := range runs {
		last, err := q.LastRun(ctx, run)
		if err != nil {
			return err
		}
		if last != run {
			return model.ErrKeyBusy
		}
	}
	return nil
}

// lockMessagesToMove reads and locks the messages of a move. It refuses the move unless all that it names are unread.
func lockMessagesToMove(ctx context.Context, q *db.Queries, move *model.UnreadMove) ([]db.PickUnreadRow, error) {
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
			return nil, fmt.Errorf("%w: flow %s has no unread message with the number %d; the flow may have already received that message", model.ErrNotFound, from, number)
		}
	}
	return messages, nil
}

// admitRedirected refuses a redirect unless its target can take all messages, and wakes the target if it is
// parked. g and mailbox are those of the target.
func admitRedirected(g *graph, mailbox flow.Mailbox, move *model.UnreadMove, messages []db.PickUnreadRow) error {
	to := *move.To
	id := dag.ID(to.Node)
	row := g.flows[id]
	if row == nil || !g.rows[id].before.Flow {
		return fmt.Errorf("%w: %s is not an open flow, so it would not receive the messages; specify a flow that has not finished", model.ErrRefused, to)
	}
	sameFlow := to == move.From
	for _, m := range messages {
		signal := move.SignalOf(m.Signal)
		if sameFlow && signal == m.Signal {
			return tables.Invalid("message %d is already addressed to the signal %q of that flow, so redirecting it would change nothing; name another flow or another signal", m.Number, signal)
		}
		if sameFlow && m.PostedTwice {
			return fmt.Errorf("%w: cannot redirect message %d: its sender also posted it as the signal %q, so the flow would receive it twice; drop it instead", model.ErrRefused, m.Number, signal)
		}
		if why := mailbox.Refusal(signal, int(m.Size), row.listensFor(signal)); why != "" {
			return fmt.Errorf("%w: the mailbox of flow %s cannot hold all of the messages: counting the redirected ones, the flow %s; redirect fewer at a time", model.ErrRefused, to, why)
		}
		mailbox.Add(signal, int(m.Size))
	}
	g.events = append(g.events, dag.Event{Kind: dag.Wake, Node: id})
	return nil
}

// queueUnreadMove queues the move, and its entry in the audit. The messages stay where they are, as rejected ones, so
// that their senders learn what has happened. A redirect adds copies of them.
func queueUnreadMove(ctx context.Context, tx *pipelinedTx, move *model.UnreadMove, messages []db.PickUnreadRow) {
	numbers := make([]int64, len(messages))
	for i, m := range messages {
		numbers[i] = m.Number
	}
	action := "drop messages"
	var toRun *uid.Workflow
	var toNode int32
	if move.To != nil {
		action = "redirect messages"
		toRun = &move.To.Workflow
		toNode = move.To.Node
	}
	from := move.From
	whatHappened := describeUnreadMove(move, access.Note(ctx))
	tx.queue(db.RejectUnreadSQL, toRun, toNode, move.ToSignal, from.Workflow, from.Node, numbers, []byte("the message was "+whatHappened))

	whichMessages := fmt.Sprint(len(messages))
	if move.Signal != "" {
		whichMessages += fmt.Sprintf(" of the signal %q", move.Signal)
	}
	tx.queue(db.AddAuditSQL, from.Workflow, from.Node, action, whichMessages+" "+whatHappened, access.From(ctx).Name)
}

// describeUnreadMove returns a text such as "dropped" or "redirected to flow ID", followed by the note of its author.
func describeUnreadMove(move *model.UnreadMove, note string) string {
	text := "dropped"
	if move.To != nil {
		text = "redirected"
		if *move.To != move.From {
			text += " to flow " + move.To.String()
		}
		if move.ToSignal != "" {
			text += fmt.Sprintf(" as %q", move.ToSignal)
		}
	}
	if note != "" {
		text += ": " + note
	}
	return text
}
