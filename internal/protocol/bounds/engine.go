package bounds

import (
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/protocol/ability"
)

// Engine are the limits that an engine is started with.
type Engine struct {
	// MaxBody is the most bytes of a job's arguments or result.
	MaxBody int
	// MaxNodes is the most nodes of one graph.
	MaxNodes int
	// Level is what all engines can do.
	Level ability.Level
}

// DefaultEngine are 1 MiB for arguments and results, and what the rules allow of
// nodes.
func DefaultEngine() Engine { return Engine{MaxBody: 1 << 20, MaxNodes: dag.DefaultLimits.Nodes} }

// published is how engines write their limits into the comment of the table
// submissions. Whoever may write into that table can read it, and so can programs
// that are older or newer than the tables. The function heddle_submit of the schema reads it too.
const published = "submissions from transactions of users; the engine runs with --max-body %d --max-nodes %d"

// String is what engines publish.
func (e Engine) String() string {
	return fmt.Sprintf(published, e.MaxBody, e.MaxNodes) + ability.Clauses(e.Level)
}

// ReadEngine reads what engines publish. If it says nothing, the limits are the
// defaults: so are those of an engine that does not publish its own.
func ReadEngine(text string) Engine {
	e, _ := parseEngine(text)
	return e
}

// parseEngine is ReadEngine, and also reports whether an engine has published the text.
func parseEngine(text string) (e Engine, isPublished bool) {
	if _, err := fmt.Sscanf(text, published, &e.MaxBody, &e.MaxNodes); err != nil {
		return DefaultEngine(), false
	}
	e.Level = ability.OfComment(text)
	return e, true
}

// Replacing returns what to publish in place of the present text. If an engine has published that text, the clauses
// that this release knows stay.
func (e Engine) Replacing(present string) string {
	if earlier, isPublished := parseEngine(present); !isPublished || e.Level > earlier.Level {
		return e.String()
	}
	return fmt.Sprintf(published, e.MaxBody, e.MaxNodes) + ability.ClausesIn(present)
}
