package views

import (
	"context"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/layout"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// A response has up to defaultCards cards, unless the request asks for another number up to maxCardLimit.
const (
	defaultCards = 400
	maxCardLimit = 2000
)

func cardLimit(maxCards int) (int, error) {
	switch {
	case maxCards == 0:
		return defaultCards, nil
	case maxCards < 1 || maxCards > maxCardLimit:
		return 0, tables.Invalid("max_cards is %d, must be 1 to %d", maxCards, maxCardLimit)
	}
	return maxCards, nil
}

// Graph returns the cards of the graph view, with their jobs counted by state. If there are more
// than max_cards, some are merged; 0 means 400. The first read after an append computes the cards
// again; see loadCardSet and loadRecentCards.
func (v *Views) Graph(ctx context.Context, id uid.Workflow, req *heddlev1.GraphRequest) (*heddlev1.GraphResponse, error) {
	_, resp, err := v.readGraph(ctx, id, req, v.loadRecentCards)
	return resp, err
}

// WorkflowGraph returns a workflow together with the result of Graph for all nodes that it has now.
func (v *Views) WorkflowGraph(ctx context.Context, id uid.Workflow, req *heddlev1.GraphRequest) (*heddlev1.Workflow, *heddlev1.GraphResponse, error) {
	return v.readGraph(ctx, id, req, v.loadCards)
}

func (v *Views) readGraph(ctx context.Context, id uid.Workflow, req *heddlev1.GraphRequest, load func(context.Context, uid.Workflow, cardRequest) (*shownWorkflow, error)) (*heddlev1.Workflow, *heddlev1.GraphResponse, error) {
	if req.GetBatch() != 0 {
		load = v.loadShownCards
	}
	shown, err := load(ctx, id, req)
	if err == nil && req.GetBatch() != 0 {
		shown.cardSet, err = v.cardsOfBatch(ctx, shown, req.GetBatch())
	}
	if err != nil {
		return nil, nil, err
	}
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer done()
	w, err := v.Workflow(ctx, id)
	if err != nil {
		return nil, nil, err
	}
	resp := shown.cardSet.response() // nodes that were appended since appear in the next response
	figures, err := v.newCardFigures(ctx, shown, w, resp.GetCards())
	if err != nil {
		return nil, nil, fmt.Errorf("graph of workflow %s: %w", id, err)
	}
	for _, add := range []func(context.Context, *cardFigures) error{
		v.countJobsOnCards, v.showFlowStartsOnCards, v.showBatchesOnCards, v.addWaitsToCards, v.countResolvedOnCards, v.countToleratedOnCards,
	} {
		if err := add(ctx, figures); err != nil {
			return nil, nil, fmt.Errorf("graph of workflow %s: %w", id, err)
		}
	}
	figures.finish()
	if err := v.showTargetsOnCards(ctx, id, resp.GetCards()); err != nil {
		return nil, nil, fmt.Errorf("graph of workflow %s: %w", id, err)
	}
	return w, resp, nil
}

// readCards reads the stored cards of a workflow. ranges has one row, or none if no cards are stored.
func (v *Views) readCards(ctx context.Context, id uid.Workflow) (ranges []db.GroupRange, _ *layout.Picture, err error) {
	var groups []db.Group
	var edges []db.ListGroupEdgesRow
	err = v.inSnapshot(ctx, func(q *db.Queries) error {
		ranges, err = q.GetGroupRanges(ctx, id)
		if err != nil {
			return err
		}
		groups, err = q.ListGroups(ctx, id)
		if err != nil {
			return err
		}
		edges, err = q.ListGroupEdges(ctx, id)
		return err
	})
	if err != nil {
		return nil, nil, err
	}
	picture := &layout.Picture{Cards: make([]layout.Card, len(groups)), Edges: make([]layout.Edge, len(edges)), Groups: len(groups)}
	for i, g := range groups {
		picture.Cards[i] = layout.Card{
			Batch:    dag.ID(g.Batch),
			Box:      g.Box,
			IsBatch:  g.IsBatch,
			Label:    g.Label,
			Kind:     g.Kind,
			First:    dag.ID(g.FirstNode),
			Last:     dag.ID(g.LastNode),
			Size:     g.Size,
			Rank:     g.Rank,
			LastRank: g.LastRank,
			X:        g.X,
			Y:        g.Y,
			Width:    g.Width,
			Height:   g.Height,
		}
		if g.Node != nil {
			picture.Cards[i].Node = dag.ID(*g.Node)
		}
	}
	for i, e := range edges {
		picture.Edges[i] = layout.Edge{From: e.FromGrp, To: e.ToGrp, On: dag.Outcome(e.OnSet), Size: e.Size}
	}
	return ranges, picture, nil
}

func cardFromLayout(group int32, c *layout.Card) *heddlev1.Card {
	return &heddlev1.Card{
		Group:     group,
		Batch:     int32(c.Batch),
		Label:     c.Label,
		Kind:      c.Kind,
		IsBatch:   c.IsBatch,
		Rank:      c.Rank,
		X:         c.X,
		Y:         c.Y,
		Width:     c.Width,
		Height:    c.Height,
		Box:       c.Box,
		Size:      c.Size,
		Counts:    &heddlev1.Counts{},
		Node:      int32(c.Node),
		FirstNode: int32(c.First),
		LastNode:  int32(c.Last),
	}
}

// countJobsOnCards counts the jobs on each card by state, and sets the period in which they ran.
// A card with a single job also gets that job's state.
func (v *Views) countJobsOnCards(ctx context.Context, f *cardFigures) error {
	id, cs := f.id, f.cardSet
	counts, err := v.readDB.GroupCounts(ctx, db.GroupCountsParams{
		WorkflowID:  id,
		Los:         cs.rangeStarts,
		Cards:       cs.rangeCards,
		LastNode:    cs.lastNode,
		Now:         tables.TimeParam(f.now),
		RepairTimes: f.repairs,
		Leased:      v.leasedNodes(id),
	})
	if err != nil {
		return err
	}
	for _, c := range counts {
		at := c.Card
		if !cs.hasCard(at) {
			continue
		}
		card := f.cards[at]
		state := heddlev1.State(c.State)
		if c.State > endedStateOffset {
			state = tables.OutcomeState(int16(c.State - endedStateOffset))
		}
		tables.AddToCounts(card.Counts, state, c.Jobs)
		card.Counts.Total += c.Jobs
		if card.Node != 0 {
			card.State = state
		}
		widenCardPeriod(card, c.FirstStart, c.LastEnd)
		f.addJobs(at, state, c.Jobs, c.IsProducer)
		if c.FirstStart.Valid {
			f.addActivity(at, c.FirstStart.Time, c.LastEnd)
		}
	}
	for _, lease := range v.leases().Leased(id) {
		if at := cs.cardOf(lease.Job.Node); at >= 0 && f.cards[at].GetCounts().GetRunning() > 0 {
			widenCardPeriod(f.cards[at], tables.TimeParam(time.UnixMicro(lease.GrantedAt)), pgtype.Timestamptz{})
			f.addActivity(at, time.UnixMicro(lease.GrantedAt), pgtype.Timestamptz{})
		}
	}
	return nil
}

// showFlowStartsOnCards lets the period of a card with flows begin at their first call, since the row of a flow has
// only the times of its last round. It reads no more flows than there can be cards.
func (v *Views) showFlowStartsOnCards(ctx context.Context, f *cardFigures) error {
	id, cs := f.id, f.cardSet
	if !cs.hasCalls {
		return nil
	}
	rows, err := v.readDB.FlowStarts(ctx, db.FlowStartsParams{WorkflowID: id, Lo: 1, Hi: cs.lastNode, MaxRows: maxCardLimit})
	for _, r := range rows {
		began, ok := readCallTime(r.Head)
		if at := cs.cardOf(r.Node); ok && at >= 0 {
			widenCardPeriod(f.cards[at], tables.TimeParam(began), r.FinishedAt)
			f.addActivity(at, began, r.FinishedAt)
		}
	}
	return err
}

// widenCardPeriod widens the period of a card to include first and last. Either may be null.
func widenCardPeriod(card *heddlev1.Card, first, last pgtype.Timestamptz) {
	if first.Valid && (card.StartedAt == nil || first.Time.Before(card.StartedAt.AsTime())) {
		card.StartedAt = tables.ProtoTimeOfColumn(first)
	}
	if last.Valid && (card.FinishedAt == nil || last.Time.After(card.FinishedAt.AsTime())) {
		card.FinishedAt = tables.ProtoTimeOfColumn(last)
	}
}

// showBatchesOnCards gives each card with a single batch the state of that batch and the counts of its
// members. On a card with several nodes, it adds the batches to the counts and times.
func (v *Views) showBatchesOnCards(ctx context.Context, f *cardFigures) error {
	id, cs := f.id, f.cardSet
	byNode := make(map[int32]*heddlev1.Batch, len(f.run.Batches))
	for _, b := range f.run.Batches {
		byNode[b.Node] = b
	}
	var nodes []int32 // the batches that the run lacks, since it has only the first ones
	for _, c := range f.cards {
		if c.Node != 0 && c.Counts.Total == 0 && byNode[c.Node] == nil {
			nodes = append(nodes, c.Node)
		}
	}
	if len(nodes) > 0 {
		batches, err := v.readDB.BatchesByNode(ctx, db.BatchesByNodeParams{WorkflowID: id, Nodes: nodes})
		if err != nil {
			return err
		}
		for i := range batches {
			byNode[batches[i].Node] = batchFromRow(&batches[i])
		}
	}
	for _, c := range f.cards {
		if b := byNode[c.Node]; b != nil {
			c.State = b.State
			c.Counts = b.Members
			c.StartedAt = b.StartedAt
			c.FinishedAt = b.FinishedAt
			c.IsBatch = true
			if b.StartedAt != nil {
				f.addActivity(c.Group, b.StartedAt.AsTime(), pgtype.Timestamptz{Time: b.FinishedAt.AsTime(), Valid: b.FinishedAt != nil})
			}
		}
	}
	if cs.merged == "" && cs.lastNode <= cs.lastLaidOut {
		return nil
	}
	counts, err := v.readDB.GroupBatchCounts(ctx, db.GroupBatchCountsParams{WorkflowID: id, Los: cs.rangeStarts, Cards: cs.rangeCards, RepairTimes: f.repairs})
	if err != nil {
		return err
	}
	for _, n := range counts {
		at := n.Card
		if !cs.hasCard(at) || f.cards[at].Node != 0 {
			continue
		}
		tables.AddToCounts(f.cards[at].Counts, tables.BatchState(n.State, n.Outcome), n.Batches)
		f.cards[at].Counts.Total += n.Batches
		if n.FirstStart.Valid { // a batch starts before its jobs, so the card would otherwise take less time than one of its batches
			f.addActivity(at, n.FirstStart.Time, n.LastEnd)
		}
	}
	return nil
}
