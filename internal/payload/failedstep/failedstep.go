// Package failedstep says how a step that has failed for good is stored: as a step of its own, under a marked name.
// Workers that do not know of this find no result, and run the step again. Engine and SDK share the package.
package failedstep

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/internal/protocol/bounds"
)

// mark is chr(21) in queries/steps.sql.
const mark = "\x15"

// Name returns the name under which the failure of a step is stored.
func Name(step string) string {
	if len(mark)+len(step) <= bounds.Text {
		return mark + step
	}
	sum := sha256.Sum256([]byte(step))
	return fmt.Sprintf("%s%s...%x", mark, strings.ToValidUTF8(step[:bounds.Text-20], ""), sum[:8])
}

// Cut returns the name of a step as people know it, and whether it stands for a failure.
func Cut(stored string) (step string, failed bool) { return strings.CutPrefix(stored, mark) }
