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
	// maxAuditRowsRead bounds the rows that are read for one page, since a change of many jobs has a row for each.
	maxAuditRowsRead = 10_000
	// maxDeedGap is how closely rows must follow each other to be shown as one deed. See isSameDeed.
	maxDeedGap = 2 * time.Second
	// maxFormerArgs bounds how many earlier versions of its arguments are shown with a job.
	maxFormerArgs = 10
)

// Deeds returns a page of the audit log, newest first. A deed is something that a person did,
// such as a retry. The rows of one change of many nodes are shown as one deed.
func (v *Views) Deeds(ctx context.Context, req *heddlev1.AuditServiceListRequest) (*heddlev1.AuditServiceListResponse, error) {
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	// The token has the id of an audit row where other tokens have the id of a workflow.
	from, err := paging.ReadEndToken(req.GetPageToken())
	if err != nil {
		return nil, err
	}
	at := from.At
	id := int64(binary.BigEndian.Uint64(from.ID[:]))
	res := &heddlev1.AuditServiceListResponse{}
	var last db.ListAuditRow
	var workflows []uid.Workflow
	for read, chunkSize := 0, size+1; res.NextPageToken == ""; chunkSize = min(8*chunkSize, maxAuditRowsRead) {
		rows, err := v.readDB.ListAudit(ctx, db.ListAuditParams{At: tables.TimeParam(at), ID: id, MaxRows: chunkSize})
		if err != nil {
			return nil, fmt.Errorf("list the audit: %w", err)
		}
		for _, r := range rows {
			same := isSameDeed(&last, &r)
			read++
			if read > maxAuditRowsRead || !same && len(res.Deeds) == int(size) {
				next := paging.EndKey{At: at}
				binary.BigEndian.PutUint64(next.ID[:], uint64(id))
				res.NextPageToken = paging.EndToken(next)
				break
			}
			if same {
				d := res.Deeds[len(res.Deeds)-1]
				d.Nodes++
				d.Node = 0 // the deed is no longer about one node
				if r.WorkflowID != last.WorkflowID {
					d.WorkflowId = ""
				}
			} else {
				res.Deeds = append(res.Deeds, deedOf(&r))
				workflows = append(workflows, r.WorkflowID)
			}
			last = r
			at = r.At.Time
			id = r.ID
		}
		if len(rows) < int(chunkSize) {
			break
		}
	}
	return res, v.showDeedWorkflows(ctx, res.Deeds, workflows)
}

// isSameDeed reports whether two successive rows record the same change by the same person, of different nodes.
func isSameDeed(newer, r *db.ListAuditRow) bool {
	ofDifferentNodes := r.Node > 0 && newer.Node > 0 && (r.WorkflowID != newer.WorkflowID || r.Node != newer.Node)
	sameChange := r.Action == newer.Action && r.Author == newer.Author && r.Note == newer.Note
	return ofDifferentNodes && sameChange && newer.At.Time.Sub(r.At.Time) < maxDeedGap
}

func deedOf(r *db.ListAuditRow) *heddlev1.Deed {
	d := &heddlev1.Deed{
		Id:     strconv.FormatInt(r.ID, 10),
		At:     tables.ProtoTimeOfColumn(r.At),
		Action: r.Action,
		Author: r.Author,
		Note:   r.Note,
	}
	if r.WorkflowID != (uid.Workflow{}) {
		d.WorkflowId = r.WorkflowID.String()
		d.Node = r.Node
		d.Nodes = 1
	}
	return d
}

// showDeedWorkflows fills in the name and the unique key of each deed's workflow. workflows[i] is that of deeds[i].
func (v *Views) showDeedWorkflows(ctx context.Context, deeds []*heddlev1.Deed, workflows []uid.Workflow) error {
	rows, err := v.readRunRows(ctx, workflows)
	if err != nil {
		return fmt.Errorf("list the audit: %w", err)
	}
	keys := uniqueKeyFields{}
	for i, d := range deeds {
		if d.GetWorkflowId() != "" {
			d.Workflow = textOrEmpty(rows[i].Name)
			keys.add(workflows[i], tables.FlagUnique, &d.Unique) // a lone job has no row with flags here, so always look for a key
		}
	}
	return keys.fill(ctx, v.readDB)
}

// showWhoCancelled fills in who cancelled a workflow, with their note, if the workflow was cancelled.
func (v *Views) showWhoCancelled(ctx context.Context, id uid.Workflow, w *heddlev1.Workflow) error {
	if w.GetState() != heddlev1.State_STATE_CANCELLED {
		return nil
	}
	rows, err := v.readDB.LastCancel(ctx, id)
	if err != nil {
		return fmt.Errorf("workflow %s: %w", id, err)
	}
	if len(rows) > 0 {
		w.CancelledBy = rows[0].Author
		w.CancelNote = rows[0].Note
		w.Forced = rows[0].Forced
	}
	return nil
}

// readFormerArgs reads the arguments that a job had before retries replaced them. It needs no query
// if none of the job's actions is a retry.
func (v *Views) readFormerArgs(ctx context.Context, id uid.Job, actions []*heddlev1.Event) (all []*heddlev1.FormerArgs, err error) {
	if !slices.ContainsFunc(actions, func(e *heddlev1.Event) bool { return e.GetWhat() == "retry" }) {
		return nil, nil
	}
	rows, err := v.readDB.FormerArgs(ctx, db.FormerArgsParams{WorkflowID: id.Workflow, Node: id.Node, MaxRows: maxFormerArgs})
	if err != nil {
		return nil, fmt.Errorf("former arguments of job %s: %w", id, err)
	}
	for _, r := range rows {
		all = append(all, &heddlev1.FormerArgs{ChangedAt: tables.ProtoTimeOfColumn(r.At), ChangedBy: r.Author, Note: r.Note, Args: r.Args})
	}
	return all, nil
}
