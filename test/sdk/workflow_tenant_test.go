package sdk

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/access"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkpgx"
)

// tenantLeaf has no worker, so its jobs keep their runs open. Their tags name the way in which they were created.
var tenantLeaf = heddle.NewKind[string, heddle.None]("tenant-leaf", heddle.JobOptions{Queue: "idle"})

func leafVia(way string, opts ...heddle.JobOptions) heddle.Job {
	return tenantLeaf.Job("", append(opts, heddle.JobOptions{Tags: []string{way}})...)
}

func workflowOfTenant(tenant string, opts heddle.WorkflowOptions, jobs ...heddle.Job) *heddle.Workflow {
	wf := heddle.NewWorkflow("digest", opts, heddle.WorkflowOptions{Tenant: tenant})
	wf.AddAll(slices.Values(jobs))
	return wf
}

// The ways are the callers of wire.Limits.Submission and DecodeSubmission that take a graph, and those of planAppendInheriting.
func TestJobsInheritTheTenantOfTheirWorkflowOnEveryWay(t *testing.T) {
	t.Parallel()
	p, db := openWithTables(t)
	adder := heddle.NewKind[string, heddle.None]("tenant-adder")
	parent := heddle.NewFlowKind[string, heddle.None]("tenant-flow")
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		adder.Do(w, func(ctx context.Context, way string) error {
			add := func(g *heddle.Group) { g.Add(leafVia(way)) }
			switch way {
			case "add now":
				return heddle.AddNow(ctx, "k", add)
			case "upload": // too large for one message, so all jobs but the first arrive in parts
				large := tenantLeaf.Job(strings.Repeat("x", 900_000))
				heddle.Then(ctx).AddAll(slices.Values([]heddle.Job{large, large, large, large, leafVia(way)}))
			default:
				add(heddle.Then(ctx))
			}
			return nil
		})
		parent.Do(w, func(f *heddle.Flow, way string) error {
			switch way {
			case "again":
				return parent.Again("child after again")
			case "detached":
				_, err := tenantLeaf.Detach(f, "", heddle.JobOptions{Tags: []string{way}})
				return err
			case "batch of a flow":
				_, err := f.Batch("b", func(_ context.Context, g *heddle.Group) { g.Add(leafVia(way)) }).Get()
				return err
			}
			_, err := tenantLeaf.Run(f, "", heddle.JobOptions{Tags: []string{way}})
			return err
		})
	})
	p.ok(p.c.PutKind(p.ctx, heddle.NewKind[string, heddle.None]("tenant-stored", heddle.JobOptions{Queue: "idle", Tenant: "of-kind"})))
	ofKind := func(way string) heddle.Job {
		return heddle.NewKind[string, heddle.None]("tenant-stored").Job("", heddle.JobOptions{Tags: []string{way}})
	}
	own := heddle.JobOptions{Tenant: "own"}
	plain := heddle.WorkflowOptions{}

	wf := workflowOfTenant("t07", plain, leafVia("submit"), leafVia("own", own), ofKind("stored default"),
		adder.Job("then"), adder.Job("add now"), adder.Job("upload"), adder.Job("then of another tenant", own),
		parent.Job("child"), parent.Job("again"), parent.Job("batch of a flow"), parent.Job("detached"), parent.Job("child of another tenant", own))
	wf.Batch("pages").AddFrom(adder.Job("producer"))
	p.ok(p.submit(wf).Append(p.ctx, "", func(g *heddle.Group) {
		g.AddAll(slices.Values([]heddle.Job{leafVia("append"), leafVia("appended own", own), ofKind("appended stored default")}))
	}))
	filler := []heddle.Job{tenantLeaf.Job("")}
	p.submit(workflowOfTenant("t07", plain, append(slices.Repeat(filler, 70), leafVia("copy"))...))
	p.submit(workflowOfTenant("t07", plain, append(slices.Repeat(filler, 10_500), leafVia("stream"), adder.Job("then in a stream"))...))
	keyed := heddle.WorkflowOptions{Unique: "k", OnConflict: heddle.ConflictRunAgain, Open: true}
	holder := p.submit(workflowOfTenant("other", keyed, adder.Job("holder")))
	p.until("the holder has started", func() bool { return len(p.jobs(heddle.JobFilter{Tag: "holder"})) > 0 })
	p.submit(workflowOfTenant("t07", keyed, adder.Job("queued run")))
	p.ok(holder.Cancel(p.ctx, ""))
	p.ok(p.c.PutSchedule(p.ctx, heddle.Schedule{Name: "s", Cron: "0 0 29 2 *", Work: workflowOfTenant("t07", plain, adder.Job("schedule"))}))
	must(p.c.TriggerSchedule(p.ctx, "s"))
	p.ok(pgx.BeginFunc(p.ctx, db, func(tx pgx.Tx) error {
		_, err := sdkpgx.Submit(p.ctx, tx, workflowOfTenant("t07", plain, adder.Job("transaction")), sdkpgx.Options{Client: p.c})
		return err
	}))
	must(db.Exec(p.ctx, `SELECT heddle_submit('{"tenant": "t07", "graph": {"nodes": [{"job": {"kind": "tenant-adder", "argsJson": "\"sql\""}}]}}'::jsonb)`))
	p.submit(adder.Job("then of a standalone job", own))

	for tenant, ways := range map[string][]string{
		"t07": {
			"submit", "copy", "stream", "queued run", "schedule", "transaction", "sql", "then", "then in a stream", "add now", "append", "upload", "producer",
			"then of another tenant", "child", "child after again", "batch of a flow",
		},
		"own":     {"own", "appended own", "child of another tenant"},
		"of-kind": {"stored default", "appended stored default"},
		"":        {"detached", "then of a standalone job"},
	} {
		for _, way := range ways {
			var jobs []*heddle.JobStatus
			p.until("a job is created by: "+way, func() bool {
				jobs = p.jobs(heddle.JobFilter{Tag: way})
				return len(jobs) > 0
			})
			if jobs[0].Tenant != tenant {
				t.Errorf("%s: the job has the tenant %q, want %q", way, jobs[0].Tenant, tenant)
			}
		}
	}
}

func TestCancellingATenantStopsItsWholeWorkflows(t *testing.T) {
	t.Parallel()
	as, _ := openForTokens(t, access.Token{Name: "ops", Role: access.Operator},
		access.Token{Name: "t07", Role: access.Operator, Scope: must(access.NewScope(nil, "t07"))})
	ops, scoped := as["ops"], as["t07"]
	sleeping := func(tenant string, jobs ...heddle.Job) *heddle.Workflow {
		wf := workflowOfTenant(tenant, heddle.WorkflowOptions{Open: true}, jobs...)
		wf.Sleep(time.Hour)
		return wf
	}
	own := scoped.submit(sleeping("t07", leafVia("own")))
	mixed := ops.submit(sleeping("t07", leafVia("mixed"), leafVia("mixed", heddle.JobOptions{Tenant: "t08"})))
	foreign := ops.submit(sleeping("t08", leafVia("foreign"), leafVia("guest", heddle.JobOptions{Tenant: "t07"})))
	wantOpen := func(runs ...*heddle.Run) {
		t.Helper()
		for _, run := range runs {
			if outcome := must(run.Get(ops.ctx)).Outcome(); outcome != 0 {
				t.Errorf("run %s has finished (%v)", run.ID(), outcome)
			}
		}
	}

	if s := ops.operated(scoped.c.CancelJobs(ops.ctx, heddle.JobFilter{Tenant: "t07"})); s.Changed != 2 || s.PassedOver != 2 {
		t.Errorf("the tenant's token has %+v; want a job and a sleep cancelled, and the jobs of 2 shared runs skipped", s)
	}
	ops.ends(own, heddle.Cancelled)
	wantOpen(mixed, foreign)
	if s := ops.operated(ops.c.CancelJobs(ops.ctx, heddle.JobFilter{Tenant: "t07"})); s.Changed != 4 || s.Total != 4 {
		t.Errorf("an operator has %+v; want a run of 3 jobs and the guest cancelled", s)
	}
	ops.ends(mixed, heddle.Cancelled)
	wantOpen(foreign)

	for _, size := range []int{1, 10_500} { // the second is a stream
		_, err := scoped.c.Submit(ops.ctx, sleeping("t08", slices.Repeat([]heddle.Job{leafVia("denied")}, size)...))
		if !errors.Is(err, heddle.ErrDenied) {
			t.Errorf("a workflow of another tenant with %d jobs: %v", size, err)
		}
	}
	weekly := func(tenant string) heddle.Schedule {
		return heddle.Schedule{Name: tenant, Cron: "0 0 29 2 *", Work: sleeping(tenant, leafVia("weekly"))}
	}
	ops.ok(ops.c.PutSchedule(ops.ctx, weekly("t07")))
	must(scoped.c.TriggerSchedule(ops.ctx, "t07"))
	ops.refuses(heddle.ErrDenied, scoped.c.PutSchedule(ops.ctx, weekly("t08")))
	if _, err := ops.c.Submit(ops.ctx, sleeping("a\nb")); !strings.Contains(fmt.Sprint(err), "tenant") {
		t.Errorf("an invalid tenant: %v", err)
	}
}
