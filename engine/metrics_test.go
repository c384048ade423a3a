//go:build slow

package engine

import (
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"

	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

// What is measured is served for Prometheus, Raft's own measures with it.
func TestMetrics(t *testing.T) {
	t.Parallel()
	if err := CollectRaftMetrics(); err != nil {
		t.Fatal(err)
	}
	if err := CollectRaftMetrics(); err != nil {
		t.Fatal(err) // it is idempotent
	}
	e, c := newEngine(t, func(c *Config) { c.NodeID, c.Version = "a", "1.2.3" })
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	w := c.Work(1, map[string]Handler{"k": ok})
	c.Put(Lone("k", "", nil))
	await.Until(t, "the report is answered", func() bool { return w.Acked.Load() == 1 }) // and counted, which it need not be when the job has ended
	code, body := HTTPGet(t, e.URL()+"/metrics")
	if code != http.StatusOK {
		t.Fatalf("%d: %s", code, body)
	}
	for _, line := range []string{
		`heddle_leader 1`, `heddle_leader_known 1`, `heddle_members{suffrage="voter"} 1`, `heddle_quorum 1`, `heddle_epoch 1`,
		`heddle_grants_total 1`, `heddle_attempts_ended_total 1`, `heddle_flush_reports_count 1`, `heddle_flush_seconds_count 1`,
		`heddle_flush_failures_total 0`, `heddle_sessions 1`, `heddle_trouble 0`, `heddle_build_info{node="a",version="1.2.3"} 1`,
		`heddle_log_index{at="applied"} [1-9]\d*`, `heddle_postgres_connections{pool="main",state="max"} \d+`,
		`heddle_schedule_times_total{fate="missed"} 0`, `heddle_schedule_late_seconds_count 0`,
		`heddle_raft_apply [1-9]\d*`, `go_goroutines \d+`, `process_open_fds \d+`,
	} {
		if !regexp.MustCompile(`(?m)^` + line + `$`).MatchString(body) {
			t.Errorf("no line %s", line)
		}
	}
	// Raft's own have the names of their library.
	own, err := e.metrics.registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	problems, err := promlint.NewWithMetricFamilies(own).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
	if t.Failed() {
		for line := range strings.Lines(body) {
			if strings.HasPrefix(line, "heddle_") {
				t.Log(strings.TrimSpace(line))
			}
		}
	}
}
