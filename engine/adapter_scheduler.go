package engine

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/lead"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/program/process"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// schedulerAdapter is the scheduler as the API and the leader's work use it. Around the calls of workers, it
// informs the completer, the watchers and the metrics.
type schedulerAdapter struct {
	*raftsched.Current
	engine *Engine
}

var (
	_ api.Scheduler = schedulerAdapter{}
	_ lead.Workers  = schedulerAdapter{}
)

func (e *Engine) scheduler() schedulerAdapter { return schedulerAdapter{e.node, e} }

// OpenSession implements api.Scheduler. It adds two things to the worker's process id. A worker inside this
// process gets a prefix, by which isDeadProcess recognizes it after a crash. And a caller with a name becomes the
// session's owner. An anonymous caller does not, because its session must continue when the engine begins to ask
// for tokens.
func (s schedulerAdapter) OpenSession(ctx context.Context, w raftsched.Worker) (uint64, uint64, error) {
	if strings.HasPrefix(w.Process, process.ID()) {
		w.Process = inProcessPrefix + s.engine.cfg.NodeID + ":" + w.Process
	}
	if owner := access.From(ctx).Name; owner != "" && owner != access.Anonymous {
		w.Process = fsm.WithOwner(w.Process, owner)
	}
	w.At = s.engine.clock.now()
	session, epoch, err := s.Current.OpenSession(ctx, w)
	if err == nil {
		s.engine.workerNames.put(session, w.Name)
	}
	return session, epoch, err
}

// stepSettleTimeout is how long CloseSession waits for steps to be written.
const stepSettleTimeout = 500 * time.Millisecond

// CloseSession implements api.Scheduler. The steps that have arrived are written first, so that the next attempts
// of the session's jobs find them.
func (s schedulerAdapter) CloseSession(ctx context.Context, session, pollsClosed uint64) error {
	settleCtx, cancel := context.WithTimeout(ctx, stepSettleTimeout)
	s.engine.steps.WaitForPending(settleCtx)
	cancel()
	err := s.Current.CloseSession(ctx, session, pollsClosed)
	if err == nil && s.lostSeat(ctx) {
		return raftsched.ErrNotLeader // the session may still be open at the new leader
	}
	return err
}

// lostSeat asks the database whether another replica has taken the seat. A replica whose process was suspended may
// not have noticed yet. It would then declare the sessions of its successor unknown.
func (s schedulerAdapter) lostSeat(ctx context.Context) bool {
	return s.engine.seat != nil && !s.engine.seat.Holds(ctx)
}

// notLeaderIfSeatLost replaces ErrUnknownSession with ErrNotLeader if this replica has lost the seat. The worker
// then asks the new leader, and does not drop its jobs.
func (s schedulerAdapter) notLeaderIfSeatLost(ctx context.Context, err error) error {
	if errors.Is(err, raftsched.ErrUnknownSession) && s.lostSeat(ctx) {
		return raftsched.ErrNotLeader
	}
	return err
}

// Heartbeat implements api.Scheduler.
func (s schedulerAdapter) Heartbeat(ctx context.Context, hb raftsched.Heartbeat) (raftsched.Commands, error) {
	commands, err := s.Current.Heartbeat(ctx, hb)
	return commands, s.notLeaderIfSeatLost(ctx, err)
}

// Poll implements api.Scheduler. The completer learns of the grants before the worker does, so that it has their
// rows when the reports arrive.
func (s schedulerAdapter) Poll(ctx context.Context, req raftsched.PollRequest) ([]raftsched.Grant, uint64, error) {
	grants, epoch, err := s.Current.Poll(ctx, req)
	s.engine.completer.CacheGrants(grants)
	grants = s.engine.completer.WithoutStopped(ctx, grants)
	s.engine.metrics.grants.Add(float64(len(grants)))
	workflows := make([]uid.Workflow, len(grants))
	for i := range grants {
		workflows[i] = grants[i].Lease.Job.Workflow
	}
	s.engine.watchers.NotifyOfLeases(workflows)
	s.engine.tally.Started(s.engine.clock.now(), len(grants))
	return grants, epoch, s.notLeaderIfSeatLost(ctx, err)
}

// Ready implements api.Scheduler. It reports whether any node leads, which need not be this one.
func (s schedulerAdapter) Ready() bool { return s.engine.cluster.Led() }

// Now implements api.Scheduler.
func (s schedulerAdapter) Now() int64 { return s.engine.clock.now() }

// Running implements api.Scheduler. It counts the running jobs by queue.
func (s schedulerAdapter) Running() map[string]int {
	out := make(map[string]int)
	ctx, cancel := context.WithTimeout(s.engine.backgroundCtx, 5*time.Second)
	defer cancel()
	for id, n := range s.Current.Running() {
		if r, err := s.engine.store.Route(ctx, id); err == nil {
			out[r.Queue] += n
		}
	}
	return out
}

// Serving implements api.Scheduler.
func (s schedulerAdapter) Serving(queue, kind string) api.Serving {
	var out api.Serving
	for _, info := range s.Sessions() {
		if info.Closing || !slices.Contains(info.Queues, queue) {
			continue
		}
		out.Queue = true
		if slices.Contains(info.Kinds, kind) {
			out.Kind = true
			wanted := info.Slots
			if dispatch.PollForRounds.Takes(kind) {
				wanted = info.Rounds
			}
			out.Free = out.Free || wanted > 0
		}
	}
	return out
}

// KeptBackBy implements api.Scheduler. The caller has just read the job, so the store has its route in memory.
func (s schedulerAdapter) KeptBackBy(j *heddlev1.Job) ([]dispatch.Resource, error) {
	route, ok := s.engine.store.RouteID(j.GetQueue(), j.GetKind())
	if !ok {
		return nil, nil
	}
	lane := resource.Lane{Key: j.GetKey(), Tenant: j.GetTenant(), Uses: j.GetUses()}
	return s.Current.KeptBackBy(dispatch.LanePriority{Lane: dispatch.Lane{Route: route, Key: lane.Pack()}, Priority: int16(j.GetPriority())})
}

// Isolation implements api.Scheduler.
func (s schedulerAdapter) Isolation(id uid.Job, j *heddlev1.Job) (dispatch.Isolation, error) {
	route, ok := s.engine.store.RouteID(j.GetQueue(), j.GetKind())
	if !ok {
		return dispatch.Isolation{}, nil
	}
	return s.Current.Isolation(id, route)
}

// blocksOthers reports whether a running job keeps others from starting, through a limit, a unique key or a
// schedule's overlap. It also returns true if this node no longer leads, which leaves the decision to the next
// leader.
func (s schedulerAdapter) blocksOthers(ctx context.Context, job uid.Job) (bool, error) {
	if _, limitedResources, err := s.Holding(job); err != nil || len(limitedResources) > 0 {
		return true, nil
	}
	return s.engine.views.Excludes(ctx, job.Workflow)
}

// explainKeptBack returns a sentence about the full resource that keeps the jobs of a stream from starting, or ""
// if there is none.
func (s schedulerAdapter) explainKeptBack(lane dispatch.LanePriority) string {
	full, err := s.Current.KeptBackBy(lane)
	if err != nil || len(full) == 0 {
		return ""
	}
	return api.ExplainFullResource(full[0], time.UnixMicro(s.engine.clock.now()))
}

// workerNames caches the name of each session's worker. It is safe for concurrent use.
type workerNames struct {
	mu        sync.RWMutex
	bySession map[uint64]string
}

func (s *workerNames) put(session uint64, worker string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.bySession == nil {
		s.bySession = make(map[uint64]string)
	}
	s.bySession[session] = worker
}

func (s *workerNames) get(session uint64) (worker string, ok bool) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	worker, ok = s.bySession[session]
	return worker, ok
}

func (s *workerNames) replaceAll(bySession map[uint64]string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bySession = bySession
}

// Name implements lead.Workers. If the session is not in the cache, such as one that was opened under an
// earlier leader, the cache is filled again from the scheduler.
func (s schedulerAdapter) Name(session uint64) string {
	if worker, ok := s.engine.workerNames.get(session); ok {
		return worker
	}
	s.Forget()
	if worker, ok := s.engine.workerNames.get(session); ok {
		return worker
	}
	return "unknown"
}

// Forget implements lead.Workers. It replaces the cached names with those of the current sessions.
func (s schedulerAdapter) Forget() {
	current := make(map[uint64]string)
	for _, info := range s.Sessions() {
		current[info.ID] = info.Worker
	}
	s.engine.workerNames.replaceAll(current)
}
