package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/schedule/cron"
)

// schedules is a ScheduleService that keeps schedules and starts nothing.
type schedules struct {
	heddlev1connect.UnimplementedScheduleServiceHandler
	token string // that callers need; empty: none
	now   time.Time

	mu    sync.Mutex
	kept  map[string]*heddlev1.ScheduleView
	fires map[string][]*heddlev1.Fire
	asked []proto.Message // of calls that change something
	// meanwhile is a change that somebody else makes just before the next Put.
	meanwhile func()
}

// newSchedules has one schedule that has run and one that has not yet.
func newSchedules() *schedules {
	s := &schedules{now: now, kept: map[string]*heddlev1.ScheduleView{}, fires: map[string][]*heddlev1.Fire{}}
	s.put(&heddlev1.Schedule{
		Name: "close-books", Cron: "30 2 * * 1-5", Zone: "Europe/Berlin",
		Work: &heddlev1.Submission{Name: "books", Work: &heddlev1.Submission_Graph{Graph: &heddlev1.Graph{Nodes: []*heddlev1.NodeSpec{{Name: "sum"}, {Name: "file"}}}}},
	}, "billing")
	s.put(&heddlev1.Schedule{
		Name: "ping", Cron: "*/5 * * * *",
		Work: &heddlev1.Submission{Work: &heddlev1.Submission_Job{Job: &heddlev1.JobSpec{Kind: "http", Args: []byte(`{"url":"x"}`), ArgsJson: `{"url":"x"}`}}},
	}, "")
	at := func(day int) *timestamppb.Timestamp {
		return timestamppb.New(time.Date(2026, 12, day, 1, 30, 0, 0, time.UTC))
	}
	late := func(day int, by time.Duration) *timestamppb.Timestamp {
		return timestamppb.New(at(day).AsTime().Add(by))
	}
	s.fires["close-books"] = []*heddlev1.Fire{
		{At: at(18), Fate: heddlev1.Fate_FATE_SKIPPED, DecidedAt: at(18), Times: 1, Reason: "the run of Thu 17 Dec was still going"},
		{At: at(17), Fate: heddlev1.Fate_FATE_STARTED, DecidedAt: late(17, 1200*time.Millisecond), Times: 1, WorkflowId: "01a2819e-d8ec-7000-8000-000000000001", State: heddlev1.State_STATE_FAILED},
		{At: at(16), Fate: heddlev1.Fate_FATE_MISSED, DecidedAt: late(16, time.Hour), Times: 10079, Since: at(9), Reason: "no engine was running"},
		{At: at(8), Fate: heddlev1.Fate_FATE_STARTED, DecidedAt: late(8, 5*24*time.Hour), Times: 1, WorkflowId: "01a2819e-d8ec-7000-8000-000000000002", Backfilled: true},
	}
	s.kept["close-books"].Fires = s.fires["close-books"]
	return s
}

func (s *schedules) put(schedule *heddlev1.Schedule, owner string) *heddlev1.ScheduleView {
	spec, err := cron.Parse(schedule.GetCron())
	if err != nil {
		panic(err)
	}
	zone, err := cron.Zone(schedule.GetZone())
	if err != nil {
		panic(err)
	}
	v := &heddlev1.ScheduleView{Schedule: schedule, Owner: owner, Words: spec.Words(), CreatedAt: timestamppb.New(s.now), ChangedAt: timestamppb.New(s.now)}
	for at := s.now; len(v.Next) < 3; {
		at = spec.Next(zone, s.now, at)
		v.Next = append(v.Next, &heddlev1.NextTime{At: timestamppb.New(at), Moved: spec.Moved(zone, at)})
	}
	v.Version = schedule.String()
	s.kept[schedule.GetName()] = v
	return v
}

// start serves it, and returns the URL.
func (s *schedules) start(t testing.TB) string {
	t.Helper()
	mux := http.NewServeMux()
	mux.Handle(heddlev1connect.NewScheduleServiceHandler(s, connect.WithInterceptors(connect.UnaryInterceptorFunc(s.guard))))
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.URL
}

// guard asks for the token, and notes the calls that change something.
func (s *schedules) guard(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		if s.token != "" && req.Header().Get("Authorization") != "Bearer "+s.token {
			return nil, connect.NewError(connect.CodeUnauthenticated, errors.New("this engine needs a token"))
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if req.Spec().IdempotencyLevel != connect.IdempotencyNoSideEffects {
			s.asked = append(s.asked, req.Any().(proto.Message))
		}
		return next(ctx, req)
	}
}

func (s *schedules) find(name string) (*heddlev1.ScheduleView, error) {
	if v := s.kept[name]; v != nil {
		return v, nil
	}
	return nil, connect.NewError(connect.CodeNotFound, fmt.Errorf("there is no schedule %q", name))
}

func (s *schedules) Put(_ context.Context, req *connect.Request[heddlev1.ScheduleServicePutRequest]) (*connect.Response[heddlev1.ScheduleServicePutResponse], error) {
	if do := s.meanwhile; do != nil {
		s.meanwhile = nil
		do()
	}
	version := "new"
	if v := s.kept[req.Msg.GetSchedule().GetName()]; v != nil {
		version = v.GetVersion()
	}
	if v := req.Msg.GetVersion(); v != "" && v != version {
		return nil, connect.NewError(connect.CodeAborted, errors.New("changed meanwhile"))
	}
	return connect.NewResponse(&heddlev1.ScheduleServicePutResponse{Changed: true, Schedule: s.put(req.Msg.GetSchedule(), "")}), nil
}

func (s *schedules) Apply(_ context.Context, req *connect.Request[heddlev1.ScheduleServiceApplyRequest]) (*connect.Response[heddlev1.ScheduleServiceApplyResponse], error) {
	res := &heddlev1.ScheduleServiceApplyResponse{}
	for name, v := range s.kept {
		if v.GetOwner() == req.Msg.GetOwner() && !slices.ContainsFunc(req.Msg.GetSchedules(), func(n *heddlev1.Schedule) bool { return n.GetName() == name }) {
			res.Deleted = append(res.Deleted, name)
		}
	}
	for _, n := range req.Msg.GetSchedules() {
		if s.kept[n.GetName()] == nil {
			res.Created = append(res.Created, n.GetName())
		}
	}
	return connect.NewResponse(res), nil
}

func (s *schedules) Get(_ context.Context, req *connect.Request[heddlev1.ScheduleServiceGetRequest]) (*connect.Response[heddlev1.ScheduleServiceGetResponse], error) {
	v, err := s.find(req.Msg.GetName())
	return connect.NewResponse(&heddlev1.ScheduleServiceGetResponse{Schedule: v}), err
}

func (s *schedules) List(_ context.Context, req *connect.Request[heddlev1.ScheduleServiceListRequest]) (*connect.Response[heddlev1.ScheduleServiceListResponse], error) {
	res := &heddlev1.ScheduleServiceListResponse{}
	var names []string
	for name, v := range s.kept {
		if strings.Contains(name, req.Msg.GetSearch()) && (req.Msg.GetOwner() == "" || v.GetOwner() == req.Msg.GetOwner()) && name > req.Msg.GetPageToken() {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	if size := int(req.Msg.GetPageSize()); len(names) > size {
		names = names[:size]
		res.NextPageToken = names[size-1]
	}
	for _, name := range names {
		res.Schedules = append(res.Schedules, s.kept[name])
	}
	return connect.NewResponse(res), nil
}

func (s *schedules) Runs(_ context.Context, req *connect.Request[heddlev1.ScheduleServiceRunsRequest]) (*connect.Response[heddlev1.ScheduleServiceRunsResponse], error) {
	if _, err := s.find(req.Msg.GetName()); err != nil {
		return nil, err
	}
	res := &heddlev1.ScheduleServiceRunsResponse{}
	for _, f := range s.fires[req.Msg.GetName()] {
		if len(req.Msg.GetFates()) > 0 && !slices.Contains(req.Msg.GetFates(), f.GetFate()) {
			continue
		}
		if len(res.Fires) == int(req.Msg.GetPageSize()) {
			res.NextPageToken = "more"
			break
		}
		res.Fires = append(res.Fires, f)
	}
	return connect.NewResponse(res), nil
}

func (s *schedules) Trigger(_ context.Context, req *connect.Request[heddlev1.ScheduleServiceTriggerRequest]) (*connect.Response[heddlev1.ScheduleServiceTriggerResponse], error) {
	_, err := s.find(req.Msg.GetName())
	return connect.NewResponse(&heddlev1.ScheduleServiceTriggerResponse{WorkflowId: req.Msg.GetWorkflowId()}), err
}

func (s *schedules) Pause(_ context.Context, req *connect.Request[heddlev1.ScheduleServicePauseRequest]) (*connect.Response[heddlev1.ScheduleServicePauseResponse], error) {
	v, err := s.find(req.Msg.GetName())
	if err != nil {
		return nil, err
	}
	v.PausedAt, v.PausedBy, v.PauseNote = timestamppb.New(s.now), "ada", req.Msg.GetNote()
	return connect.NewResponse(&heddlev1.ScheduleServicePauseResponse{}), nil
}

func (s *schedules) Resume(_ context.Context, req *connect.Request[heddlev1.ScheduleServiceResumeRequest]) (*connect.Response[heddlev1.ScheduleServiceResumeResponse], error) {
	v, err := s.find(req.Msg.GetName())
	if err != nil {
		return nil, err
	}
	v.PausedAt, v.PausedBy, v.PauseNote = nil, "", ""
	return connect.NewResponse(&heddlev1.ScheduleServiceResumeResponse{}), nil
}

func (s *schedules) Delete(_ context.Context, req *connect.Request[heddlev1.ScheduleServiceDeleteRequest]) (*connect.Response[heddlev1.ScheduleServiceDeleteResponse], error) {
	_, err := s.find(req.Msg.GetName())
	delete(s.kept, req.Msg.GetName())
	return connect.NewResponse(&heddlev1.ScheduleServiceDeleteResponse{}), err
}

func (s *schedules) Backfill(_ context.Context, req *connect.Request[heddlev1.ScheduleServiceBackfillRequest]) (*connect.Response[heddlev1.ScheduleServiceBackfillResponse], error) {
	_, err := s.find(req.Msg.GetName())
	return connect.NewResponse(&heddlev1.ScheduleServiceBackfillResponse{Times: 1204}), err
}

func (s *schedules) StopBackfill(_ context.Context, req *connect.Request[heddlev1.ScheduleServiceStopBackfillRequest]) (*connect.Response[heddlev1.ScheduleServiceStopBackfillResponse], error) {
	_, err := s.find(req.Msg.GetName())
	return connect.NewResponse(&heddlev1.ScheduleServiceStopBackfillResponse{Times: 1200}), err
}
