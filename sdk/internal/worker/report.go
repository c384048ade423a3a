package worker

import (
	"context"
	"errors"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/text/textcut"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// These say how reports are sent. The tests of package sdk use the exported ones.
const (
	MaxReportsPerRequest = 2000
	// maxRequestBytes is small enough for a request to pass a proxy in one part.
	maxRequestBytes = rpc.PartBytes - 16<<10
	// A report of more than LargeReportBytes, such as one that adds many jobs, can keep the engine busy for seconds.
	LargeReportBytes = 32 << 10
	// maxReportRequests is how many requests of one lane are under way at most. The second one starts only when
	// MinReportsForSecondRequest reports are waiting, because large requests cost the engine less.
	maxReportRequests          = 2
	MinReportsForSecondRequest = 500
	// With this many reports or bytes unacknowledged, the worker stops polling until the engine has caught up.
	MaxUnacknowledgedReports = 4000
	maxUnacknowledgedBytes   = 64 << 20
	// reportTimeout is how long one request may take.
	reportTimeout = 30 * time.Second
	// resendsBeforeWarning is how often in a row resendLoop may get no report through before it logs that.
	resendsBeforeWarning = 6
)

// reportQueue has the jobs whose reports the engine has not acknowledged. The worker's mutex guards it.
type reportQueue struct {
	// Large reports have their own lane, so that the small ones never wait behind them.
	small, large reportLane

	// count and bytes cover all unacknowledged reports, also those that are being sent.
	count        int
	bytes        int
	emptyWaiters []chan struct{} // closed when count reaches zero

	inFlight map[*reportRequest]struct{} // the requests of all loops that wait for a response
}

// reportLane has reports that are sent in the order in which they were added. It has its own reportLoop and resendLoop.
type reportLane struct {
	maxGroupBytes int

	pending         []*job        // not sent yet
	wake            chan struct{} // wakes reportLoop
	startedRequests int           // the groups that reportLoop is delivering
	// toResend are those that an engine has received but not accepted yet. They have a loop of their own,
	// so that they do not hold up the others.
	toResend   []*job
	wakeResend chan struct{} // wakes resendLoop
}

func newReportLane(maxGroupBytes int) reportLane {
	return reportLane{maxGroupBytes: maxGroupBytes, wake: make(chan struct{}, 1), wakeResend: make(chan struct{}, 1)}
}

// reportRequest is a request that is under way. enterEpoch cancels it if it may be waiting at a deposed leader.
type reportRequest struct {
	epoch  uint64 // the session's when the request was sent
	to     *rpc.Engine
	cancel context.CancelFunc
}

func (r *reportQueue) init() {
	r.small, r.large = newReportLane(rpc.MaxControlBytes), newReportLane(maxRequestBytes)
	r.inFlight = make(map[*reportRequest]struct{})
}

func (r *reportQueue) add(j *job) {
	r.bytes += j.reportBytes
	r.count++
	lane := &r.small
	if j.reportBytes > LargeReportBytes || j.report.GetThen().GetParts() != nil { // the report adds all jobs of its parts
		lane = &r.large
	}
	lane.pending = append(lane.pending, j)
	if lane.startedRequests == 0 || len(lane.pending) >= MinReportsForSecondRequest {
		pace.Wake(lane.wake)
	}
}

// isFull reports whether the engine is so far behind with acknowledging that the worker should take no more jobs.
func (r *reportQueue) isFull(slots int) bool {
	return r.count >= max(MaxUnacknowledgedReports, 4*slots) || r.bytes >= maxUnacknowledgedBytes
}

// remove stops counting a report that was acknowledged or given up.
func (r *reportQueue) remove(j *job) {
	r.bytes -= j.reportBytes
	r.count--
	if r.count == 0 {
		for _, c := range r.emptyWaiters {
			close(c)
		}
		r.emptyWaiters = nil
	}
}

// nextGroup takes the reports for the next request out of pending. It returns nil if no request should start now.
func (l *reportLane) nextGroup() []*job {
	if len(l.pending) == 0 || l.startedRequests >= maxReportRequests {
		return nil
	}
	if l.startedRequests > 0 && len(l.pending) < MinReportsForSecondRequest {
		return nil
	}
	l.startedRequests++
	return l.cutGroup(&l.pending)
}

// cutGroup removes from the front of a list as many jobs of one session as a request can carry, and returns them.
func (l *reportLane) cutGroup(list *[]*job) []*job {
	jobs := *list
	n, bytes := 0, 0
	for n < len(jobs) && n < MaxReportsPerRequest {
		j := jobs[n]
		if n > 0 && (bytes+j.reportBytes > l.maxGroupBytes || j.session != jobs[0].session) {
			break
		}
		bytes += j.reportBytes
		n++
	}
	*list = jobs[n:]
	if len(*list) == 0 {
		*list = nil
	}
	return jobs[:n:n]
}

// whenReported returns a channel that is closed once all reports are acknowledged.
func (w *worker) whenReported() <-chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	c := make(chan struct{})
	if w.reports.count == 0 {
		close(c)
	} else {
		w.reports.emptyWaiters = append(w.reports.emptyWaiters, c)
	}
	return c
}

// reportLoop delivers the pending reports in groups, each on a goroutine of its own. When ctx ends, it waits for those.
func (w *worker) reportLoop(ctx context.Context, lane *reportLane) {
	delivered := make(chan struct{}, maxReportRequests)
	delivering := 0
	for {
		w.mu.Lock()
		group := lane.nextGroup()
		w.mu.Unlock()
		if group != nil {
			delivering++
			go func() {
				w.resendLater(lane, w.deliver(ctx, group))
				delivered <- struct{}{}
			}()
			continue
		}
		select {
		case <-lane.wake:
		case <-delivered:
			delivering--
			w.mu.Lock()
			lane.startedRequests--
			w.mu.Unlock()
		case <-ctx.Done():
			for range delivering {
				<-delivered
			}
			return
		}
	}
}

// resendLater passes reports to resendLoop.
func (w *worker) resendLater(lane *reportLane, jobs []*job) {
	if len(jobs) == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	lane.toResend = append(lane.toResend, jobs...)
	pace.Wake(lane.wakeResend)
}

// resendLoop sends the reports in toResend again and again, until they are accepted. Its pauses grow
// for as long as none of them gets through.
func (w *worker) resendLoop(ctx context.Context, lane *reportLane) {
	backoff := rpc.NewBackoff()
	resendsInVain := 0
	for {
		select {
		case <-lane.wakeResend:
		case <-ctx.Done():
			return
		}
		if w.pauseBeforeRetry(ctx, backoff.Next(), w.untilReconnected().Done()) != nil {
			return
		}
		w.mu.Lock()
		jobs := lane.toResend
		lane.toResend = nil
		w.mu.Unlock()
		var left []*job
		sent := len(jobs)
		for len(jobs) > 0 {
			left = append(left, w.deliver(ctx, lane.cutGroup(&jobs))...)
		}
		resendsInVain++
		if len(left) < sent || sent == 0 {
			backoff.Reset()
			resendsInVain = 0
		} else if resendsInVain == resendsBeforeWarning {
			w.log.Warn("the engine did not accept some job reports, trying again", "reports", len(left), "workflow", left[0].WorkflowID(), "node", left[0].Lease.GetNode(), "reason", left[0].resendReason)
		}
		w.resendLater(lane, left)
	}
}

// deliver sends a group of reports until an engine has responded. It returns those that have to be sent again later.
func (w *worker) deliver(ctx context.Context, group []*job) (toResend []*job) {
	retries := rpc.NewRetries()
	warned := false
	for len(group) > 0 {
		reconnected := w.untilReconnected().Done()
		e := w.currentEngine()
		notAccepted, err := w.sendReports(ctx, e, group)
		switch {
		case err == nil:
			return append(toResend, notAccepted...)
		case ctx.Err() != nil:
			return nil
		case isContentRefused(err) && len(group) > 1:
			// The engine refuses the whole request for one bad report. Halve the group to find it.
			half := len(group) / 2
			toResend = append(toResend, w.deliver(ctx, group[:half])...)
			group = group[half:]
			continue
		case isContentRefused(err):
			group = w.replaceRefusedReport(group[0], err)
			continue
		}
		w.noteFailure(e, err)
		pause := retries.NextPause(w.cfg.Engines.Count(), err)
		if pause > 0 && mayBeCausedByReports(err) {
			for _, j := range group {
				j.resendReason = err.Error()
			}
			return append(toResend, group...)
		}
		if pause > 0 && !warned { // once, not with every try
			warned = true
			w.log.Warn("reports not delivered, trying again", "engine", e.Addr, "reports", len(group), "error", err)
		}
		if w.pauseBeforeRetry(ctx, pause, reconnected) != nil {
			return nil
		}
	}
	return toResend
}

// mayBeCausedByReports reports whether a call may have failed because of the reports in it, so that
// others would get through.
func mayBeCausedByReports(err error) bool {
	code := connect.CodeOf(err)
	return connect.IsWireError(err) && code != connect.CodeUnavailable && code != connect.CodeResourceExhausted
}

// isContentRefused reports whether the engine will never accept a request as it is, because it is invalid or too large.
func isContentRefused(err error) bool {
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

// replaceRefusedReport replaces a report that the engine refuses by one that it may accept, and returns the job for resending.
//
// A success is first repeated without its result, which may have been too large. If that is refused too, the nodes that it adds
// with Then are at fault, and the job fails for good. Any other report is replaced by a plain failure. If even that is
// refused, the report is given up and nil is returned. The next heartbeat then lacks the lease, so the leader takes it back.
func (w *worker) replaceRefusedReport(j *job, why error) []*job {
	defer w.failIfSuccessRefused(j, j.report) // runs after the unlock, because it calls the user's OnFailure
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
	succeeded := old.GetEnding() == heddlev1.Ending_ENDING_SUCCEEDED
	_, resultIsLost := attempt.WhyLost(old.GetResult())
	switch {
	case j.Lease.GetFlow() && !j.replacedByFailure: // the flow is tried again, and the changes of this round are lost
		w.residents.Drop(j.Lease)
		w.log.Error("the engine rejected the result of a flow replay", "workflow", j.WorkflowID(), "node", old.GetNode(), "kind", j.Lease.GetKind(), "error", text)
		j.replacedByFailure = true
		r.Ending = heddlev1.Ending_ENDING_FAILED
		r.Error = storableError(text)
		if j.RoundResult != nil {
			r.Undos = j.RoundResult.Undos
		}
		if j.RoundResult != nil && j.RoundResult.CarriesAnswer {
			r.Round = attempt.OnlyAnswer(old.GetRound())
		}
	case succeeded && len(old.GetResult()) > 0 && !resultIsLost:
		w.log.Warn("job succeeded, but the engine refused its result", "workflow", j.WorkflowID(), "node", old.GetNode(), "kind", j.Lease.GetKind(), "error", text)
		r.Ending = old.GetEnding()
		r.Result = attempt.LostResult(text)
		r.Then = old.GetThen()
	case succeeded:
		if old.GetThen() != nil && callerr.IsTooLarge(why) {
			text += attempt.LargeAdditionAdvice
		}
		j.replacedByFailure = true
		r.Ending = heddlev1.Ending_ENDING_FAILED_NO_RETRY
		r.Error = storableError(text)
	case !j.replacedByFailure:
		j.replacedByFailure = true
		r.Ending = heddlev1.Ending_ENDING_FAILED
		r.Error = storableError(fmt.Sprintf("%s (the report was refused: %s)", truncate(old.GetError(), 1000), text))
		r.ErrorCodes = old.GetErrorCodes()
		r.ErrorCodesComplete = old.GetErrorCodesComplete()
	default:
		w.log.Error("report refused", "workflow", j.WorkflowID(), "node", old.GetNode(), "error", why)
		j.session.forgetLease(j)
		w.reports.remove(j)
		return nil
	}
	j.report = r
	return []*job{j}
}

// truncate cuts a text that has more than maxBytes, and marks the cut.
func truncate(text string, maxBytes int) string {
	if len(text) <= maxBytes {
		return text
	}
	return textcut.Prefix(text, maxBytes) + "..."
}

// sendReports sends one request, and returns the reports that have to be sent again.
func (w *worker) sendReports(ctx context.Context, e *rpc.Engine, group []*job) ([]*job, error) {
	s := group[0].session
	req := &heddlev1.ReportRequest{Session: s.id, Reports: make([]*heddlev1.AttemptReport, len(group))}
	now := time.Now()
	for i, j := range group {
		j.report.EndedUsAgo = now.Sub(j.endedAt).Microseconds()
		req.Reports[i] = j.report
	}
	callCtx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	request := &reportRequest{to: e, cancel: cancel}
	w.mu.Lock()
	request.epoch = s.epoch
	w.reports.inFlight[request] = struct{}{}
	w.mu.Unlock()
	res, err := rpc.API(e).Workers.Report(callCtx, connect.NewRequest(req))
	w.mu.Lock()
	delete(w.reports.inFlight, request)
	w.mu.Unlock()
	if err != nil {
		return nil, err
	}
	w.noteResponse(e, res.Header())
	statuses := res.Msg.GetStatuses()
	if len(statuses) != len(group) {
		return nil, connect.NewError(connect.CodeInternal, fmt.Errorf("the engine returned %d responses for %d job reports", len(statuses), len(group)))
	}
	var (
		toResend []*job
		invalid  []int
	)
	w.mu.Lock()
	for i, j := range group {
		if j.Lease.GetFlow() && statuses[i] != heddlev1.ReportStatus_REPORT_STATUS_DONE {
			w.residents.Drop(j.Lease)
		}
		switch statuses[i] {
		case heddlev1.ReportStatus_REPORT_STATUS_DONE, heddlev1.ReportStatus_REPORT_STATUS_STALE:
			j.session.forgetLease(j)
			w.reports.remove(j)
		case heddlev1.ReportStatus_REPORT_STATUS_INVALID:
			invalid = append(invalid, i)
		default:
			if len(toResend) == 0 {
				j.resendReason = reasonFor(res.Msg, i)
			}
			toResend = append(toResend, j)
		}
	}
	s.observeEpoch(res.Msg.GetEpoch(), e)
	w.wakePolls()
	w.mu.Unlock()
	for _, i := range invalid {
		toResend = append(toResend, w.replaceRefusedReport(group[i], errors.New(reasonFor(res.Msg, i)))...)
	}
	return toResend, nil
}

// reasonFor returns why the engine has not accepted the report at an index of the request.
func reasonFor(res *heddlev1.ReportResponse, report int) string {
	for _, r := range res.GetReasons() {
		if int(r.GetReport()) == report {
			return r.GetText()
		}
	}
	return "the engine gave no reason"
}
