package testrun

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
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

// missingTool matches the message with which internal/test/installed skips a test.
var missingTool = regexp.MustCompile(`: missing tool: (.*)`)

// logLine matches a line from slog's text handler or from its default handler.
var logLine = regexp.MustCompile(`(?m)^(.*\btime=\S+ level=|[\d/]{10} [\d:]{8} )(DEBUG|INFO|WARN|ERROR) .*\n`)

// messagesFirst returns a test's output without its log lines, followed by the complete output if there were any.
// The reason for a failure is then easy to find, even if a CI system truncates long output.
func messagesFirst(output string) string {
	messages := logLine.ReplaceAllString(output, "")
	if messages == output {
		return output
	}
	return messages + "The same output with its log lines:\n" + output
}

// packageRun collects the events of one package.
type packageRun struct {
	output    map[string]*strings.Builder // by test, until it passes or is skipped; "" is the package's own
	hasFailed map[string]bool             // with -count, a test may pass after it has failed
	isPaused  map[string]bool             // the parallel tests that are waiting for their turn
}

func (p *packageRun) outputOf(test string) *strings.Builder {
	if p.output[test] == nil {
		p.output[test] = &strings.Builder{}
	}
	return p.output[test]
}

// forget drops the output of a test that has passed or was skipped, unless an earlier run of it has failed.
func (p *packageRun) forget(test string) {
	if !p.hasFailed[test] {
		delete(p.output, test)
	}
}

// failures returns the failures of a package that has failed. A test that has not ended, as after a timeout or
// a crash, counts as failed. If no test is to blame, as after a leak, it returns one failure for the package.
func (p *packageRun) failures(pkg string) (failures []Failure) {
	own := p.outputOf("").String()
	for _, test := range slices.Sorted(maps.Keys(p.output)) {
		if test != "" && !p.isPaused[test] {
			failures = append(failures, Failure{TestID{pkg, test}, own + p.output[test].String()})
		}
	}
	if len(failures) == 0 {
		return []Failure{{TestID{Package: pkg}, own}}
	}
	return failures
}

// read reads the output of "go test -json" to its end.
func read(events io.Reader, progress io.Writer) (*Result, error) {
	result := &Result{MissingTools: map[TestID]string{}}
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
			packages[e.Package] = &packageRun{output: map[string]*strings.Builder{}, hasFailed: map[string]bool{}, isPaused: map[string]bool{}}
		}
		pkg := packages[e.Package]
		test, _, isSubtest := strings.Cut(e.Test, "/")
		switch {
		case e.Action == "build-output":
			buildOutput[e.ImportPath] += e.Output
		case e.Action == "output":
			pkg.outputOf(test).WriteString(e.Output)
			if tool := missingTool.FindStringSubmatch(e.Output); tool != nil {
				result.MissingTools[TestID{e.Package, test}] = tool[1]
			}
			if test == "" && strings.HasPrefix(e.Output, "ok ") {
				fmt.Fprint(progress, e.Output)
			}
		case isSubtest: // its test ends later
		case e.Action == "fail" && test == "":
			pkg.outputOf("").WriteString(buildOutput[e.FailedBuild])
			for _, failure := range pkg.failures(e.Package) {
				fmt.Fprintf(progress, "FAIL\t%s\n%s", failure.Test, messagesFirst(failure.Output))
				result.Failures = append(result.Failures, failure)
			}
		case e.Action == "fail":
			pkg.hasFailed[test] = true
		case e.Action == "pause", e.Action == "cont":
			pkg.isPaused[test] = e.Action == "pause"
		case e.Action == "skip" && test != "":
			result.Skipped++
			pkg.forget(test)
		case e.Action == "pass" && test != "":
			result.Passed++
			pkg.forget(test)
		}
	}
}
