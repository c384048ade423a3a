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
	// One call of Lines returns about maxPageBytes, from at most maxPageRows rows of job_logs.
	maxPageBytes = 1 << 20
	maxPageRows  = 100
)

// Progress returns the progress of a job, or the sum of a batch's jobs. Node 0 is the whole workflow. It returns nil
// if no job has reported any.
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
	// The board is read before the table, and the query prefers its entries. So progress that moves to the table
	// meanwhile is counted exactly once.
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
	batch, err := db.New(l.cfg.ReadPool).IsBatch(ctx, db.IsBatchParams{WorkflowID: node.Workflow, Node: node.Node})
	if err != nil {
		return false, fmt.Errorf("node %s: %w", node, err)
	}
	return batch, nil
}

// sumProgress adds up the progress of the jobs that p selects. Entries of onBoard replace the stored rows of their
// jobs.
func (l *Logs) sumProgress(ctx context.Context, p db.SumProgressParams, onBoard []jobProgress) (*heddlev1.JobProgress, error) {
	for _, r := range onBoard {
		p.Attempts = append(p.Attempts, r.attempt)
		p.Leases = append(p.Leases, int64(r.lease))
		p.Nodes = append(p.Nodes, r.job.Node)
		p.Batches = append(p.Batches, r.batch)
		p.Dones = append(p.Dones, r.value.GetDone())
		p.Totals = append(p.Totals, r.value.GetTotal())
		p.Notes = append(p.Notes, r.value.GetNote())
	}
	if l.cfg.Leased != nil {
		for _, lease := range l.cfg.Leased(p.WorkflowID) {
			p.Running, p.RunningLeases = append(p.Running, lease.Job.Node), append(p.RunningLeases, int64(lease.ID))
		}
	}
	q := db.New(l.cfg.ReadPool)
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

// Lines returns a page of the log lines of a job, or of all jobs of a batch, in the order of their arrival. The page
// begins behind the cursor after. next is the cursor for the following page.
func (l *Logs) Lines(ctx context.Context, id uid.Workflow, node int32, after int64) (lines []*heddlev1.LogLine, next int64, more bool, err error) {
	batch, err := l.isBatch(ctx, uid.Job{Workflow: id, Node: node})
	if err != nil {
		return nil, after, false, err
	}
	job := node
	if batch {
		job = 0
	}
	// Jobs share rows, so a whole page of rows may have no line of this job. Read on until there is one.
	for next, more = after, true; more && len(lines) == 0; {
		rows, err := l.readRows(ctx, id, node, batch, next)
		if err != nil {
			return nil, after, false, fmt.Errorf("read the log lines of workflow %s: %w", id, err)
		}
		more = len(rows) == maxPageRows
		size := 0
		for i, r := range rows {
			lines = append(lines, decodeLines(r.Body, job)...)
			next = r.Ord
			size += len(r.Body)
			if size > maxPageBytes && len(lines) > 0 {
				return lines, next, more || i < len(rows)-1, nil
			}
		}
	}
	return lines, next, more, nil
}

// readRows reads the next page of the rows that may have lines of a job or batch.
func (l *Logs) readRows(ctx context.Context, id uid.Workflow, node int32, batch bool, after int64) (rows []db.ReadLogsRow, err error) {
	q := db.New(l.cfg.ReadPool)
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

// decodeLines returns the lines of one job from the body of a row, or those of all its jobs if job is 0. The engine
// stores chunks as workers send them, so a chunk may be malformed. It then becomes one line that says so.
func decodeLines(body []byte, job int32) (lines []*heddlev1.LogLine) {
	var row heddlev1.TellRequest
	_ = proto.Unmarshal(body, &row) // the engine itself has encoded this outer message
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
