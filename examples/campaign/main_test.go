//go:build slow

package main

import (
	"context"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/rounds"
)

// TestMain is also the worker process of the campaign that the tests run.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "worker" {
		if err := workerMain(context.Background(), os.Args[2:]); err != nil {
			os.Stderr.WriteString(err.Error() + "\n")
			os.Exit(1)
		}
		return
	}
	os.Exit(m.Run())
}

var lastLine = regexp.MustCompile(`(?m)^campaign finished: sent=(\d+) refused=(\d+) retried=(\d+) duplicates=(\d+) elapsed=[\d.]+s$`)

// finish runs a campaign, which must agree with its inbox, and gives the numbers
// of its last line.
func finish(t *testing.T, args ...string) (line []string, out string) {
	t.Helper()
	var b strings.Builder
	if err := run(t.Context(), args, &b); err != nil {
		t.Fatalf("%v\n%s", err, b.String())
	}
	found := lastLine.FindStringSubmatch(b.String())
	if found == nil {
		t.Fatalf("no last line in:\n%s", b.String())
	}
	return found[1:], b.String()
}

// captureLog collects what the workers in this process log.
func captureLog(t *testing.T) *strings.Builder {
	var log strings.Builder
	logOutput = &log
	t.Cleanup(func() { logOutput = os.Stderr })
	return &log
}

func TestCampaign(t *testing.T) {
	rounds.Usual(t)
	log := captureLog(t)
	n, out := finish(t)
	if strings.Contains(log.String(), "mail server") {
		t.Errorf("the log names single emails:\n%s", log)
	}
	if n[0] != "990" || n[1] != "10" || n[2] == "0" || n[3] != "0" {
		t.Errorf("sent, refused, retried, duplicates: %v\n%s", n, out)
	}
	if !strings.Contains(out, " unsubscribed=2)\ncampaign finished") || !strings.Contains(out, "throttled 2 emails") {
		t.Errorf("two customers should unsubscribe, and two emails be throttled:\n%s", out)
	}
	if !strings.Contains(out, "engine: http://127.0.0.1:") {
		t.Errorf("the engine's address is not shown:\n%s", out)
	}
}

// visitor looks at the page that stays, and then ends the program.
type visitor struct {
	strings.Builder
	end    context.CancelFunc
	status string
}

func (v *visitor) Write(p []byte) (int, error) {
	if page, _, stays := strings.Cut(string(p), " stays for "); stays {
		defer v.end()
		req, err := http.NewRequest(http.MethodGet, page, nil)
		if err != nil {
			return 0, err
		}
		req.Header.Set("Accept", "text/html") // as browsers do
		res, err := http.DefaultClient.Do(req)
		if err != nil {
			return 0, err
		}
		res.Body.Close()
		v.status = res.Status
	}
	return v.Builder.Write(p)
}

func TestPageStays(t *testing.T) {
	rounds.Usual(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	v := &visitor{end: cancel}
	if err := run(ctx, []string{"-stay", "1h", "-wait", "1ms", "-recipients", save(t, "email,name\na@example.org,A\n")}, v); err != nil || v.status != "200 OK" {
		t.Errorf("the page answers %q, %v\n%s", v.status, err, v.String())
	}
}

func TestFailureBranch(t *testing.T) {
	rounds.Usual(t)
	file := save(t, "email,name\r\n\r\na@example.org,\"A, a\"\r\nb@example.org,Bé\r\na@example.org,again\r\n")
	log := captureLog(t)
	n, out := finish(t, "-recipients", file, "-skip-bad-rows", "-refuse", "1", "-busy", "0", "-verbose")
	if !strings.Contains(log.String(), "550 5.1.1") {
		t.Errorf("-verbose does not name the refused emails:\n%s", log)
	}
	if n[0] != "0" || n[1] != "2" || !strings.Contains(out, "got an alert; the report counts 2 refused addresses") {
		t.Errorf("%v\n%s", n, out)
	}
}

func TestShortList(t *testing.T) {
	rounds.Usual(t)
	file := save(t, "email,name\na@example.org,\nb@example.org,'); DROP TABLE customers; --\n")
	n, out := finish(t, "-recipients", file, "-refuse", "0", "-busy", "1", "-wait", "1ms")
	if !slices.Equal(n, []string{"2", "0", "2", "0"}) || !strings.Contains(out, "reminders: sent=2 skipped=0 ") {
		t.Errorf("%v\n%s", n, out)
	}
}

func TestKilledWorker(t *testing.T) {
	n, out := finish(t, "-kill-worker")
	if !strings.Contains(out, "killed one of the workers") || n[0] == "0" {
		t.Errorf("%v\n%s", n, out)
	}
}

func TestBadArguments(t *testing.T) {
	for want, args := range map[string][]string{
		"-tolerance: 101":       {"-tolerance", "101"},
		"-refuse 0.7":           {"-refuse", "0.7", "-busy", "0.7"},
		"-stay: -1s":            {"-stay", "-1s"},
		"-wait: 0s":             {"-wait", "0"},
		"/no/such/file":         {"-recipients", "/no/such/file"},
		`unexpected argument "`: {"x"},
	} {
		err := run(t.Context(), args, &strings.Builder{})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", args, err, want)
		}
	}
}
