package live

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/engine/tables"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
)

const (
	// tallySeconds is how far back the rates go.
	tallySeconds = 600
	// tallyPace is how often sums are written.
	tallyPace = 5 * time.Second
	// tallyMost bounds the sums that wait while the database is away.
	tallyMost = 100_000
)

// Tally counts the attempts that end on this node: by second in memory, and by
// minute and route for the statistics. What it holds when the process is killed
// is lost: a few seconds of statistics.
type Tally struct {
	mu      sync.Mutex
	first   int64 // the first second it knows of; 0: none
	seconds [tallySeconds + 1]tallySecond
	minutes map[tallyKey]*store.MinuteSum

	routes map[int32]*Attempts // since the start

	lost store.MinuteSum // what came when too many waited

	// Jobs that succeeded on this node, and those of them that were written.
	succeeded, written int64
}

// Attempts counts ended attempts. Failed ones were their job's last; retried ones failed, and were not.
type Attempts struct{ Succeeded, Failed, Retried, Cancelled int64 }

type tallySecond struct {
	at                                             int64
	succeeded, failed, retried, cancelled, started int32
}

type tallyKey struct {
	minute int64
	route  int32
}

// second gives the rate of a second. The lock is held.
func (t *Tally) second(now int64) *tallySecond {
	at := now / 1e6
	if t.first == 0 {
		t.first = at
	}
	r := &t.seconds[at%int64(len(t.seconds))]
	if r.at != at {
		*r = tallySecond{at: at}
	}
	return r
}

// Started counts jobs handed to workers. now is in microseconds.
func (t *Tally) Started(now int64, n int) {
	if n == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.second(now).started += int32(n)
}

// Ended counts a flushed group.
func (t *Tally) Ended(now int64, finishes []model.Finish, flushed []model.Flushed) {
	t.mu.Lock()
	defer t.mu.Unlock()
	rate := t.second(now)
	minute := now / 60e6
	var sum *store.MinuteSum
	var all *Attempts
	for i := range finishes {
		if flushed[i].Err != nil || flushed[i].Stale || flushed[i].Parked {
			continue
		}
		f := &finishes[i]
		if sum == nil || sum == &t.lost || sum.Route != f.Route {
			sum, all = t.sum(tallyKey{minute, f.Route}), t.route(f.Route)
		}
		switch {
		case f.WillRetry && f.Ending.Uncounted():
			continue // it did not end
		case f.WillRetry:
			rate.retried++
			sum.Retried++
			all.Retried++
		case f.Ending == model.EndSucceeded:
			rate.succeeded++
			sum.Succeeded++
			all.Succeeded++
			t.succeeded++
		case f.Ending == model.EndCancelled:
			rate.cancelled++
			sum.Cancelled++
			all.Cancelled++
		default:
			rate.failed++
			sum.Failed++
			all.Failed++
		}
		sum.RunUs += max(f.Ran.Microseconds(), 0)
		sum.WaitUs += f.Waited.Microseconds()
		if sum != &t.lost && f.Worker != "" && f.Ran >= 0 {
			sum.Times.Add(f.Ran, f.Waited)
		}
	}
}

// route gives the counts of a route. The lock is held.
func (t *Tally) route(id int32) *Attempts {
	if t.routes == nil {
		t.routes = map[int32]*Attempts{}
	}
	if t.routes[id] == nil {
		t.routes[id] = &Attempts{}
	}
	return t.routes[id]
}

// ByRoute returns the attempts that have ended on this node since its start.
func (t *Tally) ByRoute() map[int32]Attempts {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := make(map[int32]Attempts, len(t.routes))
	for id, a := range t.routes {
		all[id] = *a
	}
	return all
}

// sum gives the sum of a minute and route. The lock is held.
func (t *Tally) sum(k tallyKey) *store.MinuteSum {
	if s := t.minutes[k]; s != nil {
		return s
	}
	if len(t.minutes) >= tallyMost {
		return &t.lost
	}
	if t.minutes == nil {
		t.minutes = make(map[tallyKey]*store.MinuteSum)
	}
	s := &store.MinuteSum{Minute: time.Unix(k.minute*60, 0).UTC(), Route: k.route, Times: tables.Times{}}
	t.minutes[k] = s
	return s
}

// Rates are those of the last seconds that are over, oldest first, from the
// first one that is known.
func (t *Tally) Rates(now int64) []*heddlev1.Rate {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.first == 0 {
		t.first = now / 1e6
	}
	var out []*heddlev1.Rate
	for at := max(now/1e6-tallySeconds, t.first); at < now/1e6; at++ {
		r := &t.seconds[at%int64(len(t.seconds))]
		if r.at != at {
			out = append(out, &heddlev1.Rate{Second: at})
			continue
		}
		out = append(out, &heddlev1.Rate{
			Second: at, Succeeded: r.succeeded, Failed: r.failed, Retried: r.retried, Cancelled: r.cancelled, Started: r.started,
		})
	}
	return out
}

// take gives the sums that are to be written.
func (t *Tally) take() []store.MinuteSum {
	t.mu.Lock()
	defer t.mu.Unlock()
	sums := make([]store.MinuteSum, 0, len(t.minutes))
	for _, s := range t.minutes {
		sums = append(sums, *s)
	}
	clear(t.minutes)
	return sums
}

// putBack takes sums that were not written.
func (t *Tally) putBack(sums []store.MinuteSum) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range sums {
		s := t.sum(tallyKey{sums[i].Minute.Unix() / 60, sums[i].Route})
		s.Succeeded += sums[i].Succeeded
		s.Failed += sums[i].Failed
		s.Cancelled += sums[i].Cancelled
		s.Retried += sums[i].Retried
		s.RunUs += sums[i].RunUs
		s.WaitUs += sums[i].WaitUs
		if s != &t.lost {
			for step, n := range sums[i].Times {
				s.Times[step] += n
			}
		}
	}
}

// Write adds what has come together to the statistics. What may have been
// written already is not written again: it would count twice.
func (t *Tally) Write(ctx context.Context, add func(context.Context, []store.MinuteSum) error) error {
	sums := t.take()
	if len(sums) == 0 {
		return nil
	}
	err := add(ctx, sums)
	// add is one statement, so what pgx says of that holds for all of it. Before version 5.13,
	// pgx also called some lost answers safe.
	var unconnected *pgconn.ConnectError
	if pgconn.SafeToRetry(err) || errors.As(err, &unconnected) {
		t.putBack(sums)
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range sums {
		t.written += sums[i].Succeeded
	}
	return err
}

// Succeeded gives how many jobs have succeeded on this node, and how many of them
// the statistics no longer wait for.
func (t *Tally) Succeeded() (succeeded, settled int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.succeeded, t.written + t.lost.Succeeded
}

// Run writes the sums at its pace until ctx ends, and then the last of them.
func (t *Tally) Run(ctx context.Context, add func(context.Context, []store.MinuteSum) error, log *slog.Logger) {
	failing := false
	for pace.Wait(ctx, nil, tallyPace) {
		err := t.Write(ctx, add)
		if err != nil && !failing && ctx.Err() == nil {
			log.Warn("statistics cannot be written", "error", err)
		}
		failing = err != nil
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	if err := t.Write(last, add); err != nil && !failing {
		log.Warn("statistics of the last seconds are lost", "error", err)
	}
}
