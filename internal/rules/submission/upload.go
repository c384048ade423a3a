package submission

import (
	"fmt"
	"iter"

	"github.com/heddle-io/heddle/internal/rules/idempotency"
)

// UploadCheck checks the jobs in the parts of a large addition against each other and against the graph that names
// them, so that nothing can refuse them when they join their batches. It keeps about 40 bytes for each job.
type UploadCheck struct {
	// Incoming counts the jobs that have passed the check, by their container.
	Incoming map[int32]int32
	// HasTopNames is true if a job that goes directly into the growing batch has a name. CheckMembers is needed only then.
	HasTopNames bool

	nodes   int
	isBatch func(index int) bool
	seen    map[idempotency.Key]int32 // how many nodes have each identity
}

// NewUploadCheck begins the check for a graph. isBatch reports whether the node with an index is a batch.
func NewUploadCheck(graph []idempotency.Node, isBatch func(index int) bool) *UploadCheck {
	c := &UploadCheck{Incoming: map[int32]int32{}, nodes: len(graph), isBatch: isBatch, seen: map[idempotency.Key]int32{}}
	for i := range graph {
		c.seen[graph[i].Identity()]++
	}
	return c
}

// AddJob checks the next job, and returns how many earlier nodes have the same identity. container is as in NodeSpec.
func (c *UploadCheck) AddJob(container int32, name string, identity idempotency.Key) (twins int32, err error) {
	if index := int(-container - 1); container < 0 && (index >= c.nodes || !c.isBatch(index)) {
		return 0, fmt.Errorf("parts: a job's \"container\" field is %d, which does not refer to a batch in the workflow graph", container)
	}
	twins = c.seen[identity]
	if name != "" && twins > 0 {
		return 0, fmt.Errorf("two nodes are named %q; names must be unique within a batch", name)
	}
	c.seen[identity]++
	c.Incoming[container]++
	c.HasTopNames = c.HasTopNames || container == 0 && name != ""
	return twins, nil
}

// CheckMembers returns an error if the addition uses one of the names that the members of the growing batch have.
func (c *UploadCheck) CheckMembers(batch int32, names iter.Seq[string]) error {
	for name := range names {
		if member := (idempotency.Node{Name: name}); c.seen[member.Identity()] > 0 {
			return fmt.Errorf("batch %d already has a member named %q", batch, name)
		}
	}
	return nil
}

// MissingPartError returns the error for a graph that names a part which is not stored.
func MissingPartError(upload string, number int32) error {
	return fmt.Errorf("parts: part %d of upload %s is not stored, or was used before; send all parts with AppendPart first", number, upload)
}
