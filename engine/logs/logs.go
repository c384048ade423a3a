// Package logs (internal to the engine, not API) stores and reads the news of running jobs: their progress and their
// log lines. It also keeps the read tokens for progress.
//
// Progress is in the leader's memory while a job runs, and in the database afterwards. Lines are written as they
// come, those of many jobs together. While there are some to write, the package runs one goroutine, and Wait waits
// for it. The caller starts another one for Run. The methods may be called by anyone, at the same time.
package logs

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/concurrency/group"
	"github.com/heddle-io/heddle/internal/concurrency/logthrottle"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	// A job keeps the lines of its first attempt, and of the latest keptLatestAttempts.
	keptLatestAttempts = 9
	// maxGroupBytes is about how many bytes of lines one transaction writes.
	maxGroupBytes = 512 << 10
	// maxPendingBytes bounds the lines that wait to be written. Workers keep further ones, and send them again.
	maxPendingBytes = 64 << 20
	writeTimeout    = 30 * time.Second
)

// Config configures Logs. All fields but Leased must be set.
type Config struct {
	// The first pool is for writes, and the second for the reads that people ask for.
	WritePool, ReadPool *pgxpool.Pool
	// Reign returns the reign under which this engine may write, if it leads.
	Reign func() (reign model.Reign, leading bool)
	// Now returns the time of the database, in microseconds since the Unix epoch.
	Now func() int64
	// LeaseOf returns the number of a job's lease, if it has one.
	LeaseOf func(uid.Job) (lease uint64, leased bool)
	// Leased returns the leases of a workflow's jobs. It may be nil.
	Leased func(uid.Workflow) []fsm.Lease
	// OnNews is called at the end of Tell, with the workflows that the news were about.
	OnNews func([]uid.Workflow)
	Logger *slog.Logger
}

// Logs stores and reads the progress and the log lines of jobs.
type Logs struct {
	cfg         Config
	board       progressBoard
	logThrottle logthrottle.Log

	queue      group.Queue[*writeRequest]
	writer     sync.WaitGroup // waits for writeLoop
	bodyBuffer []byte         // reused by buildPipe; only writeLoop touches it
}

// writeRequest is the part of one call of Tell that has to become durable.
type writeRequest struct {
	pieces []piece
	bytes  int        // the size of its log lines
	done   chan error // gets the result; it has a buffer, since the caller may have gone
}

// Size implements group.Item.
func (r *writeRequest) Size() int { return r.bytes }

// New returns the logs of a database.
func New(config Config) *Logs {
	return &Logs{cfg: config, board: progressBoard{leaseOf: config.LeaseOf}}
}

// Wait returns when all pending news are written. Tell must no longer be called.
func (l *Logs) Wait() { l.writer.Wait() }

// Tell stores the news of a worker. It returns when the log lines, and the final progress of attempts that have
// ended, are durable. Other progress only goes into memory.
func (l *Logs) Tell(ctx context.Context, news []model.News) error {
	c := &writeRequest{done: make(chan error, 1)}
	var toWrite []model.News
	ids := make([]uid.Workflow, 0, len(news))
	for _, n := range news {
		if len(ids) == 0 || ids[len(ids)-1] != n.Job.Workflow {
			ids = append(ids, n.Job.Workflow)
		}
		c.bytes += lineBytes(n)
		if len(n.GetChunks()) > 0 || n.GetEnded() && n.GetProgress() != nil {
			toWrite = append(toWrite, n)
		}
	}
	l.board.update(news, l.cfg.Now())
	defer l.cfg.OnNews(ids)
	c.pieces = splitIntoPieces(toWrite)
	if len(c.pieces) == 0 {
		return nil
	}
	if err := l.enqueue(c); err != nil {
		return err
	}
	select {
	case err := <-c.done:
		return err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// enqueue passes a request to writeLoop, which it starts if necessary.
func (l *Logs) enqueue(request *writeRequest) error {
	added, startWriter := l.queue.AddIfRoom(request, maxPendingBytes)
	if !added {
		return model.Explain(api.ErrOverloaded, "too many log lines are waiting to be stored")
	}
	if startWriter {
		l.writer.Go(l.writeLoop)
	}
	return nil
}

// writeLoop writes group after group, until no request is waiting.
func (l *Logs) writeLoop() { l.queue.Drain(groupLen, l.writeGroup) }

// groupLen returns how many of the pending requests fit into one transaction.
func groupLen(pending []*writeRequest) int {
	n, bytes := 0, 0
	for ; n < len(pending) && bytes+pending[n].bytes <= maxGroupBytes; n++ {
		bytes += pending[n].bytes
	}
	return n
}

// writeGroup writes requests together, and gives all of them the same result.
func (l *Logs) writeGroup(requests []*writeRequest) {
	var pieces []piece
	for _, request := range requests {
		pieces = append(pieces, request.pieces...)
	}
	ctx, cancel := context.WithTimeout(context.Background(), writeTimeout)
	err := l.write(ctx, pieces)
	cancel()
	if err != nil {
		if l.logThrottle.News("not stored") {
			l.cfg.Logger.Warn("log lines not stored, workers will resend them", "error", err)
		}
		err = model.Explain(api.ErrUnavailable, "the database has not confirmed that the log lines were stored")
	}
	for _, request := range requests {
		request.done <- err
	}
}

// write writes pieces, in one transaction unless the database refuses some of them.
func (l *Logs) write(ctx context.Context, pieces []piece) error {
	reign, leading := l.cfg.Reign()
	if !leading {
		return api.ErrNotLeader
	}
	err := writeSkippingRefused(ctx, l, pieces, func(p piece) uid.Job { return p[0].Job }, func(pieces []piece) error {
		return l.cfg.WritePool.SendBatch(ctx, &l.buildPipe(ctx, reign, pieces).Batch).Close()
	})
	if err != nil {
		return err
	}
	for _, p := range pieces {
		l.board.removeEnded(p)
	}
	return nil
}

// jobList has jobs as the arrays that a statement takes. The smallest and the largest workflow id let Postgres skip
// the partitions of other days.
type jobList struct {
	ids                      []uid.Workflow
	nodes                    []int32
	minWorkflow, maxWorkflow uid.Workflow
}

func (j *jobList) add(job uid.Job) {
	if len(j.ids) == 0 || uid.Compare(job.Workflow, j.minWorkflow) < 0 {
		j.minWorkflow = job.Workflow
	}
	if uid.Compare(job.Workflow, j.maxWorkflow) > 0 {
		j.maxWorkflow = job.Workflow
	}
	j.ids, j.nodes = append(j.ids, job.Workflow), append(j.nodes, job.Node)
}

// buildPipe returns the statements that write pieces, and that delete the lines which are no longer kept. They use
// l.bodyBuffer, so they are only valid until the next call.
func (l *Logs) buildPipe(ctx context.Context, reign model.Reign, pieces []piece) *create.Pipe {
	var (
		lines   = logRows{buffer: l.bodyBuffer[:0]}
		ended   []jobProgress
		tooLong []db.TrimLogsParams // attempts that have logged so much that their middle is dropped
		retried jobList             // jobs of which a later attempt has begun to log, so that an old attempt may be dropped
	)
	for _, piece := range pieces {
		lines.add(piece)
		for _, n := range piece {
			if n.GetEnded() && n.GetProgress() != nil {
				ended = append(ended, jobProgress{n.Job, progressOf(n, l.cfg.Now())})
			}
			if n.GetAgain() && lastLineNumber(n) > 0 && n.GetChunks()[0].GetFirst() == 1 {
				retried.add(n.Job)
			}
			if last := lastLineNumber(n); last > bounds.LogHead+bounds.LogTail {
				tooLong = append(tooLong, db.TrimLogsParams{
					WorkflowID: n.Job.Workflow, Node: n.Job.Node, Lease: int64(n.GetLease().GetLease()), AfterLine: bounds.LogHead, LastLine: last - bounds.LogTail,
				})
			}
		}
	}
	if cap(lines.buffer) <= 2*maxGroupBytes {
		l.bodyBuffer = lines.buffer
	}
	p := &create.Pipe{}
	q := db.New(p) // a pipe only collects the statements, so these calls cannot fail
	_ = q.Fence(ctx, db.FenceParams{Epoch: int64(reign.Epoch), Timeline: reign.Timeline})
	if len(lines.Ids) > 0 {
		_ = q.OrderLogs(ctx)
		_ = q.StoreLogs(ctx, lines.StoreLogsParams)
	}
	for _, trim := range tooLong {
		_ = q.TrimLogs(ctx, trim)
	}
	if len(retried.ids) > 0 {
		_ = q.DropAttemptLogs(ctx, db.DropAttemptLogsParams{Ids: retried.ids, Nodes: retried.nodes, First: retried.minWorkflow, Last: retried.maxWorkflow, Newest: keptLatestAttempts})
	}
	if len(ended) > 0 {
		_ = q.StoreProgress(ctx, progressParams(ended))
	}
	return p
}

// progressParams returns the arguments of StoreProgress. If a job is in rows more than once, its last entry counts.
func progressParams(rows []jobProgress) db.StoreProgressParams {
	var p db.StoreProgressParams
	indexOf := make(map[uid.Job]int, len(rows))
	for _, r := range rows {
		receivedAt := tables.TimeParam(time.UnixMicro(r.receivedAt))
		if i, isListed := indexOf[r.job]; isListed {
			p.Attempts[i] = r.attempt
			p.Leases[i] = int64(r.lease)
			p.Dones[i] = r.value.GetDone()
			p.Totals[i] = r.value.GetTotal()
			p.Notes[i] = r.value.GetNote()
			p.ToldAts[i] = receivedAt
			continue
		}
		indexOf[r.job] = len(p.Ids)
		p.Ids = append(p.Ids, r.job.Workflow)
		p.Nodes = append(p.Nodes, r.job.Node)
		p.Batches = append(p.Batches, r.batch)
		p.Attempts = append(p.Attempts, r.attempt)
		p.Leases = append(p.Leases, int64(r.lease))
		p.Dones = append(p.Dones, r.value.GetDone())
		p.Totals = append(p.Totals, r.value.GetTotal())
		p.Notes = append(p.Notes, r.value.GetNote())
		p.ToldAts = append(p.ToldAts, receivedAt)
	}
	return p
}
