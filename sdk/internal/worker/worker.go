// Package worker is a running worker: it keeps a session with the engines, polls for jobs, runs
// their handlers and reports how they ended. Run starts goroutines for all that, and waits for
// them, except for handlers that do not return. Package sdk checks the configuration first.
package worker

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"sync"

	"github.com/google/uuid"

	"github.com/heddle-io/heddle/internal/concurrency/logthrottle"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload"
	"github.com/heddle-io/heddle/internal/program/process"
	"github.com/heddle-io/heddle/internal/program/stoptime"
	"github.com/heddle-io/heddle/internal/program/workerhook"
	"github.com/heddle-io/heddle/sdk/internal/outbox"
	"github.com/heddle-io/heddle/sdk/internal/round"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// Handler runs one job.
type Handler = func(ctx context.Context, args []byte) (result []byte, err error)

// Config is heddle.WorkerConfig with its defaults filled in, and what a worker needs of its
// client. Only Codecs, OnFailure and ReplaceLogAttr may be nil.
type Config struct {
	Name      string
	Queues    []*heddlev1.QueueWeight
	Slots     int
	Handlers  map[string]Handler // by kind
	OnFailure func(context.Context, Failure)
	Stop      stoptime.Limits

	Logger         *slog.Logger
	NoJobLogs      bool
	ReplaceLogAttr func(groups []string, a slog.Attr) slog.Attr

	Engines *rpc.Engines
	Codecs  payload.Chain
	// Results, Append and Series make these calls of the client for handlers.
	Results func(context.Context, *heddlev1.ResultsRequest, func(*heddlev1.ResultsResponse) error) error
	Append  func(context.Context, *heddlev1.AppendRequest) error
	Series  workerhook.Series
}

// worker is the state of Run.
type worker struct {
	cfg       Config
	log       *slog.Logger
	processID string   // identifies this call of Run across its sessions
	kinds     []string // those that have a handler, sorted
	// handlerBase has the values of Run's context for the contexts of handlers. It is never cancelled.
	handlerBase context.Context
	// requestCtx is the context of the worker's own requests. It outlives that of Run, until the worker has stopped.
	requestCtx context.Context

	// mu guards the fields of this group, and the marked fields of sessions and jobs.
	mu              sync.Mutex
	engine          *rpc.Engine     // where requests go; the leader, if that is known
	session         *session        // the newest one, or nil before the first
	runningHandlers int             // those that have not returned, and that the worker has not given up
	stopping        bool            // no new jobs are started
	idleWaiters     []chan struct{} // closed when runningHandlers reaches zero
	connection      context.Context // ended and replaced when a heartbeat succeeds after one has failed
	endConnection   context.CancelFunc
	runners         runners
	slots           slots
	collecting      collecting
	reports         reportQueue

	callCache       callCache
	declinedJobs    declinedJobs
	residents       round.Residents
	stepSender      groupSender[*heddlev1.StepResult, *heddlev1.StoreStepsResponse]
	readSender      groupSender[*heddlev1.FlowRead, *heddlev1.FlowState]
	resultReader    groupSender[*heddlev1.ResultRead, *heddlev1.SharedResult]
	stepReader      groupSender[*heddlev1.HeldLease, *heddlev1.ReadStepsResponse]
	roundSender     groupSender[*heddlev1.LeasedRound, *heddlev1.StoredRound]
	outbox          *outbox.Outbox
	outage          rpc.OutageLog
	failureThrottle logthrottle.Few // limits the lines about failed attempts
	warningThrottle logthrottle.Log // limits repeated warnings
}

// pollsFor returns the sorts of polls that the worker sends. With one slot, rounds and jobs run one after the other.
func (w *worker) pollsFor() []heddlev1.PollFor {
	switch {
	case w.cfg.Slots == 1 || !slices.ContainsFunc(w.kinds, isRoundKind):
		return []heddlev1.PollFor{heddlev1.PollFor_POLL_FOR_UNSPECIFIED}
	case !slices.ContainsFunc(w.kinds, func(kind string) bool { return !isRoundKind(kind) }):
		return []heddlev1.PollFor{heddlev1.PollFor_POLL_FOR_ROUNDS}
	}
	return []heddlev1.PollFor{heddlev1.PollFor_POLL_FOR_JOBS, heddlev1.PollFor_POLL_FOR_ROUNDS}
}

// Run runs jobs until ctx ends, and then stops gracefully. If its session is lost, it opens another one.
func Run(ctx context.Context, cfg Config) error {
	requestCtx, endRequests := context.WithCancel(context.WithoutCancel(ctx))
	w := &worker{
		cfg:         cfg,
		log:         cfg.Logger,
		processID:   process.ID() + "/" + uuid.NewString(),
		kinds:       slices.Sorted(maps.Keys(cfg.Handlers)),
		handlerBase: context.WithoutCancel(ctx),
		requestCtx:  requestCtx,
		engine:      cfg.Engines.Configured[0],
		collecting:  newCollecting(),
		outbox:      outbox.New(maxTellBytes),
		residents:   round.Residents{MaxBytes: maxResidentBytes, MaxIdle: maxResidentIdle},
		outage:      rpc.OutageLog{Log: cfg.Logger},
	}
	w.connection, w.endConnection = context.WithCancel(context.Background())
	w.reports.init()
	w.stepSender.send = sendSteps
	w.readSender.send = sendReads
	w.resultReader.send = sendResultReads
	w.stepReader.send = sendStepReads
	w.roundSender.send = sendRounds

	var loops sync.WaitGroup
	defer loops.Wait()
	defer endRequests()
	defer w.closeResidents()
	startLane := func(ctx context.Context, lane *reportLane) {
		loops.Go(func() { w.reportLoop(ctx, lane) })
		loops.Go(func() { w.resendLoop(ctx, lane) })
	}
	startLane(rpc.WithSmallReports(requestCtx), &w.reports.small)
	startLane(requestCtx, &w.reports.large)
	loops.Go(func() { w.outbox.Run(requestCtx, w.sendNews) })

	for isFirst := true; ; isFirst = false {
		s, err := w.openSession(ctx, isFirst)
		if err != nil {
			return err
		}
		if s == nil { // ctx has ended
			return w.stopWithoutSession(ctx)
		}
		sessionLost, err := w.serve(ctx, s)
		if !sessionLost {
			return err
		}
	}
}

// serve runs jobs in one session, until the session is lost or the worker has stopped.
func (w *worker) serve(ctx context.Context, s *session) (sessionLost bool, err error) {
	loopCtx, cancel := context.WithCancel(w.requestCtx)
	defer s.loops.Wait()
	defer cancel()
	s.loops.Go(func() { s.heartbeatLoop(loopCtx) })
	s.loops.Go(func() { s.urgentHeartbeatLoop(loopCtx) })
	s.loops.Go(func() { s.pollLoop(loopCtx) })
	select {
	case <-s.gone:
		s.abandon()
		w.log.Warn("session lost", "session", s.id)
		return true, nil
	case <-s.drain:
		w.log.Info("worker draining", "session", s.id)
		return false, w.stop(ctx, s, stopByDraining)
	case err := <-s.refused:
		w.log.Error("the engines rejected this worker, so it is stopping", "session", s.id, "error", err)
		return false, errors.Join(err, w.stop(ctx, s, stopWithinTimeout))
	case <-ctx.Done():
		w.log.Info("worker stopping", "session", s.id)
		return false, w.stop(ctx, s, stopWithinTimeout)
	}
}
