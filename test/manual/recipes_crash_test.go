package manual

import (
	"flag"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/internal/test/embedded"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
)

var recipeRuns = flag.Int("recipes.runs", 30, "how often TestRecipesSurviveCrashesAndARelease runs each recipe")

func TestMain(m *testing.M) { os.Exit(harness.MainIn(m, "docs")) }

// auditedLines are the lines of the recipes above which the second release adds a call.
var auditedLines = []string{
	"ship = Ship.Start(", "if _, err := Charge.Run(", "change, ok := Changed.TakeWithin(", "if _, err := Book.Run(",
	"_, err := Index.Run(", "_, err := Upload.Run(", "_, err := Series.Detach(", "results, err := Tool.Map(",
}

// The printed recipes run on an engine while their workers are killed, and replaced by those of a second release.
// testdata/recipes_crash_test.go has the workers, the customers and the checks of the ledger.
func TestRecipesSurviveCrashesAndARelease(t *testing.T) {
	t.Parallel()
	sources := slices.Concat(granted(t, "recipes.md"), blocks(t, "recipes.md"), []string{
		"//line testdata/recipes_crash_test.go:1\n" + read(t, testdata+"recipes_crash_test.go"),
	})
	firstRelease := buildTests(t, sources)
	for _, line := range auditedLines {
		i := slices.IndexFunc(sources, func(source string) bool { return strings.Contains(source, line) })
		if i < 0 {
			t.Fatalf("no recipe has the line %q", line)
		}
		sources[i] = strings.Replace(sources[i], line, `if f.Since("audit") { audit(f) }; `+line, 1)
	}
	for i := range sources {
		sources[i] = strings.ReplaceAll(sources[i], ".Versioned()", `.Versioned("audit")`)
	}
	secondRelease := buildTests(t, sources)

	customers := exec.CommandContext(t.Context(), firstRelease, "-test.v", "-engine", startEngine(t), "-second-release", secondRelease,
		"-ledger", filepath.Join(t.TempDir(), "ledger"), "-runs", strconv.Itoa(*recipeRuns))
	customers.Stdout, customers.Stderr = t.Output(), t.Output()
	if err := customers.Run(); err != nil {
		t.Fatal(err)
	}
}

// startEngine starts an engine that soon notices a dead worker, and returns its URL.
func startEngine(t *testing.T) string {
	t.Helper()
	config := embedded.Config(enginetest.Database(t))
	config.SessionTTL = 3 * time.Second
	config.Logger = slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelError}))
	return "http://" + embedded.Start(t, config).Addr()
}
