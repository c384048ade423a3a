package store

import (
	"context"
	"fmt"
	"slices"
	"strings"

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
	c.plan = func(cmd *lockedCommand) error {
		if err := cmd.loadNodes(append([]dag.ID{flow}, calls...)...); err != nil {
			return err
		}
		if row, ok := cmd.graph.rows[flow]; !ok || row.kind != kindOpenJob || row.turn != lease.Turn {
			return fmt.Errorf("%w: %s", model.ErrStale, lease.Job)
		}
		for _, id := range calls {
			if n := cmd.graph.rows[id].before; !n.Call || n.Batch != flow {
				return tables.Invalid("node %d is not a call of the flow", id)
			}
			cmd.graph.events = append(cmd.graph.events, dag.Event{Kind: dag.Cancel, Node: id})
		}
		return nil
	}
	effects, _, err := s.run(ctx, reign, &c)
	return effects, err
}

// StopOverdue cancels a flow whose deadline is over. Unless it succeeds after all, it ends as failed.
func (s *Store) StopOverdue(ctx context.Context, reign model.Reign, job uid.Job, leased Leases) (model.Effects, error) {
	c := command{name: "cancel", id: job.Workflow, node: dag.ID(job.Node), leased: leased, unaudited: true}
	c.plan = func(cmd *lockedCommand) error {
		if err := cmd.loadNodes(cmd.node); err != nil {
			return err
		}
		if n := cmd.graph.rows[cmd.node].before; n.State == dag.Released && !n.Stopping && (n.Begun || cmd.graph.isRunning(leased, job.Node)) {
			cmd.graph.events = []dag.Event{{Kind: dag.Cancel, Node: cmd.node}}
			c.after = func(tx *pipelinedTx, node dag.ID) { tx.queue(db.MarkOverdueSQL, job.Workflow, int32(node)) }
		}
		return nil
	}
	effects, _, err := s.run(ctx, reign, &c)
	return effects, err
}

// overdueUnbegun reports whether a deadline ends a flow that has not begun. As after a cancel, its messages start no other run.
func overdueUnbegun(item *model.Finish) bool {
	return item.Worker == "" && strings.HasPrefix(item.Error, retry.PastDeadline)
}

// RetryFrom lets a flow forget a call and all later ones, and run again. It answers how many jobs run again.
func (s *Store) RetryFrom(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID, from model.Rewind, leased Leases) (jobs int, effects model.Effects, err error) {
	c := command{name: nameRetry, id: id, node: node, leased: leased}
	c.plan = func(cmd *lockedCommand) error {
		return cmd.planRewind(rewindRequest{Rewind: from, flow: cmd.node, findCall: func(calls []*heddlev1.Call) int {
			return slices.IndexFunc(calls, func(c *heddlev1.Call) bool { return c.GetName() == from.Call })
		}})
	}
	effects, jobs, err = s.run(access.WithNote(ctx, noteFromCall(from.Call, access.Note(ctx))), reign, &c)
	return jobs, effects, err
}

// noteFromCall returns what the audit notes about a retry from a call, with the note of its author.
func noteFromCall(call, note string) string {
	return strings.TrimSuffix(fmt.Sprintf("from the call %q: %s", call, note), ": ")
}

// rewindRequest is a retry of a flow from one of its calls on. Its Call is only for people.
type rewindRequest struct {
	model.Rewind
	flow dag.ID
	// findCall returns the place of the call, or -1.
	findCall func(calls []*heddlev1.Call) int
}

// planRewind adds the events of such a retry to those of the graph.
func (cmd *lockedCommand) planRewind(r rewindRequest) error {
	if err := cmd.loadNodes(r.flow); err != nil {
		return err
	}
	n := cmd.graph.rows[r.flow].before
	switch {
	case !n.Flow:
		return fmt.Errorf("%w: this is not a flow, so it has no call %q", model.ErrNotFound, r.Call)
	case n.State != dag.Ended && !r.EvenOpen:
		return fmt.Errorf("%w: the flow has not ended; to run it again from a call all the same, name the flow and give that call as from_call, as \"heddle retry ID --from CALL\" does", model.ErrRefused)
	}
	calls, err := cmd.readCalls(r.flow)
	if err != nil {
		return err
	}
	from, undoes := r.findCall(calls), slices.ContainsFunc(calls, beginsUndoing)
	switch {
	case from < 0:
		return fmt.Errorf("%w: the flow has no call %q", model.ErrNotFound, r.Call)
	case undoes && n.State != dag.Ended:
		return fmt.Errorf("%w: the flow is undoing its work; wait until it has ended", model.ErrRefused)
	case undoes && from > 0:
		return cmd.refuseAfterUndoing(r.Call, calls[from].GetNode())
	}
	if last, err := db.New(cmd.tx.conn).LastRun(cmd.ctx, cmd.graph.id); err != nil {
		return err
	} else if last != cmd.graph.id {
		return fmt.Errorf("%w: the flow has begun anew as run %s; retry that one", model.ErrRefused, last)
	}
	use := dag.Event{Kind: dag.Use, Node: r.flow}
	for _, c := range calls[from:] {
		if c.GetNode() != 0 {
			use.Members = append(use.Members, dag.ID(c.GetNode()))
		}
	}
	if err := cmd.loadNodes(use.Members...); err != nil {
		return err
	}
	cmd.graph.events = append(cmd.graph.events, use)
	cmd.writer.flows.rewind(cmd.graph.id, n, calls[from].GetPlace())
	if n.State != dag.Ended {
		return cmd.planOpenRewind(r.flow, calls[from:])
	}
	cmd.graph.events = append(cmd.graph.events, dag.Event{Kind: dag.Retry, Node: r.flow, Force: true, Downstream: r.Downstream})
	return nil
}

// refuseAfterUndoing refuses a retry from a call of a flow that has begun to undo its work. child is the node of that call, or 0.
func (cmd *lockedCommand) refuseAfterUndoing(name string, child int32) error {
	marks, err := db.New(cmd.tx.conn).OpenMarksOf(cmd.ctx, cmd.graph.id)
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

// planRetry plans a retry. That of a call with downstream runs its flow again from there.
func (cmd *lockedCommand) planRetry(downstream, fresh bool) error {
	if err := cmd.loadNodes(cmd.node); err != nil {
		return err
	}
	if n := cmd.graph.rows[cmd.node].before; n.Call && downstream {
		from := model.Rewind{Call: fmt.Sprint("node ", n.ID), Downstream: true}
		return cmd.planRewind(rewindRequest{Rewind: from, flow: n.Batch, findCall: func(calls []*heddlev1.Call) int {
			return slices.IndexFunc(calls, func(c *heddlev1.Call) bool { return dag.ID(c.GetNode()) == n.ID })
		}})
	}
	cmd.graph.events = []dag.Event{{Kind: dag.Retry, Node: cmd.node, Downstream: downstream, Fresh: fresh}}
	return nil
}

// liftFlowPause lifts the pause of a flow that was submitted alone, as a cancel of any other workflow does.
func (cmd *lockedCommand) liftFlowPause() {
	root := cmd.graph.rows[dag.Root]
	if !cmd.graph.isTopLevelFlow(cmd.node) || root.flags&tables.FlagPaused == 0 {
		return
	}
	root.flags &^= tables.FlagPaused
	cmd.graph.rows[dag.Root] = root
	cmd.tx.queue(db.SetWorkflowFlagsSQL, root.flags, cmd.graph.id)
	cmd.writer.effects.Resumed = append(cmd.writer.effects.Resumed, cmd.graph.id)
}

// retriesFromCall reports whether the events retry a flow from one of its calls.
func (g *graph) retriesFromCall(flow dag.ID) bool {
	return slices.ContainsFunc(g.events, func(e dag.Event) bool { return e.Kind == dag.Retry && e.Force && e.Node == flow })
}
