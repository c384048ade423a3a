package layout

import (
	"cmp"
	"math"
	"slices"
)

// Widths are in columns, and heights in rows.
const (
	cardWidth        = 0.74
	cardHeight       = 0.7
	verticalGap      = 1 - cardHeight // between two cards in a column
	boxBottomPadding = 0.15
	boxTitleHeight   = 0.35
	boxSidePadding   = 0.06
)

// maxSweeps is how often the cards are sorted by their neighbours, from the left and from the right in turn.
const maxSweeps = 8

// Place gives every card a position and a size. The column follows from the rank. The row is chosen
// so that neighbours are close, edges run straight where they can, and nothing overlaps. A box spans
// the columns of the cards in it.
//
// It takes time in proportion to n log n for n cards, unless very many boxes span very many columns.
func (p *Picture) Place() {
	if len(p.Cards) == 0 {
		return
	}
	pl := newPlacer(p)
	pl.arrange()
	bestCost := pl.edgeCost()
	best := pl.copyRects()
	sweepsWithoutChange := 0
	for sweep := range maxSweeps {
		fromLeft := sweep%2 == 0
		pl.chooseTargetRows(fromLeft)
		if reordered := pl.arrange(); !reordered {
			sweepsWithoutChange++
			if sweepsWithoutChange == 2 { // neither direction changes the order any more
				break
			}
			continue
		}
		sweepsWithoutChange = 0
		if cost := pl.edgeCost(); cost < bestCost {
			bestCost = cost
			best = pl.copyRects()
		}
	}
	pl.applyRects(best)
}

// placer is the working state of Place. Cards are named by their index in picture.Cards, and most
// slices have an element for each card.
type placer struct {
	picture *Picture
	// contents lists the cards directly in each box, from the top down. It is indexed by Card.Box+1,
	// so its first element has the cards outside all boxes.
	contents   [][]int32
	neighbours [][]int32 // the cards at the other ends of a card's edges
	byRank     []int32   // all cards, sorted by rank

	columnX []float64 // by column, its middle
	// leftNesting and rightNesting count the borders on each side of a card: its own, if it is a box
	// with cards in it, and those of the boxes inside it that begin, or end, in the same column.
	leftNesting, rightNesting []int32

	targetRow []float64 // the row that would suit a card; it decides the order within a box
	top       []float64 // a card's upper edge, relative to the contents of its box
	columnBuf []int32   // for separateTargets
	aligner
}

func newPlacer(p *Picture) *placer {
	n := len(p.Cards)
	pl := &placer{
		picture:    p,
		contents:   make([][]int32, n+1),
		neighbours: make([][]int32, n),
		byRank:     make([]int32, n),
		targetRow:  make([]float64, n),
		top:        make([]float64, n),
	}
	for i := range p.Cards {
		box := p.Cards[i].Box
		pl.contents[box+1] = append(pl.contents[box+1], int32(i))
		pl.targetRow[i] = float64(i)
		pl.byRank[i] = int32(i)
	}
	slices.SortStableFunc(pl.byRank, func(a, b int32) int { return cmp.Compare(p.Cards[a].Rank, p.Cards[b].Rank) })
	for _, e := range p.Edges {
		pl.neighbours[e.From] = append(pl.neighbours[e.From], e.To)
		pl.neighbours[e.To] = append(pl.neighbours[e.To], e.From)
	}
	numColumns := pl.assignColumns()
	pl.positionColumns(numColumns)
	pl.findLinks(p)
	return pl
}

// assignColumns gives each rank that occurs a column, and each card its first and last column.
func (pl *placer) assignColumns() (numColumns int) {
	cards := pl.picture.Cards
	pl.firstColumn = make([]int32, len(cards))
	pl.lastColumn = make([]int32, len(cards))
	columnOfRank := make(map[int32]int32)
	for _, i := range pl.byRank {
		column := numberFor(columnOfRank, cards[i].Rank)
		pl.firstColumn[i] = column
		pl.lastColumn[i] = column
	}
	for i := len(cards) - 1; i >= 0; i-- { // backwards, since the cards in a box come after it
		if box := cards[i].Box; box >= 0 {
			pl.firstColumn[box] = min(pl.firstColumn[box], pl.firstColumn[i])
			pl.lastColumn[box] = max(pl.lastColumn[box], pl.lastColumn[i])
		}
	}
	return len(columnOfRank)
}

// positionColumns sets columnX, leftNesting and rightNesting. Columns are 1 apart, and further where
// the borders of boxes run between them.
func (pl *placer) positionColumns(numColumns int) {
	cards := pl.picture.Cards
	pl.leftNesting = make([]int32, len(cards))
	pl.rightNesting = make([]int32, len(cards))
	bordersLeft := make([]int32, numColumns)
	bordersRight := make([]int32, numColumns)
	for i := len(cards) - 1; i >= 0; i-- {
		if pl.hasContents(int32(i)) {
			pl.leftNesting[i]++
			pl.rightNesting[i]++
		}
		first, last := pl.firstColumn[i], pl.lastColumn[i]
		bordersLeft[first] = max(bordersLeft[first], pl.leftNesting[i])
		bordersRight[last] = max(bordersRight[last], pl.rightNesting[i])
		box := cards[i].Box
		if box < 0 {
			continue
		}
		if pl.firstColumn[box] == first {
			pl.leftNesting[box] = max(pl.leftNesting[box], pl.leftNesting[i])
		}
		if pl.lastColumn[box] == last {
			pl.rightNesting[box] = max(pl.rightNesting[box], pl.rightNesting[i])
		}
	}
	pl.columnX = make([]float64, numColumns)
	for column := range pl.columnX {
		pl.columnX[column] = boxSidePadding * float64(bordersLeft[column])
		if column > 0 {
			pl.columnX[column] += pl.columnX[column-1] + 1 + boxSidePadding*float64(bordersRight[column-1])
		}
	}
}

// hasContents reports whether a card is a box with cards in it.
func (pl *placer) hasContents(card int32) bool { return len(pl.contents[card+1]) > 0 }

// arrange positions all cards in the order of their target rows, and reports whether that order has
// changed in any box. It begins with the innermost boxes, since the outer ones need their heights.
func (pl *placer) arrange() (reordered bool) {
	cards := pl.picture.Cards
	for box := len(cards) - 1; box >= noBox; box-- {
		contents := pl.contents[box+1]
		if pl.sortByTargetRow(contents) {
			reordered = true
		}
		height := pl.stackCards(contents)
		if links := pl.links[box+1]; len(contents) > 1 && len(links) > 0 {
			height = pl.align(contents, links, pl.picture, pl.top)
		}
		if box == noBox {
			continue
		}
		cards[box].Height = cardHeight
		if len(contents) > 0 {
			cards[box].Height = height + boxTitleHeight + boxBottomPadding
		}
	}
	pl.setCoordinates()
	return reordered
}

func (pl *placer) sortByTargetRow(cards []int32) (reordered bool) {
	byTarget := func(a, b int32) int { return cmp.Compare(pl.targetRow[a], pl.targetRow[b]) }
	if slices.IsSortedFunc(cards, byTarget) {
		return false
	}
	slices.SortStableFunc(cards, byTarget)
	return true
}

// stackCards puts the cards of one box, in order, as high as their columns allow, and returns the height
// that they need. It notes for align which cards are in each column, and which is directly above which.
func (pl *placer) stackCards(cards []int32) (height float64) {
	pl.stacked = pl.stacked[:0]
	if len(cards) == 0 {
		return 0
	}
	first, last := pl.firstColumn[cards[0]], pl.lastColumn[cards[0]]
	for _, i := range cards {
		first = min(first, pl.firstColumn[i])
		last = max(last, pl.lastColumn[i])
	}
	freeFrom := make([]float64, last-first+1) // by column of the box
	pl.boxFirstColumn = first
	pl.boxColumns = append(pl.boxColumns[:0], make([][]int32, last-first+1)...)
	for _, i := range cards {
		from, to := pl.firstColumn[i]-first, pl.lastColumn[i]-first
		pl.top[i] = slices.Max(freeFrom[from : to+1])
		bottom := pl.top[i] + pl.picture.Cards[i].Height + verticalGap
		lastUpper := int32(-1)
		for column := from; column <= to; column++ {
			freeFrom[column] = bottom
			above := pl.boxColumns[column]
			if n := len(above); n > 0 && above[n-1] != lastUpper {
				lastUpper = above[n-1]
				pl.stacked = append(pl.stacked, stackedPair{upper: lastUpper, lower: i})
			}
			pl.boxColumns[column] = append(above, i)
		}
		height = max(height, bottom)
	}
	return height - verticalGap
}

// setCoordinates sets X, Y and Width of all cards. A box comes before its contents, so its own are known by then.
func (pl *placer) setCoordinates() {
	cards := pl.picture.Cards
	for i := range cards {
		c := &cards[i]
		top := pl.top[i]
		if c.Box >= 0 {
			box := &cards[c.Box]
			top += box.Y - box.Height/2 + boxTitleHeight
		}
		left := pl.columnX[pl.firstColumn[i]] - cardWidth/2 - boxSidePadding*float64(pl.leftNesting[i])
		right := pl.columnX[pl.lastColumn[i]] + cardWidth/2 + boxSidePadding*float64(pl.rightNesting[i])
		c.X = (left + right) / 2
		c.Width = right - left
		c.Y = top + c.Height/2
	}
}

// chooseTargetRows goes through the ranks from one side. Each card's target becomes the mean target of
// its neighbours on that side (the barycentre heuristic). A box's target also includes those of its contents.
func (pl *placer) chooseTargetRows(fromLeft bool) {
	cards := pl.picture.Cards
	n := len(cards)
	for i := range n {
		pl.targetRow[i] = cards[i].Y
	}
	sum := make([]float64, n)
	count := make([]float64, n)
	for pos := 0; pos < n; {
		firstOfRank := pos
		rank := cards[pl.cardInSweep(pos, fromLeft)].Rank
		for ; pos < n && cards[pl.cardInSweep(pos, fromLeft)].Rank == rank; pos++ {
			i := pl.cardInSweep(pos, fromLeft)
			for _, other := range pl.neighbours[i] {
				if isLeft := cards[other].Rank < rank; isLeft == fromLeft {
					sum[i] += pl.targetRow[other]
					count[i]++
				}
			}
			if count[i] > 0 {
				pl.targetRow[i] = sum[i] / count[i]
			}
		}
		pl.separateTargets(firstOfRank, pos, fromLeft)
	}
	for i := n - 1; i >= 0; i-- { // backwards, so that the contents of a box come before it
		if count[i] > 0 {
			sum[i] = pl.targetRow[i] * count[i] // separateTargets may have moved it
		}
		if box := cards[i].Box; box >= 0 {
			sum[box] += sum[i]
			count[box] += count[i]
			if count[box] > 0 {
				pl.targetRow[box] = sum[box] / count[box]
			} else {
				pl.targetRow[box] = cards[box].Y
			}
		}
	}
}

// cardInSweep returns the card at a position of a sweep, which goes through byRank forwards or backwards.
func (pl *placer) cardInSweep(pos int, fromLeft bool) int32 {
	if fromLeft {
		return pl.byRank[pos]
	}
	return pl.byRank[len(pl.byRank)-1-pos]
}

// separateTargets moves the targets of the cards of one rank at least a row apart. They are at the
// positions [from, to) of the sweep, and boxes are left out. Without this, all cards that descend
// from one card would have its row as their target, and nothing to be sorted by.
func (pl *placer) separateTargets(from, to int, fromLeft bool) {
	cards := pl.picture.Cards
	column := pl.columnBuf[:0]
	for pos := from; pos < to; pos++ {
		if i := pl.cardInSweep(pos, fromLeft); !pl.hasContents(i) {
			column = append(column, i)
		}
	}
	pl.columnBuf = column
	slices.SortFunc(column, func(a, b int32) int {
		return cmp.Or(cmp.Compare(pl.targetRow[a], pl.targetRow[b]), cmp.Compare(cards[a].Y, cards[b].Y), cmp.Compare(a, b))
	})
	// Each target becomes the mean of pushing the cards down and of pushing them up.
	down := math.Inf(-1)
	for _, i := range column {
		down = max(down+1, pl.targetRow[i])
		pl.pushedDown[i] = down
	}
	up := math.Inf(1)
	for _, i := range slices.Backward(column) {
		up = min(up-1, pl.targetRow[i])
		pl.targetRow[i] = (pl.pushedDown[i] + up) / 2
	}
}

// edgeCost adds up the bendCost of all edges: the rows between their ends, and a fixed cost for each visible bend.
func (pl *placer) edgeCost() float64 {
	cards := pl.picture.Cards
	cost := 0.0
	for _, e := range pl.picture.Edges {
		cost += bendCost(cards[e.From].Y - cards[e.To].Y)
	}
	return cost
}

// rect is the position and the size of a card.
type rect struct{ x, y, width, height float64 }

func (pl *placer) copyRects() []rect {
	rects := make([]rect, len(pl.picture.Cards))
	for i := range rects {
		c := &pl.picture.Cards[i]
		rects[i] = rect{c.X, c.Y, c.Width, c.Height}
	}
	return rects
}

// applyRects gives the cards their final positions and sizes. It rounds them, since more digits
// cannot be seen and would only make the response longer.
func (pl *placer) applyRects(rects []rect) {
	round := func(x float64) float64 { return math.Round(x*1000) / 1000 }
	for i, r := range rects {
		c := &pl.picture.Cards[i]
		c.X = round(r.x)
		c.Y = round(r.y)
		c.Width = round(r.width)
		c.Height = round(r.height)
	}
}
