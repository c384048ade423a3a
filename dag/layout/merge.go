package layout

import "strconv"

// Merge returns a picture with at most limit cards, and for each card of p, the index of the card that
// it has become. If p is small enough, it returns p itself. Otherwise the new picture still needs Place.
//
// Merge first tries to join the cards that have the same rank and kind and are in the same box, or in boxes
// that it has joined. If that is not enough, it joins all cards of a rank, or of several ranks next to
// each other. Picture.Merged says which it did.
func (p *Picture) Merge(limit int) (*Picture, []int32) {
	limit = max(limit, 1)
	if len(p.Cards) <= limit {
		identity := make([]int32, len(p.Cards))
		for i := range identity {
			identity[i] = int32(i)
		}
		return p, identity
	}
	if targets, numTargets := p.targetsByRankAndKind(); numTargets <= limit {
		return p.mergeInto(targets, numTargets, ByRankAndKind), targets
	}
	targets, numTargets := p.targetsByRank(limit)
	return p.mergeInto(targets, numTargets, ByRank), targets
}

// targetsByRankAndKind returns the index of each card in a picture that is merged ByRankAndKind.
// A box comes before the cards in it, so its target is known by the time that they need it.
func (p *Picture) targetsByRankAndKind() (targets []int32, numTargets int) {
	type key struct {
		box     int32
		rank    int32
		isBatch bool
		kind    string
	}
	targets = make([]int32, len(p.Cards))
	numbers := make(map[key]int32)
	for i := range p.Cards {
		c := &p.Cards[i]
		k := key{box: noBox, rank: c.Rank, isBatch: c.IsBatch, kind: c.Kind}
		if c.Box >= 0 {
			k.box = targets[c.Box]
		}
		targets[i] = numberFor(numbers, k)
	}
	return targets, len(numbers)
}

// targetsByRank returns the index of each card in a picture that is merged ByRank into at most limit cards.
func (p *Picture) targetsByRank(limit int) (targets []int32, numTargets int) {
	numRanks := int32(1)
	for i := range p.Cards {
		numRanks = max(numRanks, p.Cards[i].Rank+1)
	}
	ranksPerCard := (numRanks + int32(limit) - 1) / int32(limit)
	targets = make([]int32, len(p.Cards))
	numbers := make(map[int32]int32)
	for i := range p.Cards {
		targets[i] = numberFor(numbers, p.Cards[i].Rank/ranksPerCard)
	}
	return targets, len(numbers)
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
func (p *Picture) mergeInto(targets []int32, numTargets int, how Merged) *Picture {
	merged := &Picture{Cards: make([]Card, numTargets), Groups: len(p.Cards), Merged: how}
	numSources := make([]int, numTargets)
	for i := range p.Cards {
		source := &p.Cards[i]
		target := &merged.Cards[targets[i]]
		numSources[targets[i]]++
		if numSources[targets[i]] > 1 {
			target.absorb(source)
			continue
		}
		*target = *source
		target.X, target.Y, target.Width, target.Height = 0, 0, 0, 0
		if how == ByRank { // such a picture has no boxes
			target.Box = noBox
			target.Batch = 0
		} else if source.Box >= 0 {
			target.Box = targets[source.Box]
		}
	}
	for i := range merged.Cards {
		if c := &merged.Cards[i]; numSources[i] > 1 {
			c.Label = mergedLabel(c)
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

// mergedLabel returns the label of a card that was merged from several.
func mergedLabel(c *Card) string {
	switch {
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
