package store

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/retry"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// CancelCalls cancels calls for the round of a flow that runs under a lease.
func (s *Store) CancelCalls(ctx context.Context, reign model.Reign, lease fsm.Lease, calls []dag.ID, leased Leases) (model.Effects, error) {
	flow := dag.ID(lease.Job.Node)
	c := command{name: "cancel", id: lease.Job.Workflow, node: flow, leased: leased, unaudited: true}
	c.plan = func(h *lockedCommand) error {
		if err := h.load(append([]dag.ID{flow}, calls...)...); err != nil {
			return err
		}
		if row, ok := h.g.rows[flow]; !ok || row.kind != rowOpen || row.turn != lease.Turn {
			return fmt.Errorf("%w: %s", model.ErrStale, lease.Job)
		}
		for _, id := range calls {
			if n := h.g.rows[id].was; !n.Call || n.Batch != flow {
				return tables.Invalid("node %d is not a call of the flow", id)
			}
			h.g.events = append(h.g.events, dag.Event{Kind: dag.Cancel, Node: id})
		}
		return nil
	}
	eff, _, err := s.run(ctx, reign, &c)
	return eff, err
}

// StopOverdue cancels a flow whose deadline is over. Unless it succeeds after all, it ends as failed.
func (s *Store) StopOverdue(ctx context.Context, reign model.Reign, job uid.Job, leased Leases) (model.Effects, error) {
	c := command{name: "cancel", id: job.Workflow, node: dag.ID(job.Node), leased: leased, unaudited: true}
	c.plan = func(h *lockedCommand) error {
		if err := h.load(h.node); err != nil {
			return err
		}
		if n := h.g.rows[h.node].was; n.State == dag.Released && !n.Stopping && (n.Begun || h.g.runs(leased, job.Node)) {
			h.g.events = []dag.Event{{Kind: dag.Cancel, Node: h.node}}
			c.after = func(w *pipelinedTx, node dag.ID) { w.queue(db.MarkOverdueSQL, job.Workflow, int32(node)) }
		}
		return nil
	}
	eff, _, err := s.run(ctx, reign, &c)
	return eff, err
}

// overdueUnbegun reports whether a deadline ends a flow that has not begun. As after a cancel, its messages start no other run.
func overdueUnbegun(item *model.Finish) bool {
	return item.Worker == "" && strings.HasPrefix(item.Error, retry.PastDeadline)
}

// RetryFrom lets a flow forget a call and all later ones, and run again. It answers how many jobs run again.
func (s *Store) RetryFrom(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID, from model.Rewind, leased Leases) (jobs int, eff model.Effects, err error) {
	c := command{name: nameRetry, id: id, node: node, leased: leased}
	c.plan = func(h *lockedCommand) error {
		return h.rewind(rewinding{Rewind: from, flow: h.node, find: func(calls []*heddlev1.Call) int {
			return slices.IndexFunc(calls, func(c *heddlev1.Call) bool { return c.GetName() == from.Call })
		}})
	}
	eff, jobs, err = s.run(access.WithNote(ctx, noteFromCall(from.Call, access.Note(ctx))), reign, &c)
	return jobs, eff, err
}

// noteFromCall returns what the audit notes about a retry from a call, with the note of its author.
func noteFromCall(call, note string) string {
	return strings.TrimSuffix(fmt.Sprintf("from the call %q: %s", call, note), ": ")
}

// lockedCommand is a command behind its locks, before the rules decide.
type lockedCommand struct {
	ctx    context.Context
	w      *pipelinedTx
	gs     *graphs
	g      *graph
	wr     *writer
	node   dag.ID
	lone   *promotedJob // nil: the run is a graph
	leased Leases
	// verify, if a plan sets it, may refuse what the rules have decided.
	verify func() error
}

// load reads nodes.
func (h *lockedCommand) load(nodes ...dag.ID) error {
	var ask jobList
	for _, id := range nodes {
		if _, known := h.g.rows[id]; !known && !h.g.rootImplied {
			ask.add(h.g.id, id)
		}
	}
	if len(ask.ids) > 0 {
		queueQuery(h.w, tables.OfOneDay(db.NodesByNumberQuery, ask.ids), ask.ids, ask.nodes).forEach(h.gs.put)
	}
	return h.w.send(h.ctx)
}

// calls reads the calls of a flow.
func (h *lockedCommand) calls(flow dag.ID) ([]*heddlev1.Call, error) {
	rows, err := db.New(h.w.conn).CallsOf(h.ctx, db.CallsOfParams{ID: h.g.id, Node: int32(flow)})
	if err != nil {
		return nil, err
	}
	calls := make([]*heddlev1.Call, len(rows))
	for i, r := range rows {
		calls[i] = &heddlev1.Call{}
		if err := proto.Unmarshal(r.Body, calls[i]); err != nil {
			return nil, fmt.Errorf("call %d of flow %d: %w", r.Place, flow, err)
		}
		calls[i].Node = r.Child
	}
	return calls, nil
}

// rewinding is a retry of a flow from one of its calls on. Its Call is only for people.
type rewinding struct {
	model.Rewind
	flow dag.ID
	// find returns the place of the call, or -1.
	find func(calls []*heddlev1.Call) int
}

// rewind adds the events of such a retry to those of the graph.
func (h *lockedCommand) rewind(r rewinding) error {
	if err := h.load(r.flow); err != nil {
		return err
	}
	n := h.g.rows[r.flow].was
	switch {
	case !n.Flow:
		return fmt.Errorf("%w: this is not a flow, so it has no call %q", model.ErrNotFound, r.Call)
	case n.State != dag.Ended && !r.EvenOpen:
		return fmt.Errorf("%w: the flow has not ended; to run it again from a call all the same, name the flow and give that call as from_call, as \"heddle retry ID --from CALL\" does", model.ErrRefused)
	}
	calls, err := h.calls(r.flow)
	if err != nil {
		return err
	}
	from, undoes := r.find(calls), slices.ContainsFunc(calls, beginsUndoing)
	switch {
	case from < 0:
		return fmt.Errorf("%w: the flow has no call %q", model.ErrNotFound, r.Call)
	case undoes && n.State != dag.Ended:
		return fmt.Errorf("%w: the flow is undoing its work; wait until it has ended", model.ErrRefused)
	case undoes && from > 0:
		return h.refuseAfterUndoing(r.Call, calls[from].GetNode())
	}
	if last, err := db.New(h.w.conn).LastRun(h.ctx, h.g.id); err != nil {
		return err
	} else if last != h.g.id {
		return fmt.Errorf("%w: the flow has begun anew as run %s; retry that one", model.ErrRefused, last)
	}
	use := dag.Event{Kind: dag.Use, Node: r.flow}
	for _, c := range calls[from:] {
		if c.GetNode() != 0 {
			use.Members = append(use.Members, dag.ID(c.GetNode()))
		}
	}
	if err := h.load(use.Members...); err != nil {
		return err
	}
	h.g.events = append(h.g.events, use)
	h.wr.flows.rewind(h.g.id, n, calls[from].GetPlace())
	if n.State != dag.Ended {
		return h.rewindOpen(r.flow, calls[from:])
	}
	h.g.events = append(h.g.events, dag.Event{Kind: dag.Retry, Node: r.flow, Force: true, Downstream: r.Downstream})
	return nil
}

// refuseAfterUndoing refuses a retry from a call of a flow that has begun to undo its work. child is the node of that call, or 0.
func (h *lockedCommand) refuseAfterUndoing(name string, child int32) error {
	marks, err := db.New(h.w.conn).OpenMarksOf(h.ctx, h.g.id)
	if err != nil {
		return err
	}
	wayOut := "retry it with fresh to run all of it again"
	// What lies inside a call has higher numbers than the call.
	if i := slices.IndexFunc(marks, func(m db.OpenMarksOfRow) bool { return child != 0 && m.Node >= child }); i >= 0 {
		wayOut = fmt.Sprintf("flow %d has a mark, so %s", marks[i].Node, flow.UndoByHand)
	}
	return fmt.Errorf("%w: the flow has begun to undo its work, so what came before %q may no longer hold; %s", model.ErrRefused, name, wayOut)
}

// retry plans a retry. That of a call with downstream runs its flow again from there.
func (h *lockedCommand) retry(downstream, fresh bool) error {
	if err := h.load(h.node); err != nil {
		return err
	}
	if n := h.g.rows[h.node].was; n.Call && downstream {
		from := model.Rewind{Call: fmt.Sprint("node ", n.ID), Downstream: true}
		return h.rewind(rewinding{Rewind: from, flow: n.Batch, find: func(calls []*heddlev1.Call) int {
			return slices.IndexFunc(calls, func(c *heddlev1.Call) bool { return dag.ID(c.GetNode()) == n.ID })
		}})
	}
	h.g.events = []dag.Event{{Kind: dag.Retry, Node: h.node, Downstream: downstream, Fresh: fresh}}
	return nil
}

// resume lifts the pause of a flow that was submitted alone, as a cancel of any other workflow does.
func (h *lockedCommand) resume() {
	root := h.g.rows[dag.Root]
	if !h.g.isTopLevelFlow(h.node) || root.flags&tables.FlagPaused == 0 {
		return
	}
	root.flags &^= tables.FlagPaused
	h.g.rows[dag.Root] = root
	h.w.queue(db.SetWorkflowFlagsSQL, root.flags, h.g.id)
	h.wr.eff.Resumed = append(h.wr.eff.Resumed, h.g.id)
}

// rewinds reports whether the events retry a flow from one of its calls.
func (g *graph) rewinds(flow dag.ID) bool {
	return slices.ContainsFunc(g.events, func(e dag.Event) bool { return e.Kind == dag.Retry && e.Force && e.Node == flow })
}
