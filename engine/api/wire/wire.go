// Package wire (internal to the engine, not API) turns messages of the API into values of
// the engine and refuses those that are not sound. It is pure: no network, no database, no
// clock. Its errors wrap model.ErrInvalid and name the field, in the words of the proto,
// and the value. The handlers of engine/api use it, and the import of submissions written
// in users' own transactions.
package wire

import "github.com/heddle-io/heddle/internal/bounds"

// Bounds of what people write by hand; none of them is configurable.
const (
	maxTextBytes        = bounds.Text
	maxTags             = bounds.Tags
	maxHeaders          = bounds.Headers
	maxHeaderValueBytes = bounds.HeaderValue
	maxDuration         = bounds.Duration
	maxErrorBytes       = 64 << 10 // bytes of an attempt's error that are kept
)

// defaultQueue takes the jobs that name none.
const defaultQueue = "default"

// Limits bounds what is accepted. The zero value refuses every body; see
// DefaultLimits.
type Limits bounds.Engine

// DefaultLimits are those of an engine that is given none.
func DefaultLimits() Limits { return Limits(bounds.DefaultEngine()) }

// CheckNodeCount refuses a graph that has too many nodes.
func (l Limits) CheckNodeCount(nodes int) error {
	if nodes > l.MaxNodes {
		return invalid("nodes", "%d nodes are over the limit of %d; divide the workflow, or start the engine with a larger --max-nodes", nodes, l.MaxNodes)
	}
	return nil
}
