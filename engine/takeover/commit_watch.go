package takeover

import (
	"context"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
)

const (
	// sampleEvery is the least time between two commits whose positions are read.
	sampleEvery = 100 * time.Millisecond
	// sampleKept is how long a commit is checked. After that, an idle engine leaves Postgres alone.
	sampleKept = time.Hour
)

// CommitWatch remembers where this engine's latest commit is in the write-ahead log, and notices if a promoted standby
// lacks it. It is safe for concurrent use.
type CommitWatch struct {
	queries *db.Queries
	log     *slog.Logger

	mu        sync.Mutex
	probed    bool       // Check has succeeded once
	showsLog  bool       // the server lets this role read positions
	first     walHistory // what the first Check found
	sampledAt time.Time
	latest    map[walHistory]commitSample
}

// walHistory names a log. Positions can be compared only within one server and its standbys.
type walHistory struct {
	server   string
	timeline int32
}

// commitSample is a commit that Postgres has acknowledged. Its record begins at or after position.
type commitSample struct {
	position int64
	at       time.Time
}

// Sample queues a reading of the log's position, if one is due. It should be the transaction's last statement. Pass the
// outcome of the commit to the returned function, which returns it unchanged.
func (w *CommitWatch) Sample(batch *pgx.Batch) (committed func(error) error) {
	if !w.takeTurn() {
		return func(err error) error { return err }
	}
	var read []db.WalPositionRow
	batch.Queue(db.WalPositionSQL).Query(func(rows pgx.Rows) (err error) {
		read, err = pgx.CollectRows(rows, pgx.RowToStructByPos[db.WalPositionRow])
		return err
	})
	return func(err error) error {
		if err == nil && len(read) > 0 {
			w.remember(read[0])
		}
		return err
	}
}

func (w *CommitWatch) takeTurn() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.showsLog || time.Since(w.sampledAt) < sampleEvery {
		return false
	}
	w.sampledAt = time.Now()
	return true
}

func (w *CommitWatch) remember(row db.WalPositionRow) {
	w.mu.Lock()
	defer w.mu.Unlock()
	history := walHistory{server: row.Server, timeline: row.Timeline}
	w.latest[history] = commitSample{position: max(row.Position, w.latest[history].position), at: time.Now()}
}

// Check records in the database that commits were lost, if it lacks a remembered one. Sample does nothing until Check has
// succeeded once. Call it regularly; after an error, the next call repeats the work.
func (w *CommitWatch) Check(ctx context.Context) error {
	w.mu.Lock()
	samples, probed := maps.Clone(w.latest), w.probed
	w.mu.Unlock()
	if probed && len(samples) == 0 {
		return nil
	}
	now, err := w.queries.WalHistory(ctx)
	if err != nil {
		return err
	}
	w.mu.Lock()
	if !w.probed {
		w.first = walHistory{server: now.Server, timeline: now.Timeline}
	}
	w.probed, w.showsLog = true, now.Server != "" && now.Timeline > 0
	w.mu.Unlock()
	if now.LeaderTimeline != now.Timeline {
		return nil // the takeover, which is still to come, would overwrite the finding
	}
	for history, sample := range samples {
		wasPromoted := history.server == now.Server && history.timeline < now.Timeline
		if wasPromoted {
			if err := w.noteIfLost(ctx, sample); err != nil {
				return err
			}
		}
		if wasPromoted || time.Since(sample.at) > sampleKept {
			w.forget(history, sample)
		}
	}
	return nil
}

// predates reports whether this engine has used an earlier timeline of a server.
func (w *CommitWatch) predates(history walHistory) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.showsLog && w.first.server == history.server && w.first.timeline < history.timeline
}

func (w *CommitWatch) noteIfLost(ctx context.Context, sample commitSample) error {
	lost, err := w.queries.NoteCommitIfLost(ctx, db.NoteCommitIfLostParams{Moved: model.LostCommits, Position: sample.position})
	if lost > 0 {
		w.log.Error("a failover of postgres has lost commits", "lost_commit_at", sample.at.UTC())
	}
	return err
}

// forget drops a sample, unless a newer one has replaced it.
func (w *CommitWatch) forget(history walHistory, sample commitSample) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.latest[history] == sample {
		delete(w.latest, history)
	}
}
