package views

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/layout"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// cardSet is the set of cards that shows a workflow: which cards there are, where they are placed,
// and which node is on which. It never changes. A workflow that grows gets a new one.
type cardSet struct {
	nodeCount   int32 // the number of nodes of the workflow, including calls
	lastNode    int32 // the last node that is on a card
	lastLaidOut int32 // the last node that was laid out; later ones are on the card "appended"
	cards       []layout.Card
	edges       []layout.Edge
	groups      int32  // the number of cards before any were merged
	merged      string // how cards were merged, or "" if none were
	// The nodes from rangeStarts[i] up to, but not including, rangeStarts[i+1] are on the card rangeCards[i].
	// The last range has no end. It is for the nodes that were appended after the layout.
	rangeStarts []int32
	rangeCards  []int32
	isLoneJob   bool // the workflow is a lone job
	// hasCalls is set if flows in the workflow have made calls. Their ranges have noCard.
	hasCalls bool
	// repairedVersion is 0 unless replaced nodes were removed. Their ranges have noCard too.
	repairedVersion int32
	// These are zero unless the layout was large; see loadRecentCards and loadShownCards.
	recentUntil, reusableUntil time.Time
}

// version increases whenever nodes other than calls are added, or nodes are replaced.
func (cs *cardSet) version() int32 { return max(cs.lastNode, cs.repairedVersion) }

// noCard is the index of the card of a node that is on none.
const noCard = -1

// cardRequest is a request that refers to cards by their indexes, which depend on all these options.
type cardRequest interface {
	GetMaxCards() int32
	GetHideReplaced() bool
	GetMergeBatches() bool
}

// cardMerging says which cards are merged before they are shown.
type cardMerging struct {
	maxCards int
	batches  bool // sibling batches of the same shape
}

// apply returns the merged picture, or p itself if nothing was merged, and the new index of each card.
func (m cardMerging) apply(p *layout.Picture) (*layout.Picture, []int32) {
	if !m.batches {
		return p.Merge(m.maxCards)
	}
	stages, targets := p.MergeBatches()
	shown, mergedInto := stages.Merge(m.maxCards)
	shown.Groups = p.Groups
	for i, stage := range targets {
		targets[i] = mergedInto[stage]
	}
	return shown, targets
}

// cardCache is a cache of the most recently used sets of cards.
type cardCache struct {
	mu      sync.Mutex
	entries []cardCacheEntry // the most recently used first
}

type cardCacheEntry struct {
	id      uid.Workflow
	merging cardMerging
	cardSet *cardSet
}

// cardCacheSize bounds the memory of the cache, since a set of cards can take some megabytes. It exceeds the 20 runs
// that the admin page's history reads, so that those do not evict the open run.
const cardCacheSize = 32

// get returns the cached cards of a workflow, or nil. The workflow may have grown since.
func (c *cardCache) get(id uid.Workflow, merging cardMerging) *cardSet {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, entry := range c.entries {
		if entry.id == id && entry.merging == merging {
			c.entries = slices.Insert(slices.Delete(c.entries, i, i+1), 0, entry)
			return entry.cardSet
		}
	}
	return nil
}

func (c *cardCache) put(id uid.Workflow, merging cardMerging, cs *cardSet) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entries = slices.DeleteFunc(c.entries, func(entry cardCacheEntry) bool { return entry.id == id && entry.merging == merging })
	c.entries = slices.Insert(c.entries, 0, cardCacheEntry{id, merging, cs})
	c.entries = c.entries[:min(len(c.entries), cardCacheSize)]
}

// loadCardSet returns the cards of a workflow that has the given number of nodes. The first read after an append
// computes them again, and stores them if the graph is small. Without merging.batches, a large graph keeps its stored
// cards, and all appended nodes go on one last card.
func (v *Views) loadCardSet(ctx context.Context, id uid.Workflow, merging cardMerging, nodes int32) (*cardSet, error) {
	last := v.cardCache.get(id, merging)
	if last != nil && last.nodeCount == nodes {
		return last, nil
	}
	if cs, err := v.cardsWithCalls(ctx, id, merging, nodes, last); cs != nil || err != nil {
		return cs, err
	}
	ranges, stored, err := v.readCards(ctx, id)
	if err != nil {
		return nil, err
	}
	if nodes > nodesCoveredBy(ranges) {
		didStore, err := v.storeLayout(ctx, id, nodes)
		if err == nil && !didStore && merging.batches {
			const hasCalls = false
			if cs, err := v.layOutWorkflow(ctx, id, merging, []cardSpan{{1, nodes}}, nodes, hasCalls); cs != nil || err != nil {
				return cs, err
			}
		}
		if err == nil && !didStore && len(ranges) == 0 {
			_, err = v.storeFirstLayout(ctx, id, nodes)
		}
		if err != nil {
			return nil, err
		}
		ranges, stored, err = v.readCards(ctx, id)
		if err != nil {
			return nil, err
		}
	}
	if len(ranges) == 0 {
		return v.cardsOfLoneJob(ctx, id)
	}
	cs := newCardSet(nodes, &ranges[0], stored, merging)
	v.cardCache.put(id, merging, cs)
	return cs, nil
}

// nodesCoveredBy returns how many nodes have stored cards. Without any, it is 1, because a lone job needs none.
func nodesCoveredBy(ranges []db.GroupRange) int32 {
	if len(ranges) == 0 {
		return 1
	}
	return tables.NodesCoveredByCards(ranges[0].Los)
}

// layOutWorkflow lays out and caches the cards of a workflow with so many nodes, of which spans has those that are not
// calls. It returns nil as layOutAndCache does.
func (v *Views) layOutWorkflow(ctx context.Context, id uid.Workflow, merging cardMerging, spans []cardSpan, nodes int32, hasCalls bool) (*cardSet, error) {
	cached := func() *cardSet {
		if cs := v.cardCache.get(id, merging); cs != nil && cs.nodeCount >= nodes {
			return cs
		}
		return nil
	}
	return v.layOutAndCache(ctx, id, merging, spans, cached, func(cs *cardSet) {
		cs.nodeCount, cs.hasCalls = nodes, hasCalls
		v.cardCache.put(id, merging, cs)
	})
}

// newCardSet makes a set of cards from the stored ones. If the workflow has more
// nodes than those cover, it adds the card "appended".
func newCardSet(nodes int32, ranges *db.GroupRange, stored *layout.Picture, merging cardMerging) *cardSet {
	shown, mergedInto := merging.apply(stored)
	cs := &cardSet{
		nodeCount:   nodes,
		lastNode:    nodes,
		lastLaidOut: tables.NodesCoveredByCards(ranges.Los),
		groups:      ranges.Groups,
		merged:      ranges.Merged,
	}
	if shown != stored {
		shown.Place()
		if cs.merged == "" || shown.Merged != layout.ByShape { // the stored cards may be coarser already
			cs.merged = string(shown.Merged)
		}
	}
	cs.cards = shown.Cards
	cs.edges = shown.Edges
	cs.rangeStarts = ranges.Los
	cs.rangeCards = make([]int32, len(ranges.Grps))
	for i, grp := range ranges.Grps {
		cs.rangeCards[i] = int32(len(shown.Cards)) // the card "appended"
		if grp >= 0 {
			cs.rangeCards[i] = mergedInto[grp]
		}
	}
	if cs.lastNode > cs.lastLaidOut {
		cs.cards = append(slices.Clone(cs.cards), cs.appendedCard())
	}
	return cs
}

// appendedCard returns a card for the nodes that were appended after the layout. It is placed below the others.
func (cs *cardSet) appendedCard() layout.Card {
	card := layout.Card{
		Label:  "appended",
		Size:   cs.lastNode - cs.lastLaidOut,
		First:  dag.ID(cs.lastLaidOut + 1),
		Last:   dag.ID(cs.lastNode),
		Width:  1,
		Height: 1,
		Box:    -1,
	}
	if card.Size == 1 {
		card.Node = card.First
	}
	for i := range cs.cards {
		card.Y = max(card.Y, cs.cards[i].Y+cs.cards[i].Height/2+1)
	}
	return card
}

// cardsOfLoneJob returns the single card of a lone job.
func (v *Views) cardsOfLoneJob(ctx context.Context, id uid.Workflow) (*cardSet, error) {
	row, err := v.readJobRow(ctx, uid.Job{Workflow: id, Node: 1})
	if err != nil {
		return nil, err
	}
	route, err := v.writer.Route(ctx, row.Route)
	if err != nil {
		return nil, err
	}
	label := row.Name
	if label == "" {
		label = route.Kind
	}
	card := layout.Card{
		Label:  label,
		Kind:   route.Kind,
		Size:   1,
		Node:   1,
		First:  1,
		Last:   1,
		Width:  1,
		Height: 1,
		Box:    -1,
	}
	return &cardSet{
		nodeCount:   1,
		lastNode:    1,
		lastLaidOut: 1,
		groups:      1,
		isLoneJob:   true,
		rangeStarts: []int32{1, 2},
		rangeCards:  []int32{0, 1},
		cards:       []layout.Card{card},
	}, nil
}

// cardOf returns the index of the card that a node is on, or noCard.
func (cs *cardSet) cardOf(node int32) int32 {
	i, found := slices.BinarySearch(cs.rangeStarts, node)
	if !found {
		i--
	}
	if i < 0 {
		return noCard
	}
	return cs.cardAt(i)
}

// cardAt returns the index of the card that the i-th range of nodes is on, or noCard.
func (cs *cardSet) cardAt(i int) int32 {
	if !cs.hasCard(cs.rangeCards[i]) {
		return noCard // such as nodes that were appended after the workflow was read
	}
	return cs.rangeCards[i]
}

func (cs *cardSet) hasCard(group int32) bool { return group >= 0 && int(group) < len(cs.cards) }

// rangeEnd returns the last node of the i-th range.
func (cs *cardSet) rangeEnd(i int) int32 {
	if i+1 < len(cs.rangeStarts) {
		return cs.rangeStarts[i+1] - 1
	}
	return cs.lastNode
}

// card returns a card by its index, which the API calls its group.
func (cs *cardSet) card(group int32) (*layout.Card, error) {
	if !cs.hasCard(group) {
		return nil, tables.Invalid("group is %d, but the workflow's diagram has only %d cards (groups of nodes)", group, len(cs.cards))
	}
	return &cs.cards[group], nil
}

// cardSpan is a range of nodes on one card. It includes both lo and hi.
type cardSpan struct{ lo, hi int32 }

// spansOfCard returns the ranges of the nodes on a card, leaving out the nodes before from.
func (cs *cardSet) spansOfCard(group, from int32) []cardSpan {
	var out []cardSpan
	for i := range cs.rangeStarts {
		if cs.cardAt(i) != group {
			continue
		}
		if hi := cs.rangeEnd(i); hi >= from {
			out = append(out, cardSpan{max(cs.rangeStarts[i], from), hi})
		}
	}
	return out
}

// response converts the cards to a response, whose counts are still empty.
func (cs *cardSet) response() *heddlev1.GraphResponse {
	resp := &heddlev1.GraphResponse{Groups: cs.groups, Merged: cs.merged, Version: cs.version()}
	if cs.hasCalls {
		resp.LastNode = cs.lastNode
	}
	for i := range cs.cards {
		resp.Cards = append(resp.Cards, cardFromLayout(int32(i), &cs.cards[i]))
	}
	for _, e := range cs.edges {
		resp.Edges = append(resp.Edges, &heddlev1.CardEdge{From: e.From, To: e.To, On: uint32(e.On), Size: e.Size})
	}
	return resp
}

// shownWorkflow is a workflow with its cards, as they were at the time now.
type shownWorkflow struct {
	id      uid.Workflow
	now     time.Time
	nodes   int32
	merging cardMerging
	cardSet *cardSet
}

// loadCards loads the cards of all nodes that a workflow has now.
func (v *Views) loadCards(ctx context.Context, id uid.Workflow, req cardRequest) (*shownWorkflow, error) {
	return v.loadCardsWith(ctx, id, req, v.loadCardSet)
}

// loadRecentCards is like loadCards, but accepts a large layout that has only just been made, unless the run has finished.
// Each open page requests the cards when a live read has found new ones, and a growing run has changed again by then.
func (v *Views) loadRecentCards(ctx context.Context, id uid.Workflow, req cardRequest) (*shownWorkflow, error) {
	return v.loadCardsWith(ctx, id, req, func(ctx context.Context, id uid.Workflow, merging cardMerging, nodes int32) (*cardSet, error) {
		if last := v.cardCache.get(id, merging); last != nil && time.Now().Before(last.recentUntil) {
			root, err := v.readDB.FindWorkflow(ctx, id)
			if err != nil || (len(root) > 0 && root[0].State != tables.StateEnded) {
				return last, err
			}
		}
		return v.loadCardSet(ctx, id, merging, nodes)
	})
}

// loadShownCards is loadCards for a request that refers to the cards of an earlier response. It accepts a recent large
// layout although the workflow has grown since, or else each such request would cost seconds.
func (v *Views) loadShownCards(ctx context.Context, id uid.Workflow, req cardRequest) (*shownWorkflow, error) {
	return v.loadCardsWith(ctx, id, req, func(ctx context.Context, id uid.Workflow, merging cardMerging, nodes int32) (*cardSet, error) {
		if last := v.cardCache.get(id, merging); last != nil && time.Now().Before(last.reusableUntil) {
			return last, nil
		}
		return v.loadCardSet(ctx, id, merging, nodes)
	})
}

func (v *Views) loadCardsWith(ctx context.Context, id uid.Workflow, req cardRequest, loadSet func(context.Context, uid.Workflow, cardMerging, int32) (*cardSet, error)) (*shownWorkflow, error) {
	limit, err := cardLimit(int(req.GetMaxCards()))
	if err != nil {
		return nil, err
	}
	now, err := v.clock.Now(ctx)
	if err != nil {
		return nil, err
	}
	nodes, err := v.nodeCount(ctx, id)
	if err != nil {
		return nil, err
	}
	merging := cardMerging{maxCards: limit, batches: req.GetMergeBatches()}
	cs, err := loadSet(ctx, id, merging, nodes)
	if err == nil && req.GetHideReplaced() {
		cs, err = v.withoutReplacedNodes(ctx, id, merging, cs)
	}
	if err != nil {
		return nil, fmt.Errorf("cards of workflow %s: %w", id, err)
	}
	return &shownWorkflow{id: id, now: now, nodes: nodes, merging: merging, cardSet: cs}, nil
}

// nodeCount returns the number of nodes of a workflow, which is 1 for a lone job.
func (v *Views) nodeCount(ctx context.Context, id uid.Workflow) (int32, error) {
	rows, err := v.readDB.FindWorkflow(ctx, id)
	if err != nil {
		return 0, fmt.Errorf("workflow %s: %w", id, err)
	}
	if len(rows) > 0 {
		return rows[0].NextNode - 1, nil
	}
	lone, err := v.readDB.ViewJob(ctx, db.ViewJobParams{WorkflowID: id, Node: 1})
	if err != nil {
		return 0, fmt.Errorf("workflow %s: %w", id, err)
	}
	if len(lone) == 0 {
		return 0, notFoundWorkflow(id)
	}
	return 1, nil
}
