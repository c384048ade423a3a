package views

import (
	"slices"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// tried ends an attempt of a job, which then waits for so long.
func tried(t testing.TB, s *opened, reign model.Reign, row dispatch.Row, how model.Ending, text string, delay time.Duration) dispatch.Row {
	t.Helper()
	f := again(row, how)
	f.ErrorCodes = errtext.CodesOf(&heddlev1.AttemptReport{Error: text}) // as for the report of an older worker
	f.Error, f.Delay = text, delay
	return mustFlush(t, s, reign, f).Ready[0]
}

// A job whose last attempt failed is found by that error in lists, groups and operations, whether
// its next attempt is due or not.
func TestErrorsOfJobsThatWaitForARetry(t *testing.T) {
	s, ctx := openStore(t), t.Context()
	reign := newReign(t, s)
	job := func() dispatch.Row { return submitOne(t, s, lone("pay")).Ready[0] }
	fail := func(row dispatch.Row, text string) dispatch.Row {
		return tried(t, s, reign, row, model.EndFailed, text, time.Hour)
	}
	waiting := fail(fail(job(), "key 1 expired"), "key 1 expired")
	due := tried(t, s, reign, job(), model.EndTimeout, "key 2 expired", 0)
	other := fail(fail(job(), "key 3 expired"), "no route")
	tried(t, s, reign, fail(job(), "key 4 expired"), model.EndSnoozed, "key 4 expired", time.Hour)
	fresh := job()

	both := []string{due.Job.String(), waiting.Job.String()}
	for _, c := range []struct {
		filter *heddlev1.JobFilter
		want   []string
	}{
		{&heddlev1.JobFilter{Error: new("EXPIRED key")}, both},
		{&heddlev1.JobFilter{ErrorGroup: new("key … expired")}, both},
		{&heddlev1.JobFilter{Error: new("expired"), States: []heddlev1.State{heddlev1.State_STATE_RETRYABLE}}, both[1:]},
		{&heddlev1.JobFilter{Error: new("expired"), States: []heddlev1.State{heddlev1.State_STATE_AVAILABLE}}, both[:1]},
		{&heddlev1.JobFilter{Error: new("expired"), States: []heddlev1.State{heddlev1.State_STATE_FAILED}}, nil},
		{&heddlev1.JobFilter{Error: new("expired"), WorkflowId: new(waiting.Job.Workflow.String())}, both[1:]},
	} {
		found := pages(t, s, &heddlev1.JobServiceListRequest{PageSize: 1, Filter: c.filter})
		if got := jobIDs(found); !slices.Equal(got, c.want) {
			t.Errorf("%v finds %v, want %v", c.filter, got, c.want)
		}
	}

	groups, err := s.JobGroups(ctx, &heddlev1.JobServiceGroupsRequest{By: "error"})
	if g := groups.GetGroups(); err != nil || len(g) != 2 || g[0].GetKey() != "key … expired" || g[0].GetJobs() != 2 || g[1].GetKey() != "no route" {
		t.Errorf("groups %v, %v", groups, err)
	}
	exec(t, s, `UPDATE attempts SET finished_at = finished_at - interval '25 minutes' WHERE workflow_id = $1 AND attempt = 1`, waiting.Job.Workflow)
	failures, err := s.Failures(ctx, &heddlev1.StatsServiceFailuresRequest{})
	if g := failures.GetGroups(); err != nil || len(g) != 2 || g[0].GetJobs().GetN() != 2 || g[0].GetRetrying() != 2 ||
		g[0].GetLast().AsTime().Sub(g[0].GetFirst().AsTime()) < 25*time.Minute {
		t.Errorf("failures %v, %v", failures, err)
	}

	// An operation takes what had the error at its start and still has it.
	_, err = s.StartOperation(ctx, &heddlev1.OperationServiceStartRequest{
		Id: fresh.Job.Workflow.String(), Action: heddlev1.Action_ACTION_CANCEL, Selection: &heddlev1.Selection{Filter: &heddlev1.JobFilter{Error: new("expired")}},
	}, "ada")
	if err != nil {
		t.Fatal(err)
	}
	fail(fresh, "key 5 expired")
	fail(other, "key 3 expired")
	ops, err := s.RunningOperations(ctx, 1)
	if err != nil {
		t.Fatal(err)
	}
	page, err := s.OperationPage(ctx, ops[0])
	if err != nil || len(page.Jobs) != 2 || page.Jobs[0].ID != due.Job || page.Jobs[1].ID != waiting.Job {
		t.Fatalf("the operation finds %v, %v; want %v", page, err, both)
	}
	fail(due, "no route")
	if still, err := s.StillMatching(ctx, ops[0], page.Jobs); err != nil || len(still) != 1 || still[0].ID != waiting.Job {
		t.Errorf("the operation takes %v, %v; want %v", still, err, waiting.Job)
	}
}

// The test database has the locale C, in which Postgres folds only the letters of ASCII.
func TestSearchesFindCapitalsOutsideASCII(t *testing.T) {
	s := openStore(t)
	reign := newReign(t, s)
	for _, text := range []string{"Überweisung abgelehnt", "Ошибка соединения", "Unterweisung abgelehnt"} {
		failure := finish(submitOne(t, s, lone("pay")).Ready[0], model.EndFailed)
		failure.Error = text
		mustFlush(t, s, reign, failure)
	}
	for _, search := range []string{"Überweisung", "überweisung ABGELEHNT", "Ошибка"} {
		if found := pages(t, s, &heddlev1.JobServiceListRequest{PageSize: 10, Filter: &heddlev1.JobFilter{Error: &search}}); len(found) != 1 {
			t.Errorf("%q finds %v", search, found)
		}
	}
}
