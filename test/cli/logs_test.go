package cli

import (
	"context"
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// logged has jobs of a workflow log a line.
func logged(t *testing.T, c *enginetest.Client, workflow string, nodes ...int32) {
	t.Helper()
	id, err := uuid.Parse(workflow)
	if err != nil {
		t.Fatal(err)
	}
	lines, err := proto.Marshal(&heddlev1.LogLines{Lines: []*heddlev1.StoredLine{{Number: 1, Text: []byte("sent")}}})
	if err != nil {
		t.Fatal(err)
	}
	var news []*heddlev1.JobNews
	for _, n := range nodes {
		news = append(news, &heddlev1.JobNews{
			Lease: &heddlev1.HeldLease{WorkflowId: id[:], Node: n, Lease: 1}, Attempt: 1, Chunks: []*heddlev1.LogChunk{{First: 1, Last: 1, Lines: lines}},
		})
	}
	if _, err := c.Tell(t.Context(), connect.NewRequest(&heddlev1.TellRequest{News: news})); err != nil {
		t.Fatal(err)
	}
}

func TestLogs(t *testing.T) {
	t.Parallel()
	url, _ := startEngine(t, func(c *engine.Config) { c.HidePayloads = true })
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{url}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	load := heddle.NewKind[string, heddle.None]("load", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 2, Delays: []time.Duration{time.Millisecond}}})
	w := heddle.NewWorker(c, heddle.WorkerConfig{})
	load.Do(w, func(ctx context.Context, _ string) error {
		heddle.Logger(ctx).Warn("cannot read\n\x1b[31mthe file", "name", "a.csv")
		heddle.Logger(ctx).Info("bye\r\n")
		heddle.Progress(ctx, 1200, 5000, "rows")
		if heddle.JobInfo(ctx).Attempt == 1 {
			return errors.New("away")
		}
		return nil
	})
	run, err := c.Submit(t.Context(), load.Job("a.csv"))
	if err != nil {
		t.Fatal(err)
	}
	quiet, err := c.Submit(t.Context(), load.Job("b.csv", heddle.JobOptions{Queue: "nobody"}))
	if err != nil {
		t.Fatal(err)
	}
	env := []string{"HEDDLE_ENGINE=" + url}

	// It waits for a job that has not started, and ends with it.
	followed := make(chan said, 1)
	go func() { followed <- call(t, env, "logs", "-f", run.ID()) }()
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()
	got := <-followed
	// A line has a date only if it is from another day, as it can be at midnight.
	line := `(\S+  warn   cannot read\n {17}|\S+ \S+  warn   cannot read\n {28})\x{FFFD}\[31mthe file name=a.csv\n(\S+ )?\S+  info   bye\n`
	want := regexp.MustCompile(`^==> job 1, attempt 1 <==\n` + line + `==> job 1, attempt 2 <==\n` + line + `$`)
	if got.code != exitDone || !want.MatchString(got.out) || got.err != "" {
		t.Errorf("followed: %d %q %s", got.code, got.out, got.err)
	}
	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
	for _, s := range []struct{ args, out, err string }{
		{"logs " + run.ID() + "/1 -o json", `"level": "warn"`, ""},
		{"logs -f " + run.ID() + " -o json", `"attempt":2`, ""},
		{"logs " + run.ID() + " -o csv", "time,job,attempt,number,level,text\n", ""},
		{"logs " + quiet.ID() + " -o json", `"lines": []`, ""},
		{"logs " + quiet.ID(), "", "nothing was logged\n"},
		{"show " + run.ID(), "progress   5,000 of 5,000 rows\n", ""},
	} {
		if got := call(t, env, strings.Fields(s.args)...); got.code != exitDone || !strings.Contains(got.out, s.out) || got.err != s.err {
			t.Errorf("%s: %d %s%s", s.args, got.code, got.out, got.err)
		}
	}
	if got := call(t, env, "logs", "-q", run.ID()); got.code != exitUsage {
		t.Errorf("--quiet: %d %s", got.code, got.err)
	}
}
