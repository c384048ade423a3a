package layout

import (
	"math"
	"slices"
)

// alignPasses is how often the cards of a box move towards their neighbours. The passes look to the
// left and to the right in turn, except for the last two, which look both ways.
const alignPasses = 6

// aligner moves the cards of one box up and down without changing their order, so that edges run
// straight and each card is in the middle of its neighbours.
type aligner struct {
	links                   [][]link  // by Card.Box+1, the links between the cards directly in that box
	linksOfCard             [][]int32 // by card, its links, as indexes into those of its box
	firstColumn, lastColumn []int32   // by card

	// stackCards sets these for the box that is being aligned.
	stacked        []stackedPair // in an order from the top down
	boxColumns     [][]int32     // the cards in each of its columns, from the top down
	boxFirstColumn int32         // the column of boxColumns[0]

	// These have an upper edge for each card.
	wantedTop            []float64 // where its edges would be straightest, even if cards overlap
	pushedDown, pushedUp []float64 // two ways to remove the overlaps
	bestTop              []float64 // the result of the best pass so far

	medianBuf []float64
}

// stackedPair is a card and one that is directly below it.
type stackedPair struct{ upper, lower int32 }

// link is an edge as seen from the innermost box that holds both of its ends.
type link struct {
	left, right             int32   // the two cards directly in that box
	leftEnd, rightEnd       int32   // the ends of the edge, which are these cards or lie inside them
	leftOffset, rightOffset float64 // how far the middle of each end is below the top of its card
}

// sides says which neighbours a pass takes into account.
type sides struct{ left, right bool }

// findLinks makes a link for each edge, and allocates the aligner's other slices.
func (a *aligner) findLinks(p *Picture) {
	n := len(p.Cards)
	a.links = make([][]link, n+1)
	a.linksOfCard = make([][]int32, n)
	a.wantedTop = make([]float64, n)
	a.pushedDown = make([]float64, n)
	a.pushedUp = make([]float64, n)
	a.bestTop = make([]float64, n)
	depth := make([]int32, n)
	for i := range p.Cards {
		if box := p.Cards[i].Box; box >= 0 {
			depth[i] = depth[box] + 1
		}
	}
	for _, e := range p.Edges {
		// Go outwards from both ends until they are in the same box.
		from, to := e.From, e.To
		for depth[from] > depth[to] {
			from = p.Cards[from].Box
		}
		for depth[to] > depth[from] {
			to = p.Cards[to].Box
		}
		for p.Cards[from].Box != p.Cards[to].Box {
			from = p.Cards[from].Box
			to = p.Cards[to].Box
		}
		if a.firstColumn[from] == a.firstColumn[to] {
			continue // they are the same card, or one is above the other, so the edge cannot be straight
		}
		l := link{left: from, right: to, leftEnd: e.From, rightEnd: e.To}
		if a.firstColumn[from] > a.firstColumn[to] {
			l = link{left: to, right: from, leftEnd: e.To, rightEnd: e.From}
		}
		box := p.Cards[from].Box
		index := int32(len(a.links[box+1]))
		a.links[box+1] = append(a.links[box+1], l)
		a.linksOfCard[from] = append(a.linksOfCard[from], index)
		a.linksOfCard[to] = append(a.linksOfCard[to], index)
	}
}

// align changes top for the cards of one box, and returns the height that they then need.
// The boxes among these cards must already be arranged.
func (a *aligner) align(cards []int32, links []link, p *Picture, top []float64) (height float64) {
	offsetIn := func(card, end int32) float64 {
		offset := p.Cards[end].Height / 2
		for ; end != card; end = p.Cards[end].Box {
			offset += top[end] + boxTitleHeight
		}
		return offset
	}
	for i := range links {
		l := &links[i]
		l.leftOffset = offsetIn(l.left, l.leftEnd)
		l.rightOffset = offsetIn(l.right, l.rightEnd)
	}
	bestCost := math.Inf(1)
	for pass := range alignPasses {
		for _, i := range cards {
			a.wantedTop[i] = top[i]
		}
		both := pass >= alignPasses-2
		towards := sides{left: both || pass%2 == 0, right: both || pass%2 == 1}
		for i := range a.boxColumns {
			if towards.left {
				a.alignColumn(i, a.firstColumn, links, p, towards)
			} else {
				a.alignColumn(len(a.boxColumns)-1-i, a.lastColumn, links, p, towards)
			}
		}
		a.removeOverlaps(cards, p, top)
		if cost := linkCost(links, top); cost < bestCost {
			bestCost = cost
			for _, i := range cards {
				a.bestTop[i] = top[i]
			}
		}
	}
	upperEdge, lowerEdge := math.Inf(1), math.Inf(-1)
	for _, i := range cards {
		upperEdge = min(upperEdge, a.bestTop[i])
		lowerEdge = max(lowerEdge, a.bestTop[i]+p.Cards[i].Height)
	}
	for _, i := range cards {
		top[i] = a.bestTop[i] - upperEdge
	}
	return lowerEdge - upperEdge
}

// alignColumn sets wantedTop for the cards in one column of the box. A card that spans several columns
// moves only in the first of them that the pass comes to, which entryColumn has for each card.
func (a *aligner) alignColumn(boxColumn int, entryColumn []int32, links []link, p *Picture, towards sides) {
	cards := a.boxColumns[boxColumn]
	column := a.boxFirstColumn + int32(boxColumn)
	for _, i := range cards {
		if entryColumn[i] == column {
			a.moveToMedian(i, links, towards)
		}
		a.pushedDown[i] = a.wantedTop[i]
		a.pushedUp[i] = a.wantedTop[i]
	}
	for k := 1; k < len(cards); k++ {
		a.pushDown(stackedPair{upper: cards[k-1], lower: cards[k]}, p)
	}
	for k := len(cards) - 1; k > 0; k-- {
		a.pushUp(stackedPair{upper: cards[k-1], lower: cards[k]}, p)
	}
	for _, i := range cards {
		if entryColumn[i] == column {
			a.wantedTop[i] = (a.pushedDown[i] + a.pushedUp[i]) / 2
		}
	}
}

// moveToMedian sets a card's wantedTop to the median of the positions that would make its links straight.
//
// If there are two medians, it takes their mean. But a pass that looks both ways leaves the card anywhere
// between them. Otherwise a chain that has to bend once would bend at every card.
func (a *aligner) moveToMedian(card int32, links []link, towards sides) {
	tops := a.medianBuf[:0]
	for _, i := range a.linksOfCard[card] {
		l := &links[i]
		switch {
		case l.right == card && towards.left:
			tops = append(tops, a.wantedTop[l.left]+l.leftOffset-l.rightOffset)
		case l.left == card && towards.right:
			tops = append(tops, a.wantedTop[l.right]+l.rightOffset-l.leftOffset)
		}
	}
	a.medianBuf = tops
	if len(tops) == 0 {
		return
	}
	slices.Sort(tops)
	low, high := tops[(len(tops)-1)/2], tops[len(tops)/2]
	if towards.left && towards.right {
		a.wantedTop[card] = min(max(a.wantedTop[card], low), high)
	} else {
		a.wantedTop[card] = (low + high) / 2
	}
}

// removeOverlaps sets top close to wantedTop, but so that no cards overlap. Pushing the lower of two
// cards down achieves that, and so does pushing the upper one up. It takes the mean of both, which
// has no overlaps either.
func (a *aligner) removeOverlaps(cards []int32, p *Picture, top []float64) {
	for _, i := range cards {
		a.pushedDown[i] = a.wantedTop[i]
		a.pushedUp[i] = a.wantedTop[i]
	}
	for _, pair := range a.stacked {
		a.pushDown(pair, p)
	}
	for _, pair := range slices.Backward(a.stacked) {
		a.pushUp(pair, p)
	}
	for _, i := range cards {
		top[i] = (a.pushedDown[i] + a.pushedUp[i]) / 2
	}
}

// pushDown moves the lower card of a pair down in pushedDown, until it is clear of the upper one.
func (a *aligner) pushDown(pair stackedPair, p *Picture) {
	a.pushedDown[pair.lower] = max(a.pushedDown[pair.lower], a.pushedDown[pair.upper]+p.Cards[pair.upper].Height+verticalGap)
}

// pushUp moves the upper card of a pair up in pushedUp, until it is clear of the lower one.
func (a *aligner) pushUp(pair stackedPair, p *Picture) {
	a.pushedUp[pair.upper] = min(a.pushedUp[pair.upper], a.pushedUp[pair.lower]-p.Cards[pair.upper].Height-verticalGap)
}

// linkCost adds up the bendCost of links.
func linkCost(links []link, top []float64) float64 {
	cost := 0.0
	for i := range links {
		l := &links[i]
		cost += bendCost(top[l.left] + l.leftOffset - top[l.right] - l.rightOffset)
	}
	return cost
}

// bendCost returns the cost of an edge whose ends are so many rows apart. Each visible bend costs
// extra, so that one large bend is better than two small ones.
func bendCost(rows float64) float64 {
	const (
		invisibleRows = 0.02
		costPerBend   = 0.3
	)
	rows = math.Abs(rows)
	if rows > invisibleRows {
		return rows + costPerBend
	}
	return rows
}
