package engine

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// An engine of an earlier release could lead, and would run a flow as a job. So every way in refuses flows.
func TestFlowsWithAnOldMember(t *testing.T) {
	rounds.Long(t)
	t.Parallel()
	r := newRing(t, nil, "a", "b", "c")
	old := r.configs["b"]
	old.features, old.Version = fsm.Features(), "0.9"
	old.features[fsm.Abilities] = fsm.AbilitiesFlows - 1
	r.configs["b"] = old
	r.start("a", "b", "c")
	r.voters("a", "b", "c")
	r.known("a", "b", "c")
	r.uses("a", fsm.FeatureSchedules, 1)
	h := &http.Client{Transport: &http.Transport{}}
	defer h.CloseIdleConnections()
	url := "http://" + r.engines["a"].Addr()
	workflows, schedules := heddlev1connect.NewWorkflowServiceClient(h, url), heddlev1connect.NewScheduleServiceClient(h, url)
	flow := &heddlev1.JobSpec{Kind: "k"}
	alone := &heddlev1.Submission{Work: &heddlev1.Submission_Flow{Flow: flow}}
	graph := enginetest.Graph(&heddlev1.NodeSpec{Node: &heddlev1.NodeSpec_Flow{Flow: flow}})
	errs := map[string]error{}
	for name, sub := range map[string]*heddlev1.Submission{"alone": alone, "in a graph": graph} {
		res, err := workflows.Submit(t.Context(), connect.NewRequest(&heddlev1.SubmitRequest{Submissions: []*heddlev1.Submission{sub}}))
		errs["submit "+name] = err
		if err == nil {
			errs["submit "+name] = errors.New(res.Msg.String())
		}
		_, errs["schedule "+name] = schedules.Put(t.Context(), connect.NewRequest(&heddlev1.ScheduleServicePutRequest{Schedule: &heddlev1.Schedule{Name: "s", Cron: "@daily", Work: sub}}))
	}
	alone.Unique = "key"
	_, errs["post"] = workflows.Post(t.Context(), connect.NewRequest(&heddlev1.PostRequest{Start: alone, Signal: "s"}))
	for way, err := range errs {
		if err == nil || !strings.Contains(err.Error(), "engine b (version 0.9) does not support flows") {
			t.Errorf("%s: %v", way, err)
		}
	}
}
