//go:build slow

package readyworker

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-smtp"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/logtest"
	"github.com/heddle-io/heddle/internal/test/mailtest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/porttest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// These are in every payload of the test. The text looks like the name of an error.
const markedText, markedNumber = "top_secret", "73519046287351"

// Each way in which Heddle words an error is tried with a marked payload. Errors reach viewers as they are.
func TestHiddenPayloadsAreNotRepeated(t *testing.T) {
	var log logtest.Log
	var dsn string
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	c := startEngine(t, func(c *engine.Config) { c.HidePayloads, c.Logger, dsn = true, logger, c.Postgres })
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch strings.Split(r.URL.Path, "/")[1] {
		case "busy":
			http.Error(w, "rate_limited", http.StatusTooManyRequests)
		case "moved":
			http.Redirect(w, r, r.URL.Path, http.StatusFound)
		case "slow":
			<-r.Context().Done()
		default:
			http.Error(w, markedText, http.StatusBadRequest)
		}
	}))
	defer web.Close()
	box := mailtest.ServeInbox(t, func(box *mailtest.Inbox, _ *smtp.Server) {
		box.Refuse = func(to string) *smtp.SMTPError {
			return &smtp.SMTPError{Code: 454, EnhancedCode: smtp.EnhancedCode{4, 7, 0}, Message: "Daily sending quota exceeded for " + to}
		}
	})
	w := startWorker(t, c, "--smtp-addr", box.Addr, "--smtp-security=none", "--smtp-from=shop@example.com", "--allow-exec=sh=/bin/sh", "--allow-run", t.TempDir())
	serveGoKind(t, c, logger)

	fill := strings.NewReplacer("WEB", web.URL, "CLOSED", porttest.Addrs(t, 1)[0], "TEXT", markedText, "NUMBER", markedNumber)
	for _, job := range []struct{ kind, args, says string }{
		{"http", `{"url": "WEB/busy/TEXT"}`, "429 Too Many Requests: rate_limited"},
		{"http", `{"url": "WEB/echo", "body": "TEXT"}`, "400 Bad Request"},
		{"http", `{"url": "WEB/moved/TEXT"}`, "the attempt failed"},
		{"http", `{"url": "WEB/slow/TEXT", "timeout": "10ms"}`, "timeout has expired"},
		{"http", `{"url": "http://CLOSED/TEXT"}`, "connection refused"},
		{"http", `{"url": "TEXT"}`, "the attempt failed"},
		{"http", `{"TEXT": 1}`, "the attempt failed"},
		{"exec", `{"program": "sh", "args": ["-c", "echo TEXT >&2; exit 3"]}`, "exit status 3"},
		{runKind.Name(), `{"file": "TEXT"}`, "the attempt failed"},
		{"smtp", `{"to": "TEXT", "text": "a"}`, "the attempt failed"},
		{"smtp", `{"to": "nobody@TEXT.example", "text": "a"}`, "550 5.1.1"},
		{"smtp", `{"to": "TEXT@example.com", "text": "a"}`, errtext.Hold},
		{"go", `{"Count": NUMBER}`, "cannot unmarshal number into"},
		{"go", `{"ByID": {"TEXT": 1}}`, "cannot unmarshal"},
		{"go", `{"At": "TEXT"}`, "parsing time"},
		{"go", `{"Addr": "TEXT"}`, "ParseAddr"},
		{"go", `{"Note": "TEXT"}`, "no progress"},
	} {
		options := "{}"
		if job.kind == "go" {
			options = `{"heartbeatTimeout": "1s"}`
		}
		id := c.submit(fmt.Sprintf(`{"job": {"kind": %q, "argsJson": %q, "options": %s}}`, job.kind, fill.Replace(job.args), options))
		wantUnmarked(t, job.args, c.awaitText(job.says, "WorkflowService/Events", `{"workflowId": %q}`, id))
		if job.kind != "go" {
			c.awaitText(markedText, "ProgressService/Logs", `{"workflowId": %q, "node": 1}`, id)
		}
	}
	pgtest.Exec(t, dsn, `SELECT heddle.heddle_submit($1::jsonb)`, fill.Replace(`{"job": {"kind": "go", "argsJson": "TEXT"}}`))
	wantUnmarked(t, "a refusal", c.awaitText("is not JSON", "JobService/List", `{"filter": {"kind": "heddle.submission"}}`))

	wantUnmarked(t, "the problems", c.awaitText("Bad Request", "LiveService/Look", `{"view": {"overview": true}}`))
	res, err := http.Get(c.url + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	metrics, err := io.ReadAll(res.Body)
	if err != nil || res.StatusCode != http.StatusOK {
		t.Fatalf("metrics: %s, %v", res.Status, err)
	}
	wantUnmarked(t, "the metrics", string(metrics))
	wantUnmarked(t, "the audit", c.awaitText("{", "AuditService/List", "{}"))
	w.end()
	wantUnmarked(t, "the logs", w.log.String()+log.String())
}

// serveGoKind runs a worker in Go, whose handler reports its arguments as progress and then hangs.
func serveGoKind(t *testing.T, c curl, logger *slog.Logger) {
	type args struct {
		Count int8
		ByID  map[int]int
		At    time.Time
		Addr  netip.Addr
		Note  string
	}
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{c.url}, Logger: logger})
	if err != nil {
		t.Fatal(err)
	}
	w := heddle.NewWorker(client, heddle.WorkerConfig{StopTimeout: -1})
	heddle.NewKind[args, heddle.None]("go").Do(w, func(ctx context.Context, a args) error {
		heddle.Progress(ctx, 1, 2, a.Note)
		<-ctx.Done()
		return ctx.Err()
	})
	done := make(chan error)
	go func() { done <- w.Run(t.Context()) }()
	t.Cleanup(func() {
		<-done
		client.Close()
	})
}

// awaitText repeats a call until its response has a text, and returns that response.
func (c curl) awaitText(text, method, request string, args ...any) string {
	c.t.Helper()
	var response json.RawMessage
	await.NoError(c.t, method, func() error {
		c.call(&response, method, request, args...)
		if !strings.Contains(string(response), text) {
			return fmt.Errorf("it does not say %q: %s", text, response)
		}
		return nil
	})
	return string(response)
}

func wantUnmarked(t *testing.T, what, text string) {
	t.Helper()
	if strings.Contains(text, markedText) || strings.Contains(text, markedNumber) {
		t.Errorf("%s: a payload is repeated in %s", what, text)
	}
}
