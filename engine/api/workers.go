package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/internal/intake"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/bounds"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/header"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched"
)

// Bounds of the worker protocol.
const (
	maxSlots         = 100_000
	maxJobsPerPoll   = 10_000
	maxQueues        = bounds.Queues
	maxKinds         = bounds.Kinds
	maxQueueWeight   = 1_000_000
	maxItemsPerCall  = 10_000
	maxLeasesPerCall = 1_000_000
	maxLongPoll      = 60 * time.Second
)

// workerService is the WorkerService.
type workerService struct {
	limits     wire.Limits
	sessionTTL time.Duration
	scheduler  Scheduler
	completer  Completer
	reader     Reader
	steps      Steps
	flows      Flows
	commander  Commander
	logs       Logs
	followed   *followedWorkflows
	ownership  ownershipGuard
	// leadership tells workers that came by another node where this one is; nil:
	// there are no others.
	leadership Leadership
}

var _ heddlev1connect.WorkerServiceHandler = (*workerService)(nil)

// OpenSession begins a worker's stay.
func (s *workerService) OpenSession(ctx context.Context, req *connect.Request[heddlev1.OpenSessionRequest]) (*connect.Response[heddlev1.OpenSessionResponse], error) {
	m := req.Msg
	if err := wire.Text("worker", m.GetWorker()); err != nil {
		return nil, err
	}
	if err := wire.Key("version", m.GetVersion()); err != nil {
		return nil, err
	}
	if err := wire.Key("process", m.GetProcess()); err != nil {
		return nil, err
	}
	if err := wire.Between("slots", m.GetSlots(), 1, maxSlots); err != nil {
		return nil, err
	}
	session, epoch, err := s.scheduler.OpenSession(ctx, raftsched.Worker{
		Name: m.GetWorker(), Process: m.GetProcess(), Version: m.GetVersion(), Slots: int(m.GetSlots()),
	})
	if err != nil {
		return nil, err
	}
	res := &heddlev1.OpenSessionResponse{Session: session, Ttl: durationpb.New(s.sessionTTL), Epoch: epoch}
	if s.leadership != nil && req.Header().Get(header.Forwarded) != "" {
		place, _ := s.leadership.Leader()
		res.Leader = place.Self
	}
	return connect.NewResponse(res), nil
}

// Poll waits for jobs.
func (s *workerService) Poll(ctx context.Context, req *connect.Request[heddlev1.PollRequest]) (*connect.Response[heddlev1.PollResponse], error) {
	poll, err := convertPoll(req.Msg)
	if err != nil {
		return nil, err
	}
	if s.ownership.isForeignSession(ctx, poll.Session) {
		return nil, ErrUnknownSession
	}
	intake.ReleaseMemory(ctx)
	grants, epoch, err := s.scheduler.Poll(ctx, poll)
	if err != nil {
		return nil, err
	}
	s.ownership.recordGrants(ctx, grants)
	leases, err := leaseMessages(grants, s.scheduler.Now())
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.PollResponse{
		Epoch: epoch, Leases: leases, NowUs: s.scheduler.Now(), MaxBody: int32(min(s.limits.MaxBody, 1<<30)), KeepsNotes: s.mustAnnounceNotes(leases),
	}), nil
}

// convertPoll checks and converts a poll.
func convertPoll(m *heddlev1.PollRequest) (raftsched.PollRequest, error) {
	if err := checkSession(m.GetSession()); err != nil {
		return raftsched.PollRequest{}, err
	}
	if m.GetPoll() == 0 {
		return raftsched.PollRequest{}, wire.Invalid("poll", "is 0; polls are numbered from 1")
	}
	if err := wire.Between("max_jobs", m.GetMaxJobs(), 1, maxJobsPerPoll); err != nil {
		return raftsched.PollRequest{}, err
	}
	wait, err := durationOrDefault("wait", m.GetWait(), defaultWait, maxLongPoll)
	if err != nil {
		return raftsched.PollRequest{}, err
	}
	served, err := convertPollQueues(m.GetQueues())
	if err != nil {
		return raftsched.PollRequest{}, err
	}
	if n := len(m.GetKinds()); n == 0 || n > maxKinds {
		return raftsched.PollRequest{}, wire.Invalid("kinds", "%d kinds are not in 1..%d", n, maxKinds)
	}
	for i, kind := range m.GetKinds() {
		if err := wire.Text("", kind); err != nil {
			return raftsched.PollRequest{}, wire.Within(fmt.Sprintf("kinds[%d]", i), err)
		}
	}
	return raftsched.PollRequest{
		Session: m.GetSession(), Poll: m.GetPoll(), Max: int(m.GetMaxJobs()),
		Queues: served, Kinds: m.GetKinds(), Wait: wait,
	}, nil
}

// checkSession checks the number of a session.
func checkSession(n uint64) error {
	if n == 0 {
		return wire.Invalid("session", "is 0; open a session first")
	}
	return nil
}

// convertPollQueues checks and converts the queues of a poll: all with a weight, or
// none.
func convertPollQueues(in []*heddlev1.QueueWeight) ([]raftsched.Queue, error) {
	if len(in) == 0 || len(in) > maxQueues {
		return nil, wire.Invalid("queues", "%d queues are not in 1..%d", len(in), maxQueues)
	}
	out := make([]raftsched.Queue, len(in))
	seen := make(map[string]struct{}, len(in))
	for i, q := range in {
		err := checkPollQueue(q, in[0])
		if _, twice := seen[q.GetQueue()]; twice && err == nil {
			err = wire.Invalid("queue", "%q is named twice", q.GetQueue())
		}
		if err != nil {
			return nil, wire.Within(fmt.Sprintf("queues[%d]", i), err)
		}
		seen[q.GetQueue()] = struct{}{}
		out[i] = raftsched.Queue{Name: q.GetQueue(), Weight: int(q.GetWeight())}
	}
	return out, nil
}

// checkPollQueue checks one queue of a poll beside the first one.
func checkPollQueue(q, first *heddlev1.QueueWeight) error {
	if err := wire.Text("queue", q.GetQueue()); err != nil {
		return err
	}
	if err := wire.Between("weight", q.GetWeight(), 0, maxQueueWeight); err != nil {
		return err
	}
	if (first.GetWeight() == 0) != (q.GetWeight() == 0) {
		return wire.Invalid("weight", "%d: give all queues a weight, or none", q.GetWeight())
	}
	return nil
}

// Report makes ends of attempts durable. A report at fault does not keep the
// others from it.
func (s *workerService) Report(ctx context.Context, req *connect.Request[heddlev1.ReportRequest]) (*connect.Response[heddlev1.ReportResponse], error) {
	m := req.Msg
	if err := checkSession(m.GetSession()); err != nil {
		return nil, err
	}
	reports := m.GetReports()
	if len(reports) > maxItemsPerCall {
		return nil, wire.Invalid("reports", "%d reports are over the limit of %d", len(reports), maxItemsPerCall)
	}
	sound := make([]model.Report, 0, len(reports))
	var faults map[int]error // of those that cannot be taken, by their place
	existing := &parentResolver{reader: s.reader}
	find := func(id uid.Workflow, path string) (dag.ID, error) { return existing.resolve(ctx, id, path) }
	for i, r := range reports {
		report, err := s.limits.ReportWithPaths(r, find)
		if existing.readErr != nil { // the report is not at fault
			return nil, existing.readErr
		}
		if err == nil {
			sound = append(sound, report)
			continue
		}
		if faults == nil {
			faults = make(map[int]error)
		}
		faults[i] = wire.Within(fmt.Sprintf("reports[%d]", i), err)
	}
	var ends []model.Reported
	if s.ownership.isForeignSession(ctx, m.GetSession()) {
		ends = slices.Repeat([]model.Reported{{Verdict: model.Stale}}, len(sound))
	} else if len(sound) > 0 {
		ends = s.completer.Report(ctx, m.GetSession(), sound)
	}
	answer := &heddlev1.ReportResponse{Statuses: make([]heddlev1.ReportStatus, len(reports))}
	answer.Epoch, _ = s.scheduler.Leader()
	next := 0
	for i := range reports {
		end := model.Reported{Verdict: model.Invalid}
		if fault := faults[i]; fault != nil {
			end.Reason = fault.Error()
		} else {
			end = ends[next]
			next++
		}
		answer.Statuses[i] = reportStatuses[end.Verdict]
		if end.Reason != "" {
			answer.Reasons = append(answer.Reasons, &heddlev1.ReportReason{Report: int32(i), Text: end.Reason})
		}
	}
	return connect.NewResponse(answer), nil
}

// reportStatuses are what has become of reports, as the API says it.
var reportStatuses = [...]heddlev1.ReportStatus{
	model.Written: heddlev1.ReportStatus_REPORT_STATUS_DONE,
	model.Stale:   heddlev1.ReportStatus_REPORT_STATUS_STALE,
	model.Resend:  heddlev1.ReportStatus_REPORT_STATUS_RETRY,
	model.Invalid: heddlev1.ReportStatus_REPORT_STATUS_INVALID,
}

// Heartbeat takes a snapshot of what a worker holds and waits for commands.
func (s *workerService) Heartbeat(ctx context.Context, req *connect.Request[heddlev1.HeartbeatRequest]) (*connect.Response[heddlev1.HeartbeatResponse], error) {
	m := req.Msg
	if err := checkSession(m.GetSession()); err != nil {
		return nil, err
	}
	wait, err := wire.Duration("wait", m.GetWait(), maxLongPoll)
	if err != nil {
		return nil, err
	}
	held, err := convertHeldLeases(m.GetHeld())
	if err != nil {
		return nil, err
	}
	if s.ownership.isForeignSession(ctx, m.GetSession()) {
		return s.reopenResponse(), nil
	}
	intake.ReleaseMemory(ctx)
	c, err := s.scheduler.Heartbeat(ctx, raftsched.Heartbeat{
		Session: m.GetSession(), PollsClosed: m.GetPollsClosed(), Held: held,
		CommandsSeen: m.GetCommandsSeen(), Wait: wait,
	})
	if errors.Is(err, ErrUnknownSession) {
		return s.reopenResponse(), nil
	}
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.HeartbeatResponse{
		Epoch: c.Epoch, Cancel: heldLeaseMessages(c.Cancel), Lost: heldLeaseMessages(c.Lost),
		Drain: c.Drain, Commands: c.Number, Ttl: durationpb.New(s.sessionTTL),
	}), nil
}

// reopenResponse tells a worker that it needs a new session.
func (s *workerService) reopenResponse() *connect.Response[heddlev1.HeartbeatResponse] {
	epoch, _ := s.scheduler.Leader()
	return connect.NewResponse(&heddlev1.HeartbeatResponse{Reopen: true, Epoch: epoch, Ttl: durationpb.New(s.sessionTTL)})
}

// CloseSession ends a worker's stay.
func (s *workerService) CloseSession(ctx context.Context, req *connect.Request[heddlev1.CloseSessionRequest]) (*connect.Response[heddlev1.CloseSessionResponse], error) {
	if err := checkSession(req.Msg.GetSession()); err != nil {
		return nil, err
	}
	if s.ownership.isForeignSession(ctx, req.Msg.GetSession()) {
		return connect.NewResponse(&heddlev1.CloseSessionResponse{}), nil
	}
	err := s.scheduler.CloseSession(ctx, req.Msg.GetSession(), req.Msg.GetPollsClosed())
	if err != nil && !errors.Is(err, ErrUnknownSession) {
		return nil, err
	}
	return connect.NewResponse(&heddlev1.CloseSessionResponse{}), nil
}
