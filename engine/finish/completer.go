// Package finish (internal to the engine, not API) owns the way of an attempt from its end
// to the written fact: it takes the reports of workers and what the scheduler finds,
// applies the jobs' retry policies, and writes the ends in groups. What nobody runs any
// more ends here too, when its time is up.
//
// A Completer starts one goroutine per flusher and one for the ends that the
// scheduler finds; Stop waits for them. Its methods may be called by anyone, at
// the same time. Only the leader's ends are written: the others are to be
// reported again.
package finish

import (
	"context"
	"errors"
	"hash/maphash"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/logthrottle"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

const (
	// maxFlushItems is the most ends of attempts that one transaction takes, and
	// flushBytes about the most results and texts: the server takes a gigabyte in
	// a message, and ends the connection of who sends more.
	maxFlushItems = 2000
	maxFlushBytes = 32 << 20
	// maxPendingItems and pendingBytes bound the reports that wait in one lane; what
	// comes beyond is asked to come again.
	maxPendingItems = 100_000
	maxPendingBytes = 256 << 20
)

// Store is what ends are written to.
type Store interface {
	Flush(ctx context.Context, reign model.Reign, finishes []model.Finish) ([]model.Flushed, model.Effects, error)
	Leases(ctx context.Context, leases []fsm.Lease) ([]takeover.LeaseFact, error)
	Expired(ctx context.Context, limit int) (due []takeover.ExpiredJob, next time.Time, err error)
}

// Scheduler keeps the leases whose attempts end. *raftsched.Current is one.
type Scheduler interface {
	Admit(session uint64, leases []raftsched.HeldLease) ([]raftsched.Admission, []fsm.Lease)
	LeaseOf(job uid.Job) (lease fsm.Lease, worker string, ok bool)
	HoldJob(ctx context.Context, job uid.Job) (release func(), leased []fsm.Lease, err error)
	Begin() raftsched.Mark
	End(raftsched.Mark)
	Done(raftsched.Done)
	Fenced(epoch uint64)
}

// Config of a Completer. All fields must be set.
type Config struct {
	Store Store
	// Reign is the one under which this node may write, if it leads.
	Reign func() (reign model.Reign, leading bool)
	// Now is the database's clock, in microseconds since the Unix epoch.
	Now func() int64
	// Worker names the worker of a session.
	Worker func(session uint64) string
	// Throttled closes a resource that turned a job away, if the jobs of its lane use it.
	Throttled func(ctx context.Context, job uid.Job, lane dispatch.Lane, resource string, wait time.Duration) (used bool, err error)
	// Refusals says how often a job was throttled since its last attempt that counted, and
	// since when.
	Refusals func(ctx context.Context, job uid.Job) (times int, since time.Time, err error)
	// KeptBack says which full resources keep the jobs of a stream from starting;
	// empty: none does.
	KeptBack func(dispatch.LanePriority) string
	// Done returns the results of those jobs that a handler has finished in a transaction
	// of its own.
	Done func(context.Context, []uid.Job) (map[uid.Job][]byte, error)
	// BlocksOthers reports whether a running job keeps others from starting: by a limit, a unique
	// key or the overlap of a schedule.
	BlocksOthers func(context.Context, uid.Job) (bool, error)
	// WakeFlows makes parked flows due, and StopOverdue cancels a flow whose deadline is over.
	WakeFlows   func(context.Context, []uid.Job) error
	StopOverdue func(context.Context, uid.Job) error
	// Wait is how long a report waits for its answer.
	Wait time.Duration
	// Written is told what a flush has written, before the reports are answered.
	Written func(finishes []model.Finish, flushed []model.Flushed)
	// Effects is told what else a flush has changed, after the reports were
	// answered.
	Effects func(*model.Effects)
	Logger  *slog.Logger
}

// Completer makes the ends of attempts durable. Reports are divided by their
// workflow among a few flushers, so that two flushers never meet on a row. Each
// flusher writes one group at a time; what comes meanwhile is its next group.
type Completer struct {
	cfg    Config
	sched  Scheduler
	leased leaseCache

	overrunLog logthrottle.Log

	seed     maphash.Seed
	flushers []*flusher
	finished atomic.Int64 // attempts ended, for the vacuum
	givenUp  atomic.Int64 // ends of attempts that the stop left unwritten, or in doubt

	unreported struct { // ends that the scheduler found
		sync.Mutex
		ends []raftsched.End
		wake chan struct{}
	}
	ctx      context.Context // ends when the completer is to give up
	cancel   context.CancelFunc
	stopping chan struct{} // no more reports are taken
	stopOnce sync.Once
	wg       sync.WaitGroup
}

// item is one end of an attempt on its way: it goes from hand to hand, and who
// has it may change it.
type item struct {
	finish    model.Finish
	lease     fsm.Lease // ID 0: not leased (expired)
	end       attemptEnd
	job       leasedJob
	isDecided bool // finish is decided already (expiry)
	call      *reportCall
	index     int
	size      int // bytes that it keeps
}

// reportCall collects the answers to the reports of one call.
type reportCall struct {
	mu          sync.Mutex
	unanswered  int
	results     []model.Reported
	isAbandoned bool // the caller has gone; the answers are nobody's
	done        chan struct{}
}

// respond gives the answer to one report. Nobody may be waiting for it any more.
func (c *reportCall) respond(i int, r model.Reported) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.isAbandoned || c.results[i].Verdict != 0 {
		return
	}
	c.results[i] = r
	c.unanswered--
	if c.unanswered == 0 {
		close(c.done)
	}
}

// abandon ends the call: what has no answer yet is to be sent again.
func (c *reportCall) abandon(why string) []model.Reported {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.isAbandoned = true
	for i := range c.results {
		if c.results[i].Verdict == 0 {
			c.results[i] = resend(why)
		}
	}
	return c.results
}

func (c *reportCall) hasNoCaller() bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.isAbandoned
}

func resend(why string) model.Reported { return model.Reported{Verdict: model.Resend, Reason: why} }

func invalid(why string) model.Reported {
	return model.Reported{Verdict: model.Invalid, Reason: why}
}

var (
	reportStale = model.Reported{Verdict: model.Stale, Reason: "the lease is gone"}
)

// New makes a completer; nothing runs before Start.
func New(config Config) *Completer {
	c := &Completer{cfg: config, stopping: make(chan struct{}), seed: maphash.MakeSeed()}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.unreported.wake = make(chan struct{}, 1)
	return c
}

// Start begins to write, with so many transactions side by side at most.
func (c *Completer) Start(sched Scheduler, flushers int) {
	c.sched = sched
	for range flushers {
		f := &flusher{c: c, wake: make(chan struct{}, 1)}
		c.flushers = append(c.flushers, f)
		c.wg.Go(f.run)
	}
	c.wg.Go(c.runUnreported)
}

// Stop takes no more reports, writes what waits, and returns when all is
// written or ctx has ended. It tells how many ends were given up then. A flush
// that waits for the database must be broken off by whoever ends ctx.
func (c *Completer) Stop(ctx context.Context) (unwritten int) {
	c.stopOnce.Do(func() { close(c.stopping) })
	drained := make(chan struct{})
	go func() {
		c.wg.Wait()
		close(drained)
	}()
	select {
	case <-drained:
	case <-ctx.Done():
	}
	c.cancel()
	<-drained
	unwritten = int(c.givenUp.Load())
	for _, f := range c.flushers {
		f.mu.Lock() // a report that was not turned away in time may still come
		unwritten += len(f.pending)
		f.mu.Unlock()
	}
	return unwritten
}

// Granted notes the rows of new leases, so that their reports read nothing. Call
// it before the worker learns of them.
func (c *Completer) Granted(grants []raftsched.Grant) { c.leased.addGrants(grants) }

// Told notes jobs whose holders were told to cancel.
func (c *Completer) Told(jobs []uid.Job) { c.leased.markCancelRequested(jobs) }

// Sweep forgets the rows of leases that ended without a report.
func (c *Completer) Sweep() {
	c.leased.sweep(func(job uid.Job) (uint64, bool) {
		lease, _, ok := c.sched.LeaseOf(job)
		return lease.ID, ok
	})
}

// Finished is how many attempts have ended here.
func (c *Completer) Finished() int64 { return c.finished.Load() }

// Report implements api.Completer.
func (c *Completer) Report(ctx context.Context, session uint64, reports []model.Report) []model.Reported {
	call := &reportCall{unanswered: len(reports), results: make([]model.Reported, len(reports)), done: make(chan struct{})}
	if len(reports) == 0 {
		return call.results
	}
	ctx, cancel := context.WithTimeout(ctx, c.cfg.Wait)
	defer cancel()
	if err := c.enqueue(ctx, session, reports, call); err != nil {
		return call.abandon(err.Error())
	}
	select {
	case <-call.done:
		return call.results
	case <-ctx.Done():
		return call.abandon("not yet durable")
	case <-c.ctx.Done():
		return call.abandon("the engine is stopping")
	}
}

// enqueue checks the leases of reports and hands the admitted ones to their
// flushers; the others are answered.
func (c *Completer) enqueue(ctx context.Context, session uint64, reports []model.Report, call *reportCall) error {
	claimed := make([]raftsched.HeldLease, len(reports))
	for i := range reports {
		claimed[i] = raftsched.HeldLease{Job: reports[i].Job, ID: reports[i].Lease}
	}
	admissions, leases := c.sched.Admit(session, claimed)
	all := make([]item, len(reports)) // in one allocation
	items := make([]*item, 0, len(reports))
	admitted := make([]fsm.Lease, 0, len(reports))
	worker := c.cfg.Worker(session)
	for i := range reports {
		r := &reports[i]
		switch {
		case admissions[i] == raftsched.Stale:
			call.respond(i, reportStale)
			continue
		case admissions[i] != raftsched.Admitted:
			call.respond(i, resend("this node is not the leader"))
			continue
		case r.Fault != nil:
			call.respond(i, invalid(r.Fault.Error()))
			continue
		}
		it := &all[i]
		it.finish.Job, it.finish.Turn, it.finish.Worker, it.finish.Steps = leases[i].Job, leases[i].Turn, worker, r.Steps
		it.lease, it.end.Report, it.call, it.index, it.size = leases[i], *r, call, i, reportSize(r)
		items = append(items, it)
		admitted = append(admitted, leases[i])
	}
	if len(items) == 0 {
		return nil
	}
	if err := c.loadJobs(ctx, items, admitted); err != nil {
		return err
	}
	for _, it := range items {
		if err := c.applyThrottle(ctx, it); err != nil {
			return err
		}
	}
	c.push(items)
	return nil
}

// reportSize is how many bytes a report keeps.
func reportSize(r *model.Report) int {
	size := len(r.Result) + len(r.Error)
	if r.Round != nil {
		size += r.Round.Size
	}
	if r.Then == nil {
		return size
	}
	for i := range r.Then.Nodes {
		if j := r.Then.Nodes[i].Job; j != nil {
			size += len(j.Args) + len(j.Opts)
		}
	}
	return size
}

// loadJobs fills in what is known of the items' jobs.
func (c *Completer) loadJobs(ctx context.Context, items []*item, leases []fsm.Lease) error {
	jobs, err := c.leasedJobs(ctx, leases)
	if err != nil {
		return errors.New("cannot read the database")
	}
	for i, it := range items {
		it.job, it.finish.Route = jobs[i], jobs[i].lane.Route
		if it.lease.GrantedAt != 0 && it.job.runAt != 0 {
			it.finish.Waited = time.Duration(max(it.lease.GrantedAt-it.job.runAt, 0)) * time.Microsecond
		}
	}
	return nil
}

// leasedJobs gives what is known of leased jobs; rows that this node did not grant
// itself are read. A job whose row is gone has the zero lease and batch -1.
func (c *Completer) leasedJobs(ctx context.Context, leases []fsm.Lease) ([]leasedJob, error) {
	jobs := make([]leasedJob, len(leases))
	missing := c.leased.find(leases, jobs)
	if len(missing) == 0 {
		return jobs, nil
	}
	toRead := make([]fsm.Lease, len(missing))
	for k, i := range missing {
		toRead[k] = leases[i]
	}
	facts, err := c.cfg.Store.Leases(ctx, toRead)
	if err != nil {
		return nil, err
	}
	for k, i := range missing {
		if row := facts[k].Row; facts[k].Held && row != nil {
			jobs[i] = newLeasedJob(leases[i].ID, row)
			c.leased.put(leases[i].Job, jobs[i])
			continue
		}
		// The flush will find out whether this very end is written already.
		jobs[i].batch = -1
	}
	return jobs, nil
}

// push hands items to their flushers.
func (c *Completer) push(items []*item) {
	if len(c.flushers) == 1 {
		c.flushers[0].push(items)
		return
	}
	parts := make([][]*item, len(c.flushers))
	for _, it := range items {
		k := c.flusherFor(it.lease.Job.Workflow)
		parts[k] = append(parts[k], it)
	}
	for k, part := range parts {
		if len(part) > 0 {
			c.flushers[k].push(part)
		}
	}
}

func (c *Completer) flusherFor(id uid.Workflow) int {
	return int(maphash.Bytes(c.seed, id[:]) % uint64(len(c.flushers)))
}

// End implements raftsched.Sink.
func (c *Completer) End(ends []raftsched.End) {
	c.unreported.Lock()
	c.unreported.ends = append(c.unreported.ends, ends...)
	c.unreported.Unlock()
	pace.Wake(c.unreported.wake)
}

// runUnreported turns the ends that the scheduler found into items. Their rows may
// have to be read, which End must not wait for.
func (c *Completer) runUnreported() {
	backoff := pace.NewBackoff(100*time.Millisecond, 5*time.Second)
	for {
		select {
		case <-c.stopping:
			return
		case <-c.unreported.wake:
		}
		c.unreported.Lock()
		ends := c.unreported.ends
		c.unreported.ends = nil
		c.unreported.Unlock()
		now := c.cfg.Now() // also if the rows cannot be read for a while
		for len(ends) > 0 {
			n := min(len(ends), maxFlushItems)
			if err := c.enqueueUnreported(ends[:n], now); err != nil {
				if !backoff.Sleep(c.stopping) {
					return
				}
				continue
			}
			backoff.Reset()
			ends = ends[n:]
		}
	}
}

// postponeBlockingTimeouts leaves out the attempts that have overrun their time limit and have a place. Their handlers still
// run: the leader would have taken back a lease that heartbeats do not name. The scheduler asks again for each.
func (c *Completer) postponeBlockingTimeouts(ends []raftsched.End) (rest []raftsched.End, err error) {
	for _, e := range ends {
		stays := false
		if e.Reason == raftsched.EndTimeout {
			stays, err = c.cfg.BlocksOthers(c.ctx, e.Lease.Job)
			if err != nil {
				return nil, err
			}
		}
		if !stays {
			rest = append(rest, e)
			continue
		}
		c.leased.markOverrun(e.Lease)
		if c.overrunLog.News(e.Worker) {
			c.cfg.Logger.Warn("a handler has overrun its time limit, and keeps other jobs from starting until it returns", "worker", e.Worker, "job", e.Lease.Job.String())
		}
	}
	return rest, nil
}

func (c *Completer) enqueueUnreported(ends []raftsched.End, now int64) error {
	ends, err := c.postponeBlockingTimeouts(ends)
	if err != nil {
		return err
	}
	items := make([]*item, len(ends))
	leases := make([]fsm.Lease, len(ends))
	for i, e := range ends {
		leases[i] = e.Lease
		items[i] = &item{
			finish: model.Finish{Job: e.Lease.Job, Turn: e.Lease.Turn, Worker: e.Worker},
			lease:  e.Lease, end: unreportedEnd(e, now),
		}
	}
	if err := c.loadJobs(c.ctx, items, leases); err != nil {
		return err
	}
	c.push(items)
	return nil
}
