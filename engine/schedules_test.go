package engine

import (
	"net/http"
	"strings"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// An engine of an earlier release could lead, and would not understand a newer expression.
func TestCronWithAnOldMember(t *testing.T) {
	rounds.Long(t)
	t.Parallel()
	r := newRing(t, nil, "a", "b", "c")
	old := r.configs["b"]
	old.features, old.Version = fsm.Features(), "0.9"
	delete(old.features, fsm.Abilities)
	r.configs["b"] = old
	r.start("a", "b", "c")
	r.voters("a", "b", "c")
	r.known("a", "b", "c")
	r.uses("a", fsm.FeatureSchedules, 1)
	h := &http.Client{Transport: &http.Transport{}}
	defer h.CloseIdleConnections()
	c := heddlev1connect.NewScheduleServiceClient(h, "http://"+r.engines["a"].Addr())
	for expr, refused := range map[string]bool{"0 9 L * *": true, "0 9 1 * *": false} {
		s := &heddlev1.Schedule{Name: "s", Cron: expr, Work: &heddlev1.Submission{Work: &heddlev1.Submission_Job{Job: &heddlev1.JobSpec{Kind: "k"}}}}
		_, put := c.Put(t.Context(), connect.NewRequest(&heddlev1.ScheduleServicePutRequest{Schedule: s}))
		_, apply := c.Apply(t.Context(), connect.NewRequest(&heddlev1.ScheduleServiceApplyRequest{Owner: "o", Schedules: []*heddlev1.Schedule{s}}))
		for _, err := range []error{put, apply} {
			if (err != nil) != refused || refused && !strings.Contains(err.Error(), "engine b (version 0.9) does not support the cron expression") {
				t.Errorf("%s: %v", expr, err)
			}
		}
	}
}
