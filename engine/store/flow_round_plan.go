package store

import (
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// roundPlanner plans one item whose flow is as it says.
type roundPlanner struct {
	f      *flush
	p      *roundsPlan
	wr     *decisionWriter
	g      *graph
	id     dag.ID
	row    *flowRow
	round  *flowItem
	item   model.Finish // a copy
	answer *model.Flushed
	stored model.StoredRound
}

func (t *roundPlanner) plan() error {
	g, item, in := t.g, &t.item, t.item.Round
	n := g.rows[t.id].before
	n.Running = true
	t.row.round = &roundMark{}
	t.stored = model.StoredRound{
		MustStop: in != nil && (in.Writes != t.row.writes || t.round.dropped), Stopping: n.Stopping || n.Cancelled, Paused: g.rows[dag.Root].flags&tables.FlagPaused != 0,
	}
	*t.answer = model.Flushed{Round: &t.stored}
	if in != nil && !t.stored.MustStop {
		n.Begun = n.Begun || len(in.Calls) > 0 || in.Published != nil || in.Undos != nil || in.ContinueArgs != nil && !g.isTopLevelFlow(t.id)
		if err := t.write(in); err != nil {
			return err
		}
	}
	t.noteCutOff(&n)
	t.row.round.standing = t.standing()
	g.region.Put(n)

	switch action := t.roundEnd(&n).Next(); action {
	case flow.KeepRunning:
		t.keepRunning(&n)
	case flow.RerunNow:
		t.park(true)
	case flow.AwaitEvents:
		t.await(in.Awaited)
	case flow.AwaitChildren:
		t.park(false, dag.AnyCall)
	case flow.RequeueNow:
		item.Delay = 0
		t.requeue(&n)
	case flow.Requeue:
		t.requeue(&n)
	case flow.ContinueInPlace:
		return t.againInPlace()
	default:
		return t.end(&n, action)
	}
	return nil
}

// roundEnd gathers what decides the future of the flow.
func (t *roundPlanner) roundEnd(n *dag.Node) flow.RoundEnd {
	end := flow.RoundEnd{
		Ending: roundEnding(&t.item), Outdated: t.stored.MustStop, HasAwaitedMail: t.round.mail,
		KnowsOfStop:  t.item.Flags&tables.FlagStopping != 0, // by its lease, if the round stores nothing
		HasOpenCalls: n.Total > 0 || len(t.stored.Nodes) > 0, TopLevel: t.g.isTopLevelFlow(t.id),
		Paused: t.stored.Paused, Stopping: n.Stopping, Overdue: t.g.rows[t.id].flags&tables.FlagOverdue != 0, ForceCancelled: n.Cancelled,
	}
	if in := t.item.Round; in != nil {
		end.Continues, end.NamesEvents, end.KnowsOfStop = in.ContinueArgs != nil, in.Awaited != nil, in.Stopping
	}
	return end
}

func roundEnding(item *model.Finish) flow.Ending {
	switch {
	case item.Ending == model.EndStored:
		return flow.Stored
	case item.Ending == model.EndParked:
		return flow.Parked
	case item.WillRetry:
		return flow.Interrupted
	case item.Ending == model.EndSucceeded:
		return flow.Succeeded
	case item.Ending == model.EndCancelled:
		return flow.Cancelled
	}
	return flow.Failed
}

// keepRunning answers a write in the middle of a round.
func (t *roundPlanner) keepRunning(n *dag.Node) {
	t.row.round.advanced = true
	if t.stored.MustStop {
		t.row.round = nil
	}
	// After a cancel with force, the round must not go on to its undo functions.
	t.stored.MustStop = t.stored.MustStop || n.Cancelled
}

// requeue lets the flow wait for its next attempt.
func (t *roundPlanner) requeue(n *dag.Node) {
	item := &t.item
	item.Batch = -1
	if !t.row.lone || len(t.stored.Nodes) > 0 {
		item.Batch = int32(n.Batch)
	}
	t.p.requeue.add(item)
	if !item.Stuck {
		return
	}
	t.row.round.stuck = true
	undos := int32(-1)
	if item.Undos != nil {
		undos = *item.Undos
	}
	q := &t.p.failed
	q.Ids, q.Nodes, q.Undos = append(q.Ids, t.g.id), append(q.Nodes, int32(t.id)), append(q.Undos, undos)
}

// write plans what the round has gathered.
func (t *roundPlanner) write(in *model.Round) error {
	g, p, id, node := t.g, t.p, t.g.id, int32(t.id)
	t.row.round.wrote = true
	use := dag.Event{Kind: dag.Use, Node: t.id, Members: slices.Clone(in.Abandoned)}
	for _, batch := range in.Abandoned {
		p.more = append(p.more, func(tx *pipelinedTx) { tx.queue(db.AbandonBatchSQL, id, int32(batch)) })
	}
	filled, err := t.addNodes(in)
	if err != nil {
		return err
	}
	t.row.round.grown = int32(bodyBytes(in) - t.round.replacedBytes)
	for _, c := range in.Calls {
		notes, err := t.notesOf(&c)
		if err != nil {
			return err
		}
		child := t.stored.Nodes[c.Place]
		p.calls.Names, p.calls.Notes = append(p.calls.Names, c.UniqueName()), append(p.calls.Notes, notes)
		p.calls.Ids, p.calls.Nodes, p.calls.Places = append(p.calls.Ids, id), append(p.calls.Nodes, node), append(p.calls.Places, c.Place)
		p.calls.Children, p.calls.Bodies = append(p.calls.Children, child), append(p.calls.Bodies, c.Body)
		if child := t.nodeOf(&c); c.Used && child != 0 {
			use.Members = append(use.Members, child)
		}
		if c.Message != 0 {
			p.taken.Ids, p.taken.Nodes = append(p.taken.Ids, id), append(p.taken.Nodes, node)
			p.taken.Numbers, p.taken.Places = append(p.taken.Numbers, c.Message), append(p.taken.Places, c.Place)
		}
	}
	if len(use.Members) > 0 {
		g.events = append(g.events, use)
	}
	g.events = append(g.events, filled...)
	for _, r := range in.Replies {
		body := append([]byte(r.GetError()), r.GetValue()...) // never nil
		q := &p.replies
		q.Ids, q.Nodes, q.Numbers = append(q.Ids, id), append(q.Nodes, node), append(q.Numbers, r.GetMessage())
		q.Replies, q.Rejected = append(q.Replies, body), append(q.Rejected, r.GetError() != "")
		q.Calls = append(q.Calls, max(r.GetCalls(), 0))
	}
	if q := &p.published; in.Published != nil {
		q.Ids, q.Nodes, q.Bodies = append(q.Ids, id), append(q.Nodes, node), append(q.Bodies, in.Published)
	}
	if in.Unreached != nil {
		p.more = append(p.more, func(tx *pipelinedTx) { tx.queue(db.SetUnreachedSQL, id, node, in.Unreached.GetPlaces()) })
	}
	if in.Undos != nil {
		p.more = append(p.more, func(tx *pipelinedTx) {
			tx.queue(db.SetUndosSQL, id, node, in.Undos.GetCount(), in.Undos.GetPositions())
		})
	}
	t.wr.effects.Touched = append(t.wr.effects.Touched, id)
	return nil
}

// nodeOf returns the node of a call, which it may have got just now; 0: it has none.
func (t *roundPlanner) nodeOf(c *model.Call) dag.ID {
	if node, ok := t.stored.Nodes[c.Place]; ok {
		return dag.ID(node)
	}
	return dag.ID(c.Node)
}

// addNodes plans the nodes of calls. It returns the events for the batches that are complete with them.
func (t *roundPlanner) addNodes(in *model.Round) (filled []dag.Event, err error) {
	if len(in.Nodes) == 0 {
		return nil, nil
	}
	g, own := t.g, t.g.rows[t.id]
	t.stored.Nodes = map[int32]int32{}
	calls := make(map[int32]*model.Call, len(in.Calls))
	for i := range in.Calls {
		calls[in.Calls[i].Place] = &in.Calls[i]
	}
	growing := map[int32]bool{}
	for _, add := range in.Nodes {
		growing[add.Place] = growing[add.Place] || add.Into >= 0
	}
	heir := &inheritance{headers: decodeJobOptions(own.opts).GetHeaders(), key: t.row.key, priority: own.priority}
	keys, err := g.newCallKeys(t.id)
	if err != nil {
		return nil, err
	}
	for i := range in.Nodes {
		add, into := &in.Nodes[i], t.id
		c := calls[add.Place]
		heir.most = flow.Growth * t.f.store.config.MaxNodes
		if c.Undo { // a flow that has reached the limit can still undo its work
			heir.most *= 2
		}
		if add.Into >= 0 {
			into = t.nodeOf(c) + dag.ID(add.Into)
		}
		event, err := g.appendAs(t.f.store, t.f.now, into, &add.Chunk, nil, heir)
		if err != nil {
			return nil, err
		}
		keys.stamp(c.Name, add, &event)
		event.Kind, event.Flow = dag.Call, t.id
		if add.Into < 0 {
			event.New[0].Filling = event.New[0].IsBatch && (c.Filling || growing[add.Place])
			t.stored.Nodes[add.Place] = int32(event.New[0].ID)
		}
		if len(event.New) > 0 {
			g.events = append(g.events, event)
		}
	}
	for _, c := range in.Calls {
		if growing[c.Place] && !c.Filling {
			filled = append(filled, dag.Event{Kind: dag.Filled, Node: t.nodeOf(&c)})
		}
	}
	if t.row.lone {
		g.addition.adopt, g.rootImplied = &promotedJob{kind: kindOpenJob, marks: g.rows[dag.Root].flags}, false
	}
	return filled, nil
}

// await parks the flow for what its round has named.
func (t *roundPlanner) await(events *heddlev1.Awaited) {
	var calls []dag.ID
	for _, node := range events.GetNodes() {
		calls = append(calls, dag.ID(node))
	}
	for _, place := range events.GetPlaces() {
		calls = append(calls, dag.ID(t.stored.Nodes[place]))
	}
	t.row.round.until, t.row.round.listens = events.GetUntilUs(), encodeListens(events.GetSignals())
	t.park(false, calls...)
}

func (t *roundPlanner) park(due bool, calls ...dag.ID) {
	t.row.round.parks, t.row.round.advanced, t.answer.Parked = true, true, true
	t.g.events = append(t.g.events, dag.Event{Kind: dag.Park, Node: t.id, Force: due, Members: calls})
}

// end moves the flow to the history.
func (t *roundPlanner) end(n *dag.Node, action flow.Action) error {
	g, item, row := t.g, &t.item, t.g.rows[t.id]
	if action == flow.EndCancelled {
		item.Ending, item.WillRetry, item.Result = model.EndCancelled, false, nil
	}
	item.CutOff = row.flags&tables.FlagCutOff != 0
	if item.Ending != model.EndSucceeded && n.Begun {
		t.wr.flows.marks.addEnded(g.id, t.id, t.remains(n))
	}
	var err error
	switch {
	case !g.isTopLevelFlow(t.id) || n.Cancelled:
	case action == flow.ContinueAsNewRun:
		var next uid.Workflow
		next, err = t.againAsNewRun()
		item.Result = flow.Continued(next.String())
	case t.round.started.message != 0 && (!t.round.held || t.round.frees && item.Ending != model.EndSucceeded):
		err = t.startForMessage(item.Ending == model.EndSucceeded)
	}
	to := &t.p.nodes
	if t.row.lone {
		to = &t.p.lone
	}
	to.add(item, &t.p.big)
	if n.Begun {
		to.Flags[len(to.Flags)-1] |= tables.FlagBegun
	}
	g.reportedEnds[t.id] = outcomeOf(item.Ending)
	if t.row.lone {
		t.wr.uniqueKeys.Ended(g.id, row.flags)
		t.wr.effects.Ended = append(t.wr.effects.Ended, g.id)
		if item.Ending == model.EndSucceeded {
			t.wr.effects.Succeeded = append(t.wr.effects.Succeeded, model.Success{Run: g.id, HasResult: true, Result: item.Result})
		}
		return err
	}
	if g.isTopLevelFlow(t.id) {
		g.flowResult = append([]byte{}, item.Result...)
	}
	// As the move will leave the flags; a change beyond them is written after.
	row.flags |= tables.FlagReleased | to.Flags[len(to.Flags)-1]
	g.rows[t.id] = row
	g.events = append(g.events, dag.Event{Kind: dag.Report, Node: t.id, Outcome: g.reportedEnds[t.id]})
	return err
}
