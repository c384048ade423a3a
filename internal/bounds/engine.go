package bounds

import (
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/dag"
)

// Engine are the limits that an engine is started with.
type Engine struct {
	// MaxBody is the most bytes of a job's arguments or result.
	MaxBody int
	// MaxNodes is the most nodes of one graph.
	MaxNodes int
	// Unique: submissions may have unique keys.
	Unique bool
	// Limits: jobs may have tenants and name resources.
	Limits bool
	// Waits: nodes may wait for signals and times.
	Waits bool
	// Frees: a failure may free a unique key.
	Frees bool
	// Flows: workflows may be written as functions.
	Flows bool
	// Tags: workflows may have tags.
	Tags bool
	// JSON: submissions may be written as JSON, as the function heddle_submit of the schema does.
	JSON bool
	// Together: all that needs fsm.AbilitiesTogether may be used, such as waits for other runs.
	Together bool
	// UniqueByArgs: submissions may ask for a unique key from their arguments.
	UniqueByArgs bool
	// LooksAgain: after a notification, the leader looks for submissions that were committed
	// without one. Only the leader needs to do so.
	LooksAgain bool
}

// DefaultEngine are 1 MiB for arguments and results, and what the rules allow of
// nodes.
func DefaultEngine() Engine { return Engine{MaxBody: 1 << 20, MaxNodes: dag.DefaultLimits.Nodes} }

// published is how engines write their limits into the comment of the table
// submissions. Whoever may write into that table can read it, and so can programs
// that are older or newer than the tables. The function heddle_submit of the schema reads it too.
const published = "submissions from transactions of users; the engine runs with --max-body %d --max-nodes %d"

// These follow it once all engines understand them. Programs of earlier releases look
// for unique keys at the end.
const (
	withLimits = " and knows limits"
	withWaits  = " and knows waits"
	withLooks  = " and looks again"
	withFrees  = " and frees keys"
	withFlows  = " and runs flows"
	withTags   = " and tags workflows"
	withJSON   = " and reads JSON"
	withLinks  = " and links runs"
	withHashes = " and hashes arguments"
	withKeys   = " and takes unique keys"
)

// String is what engines publish.
func (e Engine) String() string {
	text := fmt.Sprintf(published, e.MaxBody, e.MaxNodes)
	if e.Limits {
		text += withLimits
	}
	if e.Waits {
		text += withWaits
	}
	if e.LooksAgain {
		text += withLooks
	}
	if e.Frees {
		text += withFrees
	}
	if e.Flows {
		text += withFlows
	}
	if e.Tags {
		text += withTags
	}
	if e.JSON {
		text += withJSON
	}
	if e.Together {
		text += withLinks
	}
	if e.UniqueByArgs {
		text += withHashes
	}
	if e.Unique {
		text += withKeys
	}
	return text
}

// ReadEngine reads what engines publish. If it says nothing, the limits are the
// defaults: so are those of an engine that does not publish its own.
func ReadEngine(text string) Engine {
	var e Engine
	if _, err := fmt.Sscanf(text, published, &e.MaxBody, &e.MaxNodes); err != nil {
		return DefaultEngine()
	}
	e.Unique, e.Limits, e.Waits = strings.HasSuffix(text, withKeys), strings.Contains(text, withLimits), strings.Contains(text, withWaits)
	e.LooksAgain, e.Frees, e.Flows = strings.Contains(text, withLooks), strings.Contains(text, withFrees), strings.Contains(text, withFlows)
	e.Tags, e.JSON = strings.Contains(text, withTags), strings.Contains(text, withJSON)
	e.Together = strings.Contains(text, withLinks)
	e.UniqueByArgs = strings.Contains(text, withHashes)
	return e
}

// With returns e with the features of other too.
func (e Engine) With(other Engine) Engine {
	e.Unique, e.Limits, e.Waits = e.Unique || other.Unique, e.Limits || other.Limits, e.Waits || other.Waits
	e.LooksAgain, e.Frees, e.Flows = e.LooksAgain || other.LooksAgain, e.Frees || other.Frees, e.Flows || other.Flows
	e.Tags, e.JSON = e.Tags || other.Tags, e.JSON || other.JSON
	e.Together = e.Together || other.Together
	e.UniqueByArgs = e.UniqueByArgs || other.UniqueByArgs
	return e
}
