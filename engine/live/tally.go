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
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
)

const (
	// rateWindowSeconds is how far back the rates go.
	rateWindowSeconds = 600
	// tallyWriteInterval is how often sums are written.
	tallyWriteInterval = 5 * time.Second
	// maxPendingSums bounds the sums that are kept in memory while the database cannot be reached.
	maxPendingSums = 100_000
)

// Tally counts the attempts that end on this engine. It counts by second for the live rates, by route for the
// metrics, and by minute and route for the table stats_minutely. If the process is killed, that table lacks the last
// few seconds.
type Tally struct {
	mu          sync.Mutex
	firstSecond int64                               // the Unix time at which counting began, or 0 before that
	seconds     [rateWindowSeconds + 1]secondCounts // a ring, indexed by the Unix time
	minutes     map[minuteKey]*store.MinuteSum      // the sums that are not written yet

	routes map[int32]*Attempts // the counts since the engine started

	// overflow takes the counts for which minutes has no room. It is never written.
	overflow store.MinuteSum

	// succeeded counts the jobs that have succeeded on this engine, and succeededWritten those of them that were sent
	// to the table.
	succeeded, succeededWritten int64
}

// Attempts counts ended attempts. A failed attempt counts as Retried if its job runs again, and otherwise as Failed.
type Attempts struct{ Succeeded, Failed, Retried, Cancelled int64 }

type secondCounts struct {
	second                                         int64
	succeeded, failed, retried, cancelled, started int32
}

type minuteKey struct {
	minute int64
	route  int32
}

// countsOfSecond returns the counts of the second in which now lies, in microseconds. The caller holds t.mu.
func (t *Tally) countsOfSecond(now int64) *secondCounts {
	at := now / 1e6
	if t.firstSecond == 0 {
		t.firstSecond = at
	}
	r := &t.seconds[at%int64(len(t.seconds))]
	if r.second != at {
		*r = secondCounts{second: at}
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
	t.countsOfSecond(now).started += int32(n)
}

// Ended counts the ends that a flush has written. now is in microseconds.
func (t *Tally) Ended(now int64, finishes []model.Finish, flushed []model.Flushed) {
	t.mu.Lock()
	defer t.mu.Unlock()
	rate := t.countsOfSecond(now)
	minute := now / 60e6
	var sum *store.MinuteSum
	var ofRoute *Attempts
	for i := range finishes {
		if flushed[i].Err != nil || flushed[i].Stale || flushed[i].Parked {
			continue
		}
		f := &finishes[i]
		if sum == nil || sum == &t.overflow || sum.Route != f.Route {
			sum, ofRoute = t.sumOfMinute(minuteKey{minute, f.Route}), t.countsOfRoute(f.Route)
		}
		switch {
		case f.WillRetry && f.Ending.Uncounted():
			continue // this attempt does not count, such as a snooze
		case f.WillRetry && f.Stuck && f.ErrorCodes.Has(errcode.Declined):
			continue // nothing has failed: the flow waits for newer code
		case f.WillRetry:
			rate.retried++
			sum.Retried++
			ofRoute.Retried++
		case f.Ending == model.EndSucceeded:
			rate.succeeded++
			sum.Succeeded++
			ofRoute.Succeeded++
			t.succeeded++
		case f.Ending == model.EndSkipped:
			continue // the statistics do not count skipped jobs
		case f.Ending == model.EndCancelled:
			rate.cancelled++
			sum.Cancelled++
			ofRoute.Cancelled++
		default:
			rate.failed++
			sum.Failed++
			ofRoute.Failed++
		}
		sum.RunUs += max(f.Ran.Microseconds(), 0)
		sum.WaitUs += f.Waited.Microseconds()
		if sum != &t.overflow && f.Worker != "" && f.Ran >= 0 {
			sum.Times.Add(f.Ran, f.Waited)
		}
	}
}

// countsOfRoute finds or creates the counts of a route. The caller holds t.mu.
func (t *Tally) countsOfRoute(id int32) *Attempts {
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

// sumOfMinute finds or creates the sum of a minute and route. If there are too many, it returns t.overflow. The
// caller holds t.mu.
func (t *Tally) sumOfMinute(k minuteKey) *store.MinuteSum {
	if s := t.minutes[k]; s != nil {
		return s
	}
	if len(t.minutes) >= maxPendingSums {
		return &t.overflow
	}
	if t.minutes == nil {
		t.minutes = make(map[minuteKey]*store.MinuteSum)
	}
	s := &store.MinuteSum{Minute: time.Unix(k.minute*60, 0).UTC(), Route: k.route, Times: tables.Times{}}
	t.minutes[k] = s
	return s
}

// Rates returns the counts of each full second before now, oldest first. It goes back rateWindowSeconds, or to when
// counting began.
func (t *Tally) Rates(now int64) []*heddlev1.Rate {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.firstSecond == 0 {
		t.firstSecond = now / 1e6
	}
	var out []*heddlev1.Rate
	for at := max(now/1e6-rateWindowSeconds, t.firstSecond); at < now/1e6; at++ {
		r := &t.seconds[at%int64(len(t.seconds))]
		if r.second != at {
			out = append(out, &heddlev1.Rate{Second: at})
			continue
		}
		out = append(out, &heddlev1.Rate{
			Second: at, Succeeded: r.succeeded, Failed: r.failed, Retried: r.retried, Cancelled: r.cancelled, Started: r.started,
		})
	}
	return out
}

// takeSums removes and returns the sums that are not written yet.
func (t *Tally) takeSums() []store.MinuteSum {
	t.mu.Lock()
	defer t.mu.Unlock()
	sums := make([]store.MinuteSum, 0, len(t.minutes))
	for _, s := range t.minutes {
		sums = append(sums, *s)
	}
	clear(t.minutes)
	return sums
}

// putBack adds sums that could not be written to the pending ones again.
func (t *Tally) putBack(sums []store.MinuteSum) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range sums {
		s := t.sumOfMinute(minuteKey{sums[i].Minute.Unix() / 60, sums[i].Route})
		s.Succeeded += sums[i].Succeeded
		s.Failed += sums[i].Failed
		s.Cancelled += sums[i].Cancelled
		s.Retried += sums[i].Retried
		s.RunUs += sums[i].RunUs
		s.WaitUs += sums[i].WaitUs
		if s != &t.overflow {
			for step, n := range sums[i].Times {
				s.Times[step] += n
			}
		}
	}
}

// Write passes the pending sums to add, which adds them to the table. After an error, it keeps them only if they
// have certainly not reached the database. They could otherwise count twice.
func (t *Tally) Write(ctx context.Context, add func(context.Context, []store.MinuteSum) error) error {
	sums := t.takeSums()
	if len(sums) == 0 {
		return nil
	}
	err := add(ctx, sums)
	// add runs a single statement, so if pgx says that this is safe to retry, nothing was written. That needs pgx 5.13
	// or later: earlier versions also said so of some statements whose response was lost.
	var unconnected *pgconn.ConnectError
	if pgconn.SafeToRetry(err) || errors.As(err, &unconnected) {
		t.putBack(sums)
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range sums {
		t.succeededWritten += sums[i].Succeeded
	}
	return err
}

// Succeeded returns how many jobs have succeeded on this engine. settled is how many of those will not be added to
// the table any more, because they were sent to it or dropped.
func (t *Tally) Succeeded() (succeeded, settled int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.succeeded, t.succeededWritten + t.overflow.Succeeded
}

// Run calls Write every tallyWriteInterval until ctx ends, and then once more.
func (t *Tally) Run(ctx context.Context, add func(context.Context, []store.MinuteSum) error, log *slog.Logger) {
	failing := false
	for pace.Wait(ctx, nil, tallyWriteInterval) {
		err := t.Write(ctx, add)
		if err != nil && !failing && ctx.Err() == nil {
			log.Warn("statistics cannot be written", "error", err)
		}
		failing = err != nil
	}
	lastCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	if err := t.Write(lastCtx, add); err != nil && !failing {
		log.Warn("cannot store the last few seconds of job statistics during shutdown", "error", err)
	}
}
