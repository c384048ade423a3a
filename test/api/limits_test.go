package api

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/harness"
)

// using gives a node's job a key, a tenant and resources.
func using(n *heddlev1.NodeSpec) *heddlev1.NodeSpec {
	j := n.GetJob()
	j.Key, j.Tenant, j.Uses = "shop 7", "acme", []string{"smtp/gmail.com", "gpu", "gpu"}
	return n
}

// Whatever becomes of a job, people see what it uses beside its key, not in it.
func TestWhatJobsUseIsShown(t *testing.T) {
	t.Parallel()
	e, c := harness.NewEngine(t, nil)
	sub := enginetest.Graph(using(enginetest.Job("first", "fails")), using(enginetest.Job("second", "grows", enginetest.After("first"))))
	id := c.Put(sub)[0]
	if again := c.Put(proto.CloneOf(sub)); again[0] != id {
		t.Fatalf("submitted again: %v", again)
	}
	lone := enginetest.Lone("fails", "1", nil)
	lone.GetJob().Tenant = "acme"
	c.Put(lone)
	shown := func(when, id string, nodes ...int32) {
		t.Helper()
		for _, n := range nodes {
			if j := c.JobOf(id, n); j.GetKey() != "shop 7" || j.GetTenant() != "acme" || !slices.Equal(j.GetUses(), []string{"gpu", "smtp/gmail.com"}) {
				t.Errorf("%s, node %d: key %q, tenant %q, uses %q", when, n, j.GetKey(), j.GetTenant(), j.GetUses())
			}
		}
	}
	shown("submitted", id, 1, 2)
	var works atomic.Bool
	c.Work(1, map[string]enginetest.Handler{
		"fails": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
			if !works.Load() {
				return &heddlev1.AttemptReport{Ending: heddlev1.Ending_ENDING_FAILED_NO_RETRY, Error: "no"}
			}
			return enginetest.Succeed("1")
		},
		"grows": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
			r := enginetest.Succeed("1")
			r.Then = &heddlev1.Graph{Nodes: []*heddlev1.NodeSpec{using(enginetest.Job("third", "fails"))}}
			return r
		},
	})
	c.Want(id, "", heddlev1.State_STATE_FAILED)
	c.Want(lone.GetId(), "", heddlev1.State_STATE_FAILED)
	if j := c.JobOf(lone.GetId(), 1); j.GetKey() != "" || j.GetTenant() != "acme" || j.GetUses() != nil {
		t.Errorf("alone: %v", j)
	}
	shown("failed", id, 1, 2)
	works.Store(true)
	if _, err := c.Retry(t.Context(), connect.NewRequest(&heddlev1.RetryRequest{WorkflowId: id, Downstream: true})); err != nil {
		t.Fatal(err)
	}
	c.Want(id, "", heddlev1.State_STATE_SUCCEEDED)
	if _, err := c.Append(t.Context(), connect.NewRequest(&heddlev1.AppendRequest{WorkflowId: id, Graph: &heddlev1.Graph{
		Nodes: []*heddlev1.NodeSpec{using(enginetest.Job("fourth", "waits"))},
	}})); err != nil {
		t.Fatal(err)
	}
	shown("succeeded", id, 1, 2, 3, 4)

	conn, err := pgx.Connect(t.Context(), e.Config.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	var said string
	if err := conn.QueryRow(t.Context(), `SELECT string_agg(format('%s %s %s', key, tenant, uses), ', ' ORDER BY workflow_id, node) FROM heddle.heddle_jobs`).Scan(&said); err != nil {
		t.Fatal(err)
	}
	one := "shop 7 acme {gpu,smtp/gmail.com}"
	if want := fmt.Sprintf("%s, %s, %s, %s,  acme ", one, one, one, one); said != want {
		t.Errorf("the view: %q, want %q", said, want)
	}
}

// limitOf puts a rule.
func limitOf(t *testing.T, c *enginetest.Client, l *heddlev1.Limit) {
	t.Helper()
	if _, err := c.Limits.Put(t.Context(), connect.NewRequest(&heddlev1.LimitServicePutRequest{Limit: l})); err != nil {
		t.Fatal(err)
	}
}

// A provider takes two connections at once, whatever else is free. Explain says what a
// job waits for, and the next leader knows the rule.
func TestLimitOfRunningJobs(t *testing.T) {
	t.Parallel()
	e, c := harness.NewEngine(t, nil)
	limitOf(t, c, &heddlev1.Limit{Match: "smtp/*", Running: 2})
	mail := func(to string) *heddlev1.Submission {
		s := enginetest.Lone("mail", `"`+to+`"`, nil)
		s.GetJob().Uses = []string{"smtp/" + to}
		return s
	}
	var subs []*heddlev1.Submission
	for range 4 {
		subs = append(subs, mail("gmail.com"))
	}
	ids := c.Put(subs...)
	free := make(chan struct{})
	var running, most atomic.Int64
	begun := make(chan string, 10)
	handlers := map[string]enginetest.Handler{"mail": func(ctx context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
		if string(l.GetArgs()) == `"gmail.com"` {
			if n := running.Add(1); n > most.Load() {
				most.Store(n)
			}
			defer running.Add(-1)
		}
		begun <- string(l.GetArgs())
		select {
		case <-free:
		case <-ctx.Done():
		}
		return enginetest.Succeed("1")
	}}
	c.Work(10, handlers)
	await.Receive(t, "it begins", begun)
	await.Receive(t, "it begins", begun)
	other := c.Put(mail("example.com"))[0] // has a count of its own
	if to := await.Receive(t, "it begins", begun); to != `"example.com"` {
		t.Fatalf("a third mail to %s has started", to)
	}
	waiting := ""
	await.Until(t, "an explanation", func() bool {
		for _, id := range ids {
			res, err := c.Jobs.Explain(t.Context(), connect.NewRequest(&heddlev1.JobServiceExplainRequest{Id: id}))
			if err != nil {
				t.Fatal(err)
			}
			if r := res.Msg.GetReasons()[0]; r.GetCode() == "limit" {
				waiting = r.GetText()
			}
		}
		return waiting != ""
	})
	if want := `smtp/gmail.com is full: 2 running, and the limit "smtp/*" is 2`; waiting != want {
		t.Errorf("explained: %s, want %s", waiting, want)
	}
	list, err := c.Limits.List(t.Context(), connect.NewRequest(&heddlev1.LimitServiceListRequest{}))
	if err != nil {
		t.Fatal(err)
	}
	if u := list.Msg.GetUse(); len(u) != 1 || u[0].GetMatch() != "smtp/*" || u[0].GetRunning() != 3 || u[0].GetWaiting() != 1 || u[0].GetFull() != 1 {
		t.Errorf("in use: %v", u)
	}
	found, err := c.Limits.Resources(t.Context(), connect.NewRequest(&heddlev1.LimitServiceResourcesRequest{Prefix: "smtp/", Limit: 1}))
	if err != nil {
		t.Fatal(err)
	}
	if r := found.Msg.GetResources(); len(r) != 1 || r[0].GetName() != "smtp/gmail.com" || r[0].GetRunning() != 2 || !r[0].GetFull() || r[0].GetLimit().GetMatch() != "smtp/*" {
		t.Errorf("resources: %v", r)
	}
	if _, text := enginetest.HTTPGet(t, e.URL()+"/metrics"); !strings.Contains(text, `heddle_limit_running_jobs{limit="smtp/*"} 3`) || strings.Contains(text, "gmail") {
		t.Errorf("metrics: %s", text)
	}
	close(free)
	for _, id := range append(ids, other) {
		c.Want(id, "", heddlev1.State_STATE_SUCCEEDED)
	}
	if most.Load() != 2 {
		t.Errorf("%d ran at once, want 2", most.Load())
	}
}

// Rules are written with an audit entry, once, and outlive the engine.
func TestLimitsAreKept(t *testing.T) {
	t.Parallel()
	e, c := harness.NewEngine(t, nil)
	limitOf(t, c, &heddlev1.Limit{Match: "tenant/acme", Running: -1, Weight: 2.5})
	limitOf(t, c, &heddlev1.Limit{Match: "gpu", Running: 1})
	limitOf(t, c, &heddlev1.Limit{Match: "gpu", Running: 1})
	limitOf(t, c, &heddlev1.Limit{Match: "old", Running: 1})
	remove := func(match string) error {
		_, err := c.Limits.Delete(t.Context(), connect.NewRequest(&heddlev1.LimitServiceDeleteRequest{Match: match}))
		return err
	}
	if err := remove("old"); err != nil {
		t.Fatal(err)
	}
	if err := remove("old"); connect.CodeOf(err) != connect.CodeNotFound || !strings.Contains(err.Error(), `there is no limit for "old"`) {
		t.Errorf("deleted again: %v", err)
	}
	for _, l := range []*heddlev1.Limit{nil, {Match: "gpu"}, {Match: "gpu", Running: -7}, {Match: "gpu", Weight: 2}} {
		_, err := c.Limits.Put(t.Context(), connect.NewRequest(&heddlev1.LimitServicePutRequest{Limit: l}))
		if connect.CodeOf(err) != connect.CodeInvalidArgument || !strings.Contains(err.Error(), "limit") {
			t.Errorf("%v: %v", l, err)
		}
	}
	conn, err := pgx.Connect(t.Context(), e.Config.Postgres)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	var said string
	if err := conn.QueryRow(t.Context(), `SELECT string_agg(action || ' ' || note, '; ' ORDER BY id) FROM heddle.audit`).Scan(&said); err != nil {
		t.Fatal(err)
	}
	if want := "set limit tenant/acme, running -1, weight 2.5; set limit gpu, running 1; set limit old, running 1; delete limit old"; said != want {
		t.Errorf("audit: %s, want %s", said, want)
	}
	e = harness.RestartEngine(t, e, e.Config)
	c = enginetest.Dial(t, e.Addr())
	ids := c.Put(gpuJob(), gpuJob())
	begun, free := make(chan struct{}, 2), make(chan struct{})
	c.Work(2, map[string]enginetest.Handler{"train": func(ctx context.Context, _ *heddlev1.Lease) *heddlev1.AttemptReport {
		begun <- struct{}{}
		select {
		case <-free:
		case <-ctx.Done():
		}
		return enginetest.Succeed("1")
	}})
	await.Receive(t, "it begins", begun)
	found, err := c.Limits.Resources(t.Context(), connect.NewRequest(&heddlev1.LimitServiceResourcesRequest{Prefix: "gpu"}))
	if err != nil || len(found.Msg.GetResources()) != 1 || !found.Msg.GetResources()[0].GetFull() {
		t.Errorf("behind a restart: %v, %v", found, err)
	}
	limitOf(t, c, &heddlev1.Limit{Match: "gpu", Running: 2}) // lets the second one start
	await.Receive(t, "it begins", begun)
	close(free)
	for _, id := range ids {
		c.Want(id, "", heddlev1.State_STATE_SUCCEEDED)
	}
}

func gpuJob() *heddlev1.Submission {
	s := enginetest.Lone("train", "1", nil)
	s.GetJob().Uses = []string{"gpu"}
	return s
}

// A job that waits too long for room says for what.
func TestExpiredAtALimit(t *testing.T) {
	t.Parallel()
	_, c := harness.NewEngine(t, nil)
	limitOf(t, c, &heddlev1.Limit{Match: "gpu", Running: 1})
	begun, free := make(chan struct{}), make(chan struct{})
	c.Work(2, map[string]enginetest.Handler{"train": func(ctx context.Context, _ *heddlev1.Lease) *heddlev1.AttemptReport {
		begun <- struct{}{}
		select {
		case <-free:
		case <-ctx.Done():
		}
		return enginetest.Succeed("1")
	}})
	first := c.Put(gpuJob())[0]
	await.Receive(t, "it begins", begun)
	late := gpuJob()
	late.GetJob().Options = &heddlev1.JobOptions{WaitTimeout: durationpb.New(50 * time.Millisecond)}
	end := c.Want(c.Put(late)[0], "", heddlev1.State_STATE_FAILED)
	if want := "wait timeout exceeded: no worker has started the job; gpu is full: 1 running, and its limit is 1"; end.GetError() != want {
		t.Errorf("error %q, want %q", end.GetError(), want)
	}
	close(free)
	c.Want(first, "", heddlev1.State_STATE_SUCCEEDED)
}
