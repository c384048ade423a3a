package manual

import (
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/porttest"
	"github.com/heddle-io/heddle/test/harness"
	"github.com/heddle-io/heddle/test/internal/tutorial"
)

// The guide has two set-ups, and the same exercises for both. The recovery from a lost quorum continues with the guide's cluster.
func TestHighAvailabilityGuide(t *testing.T) {
	t.Parallel()
	const oneMachine, threeMachines = "Three nodes on one machine", "Three nodes on three machines"
	guide := withoutSection(t, read(t, "operations/high-availability.md"), "Connect your own programs") // TestCodeCompiles checks it
	page := guide + read(t, "operations/lost-quorum.md")

	t.Run("one machine", func(t *testing.T) {
		t.Parallel()
		addrs := porttest.Addrs(t, 3)
		ours := strings.NewReplacer("127.0.0.1:7401", addrs[0], "127.0.0.1:7402", addrs[1], "127.0.0.1:7403", addrs[2])
		followClusterGuide(t, ours.Replace(withoutSection(t, page, threeMachines)))
	})

	// Each machine is a loopback address, so a certificate is valid for only one of them.
	t.Run("three machines", func(t *testing.T) {
		t.Parallel()
		installed.Program(t, "openssl")
		_, port, err := net.SplitHostPort(porttest.Addrs(t, 1)[0])
		if err != nil {
			t.Fatal(err)
		}
		ours := strings.NewReplacer("10.0.0.", "127.0.0.", ":7400", ":"+port)
		followClusterGuide(t, ours.Replace(withoutSection(t, page, oneMachine)))
	})
}

func followClusterGuide(t *testing.T, page string) {
	t.Helper()
	bin := t.TempDir()
	if err := os.Symlink(harness.Program(t, "cmd/heddle"), filepath.Join(bin, "heddle")); err != nil {
		t.Fatal(err)
	}
	database := pgtest.DSN(t)
	reader := tutorial.NewReader(t, bin, t.TempDir())
	reader.Setenv("DATABASE_URL=" + database)
	reader.SeparateTerminals()
	// The page says to repeat the status. The other commands are refused during an election, which a busy machine causes at any time.
	reader.Repeat("heddle cluster ")
	reader.Ignore(
		`epoch \d+, term \d+, leader [abc]`,
		`replicated state (not compared yet|equal on \d of \d nodes)`,
		`(leader +\S+ +- +-|follower +\S+ +0 +[\d.]+m?s) +\S+`, // a node that is up to date, whichever leads
	)
	reader.Replace("heddle cluster transfer c", `heddle cluster transfer c 2>&1 | sed 's/.*"c" is already the leader/c leads/'`)
	reader.Replace("--owner fb804842-12d7-4d03-b254-6d69002a5b26", `--owner $(heddle cluster status 2>&1 | sed -n 's/^heddle: .*its owner is \([^,]*\),.*/\1/p')`)
	reader.Follow(page)
}

// withoutSection returns a page without the section that has a title.
func withoutSection(t *testing.T, page, title string) string {
	t.Helper()
	all := strings.Split(page, "\n## ")
	i := slices.IndexFunc(all, func(section string) bool { return strings.HasPrefix(section, title+"\n") })
	if i < 0 {
		t.Fatalf("the page has no section %q", title)
	}
	return strings.Join(slices.Delete(all, i, i+1), "\n## ")
}
