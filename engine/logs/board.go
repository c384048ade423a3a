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
	quietTime = 30 * time.Second
	// writeRows bounds one such transaction.
	writeRows = 5000
)

// told is the progress of a job.
type told struct {
	batch   int32
	lease   uint64
	attempt int32
	at      int64 // when it was told, by the database's clock
	is      *heddlev1.JobProgress
}

func toldBy(n model.News, at int64) told {
	return told{batch: n.GetBatch(), lease: n.GetLease().GetLease(), attempt: n.GetAttempt(), at: at, is: n.GetProgress()}
}

// row is the progress of a job that is to be written.
type row struct {
	job uid.Job
	told
}

// board has the progress of running jobs, and of ended ones until it is written.
type board struct {
	leaseOf func(uid.Job) (lease uint64, leased bool)

	mu   sync.Mutex
	runs map[uid.Workflow]map[int32]told
}

// tell notes what is new. What an earlier attempt tells late does not count.
func (b *board) tell(news []model.News, now int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.runs == nil {
		b.runs = make(map[uid.Workflow]map[int32]told)
	}
	for _, n := range news {
		if n.GetProgress() == nil {
			continue
		}
		run := b.runs[n.Job.Workflow]
		if !b.counts(n.Job, n.GetLease().GetLease(), run[n.Job.Node].lease) {
			continue
		}
		if run == nil {
			run = make(map[int32]told, 1)
			b.runs[n.Job.Workflow] = run
		}
		run[n.Job.Node] = toldBy(n, now)
	}
}

// counts reports whether what is told under a lease takes the place of what was told under another. A higher number
// need not be a later lease: the log may have gone back (C16).
func (b *board) counts(job uid.Job, lease, before uint64) bool {
	if lease == before {
		return true
	}
	if now, leased := b.leaseOf(job); leased && (now == lease || now == before) {
		return now == lease
	}
	return lease > before
}

// written takes jobs off the board that have ended.
func (b *board) written(news []model.News) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, n := range news {
		if n.GetEnded() {
			b.remove(n.Job, func(t told) bool { return b.counts(n.Job, n.GetLease().GetLease(), t.lease) })
		}
	}
}

// remove takes a job off the board if its progress is as it should be (b.mu is held).
func (b *board) remove(job uid.Job, same func(told) bool) {
	run := b.runs[job.Workflow]
	if t, there := run[job.Node]; there && same(t) {
		delete(run, job.Node)
		if len(run) == 0 {
			delete(b.runs, job.Workflow)
		}
	}
}

// of returns the progress of the jobs of a workflow.
func (b *board) of(id uid.Workflow) []row {
	b.mu.Lock()
	defer b.mu.Unlock()
	rows := make([]row, 0, len(b.runs[id]))
	for node, t := range b.runs[id] {
		rows = append(rows, row{uid.Job{Workflow: id, Node: node}, t})
	}
	return rows
}

// one returns the progress of a job.
func (b *board) one(job uid.Job) (told, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	t, there := b.runs[job.Workflow][job.Node]
	return t, there
}

// quiet returns progress that has not changed since a time.
func (b *board) quiet(since int64, most int) []row {
	b.mu.Lock()
	defer b.mu.Unlock()
	var rows []row
	for id, run := range b.runs {
		for node, t := range run {
			if t.at < since {
				rows = append(rows, row{uid.Job{Workflow: id, Node: node}, t})
				if len(rows) == most {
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
	tick := time.NewTicker(quietTime / 3)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			for l.settle(ctx) == writeRows {
			}
		}
	}
}

// settle writes some of it, and returns how many jobs those were.
func (l *Logs) settle(ctx context.Context) int {
	rows := l.board.quiet(l.cfg.Now()-quietTime.Microseconds(), writeRows)
	if len(rows) == 0 {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, writeTime)
	defer cancel()
	err := sift(ctx, l, rows, func(r row) uid.Job { return r.job }, func(rows []row) error {
		return db.New(l.cfg.Write).StoreProgress(ctx, progressParams(rows))
	})
	if err != nil {
		if ctx.Err() == nil && l.said.News("progress") {
			l.cfg.Logger.Warn("progress of jobs not stored", "jobs", len(rows), "error", err)
		}
		return 0
	}
	l.board.mu.Lock()
	defer l.board.mu.Unlock()
	for _, r := range rows {
		l.board.remove(r.job, func(t told) bool { return t.at == r.at })
	}
	return len(rows)
}
