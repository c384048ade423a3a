package api

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
)

// writeTokens makes a token for each of the four usual roles and for those in more, named for its role, and gives the
// header of each.
func writeTokens(t testing.TB, more ...engine.Role) (path string, header map[engine.Role]string) {
	t.Helper()
	header = map[engine.Role]string{}
	var lines []string
	for _, r := range append([]engine.Role{engine.RoleViewer, engine.RoleOperator, engine.RoleAdmin, engine.RoleWorker}, more...) {
		secret, line, err := engine.NewToken("the-"+r.String(), r)
		if err != nil {
			t.Fatal(err)
		}
		header[r], lines = "Bearer "+secret, append(lines, line)
	}
	path = filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return path, header
}

// authors lists who did what, in order.
func authors(t testing.TB, dsn string) (all []string) {
	t.Helper()
	ctx := context.Background()
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(ctx)
	rows, err := conn.Query(ctx, `SELECT action || ' by ' || coalesce(author, 'nobody') FROM heddle.audit ORDER BY at, id`)
	if err != nil {
		t.Fatal(err)
	}
	all, err = pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		t.Fatal(err)
	}
	return all
}

// An engine mounted under a path of somebody's server, with that server's idea
// of who may what.
func TestMountedWithOwnRights(t *testing.T) {
	t.Parallel()
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	for name, prefix := range map[string]string{"stripped by the mount": "", "known to the engine": "/admin/heddle"} {
		t.Run(name, func(t *testing.T) {
			dsn := Database(t)
			config := harness.EngineConfig(t, dsn)
			config.Listen, config.Prefix = "", prefix
			config.Authorize = func(r *http.Request) (string, engine.Role, error) {
				switch user := r.Header.Get("X-User"); user {
				case "ada":
					return user, engine.RoleOperator, nil
				case "bob":
					return user, engine.RoleViewer, nil
				}
				return "", 0, errors.New("log in at /login of this company")
			}
			e := harness.StartEngine(t, config)
			mux := http.NewServeMux()
			if prefix == "" {
				mux.Handle("/admin/heddle/", http.StripPrefix("/admin/heddle", e.Handler()))
			} else {
				mux.Handle("/admin/heddle/", e.Handler())
			}
			server := httptest.NewServer(mux)
			t.Cleanup(server.Close)
			base := server.URL + "/admin/heddle"

			res, err := http.DefaultClient.Do(func() *http.Request {
				req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, base+"/workflows/x", nil)
				if err != nil {
					t.Fatal(err)
				}
				req.Header.Set("Accept", "text/html")
				return req
			}())
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			page, err := io.ReadAll(res.Body)
			if err != nil || res.StatusCode != http.StatusOK || !strings.Contains(string(page), `<base href="/admin/heddle/">`) {
				t.Errorf("the page: %s, %v\n%s", res.Status, err, page)
			}
			if me := MustCallJSON(t, base, "AccessService/WhoAmI", "{}", "X-User", "ada"); me["name"] != "ada" || me["role"] != "ROLE_OPERATOR" || me["base"] != "/admin/heddle" {
				t.Errorf("%v", me)
			}
			id := MustCallJSON(t, base, "WorkflowService/Submit", `{"submissions": [{"job": {"kind": "k", "argsJson": "1"}}]}`, "X-User", "ada")["results"].([]any)[0].(map[string]any)["id"].(string)
			if a := CallJSON(t, base, "WorkflowService/Cancel", `{"workflowId": "`+id+`"}`, "X-User", "bob"); a["code"] != "permission_denied" {
				t.Errorf("a viewer cancels: %v", a)
			}
			if a := CallJSON(t, base, "WorkflowService/List", `{}`); a["code"] != "unauthenticated" || a["message"] != "log in at /login of this company" {
				t.Errorf("nobody looks: %v", a)
			}
			MustCallJSON(t, base, "WorkflowService/Cancel", `{"workflowId": "`+id+`"}`, "X-User", "ada")
			if all := authors(t, dsn); !slices.Equal(all, []string{"cancel by ada"}) {
				t.Errorf("audit: %v", all)
			}
		})
	}
}

// Every command leaves its author behind.
func TestAuthors(t *testing.T) {
	t.Parallel()
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	path, header := writeTokens(t)
	dsn := Database(t)
	c := harness.EngineConfig(t, dsn)
	c.Tokens = path
	e := harness.StartEngine(t, c)
	as := []string{"Authorization", header[engine.RoleOperator]}
	base := "http://" + e.Addr()
	submit := func(body string) string {
		return MustCallJSON(t, base, "WorkflowService/Submit", `{"submissions": [`+body+`]}`, as...)["results"].([]any)[0].(map[string]any)["id"].(string)
	}
	id := submit(`{"name": "w", "graph": {"nodes": [{"name": "a", "job": {"kind": "k"}}, {"name": "b", "job": {"kind": "k"}}]}, "root": {"open": true}}`)
	w := `{"workflowId": "` + id + `"`
	for _, call := range []struct{ method, body string }{
		{"WorkflowService/Pause", w + "}"}, {"WorkflowService/Resume", w + "}"},
		{"WorkflowService/Append", w + `, "key": "x", "graph": {"nodes": [{"name": "c", "job": {"kind": "k", "runAt": "2090-01-01T00:00:00Z"}}]}}`},
		{"JobService/RunNow", `{"id": "` + id + `/3"}`},
		{"WorkflowService/Seal", w + "}"}, {"WorkflowService/Cancel", w + "}"}, {"WorkflowService/Retry", w + "}"},
		{"QueueService/Pause", `{"queue": "q"}`}, {"QueueService/Resume", `{"queue": "q"}`},
		{"WorkflowService/Cancel", w + `, "path": "a"}`}, {"WorkflowService/Dismiss", w + `, "path": "a", "note": "by hand"}`},
	} {
		MustCallJSON(t, base, call.method, call.body, as...)
	}
	want := []string{"pause", "resume", "append", "run now", "seal", "cancel", "retry", "pause queue", "resume queue", "cancel", "dismiss"}
	for i := range want {
		want[i] += " by the-operator"
	}
	if all := authors(t, dsn); !slices.Equal(all, want) {
		t.Errorf("audit: %v, want %v", all, want)
	}
}

// Viewers see no arguments and results where that is so configured, wherever
// they look; others do.
func TestHiddenPayloads(t *testing.T) {
	t.Parallel()
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	path, header := writeTokens(t)
	c := harness.EngineConfig(t, Database(t))
	c.Tokens, c.HidePayloads = path, true
	e := harness.StartEngine(t, c)
	base := "http://" + e.Addr()
	id := MustCallJSON(t, base, "WorkflowService/Submit", `{"submissions": [{"job": {"kind": "k", "argsJson": "\"SECRET\""}}]}`, "Authorization", header[engine.RoleOperator])["results"].([]any)[0].(map[string]any)["id"].(string)
	MustCallJSON(t, base, "WorkflowService/Cancel", `{"workflowId": "`+id+`"}`, "Authorization", header[engine.RoleOperator])
	MustCallJSON(t, base, "WorkflowService/Dismiss", `{"workflowId": "`+id+`", "node": 1, "resultJson": "\"SECRET\""}`, "Authorization", header[engine.RoleOperator])
	looks := map[string]string{
		"JobService/Get": `{"id": "` + id + `/1"}`, "WorkflowService/Wait": `{"workflowId": "` + id + `"}`,
		"JobService/List": `{"withArgs": true}`, "WorkflowService/Nodes": `{"workflowId": "` + id + `"}`,
	}
	for method, body := range looks {
		text := func(r engine.Role) string {
			b, err := json.Marshal(MustCallJSON(t, base, method, body, "Authorization", header[r]))
			if err != nil {
				t.Fatal(err)
			}
			return string(b)
		}
		if seen := text(engine.RoleViewer); strings.Contains(seen, "SECRET") || strings.Contains(seen, "IlNFQ1JFVCI") {
			t.Errorf("a viewer sees in %s: %s", method, seen)
		}
		if seen := text(engine.RoleOperator); (method == "JobService/Get" || method == "WorkflowService/Wait") && !strings.Contains(seen, "SECRET") {
			t.Errorf("an operator does not see in %s: %s", method, seen)
		}
	}
	const guess = `"filter": {"args": "secr"}`
	for method, body := range map[string]string{
		"JobService/List": `{` + guess + `}`, "JobService/Groups": `{"by": "kind", ` + guess + `}`,
		"OperationService/Count": `{"action": "ACTION_DELETE", "selection": {` + guess + `}}`,
		"WorkflowService/Nodes":  `{"workflowId": "` + id + `", "rowBatches": [1], "rowKeys": ["guess"]}`,
	} {
		if answer := CallJSON(t, base, method, body, "Authorization", header[engine.RoleViewer]); answer["code"] != "permission_denied" {
			t.Errorf("a viewer searches arguments with %s: %v", method, answer)
		}
		if answer := MustCallJSON(t, base, method, body, "Authorization", header[engine.RoleOperator]); len(answer) == 0 {
			t.Errorf("an operator finds nothing with %s", method)
		}
	}
	if me := MustCallJSON(t, base, "AccessService/WhoAmI", "{}", "Authorization", header[engine.RoleViewer]); me["payloadsHidden"] != true || me["name"] != "the-viewer" {
		t.Errorf("%v", me)
	}
}

// In a cluster a caller has the same rights at every node, under the same name,
// whoever leads; and only nodes are believed for whom they speak.
func TestRightsInACluster(t *testing.T) {
	t.Parallel()
	path, header := writeTokens(t)
	r := harness.NewCluster(t, func(c *engine.Config) {
		c.Tokens, c.ClusterSecret = path, "between us nodes"
	}, "a", "b", "c")
	r.Start("a", "b", "c")
	leader := r.Leader()
	var calls int
	for id := range r.Engines {
		base := r.URL(id)
		if a := CallJSON(t, base, "QueueService/Pause", `{"queue": "q"}`, "Authorization", header[engine.RoleViewer]); a["code"] != "permission_denied" {
			t.Errorf("a viewer at %s (%s leads): %v", id, leader, a)
		}
		if a := CallJSON(t, base, "QueueService/Pause", `{"queue": "q"}`); a["code"] != "unauthenticated" {
			t.Errorf("nobody at %s (%s leads): %v", id, leader, a)
		}
		if a := CallJSON(t, base, "QueueService/Pause", `{"queue": "q"}`, "Heddle-Forwarded", "a", "Heddle-Caller", "admin eve"); a["code"] != "unauthenticated" {
			t.Errorf("somebody who says to be a node at %s (%s leads): %v", id, leader, a)
		}
		login := MustCallJSON(t, base, "AccessService/Login", `{"token": "`+strings.TrimPrefix(header[engine.RoleOperator], "Bearer ")+`"}`)
		if login["name"] != "the-operator" {
			t.Errorf("login at %s: %v", id, login)
		}
		MustCallJSON(t, base, "QueueService/Pause", `{"queue": "q"}`, "Authorization", header[engine.RoleOperator])
		calls++
	}
	all := authors(t, r.DSN)
	if len(all) != calls || slices.ContainsFunc(all, func(s string) bool { return s != "pause queue by the-operator" }) {
		t.Errorf("audit: %v", all)
	}
}

// A caller on a follower's own machine needs no token there, and keeps its right
// when its call is passed on.
func TestLocalCallersInACluster(t *testing.T) {
	t.Parallel()
	r, leader, followers := harness.StartThreeNodes(t)
	for _, id := range append(followers, leader) {
		MustCallJSON(t, r.URL(id), "QueueService/Pause", `{"queue": "q"}`)
		if a := CallJSON(t, r.URL(id), "QueueService/Pause", `{"queue": "q"}`, "X-Forwarded-For", "10.0.0.9"); a["code"] != "unauthenticated" {
			t.Errorf("through a proxy at %s: %v", id, a)
		}
	}
}

// A read-only engine answers, and changes nothing.
func TestReadOnly(t *testing.T) {
	t.Parallel()
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	e, c := harness.NewEngine(t, func(c *engine.Config) { c.ReadOnly = true })
	base := "http://" + e.Addr()
	if a := CallJSON(t, base, "WorkflowService/Submit", `{"submissions": [{"job": {"kind": "k"}}]}`); a["code"] != "permission_denied" || a["message"] != "this engine is read-only" {
		t.Errorf("%v", a)
	}
	MustCallJSON(t, base, "WorkflowService/List", "{}")
	w := c.Work(1, map[string]Handler{"k": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport { return Succeed("") }})
	await.Until(t, "a worker has a session", func() bool { return w.Session.Load() != 0 })
}

// A worker's token is enough for all that its handlers do.
func TestWorkerWithAToken(t *testing.T) {
	t.Parallel()
	path, header := writeTokens(t)
	c := harness.EngineConfig(t, Database(t))
	c.Tokens = path
	e := harness.StartEngine(t, c)
	client := func(r engine.Role) *heddle.Client {
		t.Helper()
		c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{"http://" + e.Addr()}, Token: strings.TrimPrefix(header[r], "Bearer "), Logger: e.Config.Logger})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	first, second := heddle.NewKind[heddle.None, int]("first"), heddle.NewKind[heddle.None, int]("second")
	w := heddle.NewWorker(client(engine.RoleWorker), heddle.WorkerConfig{Slots: 2})
	first.Handle(w, func(context.Context, heddle.None) (int, error) { return 20, nil })
	second.Handle(w, func(ctx context.Context, _ heddle.None) (int, error) {
		n, err := first.Result(ctx, "one")
		if err != nil {
			return 0, err
		}
		return n + 1, heddle.AddNow(ctx, "more", func(g *heddle.Group) { g.Add(first.Job(heddle.None{})) })
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- w.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	wf := heddle.NewWorkflow("w")
	one := wf.Add(first.Job(heddle.None{}, heddle.JobOptions{Name: "one"}))
	wf.Add(second.Job(heddle.None{}, heddle.JobOptions{Name: "two", Retry: &heddle.Retry{Attempts: 1}})).After(one)
	if _, err := client(engine.RoleWorker).Submit(ctx, wf); !errors.Is(err, heddle.ErrDenied) {
		t.Errorf("a worker submits: %v", err)
	}
	run, err := client(engine.RoleOperator).Submit(ctx, wf)
	if err != nil {
		t.Fatal(err)
	}
	if outcome, err := run.Wait(ctx); err != nil || outcome != heddle.Succeeded {
		t.Errorf("%v, %v", outcome, err)
	}
	if n, err := second.ResultOf(ctx, run, "two"); err != nil || n != 21 {
		t.Errorf("%d, %v", n, err)
	}
}
