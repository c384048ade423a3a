package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/textcut"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// How reports are sent. The tests of package sdk use the exported bounds.
const (
	// Bounds of one Report call.
	MaxReportsPerRequest = 2000
	reportBytes          = rpc.PartBytes - 16<<10 // one request, also through a proxy
	// reportFlights is how many are under way at most; a second one starts only
	// with ReportGather reports.
	reportFlights              = 2
	MinReportsForSecondRequest = 500
	// Above these, no more jobs are taken until the engine has acknowledged.
	MaxUnacknowledgedReports = 4000
	backlogBytes             = 64 << 20
	// reportLimit is how long one call may take.
	reportLimit = 30 * time.Second
	// patientRounds of sending reports again pass without a word in the log.
	patientRounds = 6
)

// reports are the ends of attempts that are not acknowledged. They are guarded by
// the worker's mutex.
type reports struct {
	pending []*job
	// again are those that an engine has answered without taking them. They are sent beside
	// the others, so that they hold up none of them.
	again   []*job
	retry   chan struct{}
	bytes   int // of all that is not acknowledged
	count   int // the same
	flights int
	wake    chan struct{}
	empty   []chan struct{}
	under   map[*flight]struct{} // calls under way
}

// flight is one call that carries reports.
type flight struct {
	epoch  uint64 // known when it was sent
	to     *rpc.Engine
	cancel context.CancelFunc
}

func (r *reports) init() {
	r.wake, r.retry, r.under = make(chan struct{}, 1), make(chan struct{}, 1), make(map[*flight]struct{})
}

func (r *reports) add(j *job) {
	r.pending = append(r.pending, j)
	r.bytes += j.size
	r.count++
	if r.flights == 0 || len(r.pending) >= MinReportsForSecondRequest {
		r.signal()
	}
}

func (r *reports) signal() { pace.Wake(r.wake) }

// full: the engine is behind with acknowledging.
func (r *reports) full(slots int) bool {
	return r.count >= max(MaxUnacknowledgedReports, 4*slots) || r.bytes >= backlogBytes
}

// done takes acknowledged or dropped reports out.
func (r *reports) done(j *job) {
	r.bytes -= j.size
	r.count--
	if r.count == 0 {
		for _, c := range r.empty {
			close(c)
		}
		r.empty = nil
	}
}

// take gives the next group, all of one session; none: nothing waits, or too
// many calls are under way.
func (r *reports) take() []*job {
	if len(r.pending) == 0 || r.flights >= reportFlights || r.flights > 0 && len(r.pending) < MinReportsForSecondRequest {
		return nil
	}
	r.flights++
	return cutGroup(&r.pending)
}

// cutGroup takes from the front of a list what one call can carry.
func cutGroup(list *[]*job) []*job {
	jobs := *list
	n, bytes := 0, 0
	for n < len(jobs) && n < MaxReportsPerRequest {
		j := jobs[n]
		if n > 0 && (bytes+j.size > reportBytes || j.s != jobs[0].s) {
			break
		}
		bytes += j.size
		n++
	}
	*list = jobs[n:]
	if len(*list) == 0 {
		*list = nil
	}
	return jobs[:n:n]
}

// whenReported is closed once everything is acknowledged.
func (w *worker) whenReported() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := make(chan struct{})
	if w.reports.count == 0 {
		close(c)
	} else {
		w.reports.empty = append(w.reports.empty, c)
	}
	return c
}

// reportLoop starts the calls that carry reports and waits for them.
func (w *worker) reportLoop(ctx context.Context) {
	flights := make(chan struct{}, reportFlights)
	under := 0
	for {
		w.mu.Lock()
		group := w.reports.take()
		w.mu.Unlock()
		if group != nil {
			under++
			go func() {
				w.setAside(w.deliver(ctx, group))
				flights <- struct{}{}
			}()
			continue
		}
		select {
		case <-w.reports.wake:
		case <-flights:
			under--
			w.mu.Lock()
			w.reports.flights--
			w.mu.Unlock()
		case <-ctx.Done():
			for ; under > 0; under-- {
				<-flights
			}
			return
		}
	}
}

// setAside hands reports to retryLoop.
func (w *worker) setAside(jobs []*job) {
	if len(jobs) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reports.again = append(w.reports.again, jobs...)
	pace.Wake(w.reports.retry)
}

// retryLoop sends the reports that were set aside, round after round. Its pauses grow
// while a round gets none of them through.
func (w *worker) retryLoop(ctx context.Context) {
	pause, rounds := rpc.NewBackoff(), 0
	for {
		select {
		case <-w.reports.retry:
		case <-ctx.Done():
			return
		}
		if w.rest(ctx, pause.Next(), w.whenMended()) != nil {
			return
		}
		w.mu.Lock()
		round := w.reports.again
		w.reports.again = nil
		w.mu.Unlock()
		var left []*job
		sent := len(round)
		for len(round) > 0 {
			left = append(left, w.deliver(ctx, cutGroup(&round))...)
		}
		rounds++
		if len(left) < sent || sent == 0 {
			pause.Reset()
			rounds = 0
		} else if rounds == patientRounds {
			w.log.Warn("the engine does not take some reports, trying again", "reports", len(left), "workflow", left[0].WorkflowID(), "node", left[0].Lease.GetNode(), "reason", left[0].putOff)
		}
		w.setAside(left)
	}
}

// deliver sends a group until an engine has answered. It returns the reports that
// have to be sent again.
func (w *worker) deliver(ctx context.Context, group []*job) (again []*job) {
	tries, told := rpc.NewRetries(), false
	for len(group) > 0 {
		mended := w.whenMended()
		e := w.endpoint()
		rest, err := w.send(ctx, e, group)
		switch {
		case err == nil:
			return append(again, rest...)
		case ctx.Err() != nil:
			return nil
		case refused(err) && len(group) > 1:
			// One of them is too much for the engine: find out which.
			half := len(group) / 2
			again = append(again, w.deliver(ctx, group[:half])...)
			group = group[half:]
			continue
		case refused(err):
			group = w.refuse(group[0], err)
			continue
		}
		w.failed(e, err)
		d := tries.NextPause(w.cfg.Engines.Count(), err)
		if d > 0 && mayBeTheirs(err) {
			for _, j := range group {
				j.putOff = err.Error()
			}
			return append(again, group...)
		}
		if d > 0 && !told { // once, not with every try
			told = true
			w.log.Warn("reports not delivered, trying again", "engine", e.Addr, "reports", len(group), "error", err)
		}
		if w.rest(ctx, d, mended) != nil {
			return nil
		}
	}
	return again
}

// mayBeTheirs reports whether a call may have failed because of the reports in it, so that
// others would get through.
func mayBeTheirs(err error) bool {
	code := connect.CodeOf(err)
	return connect.IsWireError(err) && code != connect.CodeUnavailable && code != connect.CodeResourceExhausted
}

// refused: the engine will never take the request as it is.
func refused(err error) bool {
	if !connect.IsWireError(err) {
		return false
	}
	switch connect.CodeOf(err) {
	case connect.CodeInvalidArgument, connect.CodeOutOfRange:
		return true
	case connect.CodeResourceExhausted:
		return rpc.RetryAfter(err) == 0
	}
	return false
}

// refuse replaces a report that the engine does not take. A success stays one:
// first without its result, which may have been too large, then as a job that
// has failed for good, since the graph it continues with is at fault. The end of
// a failed attempt is told in other words. What is refused even then is given up,
// and its lease falls back to the engine with the next heartbeat.
func (w *worker) refuse(j *job, why error) []*job {
	defer w.reportRefused(j, j.report) // without the mutex
	w.mu.Lock()
	defer w.mu.Unlock()
	old := j.report
	text := why.Error()
	var ce *connect.Error
	if errors.As(why, &ce) {
		text = ce.Message()
	}
	text = callerr.TrimGroupIndex(text)
	r := &heddlev1.AttemptReport{WorkflowId: old.GetWorkflowId(), Node: old.GetNode(), Lease: old.GetLease(), RanUs: old.GetRanUs()}
	_, lost := attempt.WhyLost(old.GetResult())
	switch {
	case j.Lease.GetFlow() && !j.faulty: // it is tried again, without what the round has gathered
		w.log.Error("the engine refused the round of a flow", "workflow", j.WorkflowID(), "node", old.GetNode(), "kind", j.Lease.GetKind(), "error", text)
		j.faulty = true
		r.Ending, r.Error = heddlev1.Ending_ENDING_FAILED, errorText(text)
		if j.RoundResult != nil {
			r.Undos = j.RoundResult.Undos
		}
	case old.GetEnding() == heddlev1.Ending_ENDING_SUCCEEDED && len(old.GetResult()) > 0 && !lost:
		w.log.Warn("job succeeded, but the engine refused its result", "workflow", j.WorkflowID(), "node", old.GetNode(), "kind", j.Lease.GetKind(), "error", text)
		r.Ending, r.Result, r.Then = old.GetEnding(), attempt.LostResult(text), old.GetThen()
	case old.GetEnding() == heddlev1.Ending_ENDING_SUCCEEDED:
		j.faulty = true
		r.Ending, r.Error = heddlev1.Ending_ENDING_FAILED_NO_RETRY, errorText(text)
	case !j.faulty:
		j.faulty = true
		r.Ending = heddlev1.Ending_ENDING_FAILED
		r.Error = errorText(fmt.Sprintf("%s (the report was refused: %s)", cut(old.GetError(), 1000), text))
	default:
		w.log.Error("report refused", "workflow", j.WorkflowID(), "node", old.GetNode(), "error", why)
		j.s.drop(j)
		w.reports.done(j)
		return nil
	}
	j.report = r
	return []*job{j}
}

func cut(text string, n int) string {
	if len(text) <= n {
		return text
	}
	return textcut.Prefix(text, n) + "..."
}

// send makes one call and gives the reports that must be sent again.
func (w *worker) send(ctx context.Context, e *rpc.Engine, group []*job) ([]*job, error) {
	s := group[0].s
	req := &heddlev1.ReportRequest{Session: s.id, Reports: make([]*heddlev1.AttemptReport, len(group))}
	now := time.Now()
	for i, j := range group {
		j.report.EndedUsAgo = now.Sub(j.ended).Microseconds()
		req.Reports[i] = j.report
	}
	rctx, cancel := context.WithTimeout(ctx, reportLimit)
	defer cancel()
	f := &flight{to: e, cancel: cancel}
	w.mu.Lock()
	f.epoch = s.epoch
	w.reports.under[f] = struct{}{}
	w.mu.Unlock()
	res, err := rpc.API(e).Workers.Report(rctx, connect.NewRequest(req))
	w.mu.Lock()
	delete(w.reports.under, f)
	w.mu.Unlock()
	if err != nil {
		return nil, err
	}
	w.answered(e, res.Header())
	statuses := res.Msg.GetStatuses()
	if len(statuses) != len(group) {
		return nil, connect.NewError(connect.CodeInternal, fmt.Errorf("%d answers to %d reports", len(statuses), len(group)))
	}
	var (
		rest   []*job
		faulty []int
	)
	w.mu.Lock()
	for i, j := range group {
		switch statuses[i] {
		case heddlev1.ReportStatus_REPORT_STATUS_DONE, heddlev1.ReportStatus_REPORT_STATUS_STALE:
			j.s.drop(j)
			w.reports.done(j)
		case heddlev1.ReportStatus_REPORT_STATUS_INVALID:
			faulty = append(faulty, i)
		default:
			if len(rest) == 0 {
				j.putOff = reason(res.Msg, i)
			}
			rest = append(rest, j)
		}
	}
	s.observe(res.Msg.GetEpoch(), e)
	w.wakePolls()
	w.mu.Unlock()
	for _, i := range faulty {
		rest = append(rest, w.refuse(group[i], errors.New(reason(res.Msg, i)))...)
	}
	return rest, nil
}

// reason is why a report was not taken.
func reason(res *heddlev1.ReportResponse, report int) string {
	for _, r := range res.GetReasons() {
		if int(r.GetReport()) == report {
			return r.GetText()
		}
	}
	return "the engine did not say why"
}
