package layout

import "strconv"

// maxWordsCompared is the largest number of words in which Merge requires labels to agree.
const maxWordsCompared = 6

// Merge returns a picture with at most limit cards, and for each card of p, the index of the card that
// it has become. If p is small enough, it returns p itself. Otherwise the new picture still needs Place.
//
// Merge joins by batch, then by name. It first tries to join the cards that have the same rank and kind, are
// in the same box or in boxes that it has joined, and whose labels begin with the same words: as many words
// as possible, and in the end none. If that is not enough, it joins all cards of a rank, or of several ranks
// next to each other. Even then it keeps the boxes if the limit allows it. Picture.Merged says which it did.
func (p *Picture) Merge(limit int) (*Picture, []int32) {
	limit = max(limit, 1)
	if len(p.Cards) <= limit {
		identity := make([]int32, len(p.Cards))
		for i := range identity {
			identity[i] = int32(i)
		}
		return p, identity
	}
	targets := make([]int32, len(p.Cards))
	for words := maxWordsCompared; words >= 0; words-- {
		if numTargets := p.targetsByRankAndKind(targets, words, limit); numTargets <= limit {
			return p.mergeInto(targets, numTargets, ByRankAndKind, true), targets
		}
	}
	numRanks := int32(1)
	for i := range p.Cards {
		numRanks = max(numRanks, p.Cards[i].Rank+1, p.Cards[i].LastRank+1)
	}
	fewestRanks := (numRanks + int32(limit) - 1) / int32(limit)
	for ranksPerCard := fewestRanks; ranksPerCard < 2*numRanks; ranksPerCard *= 2 {
		if numTargets := p.targetsByBoxAndRank(targets, p.rankBands(numRanks, ranksPerCard), limit); numTargets <= limit {
			return p.mergeInto(targets, numTargets, ByRank, true), targets
		}
	}
	return p.mergeInto(targets, p.targetsByRank(targets, fewestRanks), ByRank, false), targets
}

// targetsByRankAndKind sets the index of each card in a picture that is merged ByRankAndKind, and returns the
// number of cards there. Only cards whose labels begin with the same words are joined. It stops above limit.
// A box comes before the cards in it, so its target is known by the time that they need it.
func (p *Picture) targetsByRankAndKind(targets []int32, words, limit int) (numTargets int) {
	type key struct {
		box     int32
		rank    int32
		isBatch bool
		kind    string
		words   uint64
	}
	numbers := make(map[key]int32)
	for i := 0; i < len(p.Cards) && len(numbers) <= limit; i++ {
		c := &p.Cards[i]
		k := key{box: noBox, rank: c.Rank, isBatch: c.IsBatch, kind: c.Kind, words: hashWithoutNumbers(firstWords(c.Label, words))}
		if c.Box >= 0 {
			k.box = targets[c.Box]
		}
		targets[i] = numberFor(numbers, k)
	}
	return len(numbers)
}

// rankBands returns the band of each rank. A band has at most ranksPerCard ranks. A new one begins wherever
// a batch begins or ends, so that no band has cards both before and after a batch.
func (p *Picture) rankBands(numRanks, ranksPerCard int32) []int32 {
	beginsBand := make([]bool, numRanks+1)
	for i := range p.Cards {
		if c := &p.Cards[i]; c.IsBatch {
			beginsBand[c.Rank] = true
			beginsBand[max(c.Rank, c.LastRank)+1] = true
		}
	}
	bands := make([]int32, numRanks)
	for rank := int32(1); rank < numRanks; rank++ {
		bands[rank] = bands[rank-1]
		if beginsBand[rank] || rank%ranksPerCard == 0 {
			bands[rank]++
		}
	}
	return bands
}

// targetsByBoxAndRank is like targetsByRankAndKind, but keeps every batch, and joins its jobs in each band of ranks.
func (p *Picture) targetsByBoxAndRank(targets, bands []int32, limit int) (numTargets int) {
	type key struct {
		box, band int32
		batch     int // the index of the card plus 1, if it is a batch
	}
	numbers := make(map[key]int32)
	for i := 0; i < len(p.Cards) && len(numbers) <= limit; i++ {
		c := &p.Cards[i]
		k := key{box: c.Box, band: bands[c.Rank]}
		if c.IsBatch {
			k.batch = i + 1
		}
		targets[i] = numberFor(numbers, k)
	}
	return len(numbers)
}

// targetsByRank joins all cards of ranksPerCard ranks, whatever boxes they are in.
func (p *Picture) targetsByRank(targets []int32, ranksPerCard int32) (numTargets int) {
	numbers := make(map[int32]int32)
	for i := range p.Cards {
		targets[i] = numberFor(numbers, p.Cards[i].Rank/ranksPerCard)
	}
	return len(numbers)
}

// numberFor numbers keys from 0, in the order in which they first occur.
func numberFor[K comparable](numbers map[K]int32, key K) int32 {
	number, ok := numbers[key]
	if !ok {
		number = int32(len(numbers))
		numbers[key] = number
	}
	return number
}

// mergeInto returns a picture in which card i of p is part of card targets[i].
// The ranks of the new cards may have gaps, which Place closes.
func (p *Picture) mergeInto(targets []int32, numTargets int, how Merged, keepBoxes bool) *Picture {
	merged := &Picture{Cards: make([]Card, numTargets), Groups: len(p.Cards), Merged: how}
	numSources := make([]int, numTargets)
	labels := make([]sharedWords, numTargets)
	for i := range p.Cards {
		source := &p.Cards[i]
		target := &merged.Cards[targets[i]]
		numSources[targets[i]]++
		labels[targets[i]].add(source.Label)
		if numSources[targets[i]] > 1 {
			target.absorb(source)
			continue
		}
		*target = *source
		target.X, target.Y, target.Width, target.Height = 0, 0, 0, 0
		if !keepBoxes {
			target.Box = noBox
			target.Batch = 0
		} else if source.Box >= 0 {
			target.Box = targets[source.Box]
		}
	}
	for i := range merged.Cards {
		if c := &merged.Cards[i]; numSources[i] > 1 {
			c.Label = mergedLabel(c, labels[i].label())
			if how == ByRank {
				c.IsBatch = false
				c.LastRank = c.Rank
			}
		}
	}
	merged.Edges = mergeEdges(p.Edges, targets)
	return merged
}

// absorb adds the nodes of another card to c.
func (c *Card) absorb(other *Card) {
	c.Node = 0
	c.First = min(c.First, other.First)
	c.Last = max(c.Last, other.Last)
	c.Size += other.Size
	c.Rank = min(c.Rank, other.Rank)
	c.LastRank = max(c.LastRank, other.LastRank)
	if c.Kind != other.Kind {
		c.Kind = ""
	}
	c.IsBatch = c.IsBatch && other.IsBatch
}

// mergedLabel returns the label of a card that was merged from several, whose labels begin with shared.
func mergedLabel(c *Card, shared string) string {
	switch {
	case shared != "" && shared != "batch…": // cardLabel calls a batch without a name "batch 7"
		return shared
	case c.IsBatch:
		return strconv.Itoa(int(c.Size)) + " batches"
	case c.Kind != "":
		return c.Kind
	}
	return strconv.Itoa(int(c.Size)) + " nodes"
}

// mergeEdges combines edges into one for each pair of merged cards.
func mergeEdges(edges []Edge, targets []int32) []Edge {
	var merged []Edge
	indexOfPair := make(map[[2]int32]int32)
	for _, e := range edges {
		from, to := targets[e.From], targets[e.To]
		if from == to {
			continue
		}
		i := numberFor(indexOfPair, [2]int32{from, to})
		if int(i) == len(merged) {
			merged = append(merged, Edge{From: from, To: to})
		}
		merged[i].On |= e.On
		merged[i].Size += e.Size
	}
	sortEdges(merged)
	return merged
}
