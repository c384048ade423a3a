package arch

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// fileLines is the most lines of a source file, comments included.
const fileLines = 700

func TestSizes(t *testing.T) {
	for pkg := range packages(t, "./...") {
		if contains([]string{"./internal/gen/..."}, pkg) {
			continue
		}
		files, err := filepath.Glob(filepath.Join("../..", pkg, "*.go"))
		if err != nil || len(files) == 0 {
			t.Fatalf("%s has %d files: %v", pkg, len(files), err)
		}
		for _, file := range files {
			checkSize(t, file)
		}
	}
}

// The queries and the TypeScript have the same limit for a file as Go.
func TestSizesOfOtherSources(t *testing.T) {
	for _, dir := range []string{"queries", "engine/admin/ui/src", "sdk/typescript/src"} {
		err := filepath.WalkDir(filepath.Join("../..", dir), func(file string, entry fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case entry.Name() == "gen":
				return fs.SkipDir
			case !entry.IsDir():
				checkSize(t, file)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
}

// checkSize fails if a file is too long.
func checkSize(t *testing.T, file string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Count(string(text), "\n")
	if lines > fileLines {
		t.Errorf("%s has %d lines, more than %d; split it", strings.TrimPrefix(filepath.ToSlash(file), "../../"), lines, fileLines)
	}
}
