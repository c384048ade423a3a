package arch

import (
	"go/ast"
	"go/build"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// Building bench compiles its peers and most of Heddle again, so "make lint" does that only after bench has changed. This
// test notices the changes to Heddle that break it. It type-checks bench without the peers, whose uses go/types then ignores.
func TestBenchStillCompiles(t *testing.T) {
	checkTypes(t, "../../bench")
	checkTypes(t, "../../bench/mail")
}

func checkTypes(t *testing.T, dir string) {
	withAllPeers := build.Default
	withAllPeers.BuildTags = []string{"restate", "temporal"}
	bench, err := withAllPeers.ImportDir(dir, 0)
	if err != nil {
		t.Fatal(err)
	}
	positions := token.NewFileSet()
	var files []*ast.File
	for _, name := range bench.GoFiles {
		file, err := parser.ParseFile(positions, filepath.Join(bench.Dir, name), nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, file)
	}
	compiled := exportData(t, bench.Imports)
	config := types.Config{
		Importer: importer.ForCompiler(positions, "gc", func(path string) (io.ReadCloser, error) { return os.Open(compiled[path]) }),
		Error: func(err error) {
			_, missing, isImport := strings.Cut(err.Error(), "could not import ")
			if !isImport || strings.HasPrefix(missing, module) {
				t.Error(err)
			}
		},
	}
	_, _ = config.Check("bench", positions, files, nil)
}

// exportData returns the files with the types of those packages that the root module can build.
func exportData(t *testing.T, packages []string) map[string]string {
	cmd := exec.Command("go", append([]string{"list", "-e", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, packages...)...)
	cmd.Dir, cmd.Stderr = "../..", t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	return files
}
