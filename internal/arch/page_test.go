package arch

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// relativeImport matches every way in which a TypeScript file names another: imports of values and of
// types, re-exports, and import() for what is loaded later. The page's linter does not see the last.
var relativeImport = regexp.MustCompile(`(?:from |import |import\()"(\.[^"]+\.tsx?)"`)

func TestFilesOfThePageDoNotImportEachOtherInACircle(t *testing.T) {
	imports := importsOfThePage(t)
	visited := map[string]bool{}
	var visit func(file string, importers []string)
	visit = func(file string, importers []string) {
		if start := slices.Index(importers, file); start >= 0 {
			t.Errorf("%s -> %s is a circle of imports; move what these files share into a file of its own", strings.Join(importers[start:], " -> "), file)
		}
		if visited[file] {
			return
		}
		visited[file] = true
		for _, imported := range imports[file] {
			visit(imported, append(importers, file))
		}
	}
	for _, file := range slices.Sorted(maps.Keys(imports)) {
		visit(file, nil)
	}
}

// importsOfThePage returns the files that each file of the admin page imports. All paths are relative to its folder src.
func importsOfThePage(t *testing.T) map[string][]string {
	t.Helper()
	src := os.DirFS("../../engine/admin/ui/src")
	imports := map[string][]string{}
	err := fs.WalkDir(src, ".", func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := fs.ReadFile(src, file)
		for _, match := range relativeImport.FindAllSubmatch(text, -1) {
			imports[file] = append(imports[file], path.Join(path.Dir(file), string(match[1])))
		}
		return err
	})
	if err != nil || len(imports) == 0 {
		t.Fatalf("%d files with imports: %v", len(imports), err)
	}
	return imports
}
