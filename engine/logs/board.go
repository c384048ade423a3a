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
	// Progress that has not changed for so long goes to the database, and leaves the board.
	quietAfter = 30 * time.Second
	// maxProgressRows bounds one such transaction.
	maxProgressRows = 5000
)

// progress is the progress of a job.
type progress struct {
	batch      int32
	lease      uint64
	attempt    int32
	receivedAt int64 // when it was told, by the database's clock
	value      *heddlev1.JobProgress
}

func progressOf(n model.News, at int64) progress {
	return progress{batch: n.GetBatch(), lease: n.GetLease().GetLease(), attempt: n.GetAttempt(), receivedAt: at, value: n.GetProgress()}
}

// jobProgress is the progress of a job that is to be written.
type jobProgress struct {
	job uid.Job
	progress
}

// progressBoard has the progress of running jobs, and of ended ones until it is written.
type progressBoard struct {
	leaseOf func(uid.Job) (lease uint64, leased bool)

	mu   sync.Mutex
	runs map[uid.Workflow]map[int32]progress
}

// update notes what is new. What an earlier attempt tells late does not count.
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

// supersedes reports whether what is told under a lease takes the place of what was told under another. A higher number
// need not be a later lease: the log may have gone back (C16).
func (b *progressBoard) supersedes(job uid.Job, lease, stored uint64) bool {
	if lease == stored {
		return true
	}
	if current, leased := b.leaseOf(job); leased && (current == lease || current == stored) {
		return current == lease
	}
	return lease > stored
}

// removeEnded takes jobs off the board that have ended.
func (b *progressBoard) removeEnded(news []model.News) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, n := range news {
		if n.GetEnded() {
			b.removeIf(n.Job, func(p progress) bool { return b.supersedes(n.Job, n.GetLease().GetLease(), p.lease) })
		}
	}
}

// removeIf takes a job off the board if its progress is as it should be (b.mu is held).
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

// unchangedSince returns progress that has not changed since a time.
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

// Run writes the progress of jobs that have become silent, until ctx ends: their workers
// may be gone.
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

// writeQuietProgress writes some of it, and returns how many jobs those were.
func (l *Logs) writeQuietProgress(ctx context.Context) int {
	rows := l.board.unchangedSince(l.cfg.Now()-quietAfter.Microseconds(), maxProgressRows)
	if len(rows) == 0 {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	err := writeSkippingRefused(ctx, l, rows, func(r jobProgress) uid.Job { return r.job }, func(rows []jobProgress) error {
		return db.New(l.cfg.Write).StoreProgress(ctx, progressParams(rows))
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
