package views

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/layout"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/store"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/thresholds"
	"github.com/heddle-io/heddle/internal/uid"
)

// grownRun returns a run of two jobs, to whose root so many more were appended.
func grownRun(t *testing.T, s *opened, jobs int) uid.Workflow {
	id := submitOne(t, s, graphOf([]model.NewNode{job("start"), job("mail")})).ID
	chunk := model.Chunk{Nodes: slices.Repeat([]model.NewNode{job("mail")}, jobs)}
	if _, _, _, _, err := s.Append(t.Context(), store.AppendRequest{ID: id, Chunk: chunk}); err != nil {
		t.Fatal(err)
	}
	return id
}

func TestTheOutlineOfARootWithManyMembersIsOneCard(t *testing.T) {
	s := openStore(t)
	s.Views.thresholds.Graphs = thresholds.Graphs{LayoutNodes: 10, StageNodes: 10, StageLinks: 10}
	id := grownRun(t, s, maxOutlineMembers)
	g, err := s.Graph(t.Context(), id, &heddlev1.GraphRequest{MergeBatches: true})
	if err != nil || g.GetMerged() != mergedByBatch || len(g.GetCards()) != 1 {
		t.Fatalf("the graph is %v, %v", g, err)
	}
	if c := g.GetCards()[0]; c.GetLabel() != "jobs" || c.GetSize() != maxOutlineMembers+2 || c.GetCurrent().GetJobs().GetTotal() != maxOutlineMembers+2 {
		t.Errorf("the card is %v", c)
	}
	if n := queryInt(t, s, `SELECT count(*) FROM groups WHERE workflow_id = $1`, id); n != 0 {
		t.Errorf("%d cards are stored", n)
	}
}

func TestOnlyLargeLayoutsWaitForEachOther(t *testing.T) {
	s := openStore(t)
	s.Views.thresholds.LayoutNodes = 10
	small, large, req := grownRun(t, s, 5), grownRun(t, s, 20), &heddlev1.GraphRequest{MergeBatches: true}
	s.largeLayout <- struct{}{} // as another layout does
	if _, err := s.Graph(t.Context(), small, req); err != nil {
		t.Error(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if g, err := s.Graph(ctx, large, req); err == nil || !errors.Is(ctx.Err(), context.DeadlineExceeded) {
		t.Errorf("a second large layout did not wait: %v, %v", g, err)
	}
	<-s.largeLayout
	if g, err := s.Graph(t.Context(), large, req); err != nil || len(g.GetCards()) != 2 {
		t.Errorf("the graph is %v, %v", g, err)
	}
}

// The first page has a name, a parent and a continuation, which the later pages lack.
func TestLaterPagesShareTheCardsOfTheFirst(t *testing.T) {
	g := newLayoutGraph()
	g.addNode(dag.Root, "prepare", &db.NodesOfSpansRow{})
	g.addNode(dag.Root, "list", &db.NodesOfSpansRow{Name: "first page"})
	g.addNode(dag.Root, "report", &db.NodesOfSpansRow{})
	g.edges = []dag.Edge{{Parent: 1, Child: 2, On: dag.Succeeded}, {Parent: 2, Child: 3, On: dag.Succeeded}}
	var additions []db.AdditionsRow
	for page := int32(2); len(additions) < 3; page = int32(g.Len()) {
		first := int32(g.Len()) + 1
		g.addNode(dag.Root, "load", &db.NodesOfSpansRow{})
		if len(additions) < 2 {
			g.addNode(dag.Root, "list", &db.NodesOfSpansRow{})
		}
		additions = append(additions, db.AdditionsRow{ByNode: page, FirstNode: first, Nodes: int32(g.Len()) + 1 - first})
	}
	g.drawAdditions(additions)
	var sizes []int32
	for _, card := range layout.Group(g).Cards {
		sizes = append(sizes, card.Size)
	}
	if want := []int32{1, 3, 1, 3}; !slices.Equal(sizes, want) {
		t.Errorf("the cards have the sizes %v, want %v", sizes, want)
	}
}

func TestAFanOutOfTheAddersKindIsNotANextPage(t *testing.T) {
	g := newLayoutGraph()
	g.addNode(dag.Root, "shell", &db.NodesOfSpansRow{Name: "plan"})
	for range 3 {
		g.addNode(dag.Root, "shell", &db.NodesOfSpansRow{})
	}
	g.drawAdditions([]db.AdditionsRow{{ByNode: 1, FirstNode: 2, Nodes: 3}})
	if picture := layout.Group(g); len(picture.Cards) != 2 || picture.Cards[0].Size != 1 || picture.Cards[1].Label == "plan" || len(picture.Edges) != 1 {
		t.Errorf("the cards are %+v, with the lines %+v", picture.Cards, picture.Edges)
	}
}

func TestPagesShareARecentLargeLayoutUntilTheRunFinishes(t *testing.T) {
	s := openStore(t)
	s.Views.thresholds.LayoutNodes = 10
	id, req := grownRun(t, s, 20), &heddlev1.GraphRequest{MergeBatches: true}
	growAfterSlowLayout := func() (laidOut int32) {
		shown, err := s.loadCards(t.Context(), id, req)
		if err != nil {
			t.Fatal(err)
		}
		shown.cardSet.recentUntil = time.Now().Add(time.Hour)
		if _, _, _, _, err := s.Append(t.Context(), store.AppendRequest{ID: id, Chunk: model.Chunk{Nodes: []model.NewNode{job("mail")}}}); err != nil {
			t.Fatal(err)
		}
		return shown.cardSet.version()
	}
	laidOut := growAfterSlowLayout()
	if g, err := s.Graph(t.Context(), id, req); err != nil || g.GetVersion() != laidOut {
		t.Errorf("a page got the version %d, want %d: %v", g.GetVersion(), laidOut, err)
	}
	if _, g, err := s.WorkflowGraph(t.Context(), id, req); err != nil || g.GetVersion() != laidOut+1 {
		t.Errorf("a live read got the version %d, want %d: %v", g.GetVersion(), laidOut+1, err)
	}
	laidOut = growAfterSlowLayout()
	if _, err := s.Cancel(t.Context(), newReign(t, s), id, 0, false, nil); err != nil {
		t.Fatal(err)
	}
	if g, err := s.Graph(t.Context(), id, req); err != nil || g.GetVersion() != laidOut+1 {
		t.Errorf("the finished run has the version %d, want %d: %v", g.GetVersion(), laidOut+1, err)
	}
}

func TestAnItemsGraphReusesALargeLayoutButShowsLaterJobs(t *testing.T) {
	s := openStore(t)
	s.Views.thresholds.LayoutNodes = 10
	id, req := grownRun(t, s, 20), &heddlev1.GraphRequest{MergeBatches: true}
	shown, err := s.loadCards(t.Context(), id, req)
	if err != nil {
		t.Fatal(err)
	}
	shown.cardSet.reusableUntil = time.Now().Add(time.Hour) // as after a slow layout
	item := shown.cardSet.lastNode + 1
	for _, add := range []store.AppendRequest{
		{ID: id, Chunk: model.Chunk{Nodes: []model.NewNode{{Batch: &model.NewBatch{Open: true}}}}},
		{ID: id, Batch: dag.ID(item), Chunk: model.Chunk{Nodes: []model.NewNode{job("load")}}},
	} {
		if _, _, _, _, err := s.Append(t.Context(), add); err != nil {
			t.Fatal(err)
		}
	}
	s.largeLayout <- struct{}{} // a new layout would wait until the context ends
	ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
	defer cancel()
	g, err := s.Graph(ctx, id, &heddlev1.GraphRequest{MergeBatches: true, Batch: item})
	if err != nil || len(g.GetCards()) != 2 || g.GetCards()[1].GetCurrent().GetJobs().GetTotal() != 1 {
		t.Errorf("the item's graph is %v, %v", g, err)
	}
}
