package worker

import (
	"context"
	"fmt"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/internal/release"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/callerr"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// version is the version of the worker that OpenSession reports.
var version = "go " + release.Version("")

// session is the worker's registration with the engines.
//
// Polls are numbered, and each heartbeat says up to which number they are closed, and which leases the worker has.
// So the leader can take back a lease whose response never arrived: its poll is closed, but the heartbeat does
// not name it (race C1 in engine/DESIGN.md). That only works if a poll is closed and its leases are added in one step,
// under w.mu. A lease then stays in leased until the report of its end is acknowledged.
type session struct {
	w     *worker
	id    uint64
	loops sync.WaitGroup // the goroutines of the session

	gone       chan struct{} // closed when the engine no longer knows the session
	drain      chan struct{} // closed when the engine asks the worker to stop
	refused    chan error    // the poll loop sends here why all engines refuse its polls
	beatWanted chan struct{} // wakes urgentHeartbeatLoop
	pollWake   chan struct{} // wakes pollLoop when slots have come free, or polls may start again

	// w.mu guards the rest.
	ttl        time.Duration // how long the engine keeps a session without a heartbeat
	epoch      uint64        // that of the newest leader that the session has heard of
	leased     map[leaseKey]*job
	isGone     bool // gone is closed
	isDraining bool // drain is closed

	lastBeatAt     time.Time // when the newest heartbeat that succeeded was sent
	lastBeatFailed bool
	commandsSeen   uint64 // the number of the newest commands that the worker has applied
	starved        bool   // the process is short of CPU time

	polls             map[uint64]*poll   // the open ones, by their numbers
	pollsFor          []heddlev1.PollFor // the sorts of polls to send
	lastPoll          uint64             // the number of the newest poll
	lastPollAt        time.Time
	resumePollsAt     time.Time // after a failure, no poll is sent before this time
	lastPollFailureAt time.Time
	pollRetries       rpc.Retries
	pollRefusals      int // in a row
}

// leaseKey names a lease.
type leaseKey struct {
	workflow [16]byte
	node     int32
	lease    uint64
}

func keyOf(workflow []byte, node int32, lease uint64) leaseKey {
	k := leaseKey{node: node, lease: lease}
	copy(k.workflow[:], workflow)
	return k
}

// openTimeout is how long one call that opens a session may take. An engine without a
// leader waits for two or three seconds before it refuses the call.
const openTimeout = 5 * time.Second

// isRefusal reports whether the engine has understood a call, and will refuse it each time.
func isRefusal(err error) bool {
	if !connect.IsWireError(err) {
		return false
	}
	switch connect.CodeOf(err) {
	case connect.CodeInvalidArgument, connect.CodeOutOfRange, connect.CodeUnauthenticated, connect.CodePermissionDenied, connect.CodeUnimplemented:
		return true
	}
	return false
}

// isRefusedEverywhere reports whether so many refusals in a row are more than the fault of one engine.
// A new token, for example, reaches the engines one after the other.
func (w *worker) isRefusedEverywhere(refusals int) bool { return refusals > 2*w.cfg.Engines.Count() }

// openSession asks one engine after the other until one opens a session. It returns nil and no error if ctx ends first.
// For the first session of a worker, one refusal is an error, because the configuration is probably wrong.
func (w *worker) openSession(ctx context.Context, isFirst bool) (*session, error) {
	retries := rpc.NewRetries()
	refusals := 0
	for try := 1; ; try++ {
		e := w.currentEngine()
		sentAt := time.Now()
		callCtx, cancel := context.WithTimeout(ctx, openTimeout)
		res, err := rpc.API(e).Workers.OpenSession(callCtx, connect.NewRequest(&heddlev1.OpenSessionRequest{
			Worker: w.cfg.Name, Version: version, Slots: int32(w.cfg.Slots), Process: w.processID,
		}))
		cancel()
		if err == nil {
			if leader := res.Msg.GetLeader(); leader != "" {
				res.Header().Set(header.Leader, leader) // where noteResponse looks for it
			}
			w.noteResponse(e, res.Header())
			return w.newSession(res.Msg, sentAt), nil
		}
		if ctx.Err() != nil {
			return nil, nil
		}
		if isRefusal(err) {
			refusals++
		} else {
			refusals = 0
		}
		noAddressWorks := rpc.IsMisconfigured(err) && try >= w.cfg.Engines.Count()
		if (isFirst && (refusals > 0 || noAddressWorks)) || w.isRefusedEverywhere(refusals) {
			return nil, callerr.FromConnect("open session", e.WithAddress(err))
		}
		w.noteFailure(e, err)
		pause := retries.NextPause(w.cfg.Engines.Count(), err)
		w.outage.NoteFailure(e, err, pause)
		if pace.Sleep(ctx, pause) != nil {
			return nil, nil
		}
	}
}

// newSession makes the session that an engine has opened the worker's current one. sentAt is when the worker asked for it.
func (w *worker) newSession(res *heddlev1.OpenSessionResponse, sentAt time.Time) *session {
	s := &session{
		w:           w,
		id:          res.GetSession(),
		gone:        make(chan struct{}),
		drain:       make(chan struct{}),
		refused:     make(chan error, 1),
		beatWanted:  make(chan struct{}, 1),
		pollWake:    make(chan struct{}, 1),
		ttl:         ttlOf(res.GetTtl()),
		epoch:       res.GetEpoch(),
		leased:      make(map[leaseKey]*job),
		lastBeatAt:  sentAt,
		polls:       make(map[uint64]*poll),
		pollsFor:    w.pollsFor(),
		pollRetries: *rpc.NewRetries(),
	}
	w.mu.Lock()
	w.session = s
	w.mu.Unlock()
	w.log.Info("session opened", "session", s.id, "worker", w.cfg.Name, "epoch", s.epoch)
	return s
}

// defaultTTL is assumed if the engine names no TTL.
const defaultTTL = 15 * time.Second

func ttlOf(given *durationpb.Duration) time.Duration {
	if ttl := given.AsDuration(); ttl > 0 {
		return ttl
	}
	return defaultTTL
}

// heartbeatLoop sends one heartbeat after the other. Each waits at the engine until there are
// commands for the worker or its time is over, so a cancel arrives at once.
func (s *session) heartbeatLoop(ctx context.Context) {
	retries := newHeartbeatRetries()
	for ctx.Err() == nil {
		s.w.mu.Lock()
		if s.isGone {
			s.w.mu.Unlock()
			return
		}
		// The last successful heartbeat was sent at most two waits ago, which is well within the TTL.
		wait := min(s.ttl/4, maxHeartbeatWait)
		if s.lastBeatFailed || s.starved {
			// After a failure, a quick response ends the retry pauses of polls and reports early. A starved process is late already.
			wait = 0
		}
		commandsBefore := s.commandsSeen
		s.w.mu.Unlock()

		start := time.Now()
		if !s.sendHeartbeat(ctx, wait, retries) {
			continue
		}
		retries.Reset()
		s.w.mu.Lock()
		gotCommands := s.commandsSeen != commandsBefore
		s.w.mu.Unlock()
		// An engine may respond at once without new commands, as it does while it drains the worker. Do not spin on that.
		if !gotCommands && time.Since(start) < minHeartbeatGap {
			if pace.Sleep(ctx, minHeartbeatGap) != nil {
				return
			}
		}
	}
}

// newHeartbeatRetries returns shorter pauses than other calls have, because a heartbeat that succeeds ends the pauses of those calls.
func newHeartbeatRetries() *rpc.Retries {
	return rpc.NewRetriesWith(pace.NewClientBackoff(50*time.Millisecond, time.Second))
}

// maxHeartbeatWait lets the engine hear that a handler has returned well before it ends the attempt, which it does ten
// seconds after the timeout.
const maxHeartbeatWait = 4 * time.Second

// minHeartbeatGap is the least time between regular heartbeats that bring no commands.
const minHeartbeatGap = 250 * time.Millisecond

// urgentHeartbeatLoop sends an extra heartbeat whenever requestHeartbeat asks for one. That is after the worker has closed
// a poll without starting its jobs, which would otherwise wait for the next regular heartbeat.
func (s *session) urgentHeartbeatLoop(ctx context.Context) {
	retries := newHeartbeatRetries()
	for {
		select {
		case <-s.beatWanted:
		case <-ctx.Done():
			return
		}
		for !s.sendHeartbeat(ctx, 0, retries) {
			if ctx.Err() != nil {
				return
			}
		}
		retries.Reset()
	}
}

// responseMargin returns how much longer than its wait a heartbeat may take. It is short, so that
// the worker leaves an engine that hangs long before the session expires.
func responseMargin(ttl time.Duration) time.Duration {
	return min(max(ttl/6, time.Second), 1500*time.Millisecond)
}

// sendHeartbeat sends one heartbeat, which the engine may keep for the time in wait, and applies the response. If the call
// fails, it pauses as retries says and returns false. A response that the session is gone counts as a response.
func (s *session) sendHeartbeat(ctx context.Context, wait time.Duration, retries *rpc.Retries) bool {
	w := s.w
	w.mu.Lock()
	e := w.engine
	req := s.heartbeatRequest()
	sent := time.Now()
	callCtx, cancel := s.heartbeatContext(ctx, wait)
	defer cancel()
	w.mu.Unlock()
	if wait > 0 {
		req.Wait = durationpb.New(wait)
	}
	res, err := rpc.API(e).Workers.Heartbeat(callCtx, connect.NewRequest(req))
	if err != nil {
		if ctx.Err() != nil {
			return false
		}
		if connect.IsWireError(err) && connect.CodeOf(err) == connect.CodeNotFound {
			w.mu.Lock()
			s.markGone()
			w.mu.Unlock()
			return true
		}
		if !connect.IsWireError(err) && s.hasJustBecomeStarved() {
			return false // the delay was in this process, so the engine is not avoided
		}
		w.noteFailure(e, err)
		pause := retries.NextPause(w.cfg.Engines.Count(), err)
		w.outage.NoteFailure(e, err, pause)
		w.mu.Lock()
		s.lastBeatFailed = true
		w.mu.Unlock()
		_ = pace.Sleep(ctx, pause)
		return false
	}
	s.handleHeartbeat(e, sent, res.Msg)
	if leader := w.noteResponse(e, res.Header()); leader != nil {
		s.probeLeader(ctx, leader, e)
	}
	return true
}

// handleHeartbeat applies the response to a heartbeat. sent is when the heartbeat was sent.
func (s *session) handleHeartbeat(e *rpc.Engine, sent time.Time, res *heddlev1.HeartbeatResponse) {
	w := s.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if s.lastBeatFailed {
		s.resumeAfterOutage()
	}
	if time.Since(sent) < starvedDelay {
		s.starved = false
	}
	if sent.After(s.lastBeatAt) {
		s.lastBeatAt = sent
		s.wakePollLoop() // polls stop while the session may have expired
	}
	if res.GetTtl() != nil {
		s.ttl = ttlOf(res.GetTtl())
	}
	if res.GetEpoch() < s.epoch && res.GetCommands() > s.commandsSeen {
		// The engines' log has gone back, and the epoch with it (race C16 in engine/DESIGN.md). A deposed leader
		// could not send a command number above those that the worker has seen.
		s.enterEpoch(res.GetEpoch(), e)
	}
	s.observeEpoch(res.GetEpoch(), e)
	s.applyCommands(res)
}

// probeLeader switches to a leader that could not be reached before, if a heartbeat reaches it now. Until then the
// current engine passes the calls on, and they must not be lost to a failed try. An extra heartbeat does no harm.
func (s *session) probeLeader(ctx context.Context, leader, current *rpc.Engine) {
	w := s.w
	w.mu.Lock()
	req := s.heartbeatRequest()
	limit := responseMargin(s.ttl)
	w.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if _, err := rpc.API(leader).Workers.Heartbeat(ctx, connect.NewRequest(req)); err != nil {
		leader.Avoid(err)
		return
	}
	leader.NoteReached()
	w.switchEngine(current, leader)
}

// resumeAfterOutage ends the pauses of all requests that failed while no engine could be reached. The caller holds w.mu.
func (s *session) resumeAfterOutage() {
	s.lastBeatFailed = false
	s.w.endConnection()
	s.w.connection, s.w.endConnection = context.WithCancel(context.Background())
	s.pollRetries.Reset()
	s.resumePollsAt = time.Time{}
	s.wakePollLoop()
}

// heartbeatRequest returns a heartbeat with the closed polls and the leases of this instant. The caller holds w.mu.
func (s *session) heartbeatRequest() *heddlev1.HeartbeatRequest {
	req := &heddlev1.HeartbeatRequest{Session: s.id, PollsClosed: s.pollsClosed(), CommandsSeen: s.commandsSeen}
	if len(s.leased) > 0 {
		req.Held = make([]*heddlev1.HeldLease, 0, len(s.leased))
		for _, j := range s.leased {
			lease := j.heldLease()
			lease.Ended = j.report != nil || j.IsOnlyUploading.Load()
			req.Held = append(req.Held, lease)
		}
	}
	return req
}

// pollsClosed returns the number up to which all polls are closed. The caller holds w.mu.
func (s *session) pollsClosed() uint64 {
	closed := s.lastPoll
	for n := range s.polls {
		closed = min(closed, n-1)
	}
	return closed
}

// observeEpoch calls enterEpoch if the epoch in a response is a new one. The caller holds w.mu.
func (s *session) observeEpoch(epoch uint64, from *rpc.Engine) {
	if epoch > s.epoch {
		s.enterEpoch(epoch, from)
	}
}

// enterEpoch adapts to a new leader, of which the engine from has told. Polls of another epoch may be waiting at a deposed
// leader, so they are closed, and a heartbeat says so at once. For the same reason, reports that are on their way
// to other engines than from are cancelled, and then sent again. The caller holds w.mu.
func (s *session) enterEpoch(epoch uint64, from *rpc.Engine) {
	s.epoch = epoch
	s.resendProgress()
	closedAny := false
	for _, p := range s.polls {
		if p.epoch != epoch {
			s.closePoll(p)
			closedAny = true
		}
	}
	if closedAny {
		s.requestHeartbeat()
	}
	for request := range s.w.reports.inFlight {
		if request.epoch != epoch && request.to != from {
			request.cancel()
		}
	}
	s.wakePollLoop()
}

// applyCommands carries out the commands in the response to a heartbeat. The caller holds w.mu.
func (s *session) applyCommands(res *heddlev1.HeartbeatResponse) {
	for _, l := range res.GetCancel() {
		if j := s.leased[keyOf(l.GetWorkflowId(), l.GetNode(), l.GetLease())]; j != nil && j.running {
			j.Cancel(attempt.ErrCancelled)
		}
	}
	for _, l := range res.GetLost() {
		if j := s.leased[keyOf(l.GetWorkflowId(), l.GetNode(), l.GetLease())]; j != nil {
			s.loseLease(j)
		}
	}
	s.commandsSeen = max(s.commandsSeen, res.GetCommands())
	if res.GetDrain() && !s.isDraining {
		s.isDraining = true
		close(s.drain)
	}
	if res.GetReopen() {
		s.markGone()
	}
}

// loseLease gives up a lease that the engine no longer knows, and cancels its handler. A report that is
// already queued is still sent, and the engine responds that it is stale. The caller holds w.mu.
func (s *session) loseLease(j *job) {
	s.forgetLease(j)
	if j.running {
		j.Cancel(attempt.ErrLeaseLost)
	}
}

// forgetLease removes a job from those that heartbeats name. After the engines' log has gone back, a later
// attempt may have a lease with the same number, and that one stays. The caller holds w.mu.
func (s *session) forgetLease(j *job) {
	if s.leased[j.key] == j {
		delete(s.leased, j.key)
	}
}

// markGone records that the engine no longer knows the session, which makes serve return. The caller holds w.mu.
func (s *session) markGone() {
	if !s.isGone {
		s.isGone = true
		close(s.gone)
	}
}

// abandon closes the polls of a session that is gone and tells its handlers that
// their leases are lost.
func (s *session) abandon() {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	for _, p := range s.polls {
		s.closePoll(p)
	}
	for _, j := range s.leased {
		s.loseLease(j)
	}
}

// requestHeartbeat has a heartbeat sent at once.
func (s *session) requestHeartbeat() { pace.Wake(s.beatWanted) }

func (s *session) wakePollLoop() { pace.Wake(s.pollWake) }

// close ends the session at the engine. It asks one engine after the other, and gives
// each only half of the time, so that one that hangs does not use up all of it.
func (s *session) close(ctx context.Context) error {
	w := s.w
	w.mu.Lock()
	closed := s.pollsClosed()
	isGone := s.isGone
	w.mu.Unlock()
	if isGone {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, w.cfg.Stop.Close)
	defer cancel()
	retries := rpc.NewRetries()
	for {
		e := w.currentEngine()
		callCtx, cancel := context.WithTimeout(ctx, w.cfg.Stop.Close/2)
		_, err := rpc.API(e).Workers.CloseSession(callCtx, connect.NewRequest(&heddlev1.CloseSessionRequest{Session: s.id, PollsClosed: closed}))
		cancel()
		if err == nil || connect.CodeOf(err) == connect.CodeNotFound {
			return nil
		}
		if isRefusal(err) || ctx.Err() != nil {
			return fmt.Errorf("close session: %w", err)
		}
		w.noteFailure(e, err)
		if pace.Sleep(ctx, retries.NextPause(w.cfg.Engines.Count(), nil)) != nil {
			return fmt.Errorf("close session: %w", err)
		}
	}
}
