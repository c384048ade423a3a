package manual

import (
	"slices"
	"strings"
	"testing"
)

func TestExamplesOfTakeAndTagWork(t *testing.T) {
	t.Parallel()
	examples := slices.DeleteFunc(blocks(t, "flows-together.md"), func(block string) bool {
		return !strings.Contains(block, "func labelDesk") && !strings.Contains(block, "func markPaid")
	})
	runTests(t, append(examples, "//line testdata/answer_later_test.go:1\n"+read(t, testdata+"answer_later_test.go")))
}
