package views

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// nodesExplained bounds the nodes of one reason.
const nodesExplained = 100

// Explain says why a job is not running, as far as Postgres knows: it has
// ended, its parents or its batch keep it, its time has not come, its workflow
// or queue is paused. No reason: it may run.
func (v *Views) Explain(ctx context.Context, id uid.Job) (*heddlev1.JobServiceExplainResponse, error) {
	v, done, err := v.still(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	now, err := v.clock.Read(ctx)
	if err != nil {
		return nil, err
	}
	row, err := v.viewRow(ctx, id)
	if err != nil {
		return nil, err
	}
	troubles, err := v.explainTroubles(ctx, row)
	if err != nil {
		return nil, fmt.Errorf("explain job %s: %w", id, err)
	}
	filling, err := v.explainMailbox(ctx, row)
	if err != nil {
		return nil, fmt.Errorf("explain job %s: %w", id, err)
	}
	troubles = append(troubles, filling...)
	resp := &heddlev1.JobServiceExplainResponse{State: jobState(row, now)}
	switch {
	case row.State == tables.StateEnded:
		text := fmt.Sprintf("the job has ended: %s", dag.Outcome(row.Outcome))
		if row.Error != "" {
			text += ": " + row.Error
		}
		resp.Reasons = append(resp.Reasons, &heddlev1.Reason{Code: "ended", Text: text})
		continued, err := v.explainContinued(ctx, row)
		resp.Reasons = slices.Concat(resp.Reasons, continued, troubles)
		return resp, err
	case row.Flags&tables.FlagParked != 0:
		var wait *flowWait
		wait, err = v.flowWait(ctx, row, now)
		if err == nil {
			resp.Reasons = append(resp.Reasons, &heddlev1.Reason{Code: "flow", Text: wait.text, Nodes: wait.nodes})
		}
	case row.State == tables.StateBlocked:
		resp.Reasons, err = v.explainBlocked(ctx, row)
	case row.Route < 0:
		var reason *heddlev1.Reason
		reason, err = v.explainWait(ctx, row, now)
		if err == nil {
			resp.Reasons = append(resp.Reasons, reason)
		}
	case len(troubles) > 0 && troubles[0].GetCode() == "stuck": // it says what the last round ended with
		resp.Reasons, troubles = troubles, nil
		if wait := row.RunAt.Time.Sub(now); wait > 0 {
			text := fmt.Sprintf("its next round is due at %s, in %s", row.RunAt.Time.Format(time.RFC3339), wait.Round(time.Second))
			resp.Reasons = append(resp.Reasons, &heddlev1.Reason{Code: "time", Text: text})
		}
	default:
		if wait := row.RunAt.Time.Sub(now); wait > 0 {
			text := fmt.Sprintf("the job is due at %s, in %s", row.RunAt.Time.Format(time.RFC3339), wait.Round(time.Second))
			var last []db.LastErrorsRow // also of an attempt that did not count
			last, err = v.db.LastErrors(ctx, db.LastErrorsParams{Ords: []int32{0}, Ids: []uid.Workflow{id.Workflow}, Nodes: []int32{id.Node}})
			if len(last) > 0 && last[0].Error != "" {
				line, _, _ := strings.Cut(last[0].Error, "\n") // without the stack of a panic
				text += "; its last attempt ended with: " + line
			}
			resp.Reasons = append(resp.Reasons, &heddlev1.Reason{Code: "time", Text: text})
		}
	}
	if err != nil {
		return nil, fmt.Errorf("explain job %s: %w", id, err)
	}
	paused, err := v.explainPauses(ctx, row)
	if err != nil {
		return nil, fmt.Errorf("explain job %s: %w", id, err)
	}
	resp.Reasons = slices.Concat(resp.Reasons, troubles, paused)
	return resp, nil
}

// Ahead counts the due jobs of the same kind, key and resources that come before a job
// and wait like it, up to most.
func (v *Views) Ahead(ctx context.Context, id uid.Job, most int) (int, error) {
	row, err := v.viewRow(ctx, id)
	if err != nil {
		return 0, err
	}
	leases := v.leases() // the running ones may all come first
	found, err := v.db.JobsAhead(ctx, db.JobsAheadParams{
		Route: row.Route, Key: row.Key, Priority: row.Priority, RunAt: row.RunAt, ID: id.Workflow, Node: id.Node, Lim: int32(most + leases.LeaseCount()),
	})
	if err != nil {
		return 0, fmt.Errorf("count the jobs before %s: %w", id, err)
	}
	n := 0
	for _, j := range found {
		if n == most {
			break
		}
		if _, _, leased := leases.LeaseOf(uid.Job{Workflow: j.WorkflowID, Node: j.Node}); !leased {
			n++
		}
	}
	return n, nil
}

// explainBlocked names the parents that have not ended or hold their edges,
// and the batches around that have not started.
func (v *Views) explainBlocked(ctx context.Context, row *viewRow) ([]*heddlev1.Reason, error) {
	var reasons []*heddlev1.Reason
	if row.Batch > 0 {
		around, err := v.db.BatchAncestry(ctx, db.BatchAncestryParams{WorkflowID: row.WorkflowID, Node: row.Batch})
		if err != nil {
			return nil, err
		}
		var closed []int32
		name := ""
		for _, b := range around {
			if b.State == tables.StateBlocked && len(closed) < nodesExplained {
				closed, name = append(closed, b.Node), nodeName(b.Name, b.Node)
			}
		}
		if len(closed) > 0 {
			outermost := closed[len(closed)-1]
			reasons = append(reasons, &heddlev1.Reason{
				Code: "batch", Text: fmt.Sprintf("the batch around it, %s, has not started yet", name), Nodes: closed,
			})
			parents, err := v.explainParents(ctx, row.WorkflowID, outermost, fmt.Sprintf("the batch %s", name))
			if err != nil {
				return nil, err
			}
			reasons = append(reasons, parents...)
		}
	}
	parents, err := v.explainParents(ctx, row.WorkflowID, row.Node, "the job")
	if err != nil {
		return nil, err
	}
	return append(reasons, parents...), nil
}

func (v *Views) explainParents(ctx context.Context, id uid.Workflow, node int32, who string) ([]*heddlev1.Reason, error) {
	var reasons []*heddlev1.Reason
	open, err := v.db.OpenParents(ctx, db.OpenParentsParams{WorkflowID: id, Node: node, MaxRows: nodesExplained})
	if err != nil {
		return nil, err
	}
	if len(open) > 0 {
		names, err := v.someNodes(ctx, id, open)
		if err != nil {
			return nil, err
		}
		reasons = append(reasons, &heddlev1.Reason{Code: "parents", Text: fmt.Sprintf("%s is waiting for %s", who, names), Nodes: open})
	}
	held, err := v.db.HeldParents(ctx, db.HeldParentsParams{WorkflowID: id, Node: node, MaxRows: nodesExplained})
	if err != nil {
		return nil, err
	}
	if len(held) > 0 {
		names, err := v.someNodes(ctx, id, held)
		if err != nil {
			return nil, err
		}
		does := "which failed and wait for a decision, are"
		if len(held) == 1 {
			does = "which failed and waits for a decision, is"
		}
		reasons = append(reasons, &heddlev1.Reason{
			Code: "parents", Text: fmt.Sprintf("%s is waiting until %s, %s retried, cancelled or given up", who, names, does), Nodes: held,
		})
	}
	return reasons, nil
}

// someNodes names a single node and counts others.
func (v *Views) someNodes(ctx context.Context, id uid.Workflow, nodes []int32) (string, error) {
	switch {
	case len(nodes) == nodesExplained:
		return fmt.Sprintf("%d or more nodes", len(nodes)), nil
	case len(nodes) > 1:
		return fmt.Sprintf("%d nodes", len(nodes)), nil
	}
	jobs, err := v.db.ViewJob(ctx, db.ViewJobParams{WorkflowID: id, Node: nodes[0]})
	if err != nil {
		return "", err
	}
	if len(jobs) > 0 {
		return nodeName(jobs[0].Name, nodes[0]), nil
	}
	batches, err := v.db.GetBatch(ctx, db.GetBatchParams{WorkflowID: id, Node: nodes[0]})
	if err != nil || len(batches) == 0 {
		return nodeName("", nodes[0]), err
	}
	name := nodeName(text(batches[0].Name), nodes[0])
	if b := batches[0]; b.State != tables.StateEnded && b.Flags&tables.FlagOpen != 0 {
		name += ", an open batch, which does not end before it is sealed"
	}
	return name, nil
}

func nodeName(name string, node int32) string {
	if name == "" {
		return fmt.Sprintf("node %d", node)
	}
	return fmt.Sprintf("%q", name)
}

func (v *Views) explainPauses(ctx context.Context, row *viewRow) ([]*heddlev1.Reason, error) {
	var reasons []*heddlev1.Reason
	workflow, err := v.db.GetWorkflow(ctx, row.WorkflowID)
	if err != nil && !errors.Is(err, pgx.ErrNoRows) {
		return nil, err
	}
	if err == nil && workflow.Flags&tables.FlagPaused != 0 {
		reasons = append(reasons, &heddlev1.Reason{Code: "workflow paused", Text: "the workflow is paused"})
	}
	route, err := v.writer.Route(ctx, row.Route)
	if err != nil {
		return nil, err
	}
	paused, err := v.db.QueuePaused(ctx, route.Queue)
	if err != nil {
		return nil, err
	}
	if paused {
		reasons = append(reasons, &heddlev1.Reason{Code: "queue paused", Text: fmt.Sprintf("queue %q is paused", route.Queue)})
	}
	return reasons, nil
}
