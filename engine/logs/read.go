package logs

import (
	"context"
	"fmt"
	"log/slog"
	"math"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// One answer has about so many bytes, from so many rows at most.
	maxPageBytes = 1 << 20
	maxPageRows  = 100
)

// Progress returns how far a job or batch is, 0 being the whole workflow; nil if no job has
// told.
func (l *Logs) Progress(ctx context.Context, id uid.Workflow, node int32) (*heddlev1.JobProgress, error) {
	job := uid.Job{Workflow: id, Node: node}
	progress, isOnBoard := l.board.ofJob(job)
	if lease, leased := l.cfg.LeaseOf(job); isOnBoard && leased && lease == progress.lease {
		return progress.value, nil
	}
	batch, err := l.isBatch(ctx, job)
	if err != nil {
		return nil, err
	}
	// What leaves the board from here on is counted once: as it was on the board.
	p := db.SumProgressParams{WorkflowID: id, Node: node, Whole: node == 0, Lo: node, Hi: node}
	switch {
	case batch:
		p.Hi = math.MaxInt32
		return l.sumProgress(ctx, p, l.board.ofWorkflow(id))
	case isOnBoard:
		return l.sumProgress(ctx, p, []jobProgress{{job, progress}})
	}
	return l.sumProgress(ctx, p, nil)
}

func (l *Logs) isBatch(ctx context.Context, node uid.Job) (bool, error) {
	if node.Node == 0 {
		return true, nil
	}
	batch, err := db.New(l.cfg.Read).IsBatch(ctx, db.IsBatchParams{WorkflowID: node.Workflow, Node: node.Node})
	if err != nil {
		return false, fmt.Errorf("node %s: %w", node, err)
	}
	return batch, nil
}

// sumProgress adds up what a job or the members of a batch have told.
func (l *Logs) sumProgress(ctx context.Context, p db.SumProgressParams, onBoard []jobProgress) (*heddlev1.JobProgress, error) {
	for _, r := range onBoard {
		p.Attempts, p.Leases = append(p.Attempts, r.attempt), append(p.Leases, int64(r.lease))
		p.Nodes, p.Batches = append(p.Nodes, r.job.Node), append(p.Batches, r.batch)
		p.Dones, p.Totals, p.Notes = append(p.Dones, r.value.GetDone()), append(p.Totals, r.value.GetTotal()), append(p.Notes, r.value.GetNote())
	}
	if l.cfg.Leased != nil {
		for _, lease := range l.cfg.Leased(p.WorkflowID) {
			p.Running, p.RunningLeases = append(p.Running, lease.Job.Node), append(p.RunningLeases, int64(lease.ID))
		}
	}
	q := db.New(l.cfg.Read)
	if !p.Whole && p.Hi > p.Lo {
		var err error
		p.Callers, err = q.CallersInside(ctx, db.CallersInsideParams{WorkflowID: p.WorkflowID, Node: p.Node, Batches: p.Batches})
		if err != nil {
			return nil, fmt.Errorf("progress of workflow %s: %w", p.WorkflowID, err)
		}
	}
	r, err := q.SumProgress(ctx, p)
	switch {
	case err != nil:
		return nil, fmt.Errorf("progress of workflow %s: %w", p.WorkflowID, err)
	case r.Jobs == 0:
		return nil, nil
	}
	return &heddlev1.JobProgress{Done: r.Done, Total: r.Total, Note: r.Note}, nil
}

// Lines returns what the jobs of a node have logged, in the order in which it came; next is
// where to continue.
func (l *Logs) Lines(ctx context.Context, id uid.Workflow, node int32, after int64) (lines []*heddlev1.LogLine, next int64, more bool, err error) {
	batch, err := l.isBatch(ctx, uid.Job{Workflow: id, Node: node})
	if err != nil {
		return nil, after, false, err
	}
	job := node
	if batch {
		job = 0
	}
	// Other jobs may have all there is in some rows.
	for next, more = after, true; more && len(lines) == 0; {
		rows, err := l.readRows(ctx, id, node, batch, next)
		if err != nil {
			return nil, after, false, fmt.Errorf("log lines of workflow %s: %w", id, err)
		}
		more = len(rows) == maxPageRows
		size := 0
		for i, r := range rows {
			found := decodeLines(r.Body, job)
			lines, next, size = append(lines, found...), r.Ord, size+len(r.Body)
			if size > maxPageBytes && len(lines) > 0 {
				return lines, next, more || i < len(rows)-1, nil
			}
		}
	}
	return lines, next, more, nil
}

// readRows reads some rows that may have lines of a node.
func (l *Logs) readRows(ctx context.Context, id uid.Workflow, node int32, batch bool, after int64) (rows []db.ReadLogsRow, err error) {
	q := db.New(l.cfg.Read)
	switch {
	case !batch:
		var found []db.ReadJobLogsRow
		found, err = q.ReadJobLogs(ctx, db.ReadJobLogsParams{WorkflowID: id, Lowest: node - sharedRowNodeSpan + 1, Node: node, After: after, MaxRows: maxPageRows})
		for _, r := range found {
			rows = append(rows, db.ReadLogsRow(r))
		}
	case node == 0:
		rows, err = q.ReadLogs(ctx, db.ReadLogsParams{WorkflowID: id, After: after, MaxRows: maxPageRows})
	default:
		p := db.ReadBatchLogsParams{WorkflowID: id, Node: node, After: after, MaxRows: maxPageRows}
		p.Callers, err = q.CallersInside(ctx, db.CallersInsideParams{WorkflowID: id, Node: node, Logs: true, After: after})
		if err != nil {
			return nil, err
		}
		var found []db.ReadBatchLogsRow
		found, err = q.ReadBatchLogs(ctx, p)
		for _, r := range found {
			rows = append(rows, db.ReadLogsRow(r))
		}
	}
	return rows, err
}

// decodeLines decodes the lines of a job; 0: of all that the row has. Workers have written them, so
// they may be anything.
func decodeLines(body []byte, job int32) (lines []*heddlev1.LogLine) {
	var row heddlev1.TellRequest
	_ = proto.Unmarshal(body, &row) // the engine has written it
	for _, n := range row.GetNews() {
		if job != 0 && n.GetLease().GetNode() != job {
			continue
		}
		for _, c := range n.GetChunks() {
			var stored heddlev1.LogLines
			if err := proto.Unmarshal(c.GetLines(), &stored); err != nil {
				stored.Lines = []*heddlev1.StoredLine{{Level: int32(slog.LevelError), Text: []byte("these lines cannot be read: " + err.Error())}}
			}
			for _, s := range stored.GetLines() {
				lines = append(lines, &heddlev1.LogLine{
					Node: n.GetLease().GetNode(), Attempt: n.GetAttempt(), Lease: n.GetLease().GetLease(), Number: s.GetNumber(),
					At: tables.ProtoTime(time.UnixMicro(s.GetAtUs())), Level: strings.ToLower(slog.Level(s.GetLevel()).String()),
					Text: strings.ToValidUTF8(string(s.GetText()), "\uFFFD"),
				})
			}
		}
	}
	return lines
}
