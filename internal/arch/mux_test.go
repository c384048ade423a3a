package arch

import (
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/rounds"
)

// public returns the packages that other programs can import.
func public(t *testing.T) map[string]reach {
	t.Helper()
	all := packages(t, "./...")
	maps.DeleteFunc(all, func(pkg string, _ reach) bool {
		return strings.Contains(pkg+"/", "/internal/") || contains([]string{"./cmd/...", "./examples/...", "./bench/..."}, pkg)
	})
	return all
}

// A program may serve http.DefaultServeMux to everybody. Only Prometheus's client adds
// something to it, /debug/vars, and only for those who import the engine.
func TestImportsThatFillTheDefaultMux(t *testing.T) {
	for pkg, reach := range public(t) {
		for _, dep := range reach.all {
			if dep == "net/http/pprof" || dep == "golang.org/x/net/trace" || dep == "expvar" && pkg != "./engine" {
				t.Errorf("%s reaches %s, which adds handlers to http.DefaultServeMux", pkg, dep)
			}
		}
	}
}

func TestDefaultMuxOfAProgramThatImportsEverything(t *testing.T) {
	rounds.Long(t)
	source := "package main\n\nimport (\n\"fmt\"\n\"net/http\"\n\"net/url\"\n\"os\"\n"
	for _, pkg := range slices.Sorted(maps.Keys(public(t))) {
		if files, _ := filepath.Glob(filepath.Join("../..", pkg, "*.go")); slices.ContainsFunc(files, func(f string) bool { return !strings.HasSuffix(f, "_test.go") }) {
			source += `_ "` + module + pkg[1:] + "\"\n"
		}
	}
	source += `)

func main() {
	for _, path := range os.Args[1:] {
		_, pattern := http.DefaultServeMux.Handler(&http.Request{Method: "GET", URL: &url.URL{Path: path}})
		fmt.Print(pattern)
	}
}`
	file := filepath.Join(t.TempDir(), "main.go")
	if err := os.WriteFile(file, []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "go", "run", file, "/", "/metrics", "/debug/pprof/", "/debug/pprof/heap", "/debug/pprof/cmdline", "/debug/requests", "/debug/events")
	cmd.Dir = "../.."
	if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("%v: %s", err, out)
	}
}
