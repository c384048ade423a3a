package cli

import (
	"context"
	"errors"
	"regexp"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddle "github.com/heddle-io/heddle/sdk"
)

// A job that has failed shows which parts of its work are done.
func TestShowSteps(t *testing.T) {
	t.Parallel()
	url, _ := startEngine(t, func(*engine.Config) {})
	c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{url}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	order := heddle.NewKind[string, heddle.None]("order", heddle.JobOptions{Retry: &heddle.Retry{Attempts: 1}})
	w := heddle.NewWorker(c, heddle.WorkerConfig{})
	order.Do(w, func(ctx context.Context, _ string) error {
		_, err := heddle.Step(ctx, "charge", func(context.Context) (string, error) { return "R-7", nil })
		return errors.Join(err, errors.New("no mail"))
	})
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- w.Run(ctx) }()
	run, err := c.Submit(ctx, order.Job("A-1"))
	if err != nil {
		t.Fatal(err)
	}
	if o, err := run.Wait(ctx); o != heddle.Failed || err != nil {
		t.Fatal(o, err)
	}
	stop()
	if err := <-done; err != nil {
		t.Error(err)
	}
	got := call(t, []string{"HEDDLE_ENGINE=" + url}, "show", run.ID())
	if !regexp.MustCompile(`\nSTEP    DONE +TOOK +RESULT\ncharge  .* "R-7"\n$`).MatchString(got.out) {
		t.Errorf("shown: %s%s", got.out, got.err)
	}
}
