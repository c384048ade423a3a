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
	"github.com/heddle-io/heddle/internal/process"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// schedulerAdapter is the node with what the rest of the engine has to know of its
// workers.
type schedulerAdapter struct {
	*raftsched.Current
	engine *Engine
}

var (
	_ api.Scheduler = schedulerAdapter{}
	_ lead.Workers  = schedulerAdapter{}
)

func (e *Engine) scheduler() schedulerAdapter { return schedulerAdapter{e.node, e} }

// OpenSession implements api.Scheduler. A worker in this very process is noted
// as one: it dies with the engine. A caller without a name does not become the
// owner: its session must go on when the engine begins to ask for tokens.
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

// stepSettleTimeout bounds how long the end of a session waits for its steps.
const stepSettleTimeout = 500 * time.Millisecond

// CloseSession implements api.Scheduler. Steps that have arrived are stored first: whoever
// runs the jobs next finds them.
func (s schedulerAdapter) CloseSession(ctx context.Context, session, pollsClosed uint64) error {
	settleCtx, cancel := context.WithTimeout(ctx, stepSettleTimeout)
	s.engine.steps.Settle(settleCtx)
	cancel()
	err := s.Current.CloseSession(ctx, session, pollsClosed)
	if err == nil && s.lostSeat(ctx) {
		return raftsched.ErrNotLeader // it may have closed nothing
	}
	return err
}

// lostSeat asks whether another replica has taken the seat from this one meanwhile. If
// this one stood still, it takes the sessions of its successor for ones that are gone.
func (s schedulerAdapter) lostSeat(ctx context.Context) bool {
	return s.engine.seat != nil && !s.engine.seat.Holds(ctx)
}

// notLeaderIfSeatLost passes on that a session is gone only if this node can know it.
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

// Poll implements api.Scheduler. What a report will need is noted before the
// worker learns of its jobs.
func (s schedulerAdapter) Poll(ctx context.Context, req raftsched.PollRequest) ([]raftsched.Grant, uint64, error) {
	grants, epoch, err := s.Current.Poll(ctx, req)
	s.engine.completer.Granted(grants)
	grants = s.engine.completer.WithoutStopped(ctx, grants)
	s.engine.metrics.grants.Add(float64(len(grants)))
	workflows := make([]uid.Workflow, len(grants))
	for i := range grants {
		workflows[i] = grants[i].Lease.Job.Workflow
	}
	s.engine.watchers.Notify(workflows, nil)
	s.engine.tally.Started(s.engine.clock.now(), len(grants))
	return grants, epoch, s.notLeaderIfSeatLost(ctx, err)
}

// Ready implements api.Scheduler.
func (s schedulerAdapter) Ready() bool { return s.engine.cluster.Led() }

// Now implements api.Scheduler.
func (s schedulerAdapter) Now() int64 { return s.engine.clock.now() }

// Running implements api.Scheduler.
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
			out.Free = out.Free || info.Slots > 0
		}
	}
	return out
}

// KeptBackBy implements api.Scheduler. Who shows a job knows its route.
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

// blocksOthers reports whether a running job keeps others from starting. So it does if this node no longer leads and
// cannot know: the next leader decides.
func (s schedulerAdapter) blocksOthers(ctx context.Context, job uid.Job) (bool, error) {
	if _, places, err := s.Holding(job); err != nil || len(places) > 0 {
		return true, nil
	}
	return s.engine.views.Excludes(ctx, job.Workflow)
}

// explainKeptBack says what keeps the jobs of a stream back; empty: nothing does.
func (s schedulerAdapter) explainKeptBack(lane dispatch.LanePriority) string {
	full, err := s.Current.KeptBackBy(lane)
	if err != nil || len(full) == 0 {
		return ""
	}
	return api.ExplainFullResource(full[0], time.UnixMicro(s.engine.clock.now()))
}

// workerNames remembers the worker of each session. Safe for concurrent use.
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

// Name implements lead.Workers. Sessions opened before this start are asked of the
// node.
func (s schedulerAdapter) Name(session uint64) string {
	names := &s.engine.workerNames
	names.mu.RLock()
	worker, ok := names.bySession[session]
	names.mu.RUnlock()
	if ok {
		return worker
	}
	s.Forget()
	names.mu.RLock()
	defer names.mu.RUnlock()
	worker, ok = names.bySession[session]
	if !ok {
		return "unknown"
	}
	return worker
}

// Forget implements lead.Workers. It reads the names of the sessions there are;
// others are dropped.
func (s schedulerAdapter) Forget() {
	current := make(map[uint64]string)
	for _, info := range s.Sessions() {
		current[info.ID] = info.Worker
	}
	s.engine.workerNames.mu.Lock()
	defer s.engine.workerNames.mu.Unlock()
	s.engine.workerNames.bySession = current
}
