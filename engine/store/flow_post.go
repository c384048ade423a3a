package store

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/dsn"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// queueFlowLocks queues the locks and the reads of flows.
func (graphs *graphSet) queueFlowLocks(tx *pipelinedTx, flows jobList) {
	ids := slices.Clone(flows.ids)
	slices.SortFunc(ids, uid.Compare)
	ids = slices.Compact(ids)
	graphs.queueLocks(tx, ids)
	tx.queue(db.LockLoneJobsSQL, ids)
	graphs.queueFlowReads(tx, flows)
}

// decideAndCommit has the rules decide the events of graphs, and commits.
func (graphs *graphSet) decideAndCommit(ctx context.Context, tx *pipelinedTx, writer *decisionWriter) (model.Effects, error) {
	refused, err := graphs.decide(ctx, tx, nil)
	for _, why := range refused {
		err = errors.Join(err, why)
	}
	if err != nil {
		return model.Effects{}, err
	}
	for _, g := range graphs.sorted() {
		writer.addDecision(g)
	}
	writer.queue(tx)
	if err := tx.commit(ctx); err != nil {
		return model.Effects{}, err
	}
	return writer.effects.build(), nil
}

// Wake makes those of some flows due that are parked. A round that finds nothing new parks again.
func (s *Store) Wake(ctx context.Context, reign model.Reign, jobs []uid.Job) (effects model.Effects, err error) {
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return effects, err
	}
	defer tx.close()
	var flows jobList
	for _, j := range jobs {
		flows.add(j.Workflow, dag.ID(j.Node))
	}
	graphs := s.newGraphSet()
	graphs.queueFlowLocks(tx, flows)
	err = tx.send(ctx)
	if err == nil {
		for _, j := range jobs {
			if g := graphs.get(j.Workflow); g.flows[dag.ID(j.Node)] != nil {
				g.events = append(g.events, dag.Event{Kind: dag.Wake, Node: dag.ID(j.Node)})
			}
		}
		effects, err = graphs.decideAndCommit(ctx, tx, &decisionWriter{})
	}
	if err != nil {
		return effects, fmt.Errorf("wake %d flows: %w", len(jobs), err)
	}
	return effects, nil
}

// messageKey is what makes a message count once.
type messageKey struct{ scope, signal, id string }

// Post puts messages into the mailboxes of flows, in their order, and wakes those that wait for
// them. Only one call of Post or Start may be under way. Of the errors in the answers, model.ErrKeyBusy means
// that the flow has changed meanwhile. After that and after model.ErrFlowLocked, the message is to be posted again.
func (s *Store) Post(ctx context.Context, reign model.Reign, posts []model.Post) ([]model.Posted, model.Effects, error) {
	for i := range posts {
		if err := s.ensureRoute(ctx, startedJob(&posts[i])); err != nil {
			return nil, model.Effects{}, err
		}
	}
	out, effects, err := s.tryPost(ctx, reign, posts)
	if errors.Is(err, model.ErrFlowLocked) { // the second try leaves out the flows that are still locked
		return s.tryPost(ctx, reign, posts)
	}
	return out, effects, err
}

// startedJob returns the flow that a message asks to start, or nil.
func startedJob(p *model.Post) *model.Job {
	if p.Start == nil {
		return nil
	}
	return p.Start.Nodes[0].Job
}

// tryPost is one transaction of Post. It returns model.ErrFlowLocked if it has waited in vain for a lock.
func (s *Store) tryPost(ctx context.Context, reign model.Reign, posts []model.Post) (out []model.Posted, effects model.Effects, err error) {
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return nil, effects, err
	}
	defer tx.close()
	out, todo, err := address(ctx, tx, posts)
	if err != nil {
		return nil, effects, err
	}
	todo, err = s.lockedRuns.leaveOut(ctx, tx, out, todo)
	if err != nil {
		return nil, effects, err
	}
	graphs := s.newGraphSet()
	boxes, err := s.lockAddressees(ctx, tx, graphs, addressees(posts, out, todo))
	if err != nil {
		return nil, effects, err
	}
	var put messageRows
	writer, seen := &decisionWriter{}, map[messageKey]bool{}
	for _, i := range todo {
		p, a := &posts[i], &out[i]
		key := messageKey{a.Scope, p.Signal, p.ID}
		if seen[key] {
			continue
		}
		g, id := graphs.get(a.Run), dag.ID(max(p.To.Node, 1))
		box := boxes[uid.Job{Workflow: a.Run, Node: int32(id)}]
		a.Err = g.refuseMessage(id, box, p)
		if a.Err != nil {
			continue
		}
		message, err := s.newMessage(p, g.rows[id].before)
		if err != nil {
			return nil, effects, err
		}
		seen[key], a.Stored = true, true
		box.Add(p.Signal, len(p.Value))
		put.add(&message, a, id)
		writer.effects.Touched = append(writer.effects.Touched, a.Run)
		a.Unheard = g.rows[id].before.Total > 0 && !g.flows[id].listensFor(p.Signal)
		if g.flows[id].listensFor(p.Signal) {
			g.events = append(g.events, dag.Event{Kind: dag.Wake, Node: id})
		}
	}
	if len(put.Ids) > 0 {
		tx.queue(db.PutMessagesSQL, put.args()...)
	} else {
		tx.queue(db.WriteCommitRecordSQL) // a repeat is answered only when the first one is durable (C11)
	}
	effects, err = graphs.decideAndCommit(ctx, tx, writer)
	return out, effects, err
}

// addressees returns the flows that the messages of todo are for, each once.
func addressees(posts []model.Post, out []model.Posted, todo []int) (flows jobList) {
	listed := map[uid.Job]bool{}
	for _, i := range todo {
		job := uid.Job{Workflow: out[i].Run, Node: max(posts[i].To.Node, 1)}
		if !listed[job] {
			listed[job] = true
			flows.add(job.Workflow, dag.ID(job.Node))
		}
	}
	return flows
}

// lockAddressees locks and reads flows, and returns their mailboxes.
func (s *Store) lockAddressees(ctx context.Context, tx *pipelinedTx, graphs *graphSet, flows jobList) (map[uid.Job]flow.Mailbox, error) {
	if len(flows.ids) == 0 {
		return nil, nil
	}
	tx.queue(db.SetLockTimeoutSQL, pg.Millis(postLockWait))
	graphs.queueFlowLocks(tx, flows)
	tx.queue(db.SetLockTimeoutSQL, dsn.LockTimeout)
	boxes := queueMailboxReads(tx, flows)
	err := tx.send(ctx)
	if pg.Code(err) == pg.CodeLockTimeout {
		s.lockedRuns.suspect(flows.ids)
		return nil, model.ErrFlowLocked
	}
	return boxes, err
}

// refuseMessage returns why a flow that is locked cannot take a message now, or nil.
func (g *graph) refuseMessage(id dag.ID, box flow.Mailbox, p *model.Post) error {
	row := g.flows[id]
	if row == nil || g.rows[id].before.Cancelled && p.Start != nil {
		return model.ErrKeyBusy
	}
	if why := box.Refusal(p.Signal, len(p.Value), row.listensFor(p.Signal)); why != "" {
		return fmt.Errorf("%w: flow %s %s; post again when it has received some, or drop them with \"heddle mailbox drop\"", model.ErrMailboxFull, g.id, why)
	}
	return nil
}

// address finds the flows that messages are for. It answers those that need no lock, and lists the others.
func address(ctx context.Context, tx *pipelinedTx, posts []model.Post) (out []model.Posted, todo []int, err error) {
	var ask db.FindAddresseesParams
	for i, p := range posts {
		ask.Ords, ask.Ids, ask.Nodes = append(ask.Ords, int32(i)), append(ask.Ids, p.To.Workflow), append(ask.Nodes, p.To.Node)
		ask.Keys, ask.Signals, ask.Messages = append(ask.Keys, p.Key), append(ask.Signals, p.Signal), append(ask.Messages, p.ID)
	}
	out = make([]model.Posted, len(posts))
	queueQuery(tx, db.FindAddresseesQuery, ask.Ords, ask.Ids, ask.Nodes, ask.Keys, ask.Signals, ask.Messages).forEach(func(r db.FindAddresseesView) {
		i := int(r.Ord())
		p, a := &posts[i], &out[i]
		a.Run, a.Scope = r.Run(), r.Scope()
		work, holds, flags, open, ended, graph, graphFlags := r.Work(), r.Holds(), r.Flags(), r.Open(), r.Ended(), r.Graph(), r.GraphFlags()
		switch {
		case !r.PostedToIsNull():
			a.Run = r.PostedTo()
		case p.Start != nil && !holds:
			a.Err = model.ErrNotStarted
		case p.Start != nil && work != p.Start.Unique.Work:
			a.Err = fmt.Errorf("%w: %s (%s) holds the unique key %q", model.ErrKeyTaken, a.Run, work, p.Key)
		case p.Key != "" && !holds:
			a.Err = fmt.Errorf("%w: no run holds the unique key %q", model.ErrNotFound, p.Key)
		case p.To.Node == 0 && graph && graphFlags&tables.FlagFlow == 0:
			a.Err = fmt.Errorf("%w: run %s is a graph; name the path of a flow in it, or send a signal to a node that waits", model.ErrRefused, a.Run)
		case !open && !ended && !graph:
			a.Err = fmt.Errorf("%w: workflow %s", model.ErrNotFound, a.Run)
		case flags&tables.FlagFlow == 0:
			a.Err = fmt.Errorf("%w: that job of run %s is not a flow, so it has no mailbox; to end a node that waits, send it a signal", model.ErrRefused, a.Run)
		case ended:
			a.Err = fmt.Errorf("%w: the flow of run %s has ended, and receives no more messages", model.ErrRefused, a.Run)
		default:
			todo = append(todo, i)
		}
	})
	err = tx.send(ctx)
	slices.Sort(todo)
	return out, todo, err
}

// message is a row of messages that is about to be written.
type message struct {
	*model.Post
	// start are the arguments of the run that it starts if it is left unread. If they are nil, it starts none.
	start    []byte
	settings flowSettings
	// followsKey lets it go on to the next run of the unique key.
	followsKey bool
}

// firstMessage returns a message that has started the run which gets it. If that run fails, only a sender
// who waits for the reply learns that the message is unread. So the messages of other senders follow the key.
func firstMessage(p *model.Post) message {
	return message{Post: p, followsKey: p.Wait == 0}
}

// newMessage returns a message to an open flow. If that is stopping, a message by its key is also meant for the run that follows it.
func (s *Store) newMessage(p *model.Post, to dag.Node) (m message, err error) {
	job := startedJob(p)
	if job == nil {
		return message{Post: p, followsKey: p.Key != "" && (to.Stopping || to.Cancelled)}, nil
	}
	m = firstMessage(p)
	m.start = append([]byte{}, job.Args...)
	m.settings, err = s.senderSettings(job)
	return m, err
}

// messageRows are the arguments of PutMessages.
type messageRows db.PutMessagesParams

func (r *messageRows) add(m *message, a *model.Posted, node dag.ID) {
	r.WorkflowIds, r.Nodes, r.Signals, r.Scopes = append(r.WorkflowIds, a.Run), append(r.Nodes, int32(node)), append(r.Signals, m.Signal), append(r.Scopes, a.Scope)
	r.Ids, r.Senders, r.Bodies = append(r.Ids, m.ID), append(r.Senders, m.By), append(r.Bodies, append([]byte{}, m.Value...))
	r.FollowKeys, r.Starts = append(r.FollowKeys, m.followsKey), append(r.Starts, m.start)
	settings := &m.settings
	r.Routes, r.Priorities, r.Attempts = append(r.Routes, settings.route), append(r.Priorities, settings.priority), append(r.Attempts, settings.maxAttempts)
	r.RunAts, r.Keys, r.Opts = append(r.RunAts, create.Micros(settings.runAt)), append(r.Keys, settings.key), append(r.Opts, settings.opts)
}

func (r *messageRows) args() []any {
	return []any{r.WorkflowIds, r.Nodes, r.Signals, r.Scopes, r.Ids, r.Senders, r.Bodies, r.FollowKeys, r.Starts, r.Routes, r.Priorities, r.Attempts, r.RunAts, r.Keys, r.Opts}
}
