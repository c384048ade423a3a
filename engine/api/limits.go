package api

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/engine/api/wire"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// Limits are the rules about what jobs use together. The caller in a context is the
// author of a change, which the leader makes.
type Limits interface {
	List(ctx context.Context) ([]dispatch.Limit, error)
	// Put returns the rule that counts: without overwrite, it may be one that somebody else set.
	Put(ctx context.Context, l dispatch.Limit, overwrite bool) (counts dispatch.Limit, err error)
	Delete(ctx context.Context, match string) error
	// Closed are the resources that are closed.
	Closed(ctx context.Context) ([]dispatch.Closed, error)
	// Close a resource for a while, or open it.
	Close(ctx context.Context, resource string, d time.Duration) error
	Open(ctx context.Context, resource string) error
	// Use is what jobs do under each rule; none if this node does not lead.
	Use() []dispatch.LimitUse
	// Resources in use, as the leader knows them: the full ones first, at most so many.
	Resources(ctx context.Context, prefix string, most int) ([]dispatch.Resource, error)
}

// limitService is the LimitService.
type limitService struct {
	limits   Limits
	backlogs Backlogs
}

var _ heddlev1connect.LimitServiceHandler = (*limitService)(nil)

// List shows all rules.
func (s *limitService) List(ctx context.Context, _ *connect.Request[heddlev1.LimitServiceListRequest]) (*connect.Response[heddlev1.LimitServiceListResponse], error) {
	all, err := s.limits.List(ctx)
	if err != nil {
		return nil, err
	}
	answer := &heddlev1.LimitServiceListResponse{}
	for _, l := range all {
		answer.Limits = append(answer.Limits, limitMessage(l))
	}
	closed, err := s.limits.Closed(ctx)
	if err != nil {
		return nil, err
	}
	why := readClosingCauses(ctx, s.backlogs, len(closed) > 0)
	for _, c := range closed {
		answer.Closed = append(answer.Closed, &heddlev1.Closed{Resource: c.Resource, Until: timestamppb.New(time.UnixMicro(c.Until)), Cause: why[c.Resource]})
	}
	for _, u := range s.limits.Use() {
		answer.Use = append(answer.Use, &heddlev1.LimitUse{Match: u.Match, Running: int64(u.Running), Waiting: int64(u.Waiting), Full: int64(u.Full)})
	}
	return respond(answer, s.addWaitingJobs(ctx, answer.Use))
}

// addWaitingJobs counts the jobs that wait under each rule.
func (s *limitService) addWaitingJobs(ctx context.Context, rules []*heddlev1.LimitUse) error {
	if len(rules) == 0 {
		return nil
	}
	due, err := s.backlogs.Due(ctx)
	if err != nil {
		return err
	}
	resources, err := s.backlogs.Describe(ctx, slices.Collect(maps.Keys(due.Jobs)))
	if err != nil && !errors.Is(err, ErrNotLeader) {
		return err
	}
	byMatch := map[string]*heddlev1.LimitUse{}
	for _, u := range rules {
		byMatch[u.GetMatch()], u.MoreWaiting = u, due.Partial
	}
	for _, r := range resources {
		if u := byMatch[r.Limit.Match]; u != nil {
			u.WaitingJobs, u.MoreWaiting = u.WaitingJobs+due.Waiting(r), u.MoreWaiting || due.More[r.Name]
		}
	}
	return nil
}

// Put creates a rule or replaces it.
func (s *limitService) Put(ctx context.Context, req *connect.Request[heddlev1.LimitServicePutRequest]) (*connect.Response[heddlev1.LimitServicePutResponse], error) {
	l := req.Msg.GetLimit()
	if l == nil {
		return nil, wire.Invalid("limit", "is missing")
	}
	if err := wire.CheckKnownFields(l); err != nil { // a rule that is followed in part
		return nil, wire.Within("limit", err)
	}
	per, err := wire.Duration("limit.per", l.GetPer(), resource.MaxPer)
	if err != nil {
		return nil, err
	}
	rule := resource.Limit{
		Match: l.GetMatch(), Running: int64(l.GetRunning()), Rate: int64(l.GetRate()), Per: per, Smooth: l.GetSmooth(), Weight: l.GetWeight(),
	}
	if err := limitFieldError("limit.", rule.Check()); err != nil {
		return nil, err
	}
	put := dispatch.Limit{Match: l.GetMatch(), Running: l.GetRunning(), Rate: l.GetRate(), Per: per.Microseconds(), Smooth: l.GetSmooth(), Weight: l.GetWeight()}
	counts, err := s.limits.Put(ctx, put, req.Msg.GetOverwrite())
	return respond(&heddlev1.LimitServicePutResponse{Kept: counts != put, Limit: limitMessage(counts)}, err)
}

// Delete removes a rule.
func (s *limitService) Delete(ctx context.Context, req *connect.Request[heddlev1.LimitServiceDeleteRequest]) (*connect.Response[heddlev1.LimitServiceDeleteResponse], error) {
	if err := limitFieldError("", resource.CheckMatch(req.Msg.GetMatch())); err != nil {
		return nil, err
	}
	return respond(&heddlev1.LimitServiceDeleteResponse{}, s.limits.Delete(ctx, req.Msg.GetMatch()))
}

// Close lets no job start that uses a resource.
func (s *limitService) Close(ctx context.Context, req *connect.Request[heddlev1.LimitServiceCloseRequest]) (*connect.Response[heddlev1.LimitServiceCloseResponse], error) {
	if err := limitFieldError("", resource.CheckName(req.Msg.GetResource())); err != nil {
		return nil, err
	}
	d, err := wire.Duration("for", req.Msg.GetFor(), resource.MaxPer)
	if err == nil && d <= 0 {
		err = wire.Invalid("for", "is not set; say for how long, such as 600s")
	}
	if err != nil {
		return nil, err
	}
	return respond(&heddlev1.LimitServiceCloseResponse{}, s.limits.Close(ctx, req.Msg.GetResource(), d))
}

// Open lets them start again.
func (s *limitService) Open(ctx context.Context, req *connect.Request[heddlev1.LimitServiceOpenRequest]) (*connect.Response[heddlev1.LimitServiceOpenResponse], error) {
	if err := limitFieldError("", resource.CheckName(req.Msg.GetResource())); err != nil {
		return nil, err
	}
	return respond(&heddlev1.LimitServiceOpenResponse{}, s.limits.Open(ctx, req.Msg.GetResource()))
}

// Resources shows what is in use.
func (s *limitService) Resources(ctx context.Context, req *connect.Request[heddlev1.LimitServiceResourcesRequest]) (*connect.Response[heddlev1.LimitServiceResourcesResponse], error) {
	most := req.Msg.GetLimit()
	if most == 0 {
		most = defaultPageSize
	}
	if err := wire.Between("limit", most, 1, maxPageSize); err != nil {
		return nil, err
	}
	found, err := s.limits.Resources(ctx, req.Msg.GetPrefix(), int(most))
	if err != nil {
		return nil, err
	}
	due, err := s.backlogs.Due(ctx)
	if err != nil {
		return nil, err
	}
	answer, now := &heddlev1.LimitServiceResourcesResponse{}, time.Now()
	for _, r := range found {
		m := &heddlev1.Resource{
			Name: r.Name, Limit: limitMessage(r.Limit), Running: int64(r.Running), Started: int64(r.Started), Waiting: int64(r.Waiting), Full: r.Full,
			WaitingJobs: due.Waiting(r), MoreWaiting: due.Partial || due.More[r.Name],
		}
		if r.OpensIn > 0 {
			m.OpensAt = timestamppb.New(now.Add(time.Duration(r.OpensIn) * time.Microsecond))
		}
		if r.Closed {
			m.ClosedUntil = m.OpensAt
		}
		answer.Resources = append(answer.Resources, m)
	}
	return connect.NewResponse(answer), nil
}

func limitMessage(l dispatch.Limit) *heddlev1.Limit {
	m := &heddlev1.Limit{Match: l.Match, Running: l.Running, Rate: l.Rate, Smooth: l.Smooth, Weight: l.Weight}
	if l.Per != 0 {
		m.Per = durationpb.New(time.Duration(l.Per) * time.Microsecond)
	}
	return m
}

// limitFieldError words what is wrong with a rule.
func limitFieldError(within string, err error) error {
	var fault *resource.Fault
	if errors.As(err, &fault) {
		return wire.Invalid(within+fault.Field, "%s", fault.Problem)
	}
	return err
}
