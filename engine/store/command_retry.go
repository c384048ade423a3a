package store

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// Retry runs a job again that has failed or was cancelled, or all such jobs in a batch; node 0 is the workflow.
// With downstream, the jobs that ran after them run again too, and forget their steps. With fresh, all retried jobs
// forget their steps. It returns how many jobs run again.
func (s *Store) Retry(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID, downstream, fresh bool, leases Leases) (jobs int, effects model.Effects, err error) {
	c := command{
		name: nameRetry, id: id, node: node, leases: leases, fresh: fresh,
		prepare: func(cmd *lockedCommand) error { return cmd.planRetry(downstream, fresh) },
	}
	effects, jobs, err = s.runCommand(ctx, reign, &c)
	return jobs, effects, err
}

// RetryExcept is like Retry for a batch, but the jobs in except do not run again. They are reset with the others, and
// cancelled in the same transaction.
func (s *Store) RetryExcept(ctx context.Context, reign model.Reign, id uid.Workflow, node dag.ID, except []dag.ID, leases Leases) (jobs int, effects model.Effects, err error) {
	c := command{name: nameRetry, id: id, node: node, leases: leases}
	c.prepare = func(cmd *lockedCommand) error {
		c.queueExtraWrites = func(tx *pipelinedTx, _ dag.ID) { // so they count as cancelled individually, and stay resolved
			tx.queue(db.AddAuditsSQL, nameCancel, access.Note(ctx), access.From(ctx).Name, repeatID(id, len(except)), cmd.writer.excepted)
		}
		if err := cmd.loadNodes(except...); err != nil {
			return err
		}
		cmd.graph.events = []dag.Event{{Kind: dag.Retry, Node: cmd.node, Members: except, Repair: cmd.mayRepair}}
		for _, job := range except {
			cmd.writer.excepted = append(cmd.writer.excepted, int32(job))
			excepted := cmd.graph.rows[job].before
			failedOrCancelled := excepted.Outcome&(dag.Failed|dag.Cancelled) != 0
			if excepted.IsBatch || excepted.Call || !failedOrCancelled {
				return fmt.Errorf("%w: except: node %d is not a job that can be omitted from the retry; list only failed or cancelled jobs that are not calls of a flow", model.ErrRefused, job)
			}
			cmd.graph.events = append(cmd.graph.events, dag.Event{Kind: dag.Cancel, Node: job, Force: true})
		}
		return nil
	}
	effects, jobs, err = s.runCommand(ctx, reign, &c)
	return jobs, effects, err
}

// RetryWith retries a job that has failed or was cancelled, with other arguments. The audit keeps the old ones.
func (s *Store) RetryWith(ctx context.Context, reign model.Reign, job uid.Job, args []byte, fresh bool, leases Leases) (model.Effects, error) {
	c := command{name: nameRetry, id: job.Workflow, node: dag.ID(job.Node), leases: leases, fresh: fresh}
	c.prepare = func(cmd *lockedCommand) error {
		if err := cmd.loadNodes(cmd.node); err != nil {
			return err
		}
		row, known := cmd.graph.rows[cmd.node]
		if !known {
			return model.ErrNotFound
		}
		if why := whyArgsCannotChange(&row, fresh); why != "" {
			return fmt.Errorf("%w: %s", model.ErrRefused, why)
		}
		cmd.changeArgs(args)
		cmd.checkDecision = cmd.checkArgsAreNotInAnswer
		if plan := cmd.tx.plan; plan != nil {
			if err := cmd.describeKeptWork(plan, fresh); err != nil {
				return err
			}
		}
		const downstream = false
		return cmd.planRetry(downstream, fresh)
	}
	effects, _, err := s.runCommand(ctx, reign, &c)
	return effects, err
}

// Rerun repeats jobs or batches that have run, with everything inside and after them, under new idempotency keys; node 0
// is the workflow. Unless args is empty, they replace the arguments of the first node. It returns how many jobs run again.
func (s *Store) Rerun(ctx context.Context, reign model.Reign, id uid.Workflow, nodes []dag.ID, args []byte, leases Leases) (jobs int, effects model.Effects, err error) {
	c := command{name: nameRerun, id: id, node: nodes[0], leases: leases}
	others := nodes[1:]
	if len(others) > 0 {
		c.queueExtraWrites = func(tx *pipelinedTx, _ dag.ID) {
			numbers := make([]int32, len(others))
			for i, node := range others {
				numbers[i] = int32(node)
			}
			tx.queue(db.AddAuditsSQL, nameRerun, access.Note(ctx), access.From(ctx).Name, repeatID(id, len(others)), numbers)
		}
	}
	c.prepare = func(cmd *lockedCommand) error {
		// The caller has looked up the live run, but the flow may have returned Again since.
		if slices.Min(nodes) <= topLevelFlowNode && cmd.graph.isTopLevelFlow(topLevelFlowNode) {
			if err := cmd.refuseContinuedRun(); err != nil {
				return err
			}
		}
		if len(args) > 0 {
			if err := cmd.narrowToFlow(); err != nil { // it finds any job from SubmitAfter
				return err
			}
		}
		if err := cmd.loadNodes(append([]dag.ID{cmd.node}, others...)...); err != nil {
			return err
		}
		for _, node := range others {
			if _, known := cmd.graph.rows[node]; !known {
				return fmt.Errorf("%w: node %d", model.ErrNotFound, node)
			}
		}
		switch row, known := cmd.graph.rows[cmd.node]; {
		case !known:
			return model.ErrNotFound
		case row.flags&tables.FlagRefused != 0:
			return fmt.Errorf("%w: the submission was refused, so nothing has run; submit the work again", model.ErrRefused)
		case len(args) > 0 && (row.before.IsBatch || row.before.Wait):
			return fmt.Errorf("%w: only a job or a flow has arguments; specify a job or flow, or omit the arguments", model.ErrRefused)
		case len(args) > 0:
			cmd.changeArgs(args)
		}
		cmd.graph.events = []dag.Event{{Kind: dag.Rerun, Node: cmd.node, Members: others}}
		return nil
	}
	effects, jobs, err = s.runCommand(ctx, reign, &c)
	return jobs, effects, err
}

// changeArgs gives the command's job, which has ended, other arguments. The audit keeps the old ones.
func (cmd *lockedCommand) changeArgs(args []byte) {
	id, node := cmd.graph.id, int32(cmd.node)
	row := cmd.graph.rows[cmd.node]
	argsInRow := args
	row.flags = tables.WithoutArgsFlags(row.flags)
	if len(args) > tables.PayloadThreshold {
		argsInRow = nil
		row.flags |= tables.ArgsFlags(len(args))
	}
	cmd.graph.rows[cmd.node] = row
	cmd.tx.queue(db.ChangeArgsSQL, argsInRow, row.flags, id, node, access.Note(cmd.ctx), access.From(cmd.ctx).Name)
	if len(args) > tables.PayloadThreshold {
		cmd.tx.queue(db.PutPayloadsSQL, tables.SlotArgs, []uid.Workflow{id}, []int32{node}, [][]byte{args})
	}
}

// whyArgsCannotChange returns why a node cannot be retried with other arguments, or "" if it can.
func whyArgsCannotChange(row *nodeRow, fresh bool) string {
	switch n := &row.before; {
	case n.IsBatch:
		return "a batch has no arguments; name one of its jobs"
	case row.flags&tables.FlagRefused != 0:
		return "the submission was refused, so there is no job to change; submit the work again"
	case n.LeftOut:
		return "the job was left out (excluded permanently), so it cannot run again"
	case n.Call:
		return "the job is a call of a flow, whose code decides its arguments; if the flow has failed, retry the flow with new arguments and the fresh option (--fresh) instead"
	case n.State != dag.Ended:
		return "the job has not finished; cancel it first"
	case n.Outcome&(dag.Failed|dag.Cancelled) == 0:
		return fmt.Sprintf("the job's outcome is %s, but only one that has failed or was cancelled can be retried; rerun it with the new arguments instead", n.Outcome)
	case n.Flow && !fresh:
		return "the flow's stored calls depend on its old arguments; retry it with the fresh option (--fresh), which discards the stored calls"
	}
	return ""
}

// completeRetries does what remains after the rules have decided retries: it drops the nodes that retried jobs will
// add again, and returns revived runs to their schedules. It returns the runs that must not be revived, with the reasons.
func (graphs *graphSet) completeRetries(ctx context.Context, tx *pipelinedTx, turns turnPolicy, leasesOf func(uid.Workflow) (Leases, error)) (refused map[uid.Workflow]error, err error) {
	refused, err = runsBeingFilled(ctx, tx, graphs.sorted())
	if err != nil {
		return nil, err
	}
	if err := graphs.dropReplacedNodes(ctx, tx, leasesOf); err != nil {
		return nil, err
	}
	overlapping, err := rejoinSchedules(ctx, tx, turns, graphs.sorted()...)
	maps.Copy(refused, overlapping)
	if err != nil || tx.plan == nil {
		return refused, err
	}
	// A dry run does not try to take the unique keys, so it has to ask whether they are free.
	taken, err := runsWithTakenKeys(ctx, tx, graphs.sorted()...)
	maps.Copy(taken, refused)
	return taken, err
}
