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

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/logthrottle"
	"github.com/heddle-io/heddle/internal/process"
	"github.com/heddle-io/heddle/internal/stoptime"
	"github.com/heddle-io/heddle/sdk/internal/outbox"
	"github.com/heddle-io/heddle/sdk/internal/rpc"
)

// Handler runs one job.
type Handler = func(ctx context.Context, args []byte) (result []byte, err error)

// Config is heddle.WorkerConfig with its defaults filled in, and what a worker needs of its
// client. Only OnFailure and ReplaceLogAttr may be nil.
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
	// Results and Append are called for handlers.
	Results func(context.Context, *heddlev1.ResultsRequest, func(*heddlev1.ResultsResponse) error) error
	Append  func(context.Context, *heddlev1.AppendRequest) error
}

// worker is the state of Run.
type worker struct {
	cfg     Config
	log     *slog.Logger
	process string
	kinds   []string

	mu       sync.Mutex
	at       *rpc.Engine // where calls go: to the leader, if it is known
	session  *session    // the present one; nil before the first
	running  int         // handlers that have not returned and not been given up
	stopping bool        // nothing new is started
	idle     []chan struct{}
	mended   chan struct{}   // closed, and made anew, when heartbeats are answered again
	base     context.Context // of all handlers: values, no end

	runners runners
	reports reports
	calls   callCache
	steps   together[*heddlev1.StepResult, *heddlev1.StoreStepsResponse]
	rounds  together[*heddlev1.LeasedRound, *heddlev1.StoredRound]
	life    context.Context // of the worker's own calls
	outbox  *outbox.Outbox
	outage  rpc.OutageLog
	told    logthrottle.Few // failed attempts
	said    logthrottle.Log
}

// Run runs jobs until ctx ends, then stops gracefully.
func Run(ctx context.Context, cfg Config) error {
	w := &worker{
		cfg: cfg, log: cfg.Logger, process: process.ID() + "/" + uuid.NewString(), kinds: slices.Sorted(maps.Keys(cfg.Handlers)),
		at: cfg.Engines.Configured[0], mended: make(chan struct{}), base: context.WithoutCancel(ctx),
		outbox: outbox.New(tellBytes), outage: rpc.OutageLog{Log: cfg.Logger},
	}
	w.reports.init()
	// The worker's own calls go on until it has stopped.
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	w.life, w.steps.send, w.rounds.send = life, sendSteps, sendRounds
	var loops sync.WaitGroup
	loops.Go(func() { w.reportLoop(life) })
	loops.Go(func() { w.retryLoop(life) })
	loops.Go(func() { w.outbox.Run(life, w.tell) })
	defer loops.Wait()
	defer end()

	for first := true; ; first = false {
		s, err := w.open(ctx, first)
		if err != nil {
			return err
		}
		if s == nil { // stopped before there was a session
			return w.finishWithout(ctx)
		}
		again, err := w.serve(ctx, life, s)
		if !again {
			return err
		}
	}
}

// serve works in one session. again says that the session is gone and another
// one is needed.
func (w *worker) serve(ctx, life context.Context, s *session) (again bool, err error) {
	sctx, cancel := context.WithCancel(life)
	defer s.loops.Wait()
	defer cancel()
	s.loops.Go(func() { s.beatLoop(sctx) })
	s.loops.Go(func() { s.urgentLoop(sctx) })
	s.loops.Go(func() { s.pollLoop(sctx) })
	select {
	case <-s.gone:
		s.abandon()
		w.log.Warn("session lost", "session", s.id)
		return true, nil
	case <-s.drain:
		w.log.Info("worker draining", "session", s.id)
		return false, w.stop(ctx, s, true)
	case err := <-s.refused:
		w.log.Error("the engines refuse this worker, which stops", "session", s.id, "error", err)
		return false, errors.Join(err, w.stop(ctx, s, false))
	case <-ctx.Done():
		w.log.Info("worker stopping", "session", s.id)
		return false, w.stop(ctx, s, false)
	}
}
