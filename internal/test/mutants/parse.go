package mutants

import (
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"strings"
)

// mutant is a deliberate bug, and the test that must catch it.
type mutant struct {
	name   string
	target string   // the test's package or file, from the root of the module
	test   string   // the full name of a test or subtest
	flags  []string // further flags for the test program
	edits  []edit
}

// edit replaces some lines, or a part of one line, in a file.
type edit struct {
	file          string // from the root of the module
	before, after []string
}

// parse reads a list of mutants. The package comment describes the format.
func parse(list string) ([]mutant, error) {
	var mutants []mutant
	for i, line := range strings.Split(list, "\n") {
		keyword, text, _ := strings.Cut(strings.TrimSpace(line), " ")
		switch {
		case keyword == "" || keyword == "//":
		case keyword == "mutant:":
			mutants = append(mutants, mutant{name: text})
		case len(mutants) == 0 || !mutants[len(mutants)-1].addLine(keyword, strings.TrimSpace(text)):
			return nil, fmt.Errorf("line %d: %q is not valid here; see package mutants for the format", i+1, line)
		}
	}
	if len(mutants) == 0 {
		return nil, errors.New("the list has no mutant")
	}
	for _, m := range mutants {
		if m.test == "" || len(m.edits) == 0 {
			return nil, fmt.Errorf("the mutant %q needs a test and a file", m.name)
		}
	}
	return mutants, nil
}

// addLine adds a line of the list to the mutant, and reports whether the line is valid.
func (m *mutant) addLine(keyword, text string) bool {
	fields, last := strings.Fields(text), len(m.edits)-1
	switch {
	case keyword == "test:" && len(fields) >= 2:
		m.target, m.test, m.flags = fields[0], fields[1], fields[2:]
	case keyword == "file:":
		m.edits = append(m.edits, edit{file: text})
	case keyword == "-" && last >= 0 && len(m.edits[last].after) == 0:
		m.edits[last].before = append(m.edits[last].before, text)
	case keyword == "+" && last >= 0:
		m.edits[last].after = append(m.edits[last].after, text)
	default:
		return false
	}
	return true
}

// apply returns the mutated text of each file that the mutant changes. Each edit must match exactly once.
func (m *mutant) apply(module fs.FS) (map[string]string, error) {
	files := map[string]string{}
	for _, e := range m.edits {
		if _, isRead := files[e.file]; !isRead {
			source, err := fs.ReadFile(module, e.file)
			if err != nil {
				return nil, err
			}
			files[e.file] = string(source)
		}
		before := strings.Join(e.before, "\n")
		pattern := regexp.MustCompile(strings.ReplaceAll(regexp.QuoteMeta(before), "\n", `\r?\n\t*`))
		if count := len(pattern.FindAllStringIndex(files[e.file], -1)); count != 1 {
			return nil, fmt.Errorf("%s contains %q %d times instead of once; update the mutant", e.file, before, count)
		}
		files[e.file] = pattern.ReplaceAllLiteralString(files[e.file], strings.Join(e.after, "\n"))
	}
	return files, nil
}
