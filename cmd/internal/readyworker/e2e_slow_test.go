//go:build slow

package readyworker

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/emersion/go-smtp"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/mailtest"
)

// Graphs of all three kinds, written by hand in JSON, run to their ends.
func TestGraphsByHand(t *testing.T) {
	var mu sync.Mutex
	seen := make(map[string][]string)
	site := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		mu.Lock()
		seen[r.URL.Path] = append(seen[r.URL.Path], r.Method+" "+string(body))
		times := len(seen[r.URL.Path])
		mu.Unlock()
		switch {
		case r.URL.Path == "/busy" && times == 1:
			w.Header().Set("Retry-After", "1")
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.URL.Path == "/missing":
			http.Error(w, "no such order", http.StatusNotFound)
		default:
			fmt.Fprint(w, "taken")
		}
	}))
	defer site.Close()
	box := mailtest.ServeInbox(t)
	c := startEngine(t)
	w := startWorker(t, c, "--smtp-addr", box.Addr, "--smtp-security", "none", "--smtp-from", "shop@example.com",
		"--allow-exec", "cat=/bin/cat", "--stop-wait", "5s")

	id := c.submit(strings.NewReplacer("SITE", site.URL).Replace(`{"name": "orders", "graph": {"nodes": [
		{"name": "calls", "batch": {"toleranceCount": 1}},
		{"name": "busy", "in": "calls", "job": {"kind": "http", "argsJson": "{\"url\": \"SITE/busy\", \"json\": {\"n\": 1}}"}},
		{"name": "missing", "in": "calls", "job": {"kind": "http", "argsJson": "{\"url\": \"SITE/missing\"}"}},
		{"name": "mail", "after": [{"path": "calls"}], "job": {"kind": "smtp",
			"argsJson": "{\"to\": [\"zoe@example.org\"], \"subject\": \"done\", \"text\": \"all called\"}"}},
		{"name": "note", "after": [{"path": "mail"}], "job": {"kind": "exec", "argsJson": "{\"program\": \"cat\", \"stdin\": \"noted\"}"}},
		{"name": "remove", "after": [{"path": "calls"}], "job": {"kind": "exec", "argsJson": "{\"program\": \"rm\", \"args\": [\"-r\", \"/\"]}"}},
		{"name": "flaky", "after": [{"path": "calls"}], "job": {"kind": "exec", "argsJson": "{\"program\": \"cat\", \"args\": [\"/no/such\"]}",
			"options": {"retry": {"attempts": 2, "backoff": "BACKOFF_FIXED", "initial": "0.01s"}}}},
		{"name": "alarm", "after": [{"path": "remove", "on": ["OUTCOME_FAILED"]}], "job": {"kind": "http", "argsJson": "{\"url\": \"SITE/alarm\"}"}},
		{"name": "never", "after": [{"path": "remove"}], "job": {"kind": "http", "argsJson": "{\"url\": \"SITE/never\"}"}}
	]}}`))
	if state := c.wait(id); state != "STATE_FAILED" {
		t.Errorf("the workflow ended %s", state)
	}
	jobs := c.jobs(id)
	for name, want := range map[string]struct {
		state   string
		attempt int
		says    string
	}{
		"busy":    {"STATE_SUCCEEDED", 2, ""},
		"missing": {"STATE_FAILED", 1, "returned 404 Not Found: no such order"},
		"mail":    {"STATE_SUCCEEDED", 1, ""},
		"note":    {"STATE_SUCCEEDED", 1, ""},
		"remove":  {"STATE_FAILED", 1, `program: "rm" is not allowed on this worker, only cat`},
		"flaky":   {"STATE_FAILED", 2, "/no/such"},
		"alarm":   {"STATE_SUCCEEDED", 1, ""},
		"never":   {"STATE_SKIPPED", 0, ""},
	} {
		j := jobs[name]
		if j.State != want.state || j.Attempt != want.attempt || !strings.Contains(j.Error, want.says) {
			t.Errorf("%s: %s in attempt %d, error %q; want %+v", name, j.State, j.Attempt, j.Error, want)
		}
	}
	var called response
	jobs["busy"].result(t, &called)
	if called.Status != 200 || called.Body != "taken" {
		t.Errorf("result of the call: %+v", called)
	}
	if tries := jobs["busy"].Attempts; len(tries) != 1 || jobs["busy"].StartedAt.Sub(tries[0].FinishedAt) < time.Second {
		t.Errorf("the server asked to wait a second: %+v", jobs["busy"])
	}
	var noted output
	jobs["note"].result(t, &noted)
	if noted.Stdout != "noted" {
		t.Errorf("output of the program: %+v", noted)
	}
	var mailed sent
	jobs["mail"].result(t, &mailed)
	if mailed.Recipients != 1 || len(box.Mails) != 1 || !strings.Contains(box.Mails[0], mailed.MessageID) || !strings.Contains(mailed.MessageID, id) {
		t.Errorf("%+v; mails: %q", mailed, box.Mails)
	}
	mu.Lock()
	if got := fmt.Sprint(seen["/busy"], len(seen["/missing"]), len(seen["/alarm"]), len(seen["/never"])); got != `[POST {"n": 1} POST {"n": 1}] 1 1 0` {
		t.Errorf("the site saw %s", got)
	}
	mu.Unlock()

	typo := c.submit(`{"job": {"kind": "http", "argsJson": "{\"url\": \"http://127.0.0.1\", \"bodi\": \"x\"}"}}`)
	if state := c.wait(typo); state != "STATE_FAILED" {
		t.Errorf("a misspelt argument: %s", state)
	}
	if j := c.job(typo, 1); j.Attempt != 1 || !strings.Contains(j.Error, `unknown field "bodi"`) {
		t.Errorf("a misspelt argument: attempt %d, %s", j.Attempt, j.Error)
	}
	w.end()
}

// A worker that is stopped gives its jobs back, uncounted; another one runs
// them.
func TestStopGivesJobsBack(t *testing.T) {
	c := startEngine(t)
	dir := t.TempDir()
	started, second := filepath.Join(dir, "started"), filepath.Join(dir, "second")
	script := fmt.Sprintf("test -e %[1]s || { echo > %[2]s; sleep 60; }; echo through", second, started)
	args, err := json.Marshal(map[string]any{"program": "sh", "args": []string{"-c", script}})
	if err != nil {
		t.Fatal(err)
	}
	id := c.submit(fmt.Sprintf(`{"job": {"kind": "exec", "argsJson": %q}}`, args))
	w := startWorker(t, c, "--allow-exec", "sh=/bin/sh", "--stop-wait", "0")
	appears(t, started)
	w.end()
	if err := os.WriteFile(second, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	w = startWorker(t, c, "--allow-exec", "sh=/bin/sh")
	if state := c.wait(id); state != "STATE_SUCCEEDED" {
		t.Errorf("the job ended %s", state)
	}
	var out output
	j := c.job(id, 1)
	j.result(t, &out)
	if out.Stdout != "through\n" || j.Attempt != 1 {
		t.Errorf("attempt %d, %+v", j.Attempt, out)
	}
	w.end()
}

// Of a lone mail to two people one is refused for now: a second job sends it to
// them, once.
func TestMailForLater(t *testing.T) {
	c := startEngine(t)
	var full atomic.Bool
	full.Store(true)
	box := mailtest.ServeInbox(t, func(b *mailtest.Inbox, _ *smtp.Server) {
		b.Refuse = func(to string) *smtp.SMTPError {
			if full.Load() && to == "full@b.c" {
				return &smtp.SMTPError{Code: 452, Message: "mailbox full"}
			}
			return nil
		}
	})
	w := startWorker(t, c, "--smtp-addr", box.Addr, "--smtp-security", "none", "--smtp-from", "shop@example.com")
	id := c.submit(`{"job": {"kind": "smtp", "argsJson": "{\"to\": [\"ann@b.c\", \"full@b.c\"], \"text\": \"<hello>\"}"}}`)
	await.Until(t, "the first job has ended", func() bool { return c.job(id, 1).State == "STATE_SUCCEEDED" })
	var first sent
	c.job(id, 1).result(t, &first)
	if first.Recipients != 1 || first.Later["full@b.c"] != "452 4.0.0 mailbox full" {
		t.Errorf("the first job: %+v", first)
	}
	full.Store(false)
	c.call(&struct{}{}, "JobService/RunNow", `{"id": "%s/2"}`, id)
	if state := c.wait(id); state != "STATE_SUCCEEDED" {
		t.Errorf("the workflow ended %s", state)
	}
	if got := strings.Join(box.Rcpts, " "); got != "ann@b.c full@b.c" || mailtest.Read(t, box.Mails[1]).Bodies["text/plain"] != "<hello>" {
		t.Errorf("recipients %s, mails %q", got, box.Mails)
	}
	w.end()
}
