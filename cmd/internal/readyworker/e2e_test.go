package readyworker

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/embedded"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/logtest"
)

// curl speaks to an engine as people without Go do: JSON over plain HTTP.
type curl struct {
	t   *testing.T
	url string
}

// startEngine runs an engine on a database of its own until the test ends.
func startEngine(t *testing.T, changes ...func(*engine.Config)) curl {
	t.Helper()
	cfg := embedded.Config(enginetest.Database(t))
	cfg.Logger = slog.New(slog.DiscardHandler)
	for _, change := range changes {
		change(&cfg)
	}
	return curl{t, "http://" + startConfigured(t, cfg).Addr()}
}

func startConfigured(t *testing.T, cfg engine.Config) *engine.Engine {
	t.Helper()
	e, err := engine.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := e.Stop(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return e
}

// call posts a request, of text with %s for the arguments, and reads the answer.
func (c curl) call(into any, method, request string, args ...any) {
	c.t.Helper()
	res, err := http.Post(c.url+"/heddle.v1."+method, "application/json", strings.NewReader(fmt.Sprintf(request, args...)))
	if err != nil {
		c.t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		c.t.Fatal(err)
	}
	if res.StatusCode != http.StatusOK {
		c.t.Fatalf("%s answered %s: %s", method, res.Status, body)
	}
	if err := json.Unmarshal(body, into); err != nil {
		c.t.Fatalf("%s: %v in %s", method, err, body)
	}
}

// submit gives the id of what the work, "job" or "graph", became.
func (c curl) submit(work string) string {
	c.t.Helper()
	var out struct {
		Results []struct{ ID, Code, Message string }
	}
	c.call(&out, "WorkflowService/Submit", `{"submissions": [%s]}`, work)
	if r := out.Results[0]; r.Code != "" {
		c.t.Fatalf("submit: %s: %s", r.Code, r.Message)
	}
	return out.Results[0].ID
}

// wait gives the state in which a workflow ended.
func (c curl) wait(id string) string {
	c.t.Helper()
	var out struct {
		Ended bool
		State string
	}
	c.call(&out, "WorkflowService/Wait", `{"workflowId": %q, "timeout": "60s"}`, id)
	if !out.Ended {
		c.t.Fatalf("%s has not ended within a minute: %s", id, out.State)
	}
	return out.State
}

type jobView struct {
	Node        int
	Name, State string
	Attempt     int
	Error       string
	Result      string // base64
	StartedAt   time.Time
	Attempts    []struct{ FinishedAt time.Time }
}

// result decodes the result of a job.
func (j jobView) result(t *testing.T, into any) {
	t.Helper()
	raw, err := base64.StdEncoding.DecodeString(j.Result)
	if err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal(raw, into); err != nil {
		t.Fatalf("result of %s: %v in %q", j.Name, err, raw)
	}
}

// job reads one job with its attempts and its result.
func (c curl) job(id string, node int) jobView {
	c.t.Helper()
	var out struct{ Job jobView }
	c.call(&out, "JobService/Get", `{"id": "%s/%d"}`, id, node)
	return out.Job
}

// jobs reads the jobs of a workflow by name.
func (c curl) jobs(id string) map[string]jobView {
	c.t.Helper()
	var out struct{ Jobs []jobView }
	c.call(&out, "WorkflowService/Nodes", `{"workflowId": %q}`, id)
	all := make(map[string]jobView)
	for _, j := range out.Jobs {
		all[j.Name] = c.job(id, j.Node)
	}
	return all
}

// running is a worker that runs in this process.
type running struct {
	t    *testing.T
	stop context.CancelFunc
	done chan error
	log  *logtest.Log
}

func startWorker(t *testing.T, c curl, args ...string) *running {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	w := &running{t: t, stop: stop, done: make(chan error, 1), log: &logtest.Log{}}
	go func() {
		w.done <- run(ctx, append([]string{"--engine", c.url, "--slots", "4"}, args...), none, io.Discard, w.log)
	}()
	t.Cleanup(stop)
	return w
}

// end stops the worker as a signal does; it must end cleanly.
func (w *running) end() {
	w.t.Helper()
	w.stop()
	if err := <-w.done; err != nil {
		w.t.Errorf("the worker ended: %v", err)
	}
	log := w.log.String()
	if !strings.Contains(log, `msg="worker stopped"`) || strings.Count(log, "level=ERROR") != strings.Count(log, `level=ERROR msg="job failed for good"`) {
		w.t.Errorf("log of the worker:\n%s", log)
	}
}

// appears waits for a file that another process makes.
func appears(t *testing.T, path string) {
	t.Helper()
	await.Until(t, path+" has appeared", func() bool { _, err := os.Stat(path); return err == nil })
}
