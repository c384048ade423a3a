package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
)

// event is a line of "go test -json".
type event struct {
	Action  string
	Package string
	Test    string
	Output  string
	// ImportPath names the package whose build has printed Output. FailedBuild repeats it.
	ImportPath, FailedBuild string
}

// testID names a top-level test. Without a name, it stands for what its package does outside the tests.
type testID struct{ pkg, name string }

func (id testID) String() string { return id.pkg + " " + cmp.Or(id.name, "(outside the tests)") }

// failure is a test that has failed in one run.
type failure struct {
	test testID
	// output begins with what the package has printed, such as the seed of the shuffle.
	output string
}

// save writes the output to a new file in dir, and returns its path.
func (f failure) save(dir string) (string, error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	file, err := os.CreateTemp(dir, path.Base(f.test.pkg)+"-"+f.test.name+"-*.log")
	if err != nil {
		return "", err
	}
	_, err = file.WriteString(f.output)
	return file.Name(), errors.Join(err, file.Close())
}

// runResult is what one run of "go test" has found. Subtests count as part of their test.
type runResult struct {
	passed   int
	failures []failure
}

// packageRun collects the events of one package.
type packageRun struct {
	output   map[string]*strings.Builder // by test, until it passes or is skipped; "" is the package's own
	isPaused map[string]bool             // the parallel tests that are waiting for their turn
}

func (p *packageRun) outputOf(test string) *strings.Builder {
	if p.output[test] == nil {
		p.output[test] = &strings.Builder{}
	}
	return p.output[test]
}

// failures returns the failures of a package that has failed. A test that has not ended, as after a timeout or
// a crash, counts as failed. If no test is to blame, as after a leak, it returns one failure for the package.
func (p *packageRun) failures(pkg string) (failures []failure) {
	own := p.outputOf("").String()
	for _, test := range slices.Sorted(maps.Keys(p.output)) {
		if test != "" && !p.isPaused[test] {
			failures = append(failures, failure{testID{pkg, test}, own + p.output[test].String()})
		}
	}
	if len(failures) == 0 {
		return []failure{{testID{pkg: pkg}, own}}
	}
	return failures
}

// readRun reads the output of "go test -json" to its end.
func readRun(events io.Reader) (*runResult, error) {
	result := &runResult{}
	packages := map[string]*packageRun{}
	buildOutput := map[string]string{}
	for decoder := json.NewDecoder(events); ; {
		var e event
		err := decoder.Decode(&e)
		if errors.Is(err, io.EOF) {
			return result, nil
		}
		if err != nil {
			return nil, fmt.Errorf("read the output of go test: %w", err)
		}
		if packages[e.Package] == nil {
			packages[e.Package] = &packageRun{output: map[string]*strings.Builder{}, isPaused: map[string]bool{}}
		}
		pkg := packages[e.Package]
		test, _, isSubtest := strings.Cut(e.Test, "/")
		switch {
		case e.Action == "build-output":
			buildOutput[e.ImportPath] += e.Output
		case e.Action == "output":
			pkg.outputOf(test).WriteString(e.Output)
		case isSubtest: // its test ends later
		case e.Action == "fail" && test == "":
			pkg.outputOf("").WriteString(buildOutput[e.FailedBuild])
			result.failures = append(result.failures, pkg.failures(e.Package)...)
		case e.Action == "pause", e.Action == "cont":
			pkg.isPaused[test] = e.Action == "pause"
		case e.Action == "skip":
			delete(pkg.output, test)
		case e.Action == "pass" && test != "":
			result.passed++
			delete(pkg.output, test)
		}
	}
}
