package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
)

// storeChargeDefaults stores the defaults of the kind "charge", as its program would.
func storeChargeDefaults(t *testing.T, url string) {
	t.Helper()
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{url}})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	defaults := heddle.JobOptions{Queue: "payments", Uses: []string{"bank"}, Retry: &heddle.Retry{Attempts: 1}, Headers: map[string]string{"account": "secret"}}
	if err := client.PutKind(t.Context(), heddle.NewKind[int, int]("charge", defaults)); err != nil {
		t.Fatal(err)
	}
}

func TestKindDefaults(t *testing.T) {
	t.Parallel()
	url, c := startEngine(t, func(*engine.Config) {})
	want := func(code int, text string, args ...string) string {
		t.Helper()
		got := call(t, []string{"HEDDLE_ENGINE=" + url}, args...)
		if got.code != code || !strings.Contains(got.out+got.err, text) {
			t.Fatalf("%s: exit code %d\n%s%s\nwant %d and %s", args, got.code, got.out, got.err, code, text)
		}
		return strings.TrimSpace(got.out)
	}
	file := filepath.Join(t.TempDir(), "pay.yaml")
	if err := os.WriteFile(file, []byte("name: pay\njobs:\n  first:\n    kind: charge\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	storeChargeDefaults(t, url)
	const description = "queue payments, uses bank, attempts 1, headers account"
	want(0, description+"\n", "kind", "defaults")
	want(0, "charge: "+description, "audit", "-o", "csv")
	want(0, "no worker serves the kind charge in the queue payments", "run", file, "--dry-run")
	for _, id := range []string{want(0, "", "submit", "charge", "-q"), want(0, "", "run", file, "--no-wait", "-q")} {
		if job := c.JobOf(id, 1); job.GetQueue() != "payments" || job.GetMaxAttempts() != 1 || len(job.GetUses()) != 1 {
			t.Errorf("the job lacks its defaults: %v", job)
		}
	}
	want(2, "--yes", "kind", "reset", "charge")
	want(0, "were removed", "kind", "reset", "charge", "--yes")
	want(1, "has no stored defaults", "kind", "reset", "charge", "--yes")
	want(0, "no kind has stored defaults", "kind", "defaults")
}
