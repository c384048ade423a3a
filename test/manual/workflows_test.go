package manual

import (
	"regexp"
	"strings"
	"testing"
)

// Each line "// block: TEXT" of the test file is replaced with the block of the guide that contains TEXT.
func TestPatternsOfTheBatchGuideWork(t *testing.T) {
	t.Parallel()
	parts := strings.Split(read(t, "workflows.md"), "```")
	source := regexp.MustCompile(`// block: .*`).ReplaceAllStringFunc(read(t, testdata+"workflows_test.go"), func(marker string) string {
		for _, part := range parts {
			if code, isGo := strings.CutPrefix(part, "go\n"); isGo && strings.Contains(code, strings.TrimPrefix(marker, "// block: ")) {
				return code
			}
		}
		t.Fatalf("the guide has no block for %q", marker)
		return ""
	})
	runTests(t, []string{source})
}
