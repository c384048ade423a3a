package create

import (
	"context"

	"github.com/heddle-io/heddle/dag/layout"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// maxStoredCards is the number of cards above which the cards of a graph are merged before they are stored.
// A chain of a million jobs would have a million cards, but the graph view never shows more than 2,000.
const maxStoredCards = 4000

// cards is the graph view of a workflow, as it is stored.
type cards struct {
	picture *layout.Picture
	// The nodes from rangeStarts[i] up to the next start belong to the card rangeCards[i].
	rangeStarts, rangeCards []int32
}

// noCard is the card of the last range, which has the numbers of nodes that may be appended later.
const noCard = -1

// LayOut computes the cards of a complete graph, and their positions.
func LayOut(structure layout.Structure) *cards {
	unmerged := layout.Group(structure)
	c := &cards{}
	picture, mergedCardOf := unmerged.Merge(maxStoredCards)
	previous := int32(noCard)
	for i, start := range unmerged.Los {
		if card := mergedCardOf[unmerged.Grps[i]]; card != previous {
			c.addRange(int32(start), card)
			previous = card
		}
	}
	c.addRange(int32(structure.Len())+1, noCard)
	picture.Place()
	c.picture = picture
	return c
}

func (c *cards) addRange(start, card int32) {
	c.rangeStarts = append(c.rangeStarts, start)
	c.rangeCards = append(c.rangeCards, card)
}

// QueueCards inserts the cards of those graphs that have any. The tables call them groups. With queries on a Pipe,
// it only queues the statements.
func QueueCards(ctx context.Context, q *db.Queries, graphs []*Plan) error {
	var groups db.InsertGroupsParams
	var edges db.InsertGroupEdgesParams
	for _, p := range graphs {
		if p.Cards == nil {
			continue
		}
		picture := p.Cards.picture
		err := q.InsertGroupRanges(ctx, db.InsertGroupRangesParams{
			WorkflowID: p.ID, Los: p.Cards.rangeStarts, Grps: p.Cards.rangeCards, Groups: int32(picture.Groups), Merged: string(picture.Merged),
		})
		if err != nil {
			return err
		}
		for i := range picture.Cards {
			c := &picture.Cards[i]
			groups.WorkflowIds = append(groups.WorkflowIds, p.ID)
			groups.Grps = append(groups.Grps, int32(i))
			groups.Batches = append(groups.Batches, int32(c.Batch))
			groups.Boxes = append(groups.Boxes, c.Box)
			groups.Nodes = append(groups.Nodes, int32(c.Node))
			groups.FirstNodes = append(groups.FirstNodes, int32(c.First))
			groups.LastNodes = append(groups.LastNodes, int32(c.Last))
			groups.Ranks = append(groups.Ranks, c.Rank)
			groups.LastRanks = append(groups.LastRanks, c.LastRank)
			groups.Sizes = append(groups.Sizes, c.Size)
			groups.Xs = append(groups.Xs, c.X)
			groups.Ys = append(groups.Ys, c.Y)
			groups.Widths = append(groups.Widths, c.Width)
			groups.Heights = append(groups.Heights, c.Height)
			groups.IsBatches = append(groups.IsBatches, c.IsBatch)
			groups.Labels = append(groups.Labels, c.Label)
			groups.Kinds = append(groups.Kinds, c.Kind)
		}
		for _, e := range picture.Edges {
			edges.WorkflowIds = append(edges.WorkflowIds, p.ID)
			edges.FromGrps = append(edges.FromGrps, e.From)
			edges.ToGrps = append(edges.ToGrps, e.To)
			edges.OnSets = append(edges.OnSets, int16(e.On))
			edges.Sizes = append(edges.Sizes, e.Size)
		}
	}
	if len(groups.Grps) > 0 {
		if err := q.InsertGroups(ctx, groups); err != nil {
			return err
		}
	}
	if len(edges.FromGrps) > 0 {
		return q.InsertGroupEdges(ctx, edges)
	}
	return nil
}
