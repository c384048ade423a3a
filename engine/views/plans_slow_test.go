//go:build slow

package views

import (
	"context"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/storetest"
)

// The page's lists are read in the order of the index that is meant for them: no
// table is read whole, and nothing is collected to be sorted.
func TestPlans(t *testing.T) {
	s := openStore(t)
	ctx := context.Background()
	large(t, s)
	e := &storetest.Explainer{T: t}
	e.On = traceReads(t, s, e)
	list := func(states ...heddlev1.State) func() error {
		return func() error {
			_, err := s.Jobs(ctx, &heddlev1.JobServiceListRequest{States: states})
			return err
		}
	}
	workflows := func(req *heddlev1.ListRequest) func() error {
		return func() error {
			_, err := s.Workflows(ctx, req)
			return err
		}
	}
	whole := regexp.MustCompile(`Seq Scan on (jobs|finished_jobs|workflows|batches|edges|attempts)`)
	for name, c := range map[string]struct {
		read func() error
		want []string
		sort bool
	}{
		"all jobs":          {list(), []string{"jobs_pkey", "finished_jobs_[0-9]*_pkey"}, false},
		"succeeded jobs":    {list(heddlev1.State_STATE_SUCCEEDED), []string{"Index Scan Backward using finished_jobs_[0-9]*_pkey"}, false},
		"failed jobs":       {list(heddlev1.State_STATE_FAILED), []string{"Index Scan Backward using finished_jobs_[0-9]*_outcome"}, false},
		"available jobs":    {list(heddlev1.State_STATE_AVAILABLE), []string{"using jobs_ready"}, false},
		"scheduled jobs":    {list(heddlev1.State_STATE_SCHEDULED), []string{"Backward using jobs_ready"}, false},
		"retryable jobs":    {list(heddlev1.State_STATE_RETRYABLE), []string{"Index Only Scan Backward using jobs_again", "Index Scan Backward using jobs_again"}, false},
		"all workflows":     {workflows(&heddlev1.ListRequest{}), []string{"Backward using workflows_pkey"}, false},
		"workflows by name": {workflows(&heddlev1.ListRequest{Name: "w7"}), []string{"Index Only Scan Backward using workflows_named", "Index Scan Backward using workflows_named"}, false},
		"failed workflows of a name": {workflows(&heddlev1.ListRequest{Name: "w7", States: []heddlev1.State{heddlev1.State_STATE_FAILED}}),
			[]string{"Index Scan Backward using workflows_named"}, false},
		"workflows that did not succeed": {workflows(&heddlev1.ListRequest{States: []heddlev1.State{heddlev1.State_STATE_FAILED, heddlev1.State_STATE_CANCELLED, heddlev1.State_STATE_RUNNING}}),
			[]string{"Backward using workflows_running", "Backward using workflows_other", "Backward using workflows_other"}, false},
		"running workflows": {workflows(&heddlev1.ListRequest{States: []heddlev1.State{heddlev1.State_STATE_RUNNING}}), []string{"Backward using workflows_running"}, false},
		"running batches": {func() error {
			_, err := s.Batches(ctx, &heddlev1.BatchServiceListRequest{States: []heddlev1.State{heddlev1.State_STATE_RUNNING}})
			return err
		}, []string{"Backward using workflows_running", "batches_pkey"}, false},
		"failures": {func() error {
			_, err := s.Failures(ctx, &heddlev1.StatsServiceFailuresRequest{})
			return err
		}, []string{"Backward using finished_jobs_[0-9]*_outcome"}, false},
		"totals": {func() error {
			_, err := s.Totals(ctx)
			return err
		}, []string{"Index Only Scan Backward using jobs_ready", "workflows_running", "using finished_jobs_[0-9]*_outcome", "jobs_pkey"}, true},
	} {
		if err := c.read(); err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		plan := e.Take()
		for _, want := range c.want {
			if !regexp.MustCompile(want).MatchString(plan) {
				t.Errorf("%s: no %q in\n%s", name, want, plan)
			}
		}
		if whole.MatchString(plan) || !c.sort && strings.Contains(plan, "Sort Key") && !strings.Contains(plan, "Merge Append") {
			t.Errorf("%s: a table is read whole, or sorted, in\n%s", name, plan)
		}
	}
}

// A statement of the page's is given up after a time, and cannot write.
func TestReadPoolIsBounded(t *testing.T) {
	s := openStore(t)
	ctx := context.Background()
	short, err := openAt(ctx, pg.Config{DSN: s.dsn, ReadTimeout: 500 * time.Millisecond})
	if err != nil {
		t.Fatal(err)
	}
	defer short.Close()
	if _, err := short.readPool.Exec(ctx, `SELECT pg_sleep(10)`); pg.Code(err) != "57014" {
		t.Errorf("a long statement: %v", err)
	}
	if _, err := s.readPool.Exec(ctx, `DELETE FROM jobs`); pg.Code(err) != "25006" {
		t.Errorf("a write: %v", err)
	}
	// Whoever holds all connections of the page holds up nobody else.
	held := 0
	for range int(short.readPool.Config().MaxConns) {
		conn, err := short.readPool.Acquire(ctx)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Release()
		held++
	}
	if out := short.Submit(ctx, []model.Submission{lone("mail")}); out[0].Err != nil || held != 4 {
		t.Errorf("%d connections held, submit: %v", held, out[0].Err)
	}
}
