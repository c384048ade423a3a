package logs

import (
	"context"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// quietAfter is how long the progress of a job stays in memory without news. Then it moves to the database.
	quietAfter = 30 * time.Second
	// maxProgressRows is how many jobs one transaction moves there.
	maxProgressRows = 5000
)

// progress is what one attempt of a job last said about how far it is.
type progress struct {
	batch      int32
	lease      uint64
	attempt    int32
	receivedAt int64 // in microseconds by the database's clock
	value      *heddlev1.JobProgress
}

func progressOf(n model.News, at int64) progress {
	return progress{batch: n.GetBatch(), lease: n.GetLease().GetLease(), attempt: n.GetAttempt(), receivedAt: at, value: n.GetProgress()}
}

// jobProgress is a progress together with its job.
type jobProgress struct {
	job uid.Job
	progress
}

// progressBoard keeps the progress of running jobs in memory, and that of ended jobs until it is written.
type progressBoard struct {
	leaseOf func(uid.Job) (lease uint64, leased bool)

	mu   sync.Mutex
	runs map[uid.Workflow]map[int32]progress // by workflow and node
}

// update stores the progress in news. It ignores late news of an earlier attempt.
func (b *progressBoard) update(news []model.News, now int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.runs == nil {
		b.runs = make(map[uid.Workflow]map[int32]progress)
	}
	for _, n := range news {
		if n.GetProgress() == nil {
			continue
		}
		run := b.runs[n.Job.Workflow]
		if !b.supersedes(n.Job, n.GetLease().GetLease(), run[n.Job.Node].lease) {
			continue
		}
		if run == nil {
			run = make(map[int32]progress, 1)
			b.runs[n.Job.Workflow] = run
		}
		run[n.Job.Node] = progressOf(n, now)
	}
}

// supersedes reports whether news under lease replace the progress that came under the lease stored. The job's
// current lease wins, and only otherwise the higher number. That need not be the later lease, since the Raft log may
// have gone back (C16).
func (b *progressBoard) supersedes(job uid.Job, lease, stored uint64) bool {
	if lease == stored {
		return true
	}
	if current, leased := b.leaseOf(job); leased && (current == lease || current == stored) {
		return current == lease
	}
	return lease > stored
}

// removeEnded removes the progress of the attempts that have ended according to news. Call it once news are written.
func (b *progressBoard) removeEnded(news []model.News) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, n := range news {
		if n.GetEnded() {
			b.removeIf(n.Job, func(p progress) bool { return b.supersedes(n.Job, n.GetLease().GetLease(), p.lease) })
		}
	}
}

// removeIf removes the progress of a job if shouldRemove returns true for it. The caller holds b.mu.
func (b *progressBoard) removeIf(job uid.Job, shouldRemove func(progress) bool) {
	run := b.runs[job.Workflow]
	if p, found := run[job.Node]; found && shouldRemove(p) {
		delete(run, job.Node)
		if len(run) == 0 {
			delete(b.runs, job.Workflow)
		}
	}
}

// ofWorkflow returns the progress of the jobs of a workflow.
func (b *progressBoard) ofWorkflow(id uid.Workflow) []jobProgress {
	b.mu.Lock()
	defer b.mu.Unlock()
	rows := make([]jobProgress, 0, len(b.runs[id]))
	for node, p := range b.runs[id] {
		rows = append(rows, jobProgress{uid.Job{Workflow: id, Node: node}, p})
	}
	return rows
}

// ofJob returns the progress of a job.
func (b *progressBoard) ofJob(job uid.Job) (progress, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	p, found := b.runs[job.Workflow][job.Node]
	return p, found
}

// unchangedSince returns the progress of at most limit jobs whose last news came before since.
func (b *progressBoard) unchangedSince(since int64, limit int) []jobProgress {
	b.mu.Lock()
	defer b.mu.Unlock()
	var rows []jobProgress
	for id, run := range b.runs {
		for node, p := range run {
			if p.receivedAt < since {
				rows = append(rows, jobProgress{uid.Job{Workflow: id, Node: node}, p})
				if len(rows) == limit {
					return rows
				}
			}
		}
	}
	return rows
}

// Run moves the progress of jobs that no longer send news from memory to the database, until ctx ends. If their
// workers are gone, it would otherwise stay in memory for ever.
func (l *Logs) Run(ctx context.Context) {
	tick := time.NewTicker(quietAfter / 3)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			for l.writeQuietProgress(ctx) == maxProgressRows {
			}
		}
	}
}

// writeQuietProgress moves the progress of up to maxProgressRows such jobs, and returns their number. Progress that
// is updated during the write stays in memory.
func (l *Logs) writeQuietProgress(ctx context.Context) int {
	rows := l.board.unchangedSince(l.cfg.Now()-quietAfter.Microseconds(), maxProgressRows)
	if len(rows) == 0 {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	err := writeSkippingRefused(ctx, l, rows, func(r jobProgress) uid.Job { return r.job }, func(rows []jobProgress) error {
		return db.New(l.cfg.WritePool).StoreProgress(ctx, progressParams(rows))
	})
	if err != nil {
		if ctx.Err() == nil && l.logThrottle.News("progress") {
			l.cfg.Logger.Warn("progress of jobs not stored", "jobs", len(rows), "error", err)
		}
		return 0
	}
	l.board.mu.Lock()
	defer l.board.mu.Unlock()
	for _, r := range rows {
		l.board.removeIf(r.job, func(t progress) bool { return t.receivedAt == r.receivedAt })
	}
	return len(rows)
}
