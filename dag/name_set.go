package dag

import (
	"bytes"
	"hash/maphash"
)

// nameSet finds names that are used twice in one batch. It is a hash table with linear probing,
// keyed by batch and name. It stores only the numbers of the nodes, since the Builder has their names.
type nameSet struct {
	seed  maphash.Seed
	table []int32 // its length is a power of two; 0 marks a free element
	count int
}

func (s *nameSet) hash(b *Builder, id int32) uint64 {
	const goldenRatio = 0x9e3779b97f4a7c15 // spreads the numbers of batches over all bits
	return maphash.Bytes(s.seed, b.nameBytes(id)) ^ uint64(uint32(b.batchOf[id])+1)*goldenRatio
}

// add notes the name of a node. If another node of its batch has that name, it returns that node instead.
func (s *nameSet) add(b *Builder, id int32) (other int32, taken bool) {
	if s.count*2 >= len(s.table) {
		s.grow(b)
	}
	mask := uint64(len(s.table) - 1)
	for i := s.hash(b, id) & mask; ; i = (i + 1) & mask {
		other := s.table[i]
		if other == 0 {
			s.table[i] = id
			s.count++
			return 0, false
		}
		if b.batchOf[other] == b.batchOf[id] && bytes.Equal(b.nameBytes(other), b.nameBytes(id)) {
			return other, true
		}
	}
}

// grow doubles the table.
func (s *nameSet) grow(b *Builder) {
	old := s.table
	s.table = make([]int32, max(64, 2*len(old)))
	mask := uint64(len(s.table) - 1)
	for _, id := range old {
		if id == 0 {
			continue
		}
		i := s.hash(b, id) & mask
		for s.table[i] != 0 {
			i = (i + 1) & mask
		}
		s.table[i] = id
	}
}
