package views

import (
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// auditRead bounds the rows behind one page, since a change of many jobs has a row for each.
	auditRead = 10_000
	// Rows that say the same of different nodes are one deed, if they follow each other within deedGap.
	deedGap = 2 * time.Second
	// formerShown bounds the former arguments in the answer about a job.
	formerShown = 10
)

// Deeds lists what people did, newest first.
func (v *Views) Deeds(ctx context.Context, req *heddlev1.AuditServiceListRequest) (*heddlev1.AuditServiceListResponse, error) {
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	// The id of a row takes the place of a workflow's in the token.
	from, err := paging.ReadEndToken(req.GetPageToken())
	if err != nil {
		return nil, err
	}
	at, id := from.At, int64(binary.BigEndian.Uint64(from.ID[:]))
	res := &heddlev1.AuditServiceListResponse{}
	var last db.ListAuditRow
	var workflows []uid.Workflow
	for read, step := 0, size+1; res.NextPageToken == ""; step = min(8*step, auditRead) {
		rows, err := v.rdb.ListAudit(ctx, db.ListAuditParams{At: tables.TimeParam(at), ID: id, MaxRows: step})
		if err != nil {
			return nil, fmt.Errorf("list the audit: %w", err)
		}
		for _, r := range rows {
			same := sameDeed(&last, &r)
			read++
			if read > auditRead || !same && len(res.Deeds) == int(size) {
				next := paging.EndKey{At: at}
				binary.BigEndian.PutUint64(next.ID[:], uint64(id))
				res.NextPageToken = paging.EndToken(next)
				break
			}
			if same {
				d := res.Deeds[len(res.Deeds)-1]
				d.Nodes, d.Node = d.Nodes+1, 0
				if r.WorkflowID != last.WorkflowID {
					d.WorkflowId = ""
				}
			} else {
				res.Deeds, workflows = append(res.Deeds, deedOf(&r)), append(workflows, r.WorkflowID)
			}
			last, at, id = r, r.At.Time, r.ID
		}
		if len(rows) < int(step) {
			break
		}
	}
	return res, v.nameDeeds(ctx, res.Deeds, workflows)
}

func sameDeed(newer, r *db.ListAuditRow) bool {
	return r.Node > 0 && newer.Node > 0 && (r.WorkflowID != newer.WorkflowID || r.Node != newer.Node) &&
		r.Action == newer.Action && r.Author == newer.Author && r.Note == newer.Note && newer.At.Time.Sub(r.At.Time) < deedGap
}

func deedOf(r *db.ListAuditRow) *heddlev1.Deed {
	d := &heddlev1.Deed{Id: strconv.FormatInt(r.ID, 10), At: tables.ProtoTimeOfColumn(r.At), Action: r.Action, Author: r.Author, Note: r.Note}
	if r.WorkflowID != (uid.Workflow{}) {
		d.WorkflowId, d.Node, d.Nodes = r.WorkflowID.String(), r.Node, 1
	}
	return d
}

func (v *Views) nameDeeds(ctx context.Context, deeds []*heddlev1.Deed, workflows []uid.Workflow) error {
	rows, err := v.runRows(ctx, workflows)
	if err != nil {
		return fmt.Errorf("list the audit: %w", err)
	}
	keys := keyed{}
	for i, d := range deeds {
		if d.GetWorkflowId() != "" {
			d.Workflow = text(rows[i].Name)
			keys.add(workflows[i], tables.FlagUnique, &d.Unique) // the row of a lone job has no flags
		}
	}
	return keys.show(ctx, v.rdb)
}

// whoCancelled adds who has cancelled a workflow.
func (v *Views) whoCancelled(ctx context.Context, id uid.Workflow, w *heddlev1.Workflow) error {
	if w.GetState() != heddlev1.State_STATE_CANCELLED {
		return nil
	}
	rows, err := v.rdb.LastCancel(ctx, id)
	if err != nil {
		return fmt.Errorf("workflow %s: %w", id, err)
	}
	if len(rows) > 0 {
		w.CancelledBy, w.CancelNote, w.Forced = rows[0].Author, rows[0].Note, rows[0].Forced
	}
	return nil
}

// formerArgs reads the arguments that retries among the actions on a job have replaced.
func (v *Views) formerArgs(ctx context.Context, id uid.Job, actions []*heddlev1.Event) (all []*heddlev1.FormerArgs, err error) {
	if !slices.ContainsFunc(actions, func(e *heddlev1.Event) bool { return e.GetWhat() == "retry" }) {
		return nil, nil
	}
	rows, err := v.rdb.FormerArgs(ctx, db.FormerArgsParams{WorkflowID: id.Workflow, Node: id.Node, MaxRows: formerShown})
	if err != nil {
		return nil, fmt.Errorf("former arguments of job %s: %w", id, err)
	}
	for _, r := range rows {
		all = append(all, &heddlev1.FormerArgs{ChangedAt: tables.ProtoTimeOfColumn(r.At), ChangedBy: r.Author, Note: r.Note, Args: r.Args})
	}
	return all, nil
}
