package layout

import (
	"slices"
	"strings"
	"unicode"
)

// minMergedBatches is the smallest number of similar sibling batches that MergeBatches joins.
const minMergedBatches = 5

// MergeBatches returns a picture in which five or more sibling batches of the same shape share one box, and for each
// card of p, the index of the card that it has become. A workflow with one batch per file then has one card per stage.
// If there are no such batches, it returns p itself. Otherwise the new picture still needs Place.
//
// Batches have the same shape if their cards agree in kind, rank, name and edges. The sizes of those cards may differ,
// and so may the names of the batches. Cards outside the batches are joined too if only those batches told them apart.
func (p *Picture) MergeBatches() (*Picture, []int32) {
	isCandidate := p.batchesWithManySiblings(make([]int32, len(p.Cards)))
	if !slices.Contains(isCandidate, true) {
		return p.Merge(len(p.Cards))
	}
	classes := p.classesByTask(isCandidate)
	p.refineShapes(classes)
	isMerged := p.batchesWithManySiblings(classes)
	if !slices.Contains(isMerged, true) {
		return p.Merge(len(p.Cards))
	}
	p.separateOtherBatches(classes, isMerged)
	numClasses := p.refineShapes(classes)
	if numClasses == len(p.Cards) {
		return p, classes
	}
	merged := p.mergeInto(classes, numClasses, ByShape, true)
	merged.Groups = p.Groups
	return merged, classes
}

// siblingClass identifies the cards of one class in one box.
type siblingClass struct{ box, class int32 }

// batchesWithManySiblings reports for each card whether it is a batch whose box has at least minMergedBatches batches of its class.
func (p *Picture) batchesWithManySiblings(classes []int32) []bool {
	sizes := make(map[siblingClass]int32)
	for i := range p.Cards {
		if c := &p.Cards[i]; c.IsBatch {
			sizes[siblingClass{c.Box, classes[i]}] += c.Size
		}
	}
	hasMany := make([]bool, len(p.Cards))
	for i := range p.Cards {
		c := &p.Cards[i]
		parents := int32(1)
		if c.Box >= 0 {
			parents = p.Cards[c.Box].Size // Merge may have joined several
		}
		hasMany[i] = c.IsBatch && sizes[siblingClass{c.Box, classes[i]}]/parents >= minMergedBatches
	}
	return hasMany
}

// classesByTask sorts the cards into classes by their rank, kind and name. The names of candidates, the batches that may be
// merged, only identify items. Their words are therefore ignored in all names, as in "download acme.csv".
func (p *Picture) classesByTask(isCandidate []bool) []int32 {
	type task struct {
		isBatch    bool
		rank       int32
		kind, name string
	}
	itemWords := make(map[string]bool)
	for i := range p.Cards {
		if isCandidate[i] {
			for _, word := range lettersOf(p.Cards[i].Label) {
				itemWords[word] = true
			}
		}
	}
	isInCandidate := func(c *Card) bool { return c.Box >= 0 && isCandidate[c.Box] }
	names := make([]string, len(p.Cards))
	namesOfTask := make(map[task]map[string]int32)
	for i := range p.Cards {
		c := &p.Cards[i]
		names[i] = strings.Join(slices.DeleteFunc(lettersOf(c.Label), func(word string) bool { return itemWords[word] }), " ")
		if isInCandidate(c) {
			unnamed := task{isBatch: c.IsBatch, rank: c.Rank, kind: c.Kind}
			if namesOfTask[unnamed] == nil {
				namesOfTask[unnamed] = make(map[string]int32)
			}
			numberFor(namesOfTask[unnamed], names[i])
		}
	}
	classes := make([]int32, len(p.Cards))
	numbers := make(map[task]int32)
	for i := range p.Cards {
		c := &p.Cards[i]
		t := task{isBatch: c.IsBatch, rank: c.Rank, kind: c.Kind}
		if namesAreData := isInCandidate(c) && len(namesOfTask[t]) > maxDistinctNames; !namesAreData {
			t.name = names[i]
		}
		classes[i] = numberFor(numbers, t)
	}
	return classes
}

// lettersOf splits a label into words, dropping digits and punctuation.
func lettersOf(label string) []string {
	return strings.FieldsFunc(label, func(r rune) bool { return !unicode.IsLetter(r) })
}

// separateOtherBatches splits the classes of the batches that are not merged, so that no two siblings share one.
// In boxes that are merged, the nth such batch of each box stays with the nth of the others.
func (p *Picture) separateOtherBatches(classes []int32, isMerged []bool) {
	type place struct{ class, nth int32 }
	isMergedClass := make(map[int32]bool)
	for i, class := range classes {
		isMergedClass[class] = isMergedClass[class] || isMerged[i]
	}
	seen := make(map[siblingClass]int32)
	numbers := make(map[place]int32)
	for i := range p.Cards {
		at := place{class: classes[i]}
		if c := &p.Cards[i]; c.IsBatch && !isMergedClass[at.class] {
			seen[siblingClass{c.Box, at.class}]++
			at.nth = seen[siblingClass{c.Box, at.class}]
		}
		classes[i] = numberFor(numbers, at)
	}
}

// refineShapes splits the classes whose cards differ in the classes of their box, contents or neighbours, as
// refineByNeighbours does for jobs. It numbers the classes in the order of their first cards, and returns their count.
func (p *Picture) refineShapes(classes []int32) (numClasses int) {
	const child, parent, member = 0, 1, 2
	type shape struct {
		class, box int32
		relatives  uint64
	}
	relatives := make([][]uint64, len(p.Cards))
	relate := func(card, other int32, condition, relation uint64) {
		relatives[card] = append(relatives[card], uint64(classes[other])<<16|condition<<2|relation)
	}
	for range maxRefinements {
		for _, e := range p.Edges {
			relate(e.From, e.To, uint64(e.On), child)
			relate(e.To, e.From, uint64(e.On), parent)
		}
		for i := range p.Cards {
			if box := p.Cards[i].Box; box >= 0 {
				relate(box, int32(i), 0, member)
			}
		}
		numbers := make(map[shape]int32)
		for i := range p.Cards {
			s := shape{class: classes[i], box: noBox}
			if box := p.Cards[i].Box; box >= 0 {
				s.box = classes[box] // a box comes before its cards, so this is its new class
			}
			slices.Sort(relatives[i])
			for _, relative := range slices.Compact(relatives[i]) {
				s.relatives = mixBits(s.relatives ^ relative)
			}
			relatives[i] = relatives[i][:0]
			classes[i] = numberFor(numbers, s)
		}
		if len(numbers) == numClasses {
			break
		}
		numClasses = len(numbers)
	}
	return numClasses
}
