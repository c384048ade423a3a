package sdk

import (
	"context"
	"net/http"
	"testing"
	"time"

	"connectrpc.com/connect"
	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdkpgx"
)

// However a job comes to be, the index has its tags, and nothing else.
func TestTagsAreFoundOnEveryWay(t *testing.T) {
	t.Parallel()
	var dsn string
	p := openWith(t, func(c *engine.Config) { dsn = c.Postgres })
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	tag := func(name string) heddle.JobOptions { return heddle.JobOptions{Tags: []string{name}} }
	leaf, parent, flow := heddle.NewKind[int, heddle.None]("leaf"), heddle.NewKind[int, heddle.None]("parent"), heddle.NewFlowKind[int, heddle.None]("f")
	p.work(heddle.WorkerConfig{}, func(w *heddle.Worker) {
		leaf.Do(w, func(context.Context, int) error { return nil })
		parent.Do(w, func(ctx context.Context, _ int) error {
			heddle.Then(ctx).Add(leaf.Job(0, tag("then")))
			return nil
		})
		flow.Do(w, func(f *heddle.Flow, n int) error {
			if n == 0 {
				return flow.Again(1)
			}
			_, err := leaf.Run(f, 0, tag("child"))
			return err
		})
	})
	graph := func(name string, jobs int, o heddle.JobOptions) *heddle.Workflow {
		wf := heddle.NewWorkflow(name, heddle.WorkflowOptions{Tags: []string{name}, Open: name == "open"})
		wf.AddAll(func(yield func(heddle.Job) bool) {
			for i := 0; i < jobs && yield(leaf.Job(i, o)); i++ {
			}
		})
		return wf
	}
	const streamed = 10_500
	p.submit(graph("stream", streamed, heddle.JobOptions{Tags: []string{"stream"}, Delay: time.Hour}))
	p.submit(graph("copy", 70, tag("copy")))
	p.submit(graph("small", 2, tag("small")))
	must(p.submit(graph("open", 1, heddle.JobOptions{})).Append(p.ctx, "", func(g *heddle.Group) { g.Add(leaf.Job(0, tag("append"))) }))
	for _, job := range []heddle.Job{
		leaf.Job(0, tag("lone"), tag("lone")), leaf.Job(0, tag("unique"), heddle.JobOptions{Unique: "k"}), leaf.Job(0), parent.Job(0), flow.Job(0, tag("again")),
	} {
		p.ends(p.submit(job), heddle.Succeeded)
	}
	must(p.c.PutSchedule(p.ctx, heddle.Schedule{Name: "s", Cron: "0 0 29 2 *", Work: graph("schedule", 1, tag("schedule"))}))
	run, err := p.c.TriggerSchedule(p.ctx, "s")
	must(err)
	p.ends(run, heddle.Succeeded)
	conn, err := pgx.Connect(p.ctx, dsn)
	must(err)
	defer conn.Close(p.ctx)
	must(pgx.BeginFunc(p.ctx, conn, func(tx pgx.Tx) (err error) {
		run, err = sdkpgx.Submit(p.ctx, tx, leaf.Job(0, tag("inbox")), sdkpgx.Options{Client: p.c})
		return err
	}))
	p.ends(run, heddle.Succeeded)

	web := &http.Client{Transport: &http.Transport{}}
	defer web.CloseIdleConnections()
	jobs, workflows := heddlev1connect.NewJobServiceClient(web, p.addr), heddlev1connect.NewWorkflowServiceClient(web, p.addr)
	_, err = workflows.Submit(p.ctx, connect.NewRequest(&heddlev1.SubmitRequest{Submissions: []*heddlev1.Submission{
		{Tags: []string{"api"}, Work: &heddlev1.Submission_Job{Job: &heddlev1.JobSpec{Kind: "other"}}},
	}}))
	must(err)
	rows := -2 // the jobs of "open" match by their workflow's tag, and have no rows for it
	for name, want := range map[string]int{
		"stream": streamed, "copy": 70, "small": 2, "append": 1, "lone": 1, "unique": 1, "then": 1, "again": 2, "child": 1, "schedule": 1, "inbox": 1, "api": 1, "open": 2,
	} {
		res, err := jobs.List(p.ctx, connect.NewRequest(&heddlev1.JobServiceListRequest{Filter: &heddlev1.JobFilter{Tag: &name}, PageSize: 100}))
		must(err)
		rows += want
		if len(res.Msg.GetJobs()) != min(want, 100) {
			t.Errorf("%d jobs have the tag %s, want %d", len(res.Msg.GetJobs()), name, want)
		}
	}
	for _, name := range []string{"stream", "copy", "small", "open", "schedule"} {
		res, err := workflows.List(p.ctx, connect.NewRequest(&heddlev1.ListRequest{Tag: name}))
		must(err)
		rows++
		if len(res.Msg.GetWorkflows()) != 1 || res.Msg.GetWorkflows()[0].GetName() != name {
			t.Errorf("the tag %s finds %v", name, res.Msg)
		}
	}
	var stored int
	must(conn.QueryRow(p.ctx, `SELECT count(*) FROM heddle.tags`).Scan(&stored))
	if stored != rows {
		t.Errorf("the index has %d rows, want %d", stored, rows)
	}
}
