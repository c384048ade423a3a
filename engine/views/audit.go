package views

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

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
	// maxDeedRuns bounds the ids that are listed with a deed.
	maxDeedRuns = 100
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
	search, err := newAuditSearch(req)
	if err != nil {
		return nil, err
	}
	res := &heddlev1.AuditServiceListResponse{Types: search.types}
	var last auditRow
	var workflows []uid.Workflow
	for read, chunkSize := 0, size+1; res.NextPageToken == ""; chunkSize = min(8*chunkSize, maxAuditRowsRead) {
		rows, err := search.nextRows(ctx, v.readDB, chunkSize)
		if err != nil {
			return nil, fmt.Errorf("list the audit: %w", err)
		}
		for _, r := range rows {
			matches := search.matches(&r) && !isEffectOfDecision(&last, &r)
			beginsDeed := matches && !isSameDeed(&last, &r)
			read++
			if read > maxAuditRowsRead || beginsDeed && len(res.Deeds) == int(size) {
				res.NextPageToken = search.pageToken()
				break
			}
			if beginsDeed {
				res.Deeds = append(res.Deeds, deedOf(&r))
				workflows = append(workflows, cmp.Or(r.Runs...))
			}
			if matches {
				addRunsToDeed(res.Deeds[len(res.Deeds)-1], &r)
				last = r
			}
			search.at = r.At.Time
			search.id = r.ID
		}
		if len(rows) < int(chunkSize) {
			break
		}
	}
	if res.NextPageToken != "" && len(res.Deeds) < int(size) {
		res.SearchedBackTo = timestamppb.New(search.at)
	}
	return res, v.showDeedWorkflows(ctx, res.Deeds, workflows)
}

// isSameDeed reports whether two successive rows record the same act of the same person: on different nodes, or on
// several runs at the same instant.
func isSameDeed(newer, r *auditRow) bool {
	sameAct := r.Action == newer.Action && r.Author == newer.Author && r.Note == newer.Note && r.Address == newer.Address
	if !sameAct || r.RunCount == 0 || newer.RunCount == 0 {
		return false
	}
	gap := newer.At.Time.Sub(r.At.Time)
	ofDifferentRuns := r.Runs[0] != newer.Runs[0]
	ofDifferentNodes := r.Node > 0 && newer.Node > 0 && (ofDifferentRuns || r.Node != newer.Node)
	return (ofDifferentNodes && gap < maxDeedGap) || (ofDifferentRuns && gap == 0)
}

// isEffectOfDecision reports whether a row records the failure of an approval that the newer row has rejected.
func isEffectOfDecision(newer, r *auditRow) bool {
	return r.Action == "reject" && strings.HasPrefix(newer.Action, "decide") &&
		r.At.Time.Equal(newer.At.Time) && r.Node == newer.Node && slices.Equal(r.Runs, newer.Runs)
}

// deedOf returns the deed that begins with a row, still without its runs.
func deedOf(r *auditRow) *heddlev1.Deed {
	return &heddlev1.Deed{
		Id:      strconv.FormatInt(r.ID, 10),
		At:      tables.ProtoTimeOfColumn(r.At),
		Type:    r.Type,
		Action:  r.Action,
		Author:  r.Author,
		Note:    r.Note,
		Address: r.Address,
		Times:   r.Times,
	}
}

// addRunsToDeed adds the runs and nodes of a row. A deed names its workflow and its node only while it has one.
func addRunsToDeed(d *heddlev1.Deed, r *auditRow) {
	d.Nodes += r.Nodes * r.RunCount
	for _, run := range r.Runs {
		if len(d.Runs) < maxDeedRuns && !slices.Contains(d.Runs, run.String()) {
			d.Runs = append(d.Runs, run.String())
		}
	}
	d.WorkflowId = ""
	if len(d.Runs) == 1 {
		d.WorkflowId = d.Runs[0]
	}
	d.Node = 0
	if d.Nodes == 1 {
		d.Node = r.Node
	}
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
// if none of the job's actions is a retry or a rerun.
func (v *Views) readFormerArgs(ctx context.Context, id uid.Job, actions []*heddlev1.Event) (all []*heddlev1.FormerArgs, err error) {
	if !slices.ContainsFunc(actions, func(e *heddlev1.Event) bool { return e.GetWhat() == "retry" || e.GetWhat() == "rerun" }) {
		return nil, nil
	}
	rows, err := v.readDB.FormerArgs(ctx, db.FormerArgsParams{WorkflowID: id.Workflow, Node: id.Node, MaxRows: maxFormerArgs})
	if err != nil {
		return nil, fmt.Errorf("read the previous arguments of job %s: %w", id, err)
	}
	for _, r := range rows {
		all = append(all, &heddlev1.FormerArgs{ChangedAt: tables.ProtoTimeOfColumn(r.At), ChangedBy: r.Author, Note: r.Note, Args: r.Args})
	}
	return all, nil
}
