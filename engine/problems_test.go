//go:build slow

package engine

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/heddle-io/heddle/engine/internal/problems"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// Many failures of one cause make one message, whoever leads. That its job fails makes no other.
func TestSomebodyIsTold(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, enginetest.Database(t))
	cfg.PublicURL, cfg.OnProblem = "https://heddle.example.com", &ProblemJob{Kind: "alert"}
	e := startEngine(t, cfg)
	c := enginetest.Dial(t, e.Addr())
	failWith := func(text string) enginetest.Handler {
		return func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport { return enginetest.Fail(text) }
	}
	w := c.Work(50, map[string]enginetest.Handler{"pay": failWith("HTTP 401 for order 7"), "alert": failWith("the chat is down")})
	jobs := rounds.Of(100, 2000)
	for range jobs / 100 {
		subs := make([]*heddlev1.Submission, 100)
		for i := range subs {
			subs[i] = enginetest.Lone("pay", "", enginetest.QuickRetries(1))
		}
		c.Put(subs...)
	}
	count := func(query string) (n int) {
		t.Helper()
		if err := e.pg.Main.QueryRow(t.Context(), query).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}
	look := func() {
		t.Helper()
		var looks sync.WaitGroup
		for range 3 {
			looks.Go(func() {
				if err := e.leader.ReportProblems(t.Context(), &problems.Watch{}); err != nil {
					t.Error(err)
				}
			})
		}
		looks.Wait()
		if n := count(`SELECT count(*) FROM heddle_jobs WHERE kind = 'alert'`); n != 1 {
			t.Fatalf("%d messages", n)
		}
	}
	await.Until(t, "the jobs have failed", func() bool { return count(`SELECT count(*) FROM heddle_jobs WHERE state = 'failed'`) == jobs })
	look()
	await.Until(t, "the message has failed twice", func() bool { return count(`SELECT max(attempt) FROM heddle_jobs WHERE kind = 'alert'`) > 1 })
	look()
	w.Stop()
	e = restart(t, e, cfg)
	look()

	var args []byte
	if err := e.pg.Main.QueryRow(t.Context(), `SELECT args FROM jobs`).Scan(&args); err != nil {
		t.Fatal(err)
	}
	var said struct{ State, Title, Cause, Link string }
	if err := json.Unmarshal(args, &said); err != nil || said.State != "began" || said.Title != "pay fails" || said.Cause != "HTTP 401 for order …" ||
		!strings.HasPrefix(said.Link, "https://heddle.example.com/jobs?q=kind") {
		t.Errorf("the message is %s: %v", args, err)
	}
}

// However many kinds and queues there are, their series are bounded, and no job is lost from the sums.
func TestMetricsOfWork(t *testing.T) {
	t.Parallel()
	e, c := newEngine(t, nil)
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	const many = maxLabelValues + 20
	handlers := map[string]enginetest.Handler{}
	var subs []*heddlev1.Submission
	for i := range many {
		kind, waiting := fmt.Sprint("kind", i), enginetest.Lone("kind0", "", nil)
		handlers[kind], waiting.GetJob().Queue = ok, fmt.Sprint("queue", i)
		subs = append(subs, enginetest.Lone(kind, "", nil), waiting)
	}
	w := c.Work(50, handlers)
	c.Put(subs...)
	await.Until(t, "the jobs have run", func() bool { return w.Acked.Load() == many })
	sum := func(body, series string) (lines int, sum float64) {
		for _, m := range regexp.MustCompile(`(?m)^`+series+` (\S+)$`).FindAllStringSubmatch(body, -1) {
			var v float64
			if _, err := fmt.Sscan(m[1], &v); err != nil {
				t.Fatal(err)
			}
			lines, sum = lines+1, sum+v
		}
		return lines, sum
	}
	var body string
	await.Until(t, "a scrape has what Postgres says", func() bool {
		_, body = enginetest.HTTPGet(t, e.URL()+"/metrics")
		return strings.Contains(body, "heddle_problems{") && strings.Contains(body, "heddle_postgres_oldest_transaction_seconds ")
	})
	for series, want := range map[string][2]float64{
		`heddle_attempts_total{.*"succeeded"}`: {maxLabelValues + 1, many}, `heddle_attempts_total{.*"failed"}`: {maxLabelValues + 1, 0},
		`heddle_queue_waiting_jobs{.*}`: {maxLabelValues + 1, many}, `heddle_problems{type="no_worker"}`: {1, many},
	} {
		if lines, sum := sum(body, series); float64(lines) != want[0] || sum != want[1] {
			t.Errorf("%s: %d series with the sum %v, want %v", series, lines, sum, want)
		}
	}
	if _, waited := sum(body, `heddle_queue_longest_wait_seconds{queue="\(other\)"}`); waited <= 0 {
		t.Errorf("the longest wait is %v", waited)
	}
}
