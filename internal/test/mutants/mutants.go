// Package mutants shows that the tests would notice the loss of a rule. A mutant is a deliberate bug, written as a text
// replacement in the product code. It is compiled with "go test -overlay", so no source file changes.
//
// A list of mutants has entries like this one, and comment lines that begin with "//":
//
//	mutant: a batch tolerates one failure too few
//	test: dag TestCases/21_tolerance-counts-cancelled
//	file: dag/counters.go
//	- return failures > t.Count
//	+ return failures >= t.Count
//
// The line "test:" has a package, the full name of a test or subtest, and any flags for that test. Instead of the package,
// it can name a test file that needs no other test file except export_test.go, which saves compiling the others.
//
// The lines with "-" must match the file exactly once, apart from their indentation, and may begin or end in the middle of a line.
// The lines with "+" replace them. Each further replacement begins with another line "file:". Paths start at the root of the module.
package mutants

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var compile = flag.Bool("mutants.compile", false, "compile each mutant, and check that its test fails")

// Check checks that each mutant in the file testdata/mutants.txt still matches the code, and names a test. With the flag -mutants.compile, it
// also checks that the mutant compiles, and that its test fails with it and passes without it. root is the path to the root of the module.
func Check(t *testing.T, root string) {
	list, err := os.ReadFile("testdata/mutants.txt")
	if err != nil {
		t.Fatal(err)
	}
	mutants, err := parse(string(list))
	if err != nil {
		t.Fatal(err)
	}
	r := newRunner(t, root)
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			files, err := m.apply(os.DirFS(root))
			if err == nil {
				err = checkTestExists(os.DirFS(root), m)
			}
			if err == nil && *compile {
				err = r.checkCaught(t, m, files)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// checkTestExists returns an error if the mutant's test was renamed or deleted. It does not check the name of a subtest.
func checkTestExists(root fs.FS, m mutant) error {
	function, _, _ := strings.Cut(m.test, "/")
	files, err := fs.Glob(root, packageOf(m.target)+"/*_test.go")
	if err != nil {
		return err
	}
	for _, file := range files {
		text, err := fs.ReadFile(root, file)
		if err != nil || strings.Contains(string(text), "\nfunc "+function+"(") {
			return err
		}
	}
	return fmt.Errorf("%s has no test %s; name the test that catches the mutant", m.target, function)
}

// runner builds and runs test programs. It is not safe for concurrent use.
type runner struct {
	root      string
	dir       string            // for the programs in originals
	originals map[string]string // the test program of each target, without a mutant
}

func newRunner(t *testing.T, root string) *runner {
	return &runner{root: root, dir: t.TempDir(), originals: map[string]string{}}
}

// checkCaught returns an error unless the mutant's test fails with the mutated files, and passes with the original ones.
// Only a failure of that test counts, and neither a failed build nor a timeout does.
func (r *runner) checkCaught(t *testing.T, m mutant, files map[string]string) error {
	ctx := t.Context()
	mutated, err := r.build(ctx, m.target, files, t.TempDir())
	if err != nil {
		return fmt.Errorf("the mutant does not compile: %w", err)
	}
	output, err := r.runTest(ctx, mutated, m, "FAIL")
	if err != nil {
		return fmt.Errorf("%s does not catch the mutant: %w", m.test, err)
	}
	t.Logf("%.1000s", output)

	if r.originals[m.target] == "" {
		r.originals[m.target], err = r.build(ctx, m.target, nil, r.dir)
		if err != nil {
			return err
		}
	}
	if _, err := r.runTest(ctx, r.originals[m.target], m, "PASS"); err != nil {
		return fmt.Errorf("%s does not pass without the mutant either: %w", m.test, err)
	}
	return nil
}

// packageOf returns the directory of a target, which is a package or one of its test files.
func packageOf(target string) string {
	if strings.HasSuffix(target, "_test.go") {
		return path.Dir(target)
	}
	return target
}

// build compiles the tests of a target into dir, with some files replaced, and returns the path of the program.
func (r *runner) build(ctx context.Context, target string, files map[string]string, dir string) (string, error) {
	pkg := packageOf(target)
	tests, err := fs.Glob(os.DirFS(r.root), pkg+"/*_test.go")
	if err != nil {
		return "", err
	}
	omitted := slices.DeleteFunc(tests, func(file string) bool {
		return target == pkg || target == file || path.Base(file) == "export_test.go"
	})
	overlay, err := writeOverlay(files, omitted, dir)
	if err != nil {
		return "", err
	}
	program := filepath.Join(dir, flatName(target)+".test")
	// Each program runs for a moment, so optimizing the module's packages would take longer than it saves.
	cmd := exec.CommandContext(ctx, "go", "test", "-c", "-o", program, "-overlay", overlay,
		"-tags=slow", "-vet=off", "-gcflags=./...=-N -l -dwarf=false", "-ldflags=-s", "./"+pkg)
	cmd.Dir = r.root
	if output, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("%w\n%s", err, output)
	}
	return program, nil
}

// writeOverlay writes the files into dir, and returns the value for the flag -overlay. The build does not see the omitted files.
func writeOverlay(files map[string]string, omitted []string, dir string) (string, error) {
	replace := map[string]string{}
	for _, file := range omitted {
		replace[file] = ""
	}
	for file, text := range files {
		replace[file] = filepath.Join(dir, flatName(file))
		if err := os.WriteFile(replace[file], []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	overlay := filepath.Join(dir, "overlay.json")
	encoded, err := json.Marshal(map[string]any{"Replace": replace})
	return overlay, errors.Join(err, os.WriteFile(overlay, encoded, 0o600))
}

func flatName(file string) string { return strings.ReplaceAll(file, "/", "_") }

// runTest runs the mutant's test, and returns its output. It is an error if the test does not report the wanted result, "PASS" or "FAIL".
func (r *runner) runTest(ctx context.Context, program string, m mutant, want string) (string, error) {
	onlyThisTest := "^" + strings.ReplaceAll(regexp.QuoteMeta(m.test), "/", "$/^") + "$"
	cmd := exec.CommandContext(ctx, program, append([]string{"-test.v", "-test.timeout=5m", "-test.run=" + onlyThisTest}, m.flags...)...)
	cmd.Dir = filepath.Join(r.root, packageOf(m.target))
	output, err := cmd.CombinedOutput()
	if !strings.Contains(string(output), fmt.Sprintf("--- %s: %s (", want, m.test)) {
		return "", errors.Join(fmt.Errorf("its output has no %s:\n%.5000s", want, output), err)
	}
	return string(output), nil
}
