package layout

import (
	"slices"

	"github.com/heddle-io/heddle/dag"
)

const (
	// maxRefinements bounds the passes of refineByNeighbours. Each pass finds differences that are one
	// edge further away. Long chains do not need many, because their ranks tell them apart from the start.
	maxRefinements = 8
	// maxNameSplits bounds how often classes are split by names. Each split may make other classes differ.
	maxNameSplits = 3
)

// Group returns a picture with one card for each group of similar nodes. The cards have ranks, but
// no positions yet; see Place.
//
// Jobs are similar if they have the same batch and kind, and their parents and children are in the same
// groups. But if such jobs have a few different names, or names with a few different first words, each
// gets a group. If all this makes very many groups, those with the same name, kind, batch and rank are
// joined again. A batch is always a group of its own, and is drawn as a box around the cards of its members.
func Group(s Structure) *Picture {
	out, in := adjacencies(s)
	r := computeRanks(s, &out, &in)
	// classes has a number for each node. The nodes with the same number will share a card.
	classes := initialClasses(s, &out, &in, &r)
	refineByNeighbours(s, &out, &in, classes)
	for range maxNameSplits {
		byWords := splitByFirstWords(s, &out, &in, classes)
		if byNames := splitByNames(s, classes); !byNames && !byWords {
			break
		}
		refineByNeighbours(s, &out, &in, classes)
	}
	joinByNames(s, classes, &r)
	return newPicture(s, classes, &out, &in, &r)
}

// initialClasses gives each batch a class of its own, and sorts the jobs into classes by their batch,
// kind and ranks. Classes count from 1.
func initialClasses(s Structure, out, in *adjacency, r *ranks) []int32 {
	type key struct {
		batch            dag.ID
		kind             int32
		start, remaining int32 // -1 for a job without edges
	}
	n := int32(s.Len() + 1)
	classes := make([]int32, n)
	classByKey := make(map[key]int32)
	nextClass := int32(1)
	var lastKey key
	var lastClass int32
	for id := int32(1); id < n; id++ {
		if s.IsBatch(dag.ID(id)) {
			classes[id] = nextClass
			nextClass++
			continue
		}
		k := key{batch: s.Batch(dag.ID(id)), kind: s.Kind(dag.ID(id)), start: -1, remaining: -1}
		if hasEdges(out, in, id) {
			k.start = r.start[id]
			k.remaining = r.remaining[id]
		}
		if k == lastKey && lastClass != 0 { // most jobs are like the one before, which saves a look-up
			classes[id] = lastClass
			continue
		}
		class, ok := classByKey[k]
		if !ok {
			class = nextClass
			classByKey[k] = class
			nextClass++
		}
		classes[id] = class
		lastKey = k
		lastClass = class
	}
	return classes
}

func hasEdges(out, in *adjacency, id int32) bool { return out.degree(id) > 0 || in.degree(id) > 0 }

// refineByNeighbours splits the classes whose jobs have parents or children in different classes.
// It repeats that until nothing changes, or maxRefinements times.
func refineByNeighbours(s Structure, out, in *adjacency, classes []int32) {
	var jobs []int32 // those with edges
	for id := int32(1); int(id) < len(classes); id++ {
		if !s.IsBatch(dag.ID(id)) && hasEdges(out, in, id) {
			jobs = append(jobs, id)
		}
	}
	highestClass := slices.Max(classes)
	signatures := make([]uint64, len(jobs))
	classBySignature := make(map[uint64]int32, len(jobs)/4)
	numberTaken := make([]bool, highestClass+1)
	var buf []uint64
	for range maxRefinements {
		clear(classBySignature)
		numberTaken = append(numberTaken[:0], make([]bool, highestClass+1)...)
		for i, id := range jobs {
			signatures[i], buf = signature(classes, out, in, id, buf)
		}
		split := false
		for i, id := range jobs {
			class, ok := classBySignature[signatures[i]]
			if !ok {
				// The first signature in a class keeps its number, and each further one gets a new number.
				class = classes[id]
				if numberTaken[class] {
					highestClass++
					class = highestClass
					split = true
				} else {
					numberTaken[class] = true
				}
				classBySignature[signatures[i]] = class
			}
			classes[id] = class
		}
		if !split {
			return
		}
	}
}

// signature returns a hash of a node's class and of the set of its edges, each given by its direction,
// its condition and the class at its other end. It also returns buf, for the next call to reuse.
func signature(classes []int32, out, in *adjacency, id int32, buf []uint64) (uint64, []uint64) {
	edges := buf[:0]
	for direction, a := range [...]*adjacency{out, in} {
		neighbours, conditions := a.of(id)
		for i, other := range neighbours {
			edge := uint64(uint32(classes[other]))<<8 | uint64(conditions[i])<<1 | uint64(direction)
			if n := len(edges); n > 0 && edges[n-1] == edge {
				continue // a wide fan has many equal edges in a row, which need not be sorted
			}
			edges = append(edges, edge)
		}
	}
	slices.Sort(edges)
	hash := mixBits(uint64(uint32(classes[id])))
	for i, edge := range edges {
		if i == 0 || edge != edges[i-1] {
			hash = mixBits(hash ^ edge)
		}
	}
	return hash, edges
}

// mixBits is the finalizer of splitmix64.
func mixBits(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}
