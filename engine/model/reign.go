package model

// Reign names the leader's epoch and timeline; every scheduling write is
// fenced with it.
type Reign struct {
	Epoch    uint64
	Timeline int32
}
