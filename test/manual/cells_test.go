package manual

import (
	"testing"

	"github.com/heddle-io/heddle/internal/test/porttest"
)

// The printed recipe runs on two engines with a database each. A third cell is down.
func TestTheRecipeForCellsWorks(t *testing.T) {
	t.Parallel()
	runTests(t, append(blocks(t, "operations/cells.md"), "//line testdata/cells_test.go:1\n"+read(t, testdata+"cells_test.go")),
		"CELL_eu="+startEngine(t), "CELL_us="+startEngine(t), "CELL_down=http://"+porttest.Addrs(t, 1)[0])
}
