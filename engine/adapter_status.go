package engine

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/live"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/redundancy"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// statusAdapter gives the admin page and the API the state of this node and of its workers.
type statusAdapter struct{ engine *Engine }

var (
	_ live.Node    = statusAdapter{}
	_ api.Sessions = statusAdapter{}
)

// Health implements live.Node.
func (a statusAdapter) Health() *heddlev1.Health {
	a.engine.cluster.ExamineSoon()
	status := a.engine.cluster.Here()
	h := &heddlev1.Health{
		Node: status.GetNode(), Version: a.engine.cfg.Version, Leader: status.GetLeader(), Dispatching: status.GetDispatching(),
		Members: int32(len(status.GetMembers())), Trouble: status.GetTrouble(), ReadOnly: a.engine.cfg.ReadOnly,
	}
	if moved, fresh := a.engine.cluster.Moved(); fresh {
		h.Moved = moved
	}
	if status.GetLeader() != status.GetNode() {
		// Only the leader knows which members are reachable, and whether it dispatches.
		h.Dispatching = status.GetLeader() != ""
		return h
	}
	for _, m := range status.GetMembers() {
		if status.GetDiscover() && !m.GetLonely() {
			h.Reachable++
			continue
		}
		if m.GetSuffrage() != heddlev1.Suffrage_SUFFRAGE_VOTER {
			continue
		}
		respondedRecently := m.GetLastContact() != nil && m.GetLastContact().AsDuration() < redundancy.ContactTimeout
		if m.GetId() == status.GetNode() || respondedRecently {
			h.Reachable++
		}
	}
	return h
}

// RedundancyWarning implements live.Node.
func (a statusAdapter) RedundancyWarning() string {
	if !a.Leads() {
		return ""
	}
	return a.engine.cluster.RedundancyWarning()
}

// Workers implements live.Node.
func (a statusAdapter) Workers(scope access.Scope) int { return len(a.sessionsIn(scope)) }

// sessionsIn returns the open sessions that poll a queue in a scope, each without its other queues. Workers have no
// tenant, so a scope with one has none.
func (a statusAdapter) sessionsIn(scope access.Scope) []raftsched.SessionInfo {
	all := a.engine.node.Sessions()
	if scope.IsZero() {
		return all
	}
	var serving []raftsched.SessionInfo
	for _, info := range all {
		info.Queues = slices.DeleteFunc(slices.Clone(info.Queues), func(queue string) bool { return !scope.HasQueue(queue) })
		if len(info.Queues) > 0 && scope.Tenant() == "" {
			serving = append(serving, info)
		}
	}
	return serving
}

// ProblemSearch implements live.Node.
func (a statusAdapter) ProblemSearch() model.ProblemSearch { return a.engine.problemSearch() }

// Running implements live.Node.
func (a statusAdapter) Running() map[string]int { return a.engine.scheduler().Running() }

// Succeeded implements live.Node.
func (a statusAdapter) Succeeded() (all, settled int64) { return a.engine.tally.Succeeded() }

// Rates implements live.Node.
func (a statusAdapter) Rates() []*heddlev1.Rate { return a.engine.tally.Rates(a.engine.clock.now()) }

// Leads implements live.Node.
func (a statusAdapter) Leads() bool {
	_, leading := a.engine.node.Leader()
	return leading
}

// Subscribe implements live.Node.
func (a statusAdapter) Subscribe(id uid.Workflow) api.Subscription {
	return a.engine.watchers.Subscribe(id)
}

// Now implements live.Node.
func (a statusAdapter) Now() time.Time { return time.UnixMicro(a.engine.clock.now()).UTC() }

// Sessions returns at most this many running jobs with a session.
const (
	maxJobsPerListedSession = 20
	maxJobsOfSingleSession  = 1000
)

// Sessions implements api.Sessions. It returns all sessions with their running jobs, or only one if onlyID is not
// 0.
func (a statusAdapter) Sessions(ctx context.Context, onlyID uint64) ([]*heddlev1.Session, error) {
	scope := access.From(ctx).Scope
	infos := a.sessionsIn(scope)
	maxJobs := maxJobsPerListedSession
	if onlyID != 0 {
		infos = slices.DeleteFunc(infos, func(i raftsched.SessionInfo) bool { return i.ID != onlyID })
		maxJobs = maxJobsOfSingleSession
		if len(infos) == 0 {
			return nil, fmt.Errorf("session %d: %w", onlyID, model.ErrNotFound)
		}
	}
	out := make([]*heddlev1.Session, len(infos))
	sessionOf := make(map[uid.Job]*heddlev1.Session)
	leases := make(map[uid.Job]fsm.Lease)
	var ids []uid.Job
	for i, info := range infos {
		s := sessionMessage(info)
		out[i] = s
		for _, lease := range a.engine.node.SessionLeases(info.ID, maxJobs) {
			sessionOf[lease.Job] = s
			leases[lease.Job] = lease
			ids = append(ids, lease.Job)
		}
	}
	jobs, err := a.engine.views.JobsByID(ctx, ids)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		if j := jobs[id]; j != nil && j.GetFinishedAt() == nil && scope.HasQueue(j.GetQueue()) {
			j.State = heddlev1.State_STATE_RUNNING
			j.Worker = sessionOf[id].GetWorker()
			j.StartedAt = timestamppb.New(time.UnixMicro(leases[id].GrantedAt))
			sessionOf[id].Jobs = append(sessionOf[id].Jobs, j)
		}
	}
	slices.SortFunc(out, func(a, b *heddlev1.Session) int {
		return cmp.Or(cmp.Compare(a.GetWorker(), b.GetWorker()), cmp.Compare(a.GetId(), b.GetId()))
	})
	return out, nil
}

// sessionMessage converts a session for the API, without its jobs.
func sessionMessage(info raftsched.SessionInfo) *heddlev1.Session {
	s := &heddlev1.Session{
		Id:       info.ID,
		Worker:   info.Worker,
		Process:  strings.TrimPrefix(info.Process, inProcessPrefix),
		Closing:  info.Closing,
		Draining: info.Draining,
		Running:  int32(info.Leases),
		Queues:   info.Queues,
		Kinds:    info.Kinds,
		Version:  info.Version,
		Slots:    int32(info.Capacity),
	}
	if info.OpenedAt != 0 {
		s.OpenedAt = timestamppb.New(time.UnixMicro(info.OpenedAt))
	}
	if info.HeartbeatAge >= 0 {
		s.HeartbeatAge = durationpb.New(info.HeartbeatAge)
	}
	return s
}
