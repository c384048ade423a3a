package manual

import (
	"regexp"
	"strings"
	"testing"
)

// Each line "// block: TEXT" of the test file is replaced with the block of the page that contains TEXT.
func TestPatternsOfTheWorkflowReferenceWork(t *testing.T) {
	t.Parallel()
	parts := strings.Split(read(t, "workflow-reference.md"), "```")
	source := regexp.MustCompile(`// block: .*`).ReplaceAllStringFunc(read(t, testdata+"workflows_test.go"), func(marker string) string {
		for _, part := range parts {
			if code, isGo := strings.CutPrefix(part, "go\n"); isGo && strings.Contains(code, strings.TrimPrefix(marker, "// block: ")) {
				return code
			}
		}
		t.Fatalf("the page has no block for %q", marker)
		return ""
	})
	runTests(t, []string{source})
}

func TestTestsOfTheTestingPagePass(t *testing.T) {
	t.Parallel()
	runTests(t, append(billingWithTests(t), "//line testdata/billing_test.go:1\n"+read(t, testdata+"billing_test.go")))
}

// billingWithTests returns the program of workflows.md and the blocks of testing.md, which test it, as one package.
func billingWithTests(t *testing.T) []string {
	t.Helper()
	sources := blocks(t, "workflows.md")
	for _, source := range blocks(t, "testing.md") {
		sources = append(sources, strings.Replace(source, "package page\n", "package main\n", 1))
	}
	return sources
}
