package views

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Batches are merged only on request, and one of them can be drawn alone.
func TestCardsOfMergedBatches(t *testing.T) {
	s := openStore(t)
	var nodes []model.NewNode
	for i := range 5 {
		nodes = append(nodes, batch(fmt.Sprint("file ", i)), in(dag.ID(len(nodes)+1), job("load")))
	}
	id := submitOne(t, s, graphOf(append(nodes, job("report")))).ID
	check := func(req *heddlev1.GraphRequest, want string) {
		t.Helper()
		g, err := s.Graph(t.Context(), id, req)
		var cards []string
		for _, c := range g.GetCards() {
			cards = append(cards, fmt.Sprintf("%s:%d", c.GetLabel(), c.GetCurrent().GetJobs().GetTotal()))
		}
		if got := strings.Join(cards, " "); err != nil || got != want {
			t.Errorf("the cards of {%v} are %s, %v; want %s", req, got, err, want)
		}
	}
	check(&heddlev1.GraphRequest{MergeBatches: true}, "file…:5 load:5 report:1")
	check(nil, "file 0:1 load:1 file 1:1 load:1 file 2:1 load:1 file 3:1 load:1 file 4:1 load:1 report:1")

	for mergeBatches, want := range map[bool]int{false: 1, true: 5} {
		filter := &heddlev1.JobFilter{WorkflowId: new(id.String()), Card: new(int32(2)), MergeBatches: mergeBatches}
		list, err := s.Jobs(t.Context(), &heddlev1.JobServiceListRequest{Filter: filter})
		if err != nil || len(list.GetJobs()) != want {
			t.Errorf("{%v} matches %d jobs, %v; want %d", filter, len(list.GetJobs()), err, want)
		}
	}

	// The numbers of the batch's members now enclose those of other batches and of the report.
	if _, _, _, _, err := s.Append(t.Context(), store.AppendRequest{ID: id, Batch: 3, Chunk: model.Chunk{Nodes: []model.NewNode{job("check")}}}); err != nil {
		t.Fatal(err)
	}
	check(&heddlev1.GraphRequest{Batch: 3}, "file 1:2 load:1 check:1")
	if _, err := s.Graph(t.Context(), id, &heddlev1.GraphRequest{Batch: 99}); !errors.Is(err, model.ErrNotFound) {
		t.Errorf("the graph of a batch that does not exist: %v", err)
	}
}
