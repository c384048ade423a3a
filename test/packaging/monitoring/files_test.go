// Package monitoring tests the files beside it with Prometheus.
package monitoring

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/installed"
	"github.com/heddle-io/heddle/internal/test/porttest"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/harness"
)

func TestMain(m *testing.M) { os.Exit(harness.MainIn(m, "deploy/monitoring")) }

// command runs a program of Prometheus. Without it the test is skipped, or fails.
func command(t *testing.T, name string, args ...string) *exec.Cmd {
	t.Helper()
	return exec.CommandContext(t.Context(), installed.Program(t, name), args...)
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func TestAlertRules(t *testing.T) {
	if out, err := command(t, "promtool", "test", "rules", "alerts_test.yml").CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	tests := string(must(os.ReadFile("alerts_test.yml")))
	for _, m := range regexp.MustCompile(`alert: (\w+)`).FindAllStringSubmatch(string(must(os.ReadFile("alerts.yml"))), -1) {
		if !strings.Contains(tests, "alertname: "+m[1]+"\n") || !strings.Contains(tests, "alertname: "+m[1]+"}") {
			t.Errorf("%s needs a test in which it fires, and one in which it does not", m[1])
		}
	}
}

// busyEngine runs an engine on which a schedule's jobs fail, another schedule skips for want of a worker, and a flow is stuck.
func busyEngine(t *testing.T) *engine.Engine {
	t.Helper()
	c := engine.DefaultConfig()
	c.Postgres, c.Ephemeral, c.Listen, c.Logger = enginetest.Database(t), true, porttest.Addrs(t, 1)[0], slog.New(slog.DiscardHandler)
	e := must(engine.New(c))
	if err := e.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	client := must(heddle.NewClient(heddle.ClientConfig{Addrs: []string{e.URL()}, Logger: c.Logger}))
	pay := heddle.NewKind[int, heddle.None]("pay", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}})
	backup := heddle.NewKind[int, heddle.None]("backup", heddle.JobOptions{Queue: "maintenance"})
	w := heddle.NewWorker(client, heddle.WorkerConfig{Logger: c.Logger})
	pay.Do(w, func(context.Context, int) error { return errors.New("API key expired") })
	sell := heddle.NewFlowKind[int, heddle.None]("sell")
	sell.Do(w, func(f *heddle.Flow, _ int) error {
		f.Sleep("pause", time.Millisecond)
		panic("a bad release")
	})
	must(client.Submit(t.Context(), sell.Job(1)))
	stopped := make(chan error, 1)
	go func() { stopped <- w.Run(t.Context()) }()
	t.Cleanup(func() {
		err := <-stopped
		client.Close()
		if err := errors.Join(err, e.Stop(context.Background())); err != nil {
			t.Error(err)
		}
	})
	for name, job := range map[string]heddle.Job{"pay": pay.Job(1), "backup": backup.Job(1)} {
		if err := client.PutSchedule(t.Context(), heddle.Schedule{Name: name, Cron: "@every 1s", Work: job}); err != nil {
			t.Fatal(err)
		}
	}
	return e
}

// Prometheus scrapes an engine. Each query of the dashboard then has an answer, and each metric of the rules is there.
func TestDashboard(t *testing.T) {
	dir, address := t.TempDir(), porttest.Addrs(t, 1)[0]
	config := filepath.Join(dir, "prometheus.yml")
	prometheus := command(t, "prometheus", "--config.file", config, "--storage.tsdb.path", dir, "--web.listen-address", address)
	text := fmt.Sprintf("global: {scrape_interval: 1s}\nscrape_configs: [{job_name: heddle, static_configs: [{targets: [%q]}]}]\n", busyEngine(t).Addr())
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	prometheus.Stderr = t.Output()
	if err := prometheus.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = prometheus.Wait() }) // the test's end kills it

	var dashboard struct {
		Panels []struct{ Targets []struct{ Expr string } }
	}
	if err := json.Unmarshal(must(os.ReadFile("dashboard.json")), &dashboard); err != nil || len(dashboard.Panels) == 0 {
		t.Fatal("no panels: ", err)
	}
	queries := []string{
		`heddle_build_info{job="heddle"}`, `heddle_attempts_total{kind="pay", outcome="failed"} > 0`, `heddle_schedule_skipped_total{schedule="backup"} > 1`,
		`heddle_queue_waiting_jobs{queue="maintenance"} == 1`, `heddle_queue_longest_wait_seconds{queue="maintenance"} > 1`,
		`heddle_problems{type="no_worker"} == 1`, `heddle_problems{type="schedule_skips"} > 0`, `heddle_problems{type="schedule_fails"} == 1`,
		`heddle_problems{type="stuck"} == 1`, `heddle_problems{type="mailbox"} == 0`, `heddle_flows_stuck{kind="flow:sell"} == 1`,
		`heddle_flows_open{kind="flow:sell", call="pause", waiting_for="fix", undoing="false"} == 1`,
	}
	for _, p := range dashboard.Panels {
		for _, target := range p.Targets {
			queries = append(queries, strings.NewReplacer("$job", "heddle", "$__rate_interval", "1m").Replace(target.Expr))
		}
	}
	for _, metric := range regexp.MustCompile(`heddle_\w+`).FindAllString(string(must(os.ReadFile("alerts.yml"))), -1) {
		if !strings.HasSuffix(metric, "_not_after_seconds") { // only with TLS
			queries = append(queries, metric)
		}
	}
	for _, query := range queries {
		await.NoError(t, query, func() error { return answers(address, query) })
	}
}

// answers returns nil if Prometheus has a number for a query.
func answers(address, query string) error {
	resp, err := http.Get("http://" + address + "/api/v1/query?query=" + url.QueryEscape(query))
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var answer struct {
		Error string
		Data  struct{ Result []struct{ Value [2]any } }
	}
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		return err
	}
	if len(answer.Data.Result) == 0 || answer.Data.Result[0].Value[1] == "NaN" {
		return fmt.Errorf("no data: %s %s", resp.Status, answer.Error)
	}
	return nil
}
