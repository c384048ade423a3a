package pgtest

import (
	"os"
	"strings"
	"testing"
)

// Manual returns the blocks of SQL in a section of a Markdown file, so that tests run what
// users are told to run. heading is the whole line, such as "### Roles"; the first one counts.
func Manual(t testing.TB, file, heading string) (blocks []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n"+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	for _, rest := range strings.Split(section, "```sql\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		blocks = append(blocks, block)
	}
	if len(blocks) == 0 {
		t.Fatalf("%s has no SQL under %q", file, heading)
	}
	return blocks
}
