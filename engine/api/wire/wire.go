// Package wire (internal to the engine, not API) checks the messages of the API, and converts them
// to the values of package model. It uses no network and no database. Its errors wrap
// model.ErrInvalid, and name the value and the field as the .proto files spell it.
//
// The handlers of engine/api call it. So does the engine for submissions that it reads from
// Postgres, such as those that users write in their own transactions.
package wire

import (
	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/rules/kinds"
)

// These bound the fields of messages. Unlike Limits, they cannot be configured.
const (
	maxTextBytes        = bounds.Text // of a name, kind, queue, key or tag
	maxTags             = bounds.Tags
	maxHeaders          = bounds.Headers
	maxHeaderValueBytes = bounds.HeaderValue
	maxDuration         = bounds.Duration
	maxErrorBytes       = 64 << 10 // of the error text of an attempt, a call or a reply
)

// DefaultQueue is the queue of a job that names none.
const DefaultQueue = "default"

// Limits has the configurable bounds: the size of arguments and results, which are called bodies,
// and the number of nodes in a graph. Its methods convert the messages that these bounds apply to.
// The zero value refuses every body, so start from DefaultLimits.
type Limits struct {
	MaxBody, MaxNodes int
	// Kinds has the stored defaults, which every converted job gets. It may be nil.
	Kinds *kinds.Table
	// HasLevel reports whether every engine that may lead has an ability level. If it is nil, they all have every level.
	HasLevel func(ability.Level) bool
}

// DefaultLimits returns the limits of an engine whose configuration sets none.
func DefaultLimits() Limits {
	defaults := bounds.DefaultEngine()
	return Limits{MaxBody: defaults.MaxBody, MaxNodes: defaults.MaxNodes}
}

// CheckNodeCount refuses a graph that has more than MaxNodes nodes.
func (l Limits) CheckNodeCount(nodes int) error {
	if nodes > l.MaxNodes {
		return Invalid("nodes", "%d nodes are over the limit of %d; split the workflow, or start the engine with a larger --max-nodes", nodes, l.MaxNodes)
	}
	return nil
}
