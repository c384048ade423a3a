package views

import (
	"slices"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Each filter leads the search to another source. The same filter without the tag says what to expect.
func TestAWorkflowsTagMatchesItsJobs(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	hasTag := map[string]bool{}
	submit := func(size int, workflowTag, firstJobTag string) uid.Workflow {
		nodes := []model.NewNode{taggedJob(t, firstJobTag)}
		for len(nodes) < size {
			nodes = append(nodes, job("mail"))
		}
		sub := graphOf(nodes)
		sub.Headers = options(t, &heddlev1.JobOptions{Tags: []string{workflowTag}})
		id := submitOne(t, s, sub).ID
		for node := range int32(size) {
			hasTag[uid.Job{Workflow: id, Node: node + 1}.String()] = workflowTag == "t7" || (node == 0 && firstJobTag == "t7")
		}
		end(t, s, id, 2, dag.Failed, "")
		return id
	}
	var runs []uid.Workflow
	check := func() {
		t.Helper()
		failed := []heddlev1.State{heddlev1.State_STATE_FAILED}
		for _, filter := range []*heddlev1.JobFilter{
			{}, {States: failed}, {States: openStates}, {States: []heddlev1.State{heddlev1.State_STATE_AVAILABLE}}, {Kind: new("mail")},
			{WorkflowId: new(runs[0].String())}, {WorkflowId: new(runs[1].String())}, {WorkflowId: new(runs[len(runs)-1].String()), States: failed},
		} {
			want := slices.DeleteFunc(idsOfPages(t, s, filter), func(id string) bool { return !hasTag[id] })
			filter.Tag = new("t7")
			if got := idsOfPages(t, s, filter); !slices.Equal(got, want) {
				t.Errorf("with %d runs, %v finds %d jobs, want %d in the same order", len(runs), filter, len(got), len(want))
			}
		}
	}
	runs = append(runs, submit(3, "t7", "other"), submit(3, "t77", "t7"), submit(3, "t7", "t7"))
	check()
	runs = append(runs, submit(maxKeysPerRead+100, "t7", "t7"), submit(3, "t77", "t7"), submit(maxKeysPerRead, "t7", "other"), submit(3, "t7", "other"))
	check()

	count, err := s.count(t.Context(), actRetry, filterOf(&heddlev1.JobFilter{Tag: new("t7")}))
	if err != nil || count.GetJobs() != 5 || count.GetTaggedWorkflows() != 5 {
		t.Errorf("a retry counts %v, %v; want the failed jobs of 5 tagged workflows", count, err)
	}
	sorted, err := s.Jobs(t.Context(), &heddlev1.JobServiceListRequest{
		Filter: &heddlev1.JobFilter{WorkflowId: new(runs[0].String()), Tag: new("t7")}, Order: heddlev1.JobOrder_JOB_ORDER_FAILED_FIRST,
	})
	if err != nil || len(sorted.GetJobs()) != 3 {
		t.Errorf("a sorted list has %v, %v; want 3 jobs", sorted, err)
	}
}

func idsOfPages(t *testing.T, s *opened, f *heddlev1.JobFilter) (ids []string) {
	t.Helper()
	for _, j := range allPages(t, s, f, 450) {
		ids = append(ids, j.GetId())
	}
	return ids
}
