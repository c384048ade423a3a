package arch

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// All lines count, also comments. Tests do not count for their package.
const (
	fileLines    = 500
	packageLines = 6000
)

func TestSizes(t *testing.T) {
	for pkg := range packages(t, "./...") {
		if contains([]string{"./internal/gen/..."}, pkg) {
			continue
		}
		files, err := filepath.Glob(filepath.Join("../..", pkg, "*.go"))
		if err != nil || len(files) == 0 {
			t.Fatalf("%s has %d files: %v", pkg, len(files), err)
		}
		total := 0
		for _, file := range files {
			all := linesOf(t, file)
			if all > fileLines {
				t.Errorf("%s/%s has %d lines, more than %d; split it", pkg, filepath.Base(file), all, fileLines)
			}
			if !strings.HasSuffix(file, "_test.go") {
				total += all
			}
		}
		if total > packageLines {
			t.Errorf("%s has %d lines, more than %d; give a part of it a package of its own", pkg, total, packageLines)
		}
	}
}

func linesOf(t *testing.T, file string) int {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Count(string(text), "\n")
}
