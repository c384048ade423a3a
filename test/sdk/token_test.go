package sdk

import (
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
)

// With a read token, a page of another site reads how far one workflow is, and nothing else.
func TestReadTokens(t *testing.T) {
	t.Parallel()
	secret, line, err := engine.NewToken("ops", engine.RoleOperator)
	if err != nil {
		t.Fatal(err)
	}
	tokens := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(tokens, []byte(line), 0o600); err != nil {
		t.Fatal(err)
	}
	var dsn string
	p := openWith(t, func(c *engine.Config) {
		dsn = c.Postgres
		c.Tokens, c.HidePayloads, c.AllowOrigins = tokens, true, []string{"https://Shop.example"}
	})
	p.c, err = heddle.NewClient(heddle.ClientConfig{Addrs: []string{p.addr}, Token: secret})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.c.Close)
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		load.Handle(w, func(ctx context.Context, n int) (string, error) {
			heddle.Progress(ctx, int64(n), 9, "customer 4711")
			return "", nil
		})
	})
	run, other := p.submit(load.Job(7)), p.submit(load.Job(8))
	p.ends(run, heddle.Succeeded)
	for told := (heddle.JobProgress{}); told.Done != 9; { // it comes a moment later
		told, err = run.Progress(p.ctx, "")
		if err != nil {
			t.Fatal(err)
		}
	}
	token, err := run.ReadToken(p.ctx, 0)
	if err != nil {
		t.Fatal(err)
	}
	brief, err := run.ReadToken(p.ctx, time.Microsecond)
	if err != nil {
		t.Fatal(err)
	}
	const get, shop = "ProgressService/Get", "https://shop.example"
	for _, c := range []struct {
		name, method, path, origin, token, body string
		status                                  int
		allowed                                 string // origin
		says                                    string
	}{
		{"its own", "POST", get, shop, token, `{}`, 200, shop, `"done":"9"`},
		{"by GET", "GET", get + "?encoding=json&message=%7B%7D", shop, token, ``, 200, shop, `"state":"STATE_SUCCEEDED"`},
		{"without a site", "POST", get, "", token, `{}`, 200, "", `"total":"9"`},
		{"another site", "POST", get, "https://evil.example", token, `{}`, 200, "", `"total":"9"`}, // the browser keeps it from the page
		{"another workflow", "POST", get, shop, token, `{"workflowId": "` + other.ID() + `"}`, 403, shop, "this read token is for another workflow"},
		{"log lines", "POST", "ProgressService/Logs", shop, token, `{"workflowId": "` + run.ID() + `"}`, 403, "", ""},
		{"results", "POST", "JobService/Get", shop, token, `{"id": "` + run.ID() + `"}`, 403, "", ""},
		{"too late", "POST", get, shop, brief, `{}`, 401, shop, "invalid or has expired"},
		{"made up", "POST", get, shop, "heddle_read_x", `{}`, 401, shop, "invalid or has expired"},
		{"an operator's", "POST", get, shop, secret, `{"workflowId": "` + run.ID() + `"}`, 403, "", ""},
		{"preflight", "OPTIONS", get, shop, "", ``, 204, shop, ""},
		{"preflight of another site", "OPTIONS", get, "https://evil.example", "", ``, 204, "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			req, err := http.NewRequestWithContext(p.ctx, c.method, p.addr+"/heddle.v1."+c.path, strings.NewReader(c.body))
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Content-Type", "application/json")
			if c.origin != "" {
				req.Header.Set("Origin", c.origin)
				req.Header.Set("Sec-Fetch-Site", "cross-site")
			}
			if c.token != "" {
				req.Header.Set("Authorization", "Bearer "+c.token)
			} else {
				req.Header.Set("Access-Control-Request-Method", "POST")
			}
			res, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			text, err := io.ReadAll(res.Body)
			if err != nil {
				t.Fatal(err)
			}
			if res.StatusCode != c.status || res.Header.Get("Access-Control-Allow-Origin") != c.allowed || !strings.Contains(strings.ReplaceAll(string(text), `": "`, `":"`), c.says) {
				t.Errorf("%s %v\n%s", res.Status, res.Header, text)
			}
			if strings.Contains(string(text), "4711") || res.Header.Get("Access-Control-Allow-Credentials") != "" {
				t.Errorf("too much: %v %s", res.Header, text)
			}
		})
	}
	// A token without a time ends with its run.
	timed, err := run.ReadToken(p.ctx, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	db, err := pgx.Connect(p.ctx, dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close(context.WithoutCancel(p.ctx))
	if _, err := db.Exec(p.ctx, "UPDATE heddle.finished_jobs SET finished_at = now() - interval '2 hours'"); err != nil {
		t.Fatal(err)
	}
	for token, want := range map[string]int{token: http.StatusUnauthorized, timed: http.StatusOK} {
		for status := 0; status != want; { // what was read a moment ago may be shown again
			req, err := http.NewRequestWithContext(p.ctx, http.MethodGet, p.addr+"/heddle.v1.ProgressService/Get?encoding=json&message=%7B%7D", nil)
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Authorization", "Bearer "+token)
			res, err := http.DefaultClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			res.Body.Close()
			status = res.StatusCode
		}
	}
	if err := run.Delete(p.ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := run.ReadToken(p.ctx, 0); err == nil {
		t.Error("a deleted run has a token")
	}
}
