package views

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/heddle-io/heddle/dag/dagtest"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/internal/uid"
)

// listAllJobs reads all pages of a list.
func listAllJobs(t *testing.T, s *opened, req *heddlev1.JobServiceListRequest) (jobs []*heddlev1.Job) {
	t.Helper()
	for {
		page, err := s.Jobs(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		jobs = append(jobs, page.GetJobs()...)
		req.PageToken = page.GetNextPageToken()
		if req.GetPageToken() == "" {
			return jobs
		}
	}
}

func nodesOfJobs(jobs []*heddlev1.Job) (nodes []int32) {
	for _, j := range jobs {
		nodes = append(nodes, j.GetNode())
	}
	return nodes
}

// runPart is a part of a workflow, with the model of the jobs in it.
type runPart struct {
	within, card *int32
	has          func(*heddlev1.Job) bool
}

// partsOfRun returns the whole workflow, each of its batches, and each of its cards.
func partsOfRun(t *testing.T, s *opened, id uid.Workflow) []runPart {
	t.Helper()
	w, graph, err := s.WorkflowGraph(t.Context(), id, nil)
	if err != nil {
		t.Fatal(err)
	}
	parts := []runPart{{within: new(int32(0)), has: func(*heddlev1.Job) bool { return true }}}
	parents := map[int32]int32{}
	for _, b := range w.GetBatches() {
		parents[b.GetNode()] = b.GetParent()
		parts = append(parts, runPart{within: new(b.GetNode()), has: func(j *heddlev1.Job) bool {
			at := j.GetBatch()
			for at != 0 && at != b.GetNode() {
				at = parents[at]
			}
			return at != 0
		}})
	}
	for _, card := range graph.GetCards() {
		members, err := s.Members(t.Context(), id, &heddlev1.MembersRequest{Group: card.GetGroup(), PageSize: 500})
		if err != nil {
			t.Fatal(err)
		}
		nodes := nodesOfJobs(members.GetJobs())
		parts = append(parts, runPart{card: new(card.GetFirstNode()), has: func(j *heddlev1.Job) bool { return slices.Contains(nodes, j.GetNode()) }})
	}
	return parts
}

// The ordered list of each part of random workflows is the plain list, filtered and sorted here. The causes count its failures.
func TestOrderedListsAndCausesAgreeWithThePlainList(t *testing.T) {
	s := openStore(t)
	reign := newReign(t, s)
	rng := rand.New(rand.NewPCG(75, 1))
	const failed = heddlev1.State_STATE_FAILED
	ranks := map[heddlev1.JobOrder]func(*heddlev1.Job) int64{
		heddlev1.JobOrder_JOB_ORDER_FAILED_FIRST: func(j *heddlev1.Job) int64 {
			if j.GetState() == failed {
				return 0
			}
			return 1
		},
		heddlev1.JobOrder_JOB_ORDER_SLOWEST_FIRST: func(j *heddlev1.Job) int64 {
			if j.GetStartedAt() == nil || j.GetFinishedAt() == nil {
				return 0
			}
			return j.GetStartedAt().AsTime().Sub(j.GetFinishedAt().AsTime()).Microseconds()
		},
	}
	stateSets := [][]heddlev1.State{nil, nil, {failed}, {heddlev1.State_STATE_RUNNING}, {heddlev1.State_STATE_SUCCEEDED, heddlev1.State_STATE_AVAILABLE}}
	failuresSeen := 0
	for range rounds.Of(5, 40) {
		id := played(t, s, reign, rng, dagtest.Shape{Nodes: 30, Edges: 6}, 10+rng.IntN(30))
		all := listAllJobs(t, s, &heddlev1.JobServiceListRequest{WorkflowId: new(id.String()), PageSize: 500})
		for _, part := range partsOfRun(t, s, id) {
			inPart := slices.DeleteFunc(slices.Clone(all), func(j *heddlev1.Job) bool { return !part.has(j) })
			for _, order := range []heddlev1.JobOrder{heddlev1.JobOrder_JOB_ORDER_FAILED_FIRST, heddlev1.JobOrder_JOB_ORDER_SLOWEST_FIRST} {
				states := stateSets[rng.IntN(len(stateSets))]
				want := slices.DeleteFunc(slices.Clone(inPart), func(j *heddlev1.Job) bool { return states != nil && !slices.Contains(states, j.GetState()) })
				slices.SortFunc(want, func(a, b *heddlev1.Job) int {
					return cmp.Or(cmp.Compare(ranks[order](a), ranks[order](b)), cmp.Compare(a.GetNode(), b.GetNode()))
				})
				filter := &heddlev1.JobFilter{WorkflowId: new(id.String()), States: states, Within: part.within, Card: part.card}
				got := listAllJobs(t, s, &heddlev1.JobServiceListRequest{Filter: filter, Order: order, PageSize: int32(1 + rng.IntN(6))})
				if !slices.Equal(nodesOfJobs(got), nodesOfJobs(want)) {
					t.Fatalf("%v in %v: got %v, want %v", filter, order, nodesOfJobs(got), nodesOfJobs(want))
				}
			}
			failures := nodesOfJobs(slices.DeleteFunc(inPart, func(j *heddlev1.Job) bool { return j.GetState() != failed }))
			failuresSeen += len(failures)
			checkCausesSelect(t, s, id, part, failures)
		}
	}
	if failuresSeen == 0 {
		t.Fatal("no job has failed")
	}
}

// checkCausesSelect checks that the causes of a part count these failed jobs, and that each filter selects what its cause has counted.
func checkCausesSelect(t *testing.T, s *opened, id uid.Workflow, part runPart, want []int32) {
	t.Helper()
	req := &heddlev1.BatchServiceFailuresRequest{Card: part.card}
	if part.within != nil {
		req.Node = *part.within
	}
	causes, err := s.BatchFailures(t.Context(), id, req)
	if err != nil {
		t.Fatal(err)
	}
	var got []int32
	for _, group := range causes.GetGroups() {
		selected := nodesOfJobs(listAllJobs(t, s, &heddlev1.JobServiceListRequest{Filter: group.GetFilter()}))
		if int64(len(selected)) != group.GetJobs().GetN() {
			t.Fatalf("%v selects %v", group, selected)
		}
		got = append(got, selected...)
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Fatalf("the causes of %v have the jobs %v, want %v", req, got, want)
	}
}

func TestPartsAndOrdersNeedAWorkflow(t *testing.T) {
	s := openStore(t)
	id := new(newID().String())
	for name, req := range map[string]*heddlev1.JobServiceListRequest{
		"order":           {Order: heddlev1.JobOrder_JOB_ORDER_FAILED_FIRST},
		"unknown order":   {WorkflowId: id, Order: 9},
		"foreign token":   {WorkflowId: id, Order: heddlev1.JobOrder_JOB_ORDER_FAILED_FIRST, PageToken: "AAAA"},
		"within":          {Filter: &heddlev1.JobFilter{Within: new(int32(1))}},
		"card":            {Filter: &heddlev1.JobFilter{Card: new(int32(1))}},
		"negative within": {WorkflowId: id, Filter: &heddlev1.JobFilter{Within: new(int32(-1))}},
	} {
		if _, err := s.Jobs(t.Context(), req); err == nil {
			t.Errorf("%s is accepted", name)
		}
	}
}
