//go:build slow

package views

import (
	"slices"
	"testing"
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// A run of several windows is ordered as a whole, and its many tolerated failures do not hide the one that has failed it.
func TestOrdersAndCausesOfALargeRun(t *testing.T) {
	s := openStore(t)
	id := campaign(t, s)
	const emails, firstEmail = 2, 8
	last := int32(rounds.Of(2*windowNodes+100, 1_000_000))
	// Every fifth email has bounced. The last job is outside of the batch, and has failed too.
	exec(t, s, `INSERT INTO finished_jobs (workflow_id, run_at, started_at, finished_at, node, route, turn, batch, outcome, priority, attempt, max_attempts, key, error)
		SELECT $1, now(), now() - (g % $5) * interval '1 ms', now(), g, (SELECT id FROM routes WHERE kind = 'mail'), 1, CASE WHEN g < $4 THEN $2::int4 ELSE 0 END,
		       CASE WHEN g % 5 = 0 OR g = $4 THEN 2 ELSE 1 END, 2, 1, 1, '', CASE WHEN g = $4 THEN 'the disk is full' WHEN g % 5 = 0 THEN 'no such user' END
		  FROM generate_series($3::int4, $4::int4) g`, id, emails, firstEmail, last, last/2)
	exec(t, s, `UPDATE batches SET hi = $2::int4 - 1, state = 2, outcome = 1 WHERE workflow_id = $1 AND parent = 0`, id, last)
	exec(t, s, `UPDATE workflows SET next_node = $2::int4 + 1, failed = 1 WHERE id = $1`, id, last)
	exec(t, s, `ANALYZE finished_jobs`)

	list := func(order heddlev1.JobOrder, token string) *heddlev1.JobServiceListResponse {
		t.Helper()
		began := time.Now()
		page, err := s.Jobs(t.Context(), &heddlev1.JobServiceListRequest{WorkflowId: new(id.String()), Order: order, PageSize: 3, PageToken: token})
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("a page in the order %v took %v", order, time.Since(began))
		return page
	}
	first := list(heddlev1.JobOrder_JOB_ORDER_SLOWEST_FIRST, "")
	second := list(heddlev1.JobOrder_JOB_ORDER_SLOWEST_FIRST, first.GetNextPageToken())
	got, half := nodesOfJobs(slices.Concat(first.GetJobs(), second.GetJobs())), last/2
	if want := []int32{half - 1, last - 1, half - 2, last - 2, half - 3, last - 3}; !slices.Equal(got, want) {
		t.Errorf("the slowest jobs are %v, want %v", got, want)
	}
	if got := nodesOfJobs(list(heddlev1.JobOrder_JOB_ORDER_FAILED_FIRST, "").GetJobs()); !slices.Equal(got, []int32{10, 15, 20}) {
		t.Errorf("the first failures are %v", got)
	}
	afterLastBounce := rankedNode{Rank: rankOfFailed, Node: last - 5}.token()
	if got := nodesOfJobs(list(heddlev1.JobOrder_JOB_ORDER_FAILED_FIRST, afterLastBounce).GetJobs()); !slices.Equal(got, []int32{last, 1, 4}) {
		t.Errorf("the last failure and the first other jobs are %v", got)
	}

	began := time.Now()
	causes, err := s.BatchFailures(t.Context(), id, &heddlev1.BatchServiceFailuresRequest{})
	t.Logf("the causes took %v", time.Since(began))
	if groups := causes.GetGroups(); err != nil || len(groups) != 2 || groups[0].GetCommonError() != "the disk is full" || groups[1].GetTolerated() == 0 || causes.GetMore() {
		t.Errorf("the causes are %v, %v", causes, err)
	}
}
