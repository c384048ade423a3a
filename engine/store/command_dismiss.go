package store

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/internal/doubts"
	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/approval"
	"github.com/heddle-io/heddle/internal/uid"
)

// Dismiss declares a failed or cancelled job succeeded or skipped. For a child of a flow, or a job of its Map, that has succeeded,
// it replaces the result. For an open flow, it waives the undo functions that are missing.
func (cs Commands) Dismiss(ctx context.Context, reign model.Reign, id uid.Workflow, request model.Dismissal, leases Leases) (repaired model.Repaired, effects model.Effects, err error) {
	if request.Skip {
		return cs.skip(ctx, reign, id, request, leases)
	}
	if limit := cs.store.config.MaxBody; len(request.Result) > limit {
		return repaired, effects, tables.Invalid("the result has %d bytes, the limit is %d", len(request.Result), limit)
	}
	c := command{name: nameDismiss, id: id, node: request.Node, leases: leases, skipAudit: true, givesResult: len(request.Result) > 0}
	c.prepare = func(cmd *lockedCommand) error {
		d := &dismissal{lockedCommand: cmd, result: request.Result, action: "dismiss", note: access.Note(ctx)}
		c.queueExtraWrites = d.queueWrites
		cmd.checkDecision = func() error { return cmd.checkDismissals(request.Despite) }
		return d.prepare(request.Inside)
	}
	effects, repaired, err = cs.runCommand(ctx, reign, &c)
	return repaired, effects, err
}

// dismissal is a call of Dismiss that has locked its workflow.
type dismissal struct {
	*lockedCommand
	result []byte
	// queueChange queues the write that the rules do not know about, such as that of the result. prepare sets it.
	queueChange func(tx *pipelinedTx)
	// action and note go into the audit.
	action, note string
}

// prepare finds out which kind of dismissal is meant, and sets the events and queueChange for it.
func (d *dismissal) prepare(name string) error {
	if err := d.loadNodes(d.node); err != nil {
		return err
	}
	switch n := d.graph.rows[d.node].before; {
	case name != "" && n.Flow:
		return d.replaceStep(name)
	case name != "":
		return d.replaceMember(name)
	case n.Flow && n.State == dag.Released:
		return d.waive()
	}
	return d.dismissJob()
}

// queueWrites queues the change and its entry of the audit.
func (d *dismissal) queueWrites(tx *pipelinedTx, _ dag.ID) {
	d.queueChange(tx)
	tx.queue(db.AddAuditSQL, d.graph.id, int32(d.node), d.action, d.note, access.From(d.ctx).Name)
}

// dismissJob declares the job succeeded, or replaces its result if it has succeeded and a flow reads that.
// A flow keeps its mark.
func (d *dismissal) dismissJob() error {
	job := d.graph.rows[d.node].before
	id := uid.Job{Workflow: d.graph.id, Node: int32(d.node)}
	if job.Flow && job.Outcome != dag.Succeeded {
		waived, err := waivedFlows(d.ctx, d.tx, []uid.Job{id})
		if err != nil {
			return err
		}
		if waived[id] {
			return fmt.Errorf("%w: %w", model.ErrRefused, flow.ErrWaived)
		}
	}
	rejected, err := d.graphs.rejectedAmong(d.ctx, d.tx, []uid.Job{id})
	if err != nil {
		return err
	}
	if len(rejected) > 0 {
		return fmt.Errorf("%w: %w", model.ErrRefused, approval.ErrRejectionIsFinal)
	}
	d.queueChange = func(tx *pipelinedTx) {
		var results Results
		results.Add(id, d.result)
		queueGenerated(tx, results.Write)
	}
	d.graph.events = []dag.Event{{Kind: dag.Dismiss, Node: d.node}}
	if job.IsBatch || job.Outcome != dag.Succeeded {
		return nil
	}
	return d.wakeReaderOf(job)
}

// wakeReaderOf replaces the events with one that wakes the flow which reads the result of a succeeded job. If no flow
// reads it, the events stay, and the rules refuse to dismiss a job that has succeeded.
func (d *dismissal) wakeReaderOf(job dag.Node) error {
	call := job
	if !job.Call {
		if err := d.loadNodes(job.Batch); err != nil {
			return err
		}
		call = d.graph.rows[job.Batch].before
	}
	if !call.Call {
		return nil
	}
	calls, err := d.readCalls(call.Batch)
	if err != nil {
		return err
	}
	place := flow.PlaceOfResult(calls, int32(call.ID), call.IsBatch)
	if place < 0 {
		return nil
	}
	return d.wakeToRereadAnswer(call.Batch, calls, place)
}

// rejectedAmong returns those of the loaded jobs that are rejected approvals. It reads nothing unless one is a failed wait.
func (graphs *graphSet) rejectedAmong(ctx context.Context, tx *pipelinedTx, jobs []uid.Job) ([]uid.Job, error) {
	var search doubts.Search
	for _, job := range jobs {
		if g := graphs.byID[job.Workflow]; g != nil {
			if n := g.rows[dag.ID(job.Node)].before; n.Wait && n.Outcome == dag.Failed {
				search.AddRange(g.id, n.ID, n.ID)
			}
		}
	}
	rejected, _, err := search.FindRisks(ctx, tx.queries())
	return rejected, err
}

// waivedFlows returns those of the jobs that are flows whose undo functions somebody has waived.
func waivedFlows(ctx context.Context, tx *pipelinedTx, jobs []uid.Job) (map[uid.Job]bool, error) {
	var list nodeList
	for _, j := range jobs {
		list.add(j.Workflow, dag.ID(j.Node))
	}
	waived := map[uid.Job]bool{}
	queueQuery(tx, db.WaivedFlowsQuery, list.ids, list.nodes).forEach(func(row db.WaivedFlowsView) {
		waived[uid.Job{Workflow: row.WorkflowID(), Node: row.Node()}] = true
	})
	return waived, tx.send(ctx)
}

// replaceMember replaces the result of a job of a Map. Its number counts from 1.
func (d *dismissal) replaceMember(number string) error {
	errNoSuchMember := fmt.Errorf("%w: no node under that path has the name or the number %q", model.ErrNotFound, number)
	n, err := strconv.ParseInt(number, 10, 32)
	batch := d.graph.rows[d.node].before
	if err != nil || n < 1 || !batch.IsBatch || !batch.Call {
		return errNoSuchMember
	}
	members, err := db.New(d.tx.conn).NthMember(d.ctx, db.NthMemberParams{ID: d.graph.id, Node: int32(d.node), Others: int32(n - 1)})
	if err != nil {
		return err
	}
	if len(members) == 0 {
		return errNoSuchMember
	}
	d.node = dag.ID(members[0])
	return d.prepare("")
}

// replaceStep replaces the result of a step that has succeeded.
func (d *dismissal) replaceStep(name string) error {
	calls, err := d.readCalls(d.node)
	if err != nil {
		return err
	}
	place := slices.IndexFunc(calls, func(c *heddlev1.Call) bool { return c.GetName() == name })
	if place < 0 {
		return fmt.Errorf("%w: the flow has no call %q", model.ErrNotFound, name)
	}
	step := calls[place]
	if err := flow.CheckStepAnswer(step); err != nil {
		return fmt.Errorf("%w: %w", model.ErrRefused, err)
	}
	if err := d.wakeToRereadAnswer(d.node, calls, place); err != nil {
		return err
	}
	oldSize := proto.Size(step)
	step.Result = d.result
	body, err := proto.Marshal(step)
	d.queueChange = func(tx *pipelinedTx) {
		tx.queue(db.ReplaceCallSQL, body, d.graph.id, int32(d.node), step.GetPlace(), int32(len(body)-oldSize))
	}
	d.action = "replace answer"
	if d.note == "" {
		d.note = strconv.Quote(name)
	} else {
		d.note = strconv.Quote(name) + ": " + d.note
	}
	return err
}

// wakeToRereadAnswer wakes a flow, so that it reads the replaced answer of the call at a place. It refuses if the
// flow has ended, is running, or has already acted on that answer.
func (d *dismissal) wakeToRereadAnswer(node dag.ID, calls []*heddlev1.Call, place int) error {
	if err := d.loadNodes(node); err != nil {
		return err
	}
	reader := d.graph.rows[node].before
	facts := flow.Reader{Calls: calls, IsOpen: reader.State == dag.Released, IsRunning: d.graph.isRunning(d.leases, int32(node))}
	if err := facts.CheckReplace(int32(place)); err != nil {
		return fmt.Errorf("%w: %w", model.ErrRefused, err)
	}
	reader.Life++ // a new life makes workers drop the calls that they have cached
	d.graph.region.Put(reader)
	d.graph.events = []dag.Event{{Kind: dag.Wake, Node: node, Force: true}}
	return nil
}

// waive lets a flow that is stuck on its undo functions go on with those that it has. One that has skipped a Since goes on without it.
func (d *dismissal) waive() error {
	rows, err := db.New(d.tx.conn).FlowTroubles(d.ctx, db.FlowTroublesParams{
		Ids:   []uid.Workflow{d.graph.id},
		Nodes: []int32{int32(d.node)},
		First: d.graph.id,
		Last:  d.graph.id,
	})
	if err != nil {
		return err
	}
	var stuck *flow.Stuck
	if len(rows) > 0 {
		stuck = flows.StuckOf(&rows[0])
	}
	if err := flow.CheckDismissal(stuck, d.result); err != nil {
		return fmt.Errorf("%w: %w", model.ErrRefused, err)
	}
	d.graph.events = []dag.Event{{Kind: dag.Wake, Node: d.node, Force: true}}
	d.action = "waive undo"
	d.queueChange = func(tx *pipelinedTx) { tx.queue(db.WaiveSQL, d.graph.id, int32(d.node)) }
	return nil
}
