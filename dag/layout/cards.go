package layout

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/heddle-io/heddle/dag"
)

// newPicture makes a card for each class, in the order of their first nodes.
func newPicture(s Structure, classes []int32, out, in *adjacency, r *ranks) *Picture {
	const noCard = -1
	p := &Picture{}
	cardOfClass := slices.Repeat([]int32{noCard}, int(slices.Max(classes))+1)
	cardOfNode := make([]int32, len(classes))
	cardOfNode[dag.Root] = noBox
	var names []commonName   // by card
	var shared []sharedWords // by card; only of jobs with edges, as in splitByFirstWords
	for id := int32(1); int(id) < len(classes); id++ {
		node := dag.ID(id)
		card := cardOfClass[classes[id]]
		if card == noCard {
			card = int32(len(p.Cards))
			cardOfClass[classes[id]] = card
			batch := s.Batch(node)
			p.Cards = append(p.Cards, Card{
				Batch: batch, Box: cardOfNode[batch], IsBatch: s.IsBatch(node), Kind: s.KindName(s.Kind(node)),
				Node: node, First: node, Rank: r.start[id], LastRank: r.end[id],
			})
			names = append(names, commonName{})
			shared = append(shared, sharedWords{})
		}
		p.Cards[card].Size++
		p.Cards[card].Last = node
		names[card].add(s.Name(node))
		if hasEdges(out, in, id) {
			shared[card].add(s.Name(node))
		}
		cardOfNode[id] = card
		if card != cardOfNode[id-1] { // a new range of nodes begins
			p.Los = append(p.Los, node)
			p.Grps = append(p.Grps, card)
		}
	}
	for i := range p.Cards {
		c := &p.Cards[i]
		c.Label = cardLabel(c, cmp.Or(names[i].text(), shared[i].label()))
		if c.Size > 1 {
			c.Node = 0
		}
	}
	p.Groups = len(p.Cards)
	p.Edges = edgesBetweenCards(out, cardOfNode)
	return p
}

// cardLabel returns the name that the nodes of a card have in common. Without one, it uses their kind or a number.
func cardLabel(c *Card, name string) string {
	switch {
	case name != "":
		return name
	case c.IsBatch:
		return "batch " + strconv.Itoa(int(c.First))
	case c.Kind != "":
		return c.Kind
	}
	return "node " + strconv.Itoa(int(c.First))
}

// edgesBetweenCards combines the edges between nodes into one edge for each pair of cards.
func edgesBetweenCards(out *adjacency, cardOfNode []int32) []Edge {
	var edges []Edge
	indexOfPair := make(map[[2]int32]int32)
	// Most edges join the same cards as the one before, which saves a look-up.
	var lastPair [2]int32
	index := int32(-1)
	for id := int32(1); int(id) < len(cardOfNode); id++ {
		children, conditions := out.of(id)
		for i, child := range children {
			pair := [2]int32{cardOfNode[id], cardOfNode[child]}
			if pair[0] == pair[1] {
				continue
			}
			if pair != lastPair || index < 0 {
				var ok bool
				index, ok = indexOfPair[pair]
				if !ok {
					index = int32(len(edges))
					indexOfPair[pair] = index
					edges = append(edges, Edge{From: pair[0], To: pair[1]})
				}
				lastPair = pair
			}
			edges[index].On |= conditions[i]
			edges[index].Size++
		}
	}
	sortEdges(edges)
	return edges
}

func sortEdges(edges []Edge) {
	slices.SortFunc(edges, func(a, b Edge) int {
		if a.From != b.From {
			return int(a.From - b.From)
		}
		return int(a.To - b.To)
	})
}
