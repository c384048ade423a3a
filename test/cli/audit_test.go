package cli

import (
	"cmp"
	"context"
	"encoding/hex"
	"log/slog"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/logtest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// tablesWith returns the tables in which a text occurs, also inside bytes.
func tablesWith(t *testing.T, dsn, text string) []string {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	rows, _ := conn.Query(t.Context(), `
		WITH ours AS MATERIALIZED (SELECT tablename::text AS name FROM pg_tables WHERE schemaname = 'heddle')
		SELECT name FROM ours WHERE query_to_xml(format('SELECT r::text FROM heddle.%I r', name), false, false, '')::text ~ $1`,
		text+"|"+hex.EncodeToString([]byte(text)))
	names, err := pgx.CollectRows(rows, pgx.RowTo[string])
	if err != nil {
		t.Fatal(err)
	}
	return names
}

// The commands of SECURITY.md leave nothing of a person, and the audit still says who did what.
func TestErasingAPersonKeepsTheAudit(t *testing.T) {
	t.Parallel()
	const person = "ada@example.com"
	var dsn string
	var log logtest.Log
	url, _ := startEngine(t, func(c *engine.Config) {
		dsn = c.Postgres
		c.AuditLog = true
		c.Logger = slog.New(slog.NewTextHandler(&log, nil))
	})
	want := func(line string, code int, says ...string) said {
		t.Helper()
		return wantSaid(t, url, line, code, says...)
	}
	until := func(line, says string) {
		await.Until(t, "heddle "+line+" prints "+says, func() bool { return strings.Contains(want(line, exitDone).out, says) })
	}
	client := sdkClient(t, url)
	mail, plan := heddle.NewKind[string, string]("mail"), heddle.NewFlowKind[string, string]("plan")
	w := heddle.NewWorker(client, heddle.WorkerConfig{})
	mail.Handle(w, func(_ context.Context, to string) (string, error) { return to, nil })
	plan.Do(w, func(f *heddle.Flow, to string) error {
		if _, err := mail.Run(f, to); err != nil || to == person {
			return cmp.Or(err, plan.Again("again "+to))
		}
		heddle.NewSignal[heddle.None]("never").Receive(f)
		return nil
	})
	works(t, w)
	first, err := client.Submit(t.Context(), plan.Job(person, heddle.JobOptions{Unique: "plan-customer-42", Tags: []string{"customer-42"}}))
	if err != nil {
		t.Fatal(err)
	}
	until("explain plan-customer-42", "never")
	want("pause plan-customer-42", exitDone)
	want("resume plan-customer-42", exitDone)
	want("post plan-customer-42 unread to="+person, exitDone)
	id := strings.TrimSpace(want("submit ship to="+person+" -q", exitDone).out) // it has no tag
	other := strings.TrimSpace(want("submit ship to=bo@example.com -q", exitDone).out)
	want("cancel "+id+" --note "+person, exitDone)
	want("retry "+id+" --set floor=2 --note "+person, exitDone)
	want("show "+id, exitDone, person)
	if found := tablesWith(t, dsn, person); len(found) < 4 {
		t.Fatalf("the person is only in %q", found)
	}

	page, err := os.ReadFile("../../SECURITY.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`(?m)^ *heddle ((?:cancel|delete) \S+)`).FindAllStringSubmatch(string(page), -1) {
		if strings.HasPrefix(m[1], "delete tag:") {
			until("list --by workflow unique:plan-customer-42", "cancelled")
		}
		want(m[1]+" --yes", exitDone)
	}
	want("audit --run "+id, exitDone, "submit", "cancel", "change arguments", "retry", "read payloads", "delete")
	for _, text := range []string{person, "customer-42"} {
		if found := tablesWith(t, dsn, text); len(found) > 0 || strings.Contains(log.String(), text) {
			t.Errorf("%s is still in %q, or in the log:\n%s", text, found, log.String())
		}
	}
	// A backup from before the flow's Again knows only its first run, so the log has to name that.
	for _, action := range []string{"pause", "cancel", "delete"} {
		if !regexp.MustCompile(`action=` + action + ` .*` + first.ID()).MatchString(log.String()) {
			t.Errorf("no %s in the log names the run %v:\n%s", action, first.ID(), log.String())
		}
	}
	want("show "+other, exitDone, "bo@example.com")

	want("audit --type submission --by anonymous --since 1h -o csv", exitDone, id, other, "post")
	for _, flags := range []string{"--by nobody", "--type refusal", "--type all --until 1h", "--action cancel --run " + other} {
		want("audit "+flags, exitDone, "no audit log entry matches")
	}
	want("audit --type reads", exitUsage, `--type: "reads" is not one of`)
	want("audit --since soon", exitUsage, "--since")
	want("audit --since 1h --until 2h", exitRefused, "is not after since")
}
