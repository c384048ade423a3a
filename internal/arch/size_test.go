package arch

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A file is measured with all its lines. A package is measured by its code, without tests,
// comments and empty lines, so that documentation never has to make room.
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
			all, code := linesOf(t, file)
			if all > fileLines {
				t.Errorf("%s/%s has %d lines, more than %d; split it", pkg, filepath.Base(file), all, fileLines)
			}
			if !strings.HasSuffix(file, "_test.go") {
				total += code
			}
		}
		if total > packageLines {
			t.Errorf("%s has %d lines of code, more than %d; give a part of it a package of its own", pkg, total, packageLines)
		}
	}
}

func linesOf(t *testing.T, file string) (all, code int) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		all++
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "//") {
			code++
		}
	}
	return all, code
}
