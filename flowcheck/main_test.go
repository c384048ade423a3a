package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var findingLine = regexp.MustCompile(`(?m)^(\S+\.go:\d+):\d+: (.*)$`)

// The module in testdata uses the real SDK. A line that ends in "// want TEXT" must have one finding, and the others none.
func TestGoVetFindsTheMistakesAndNothingElse(t *testing.T) {
	tool := filepath.Join(t.TempDir(), "flowcheck")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s", "-o", tool).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	vet := exec.CommandContext(t.Context(), "go", "vet", "-vettool="+tool, "./...")
	vet.Dir = "testdata"
	out, err := vet.CombinedOutput()
	if err == nil {
		t.Error("go vet has exited with 0")
	}
	wanted := wantedFindings(t)
	for _, found := range findingLine.FindAllStringSubmatch(string(out), -1) {
		place, text := found[1], found[2]
		if want, isWanted := wanted[place]; !isWanted || !strings.Contains(text, want) {
			t.Errorf("%s: %s; want %q", place, text, want)
		}
		delete(wanted, place)
	}
	if len(wanted) > 0 {
		t.Errorf("not found: %q\n%s", wanted, out)
	}
}

// wantedFindings returns the texts of the comments, by file and line.
func wantedFindings(t *testing.T) map[string]string {
	t.Helper()
	files, err := filepath.Glob("testdata/*/*.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("the files are %q: %v", files, err)
	}
	wanted := map[string]string{}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for i, line := range strings.Split(string(source), "\n") {
			if _, want, hasWant := strings.Cut(line, "// want "); hasWant {
				wanted[fmt.Sprintf("%s:%d", strings.TrimPrefix(file, "testdata/"), i+1)] = want
			}
		}
	}
	return wanted
}
