package cli

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// command is what "--help" says about a command.
type command struct {
	// path is such as "heddle schedule list".
	path     string
	examples []string
	help     string
}

var (
	referenceHeading = regexp.MustCompile(`(?m)^#+ (heddle .*)$`)
	listedName       = regexp.MustCompile(`(?m)^  ([a-z][a-z-]*)  `)
)

// commandsBelow returns a command and all its subcommands.
func commandsBelow(t *testing.T, path string) []command {
	t.Helper()
	got := call(t, nil, append(strings.Fields(path)[1:], "--help")...)
	if got.code != exitDone {
		t.Fatalf("%s --help: exit code %d\n%s", path, got.code, got.err)
	}
	own := command{path: path, help: got.out}
	for line := range strings.Lines(got.out) {
		if !strings.HasPrefix(line, "  ") {
			break
		}
		own.examples = append(own.examples, strings.TrimSpace(line))
	}
	all := []command{own}
	_, lists, _ := strings.Cut(got.out, "\nusage: ")
	if path != "heddle" && !strings.Contains(lists, `"heddle --help" lists the flags`) { // a server lists its own arguments
		return all
	}
	lists, _, _ = strings.Cut(lists, "\nflags:\n")
	for _, name := range listedName.FindAllStringSubmatch(lists, -1) {
		all = append(all, commandsBelow(t, path+" "+name[1])...)
	}
	return all
}

// allCommands returns every command of heddle.
func allCommands(t *testing.T) []command {
	t.Helper()
	all := commandsBelow(t, "heddle")
	for _, heading := range referenceHeading.FindAllStringSubmatch(readFile(t, "../../docs/commands.md"), -1) {
		if !slices.ContainsFunc(all, func(c command) bool { return c.path == heading[1] }) {
			t.Errorf("docs/commands.md has %q, but the help does not lead to it", heading[1])
		}
	}
	return all
}

func (c command) hasFlag(name string) bool {
	return regexp.MustCompile(`(?m)^ +(-\w, )?--` + name + ` `).MatchString(c.help)
}

func readFile(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
