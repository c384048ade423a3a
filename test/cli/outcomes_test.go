package cli

import (
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/thresholds"
	"github.com/heddle-io/heddle/internal/uid"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestCancellingAFinishedStageIsTooLate(t *testing.T) {
	t.Parallel()
	s := newFiguresScene(t)
	works(t, s.worker)
	wf := heddle.NewWorkflow("stages")
	first := wf.Batch("first")
	first.HoldOnFailure()
	first.Add(s.namedPart("good", 0))
	wf.Add(s.namedPart("next", 0)).After(first)
	res := responseTo(t, s.api.Cancel, &heddlev1.CancelRequest{WorkflowId: s.runToEnd(wf), Node: 1})
	if res.GetTooLate() != "it had already succeeded" {
		t.Errorf("the response is %v", res)
	}
}

func TestARequestIDCountsOncePerRun(t *testing.T) {
	t.Parallel()
	s := newFiguresScene(t)
	works(t, s.worker)
	first, second, requestID := s.runToEnd(s.part.Job(partArgs{8})), s.runToEnd(s.part.Job(partArgs{9})), uid.New().String()
	for i, run := range []string{first, second, first} {
		res := responseTo(t, s.api.Retry, &heddlev1.RetryRequest{WorkflowId: run, RequestId: requestID})
		if res.GetDuplicate() != (i == 2) {
			t.Errorf("request %d: %v", i, res)
		}
	}
}

func TestABulkGiveUpEndsTheHoldsOfAllItsPages(t *testing.T) {
	t.Parallel()
	url, api := startEngine(t, func(c *engine.Config) {
		thresholds.Override(c.Postgres, func(set *thresholds.Set) { set.OperationPage = 2 })
	})
	s := figuresScene{newRepairSceneAt(t, url), api}
	works(t, s.worker)
	var runs []string
	for range 2 {
		wf := heddle.NewWorkflow("stages")
		first := wf.Batch("first")
		first.HoldOnFailure()
		first.AddAll(slices.Values(s.parts(3)))
		wf.Add(s.namedPart("next", 0)).After(first)
		run, err := s.client.Submit(t.Context(), wf)
		if err != nil {
			t.Fatal(err)
		}
		await.Until(t, "the run is on hold", func() bool { return s.workflow(run.ID()).GetOnHold() })
		runs = append(runs, run.ID())
	}
	failed := &heddlev1.Selection{Filter: &heddlev1.JobFilter{States: []heddlev1.State{heddlev1.State_STATE_FAILED}}}
	count := responseTo(t, api.Operations.Count, &heddlev1.OperationServiceCountRequest{Action: heddlev1.Action_ACTION_GIVE_UP, Selection: failed})
	if !strings.Contains(strings.Join(count.GetNotes(), " "), "Up to 2 jobs that waited for a repair would be skipped") {
		t.Errorf("the preview is %v", count)
	}
	responseTo(t, api.Operations.Start, &heddlev1.OperationServiceStartRequest{Id: uid.New().String(), Action: heddlev1.Action_ACTION_GIVE_UP, Selection: failed})
	for _, id := range runs {
		await.Until(t, "the run has failed", func() bool { return s.workflow(id).GetState() == heddlev1.State_STATE_FAILED })
	}
}

func TestHiddenPayloadsKeepAnApprovalsNoteOutOfTheAuditLog(t *testing.T) {
	t.Parallel()
	url, api := startEngine(t, func(c *engine.Config) { c.HidePayloads = true })
	s := figuresScene{newRepairSceneAt(t, url), api}
	wf := heddle.NewWorkflow("launch")
	wf.Add(heddle.Approval{Title: "Send it?"}.Wait(0))
	run, err := s.client.Submit(t.Context(), wf)
	if err != nil {
		t.Fatal(err)
	}
	s.must("approve --note secret " + run.ID() + "/1")
	if log := s.line("audit").out; !strings.Contains(log, "Send it?") || strings.Contains(log, "secret") {
		t.Errorf("the audit log is:\n%s", log)
	}
}
