package cli

import (
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestCommandsNameTheRunsBehindThem(t *testing.T) {
	t.Parallel()
	url, c := startEngine(t, func(*engine.Config) {})
	o := &office{t: t}
	run := func(words string) said { return call(t, []string{"HEDDLE_ENGINE=" + url}, strings.Fields(words)...) }
	client := sdkClient(t, url)
	idOf := func(run *heddle.Run, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		return run.ID()
	}
	publish := heddle.NewKind[int, int]("publish")
	submitTwice := func(key string) (holder, queued string) {
		job := publish.Job(0, heddle.JobOptions{Unique: key, Tenant: key, OnConflict: heddle.ConflictRunAgain})
		return idOf(client.Submit(t.Context(), job)), idOf(client.Submit(t.Context(), job))
	}

	for key, words := range map[string]string{
		"whole": "HOLDER", "job": "HOLDER/1", "forced": "HOLDER --force", "dry": "HOLDER --dry-run", "bulk": "tenant:bulk --yes", "counted": "tenant:counted --dry-run",
	} {
		holder, queued := submitTwice(key)
		output := run("cancel " + strings.ReplaceAll(words, "HOLDER", holder))
		if count := strings.Count(output.out+output.err, "heddle cancel "+queued+"\n"); count != 1 {
			t.Errorf("cancel %s gives the command %d times: %+v", words, count, output)
		}
		o.want(run("cancel "+queued+" --dry-run"), exitDone, "would cancel 1 job")
		o.want(run("cancel "+queued), exitDone, "cancelled")
		c.Want(queued, "", heddlev1.State_STATE_CANCELLED)
	}

	holder, queued := submitTwice("both")
	continuation := idOf(client.SubmitAfter(t.Context(), publish.Job(0), holder))
	if output := run("cancel --dry-run " + holder + " " + queued); strings.Contains(output.out+output.err, "does not include") {
		t.Errorf("the plan warns about a run that the command names: %+v", output)
	}
	if output := run("cancel " + holder + " " + queued); output.code != exitDone || strings.Contains(output.err, "does not include") {
		t.Errorf("the queued run was not cancelled first: %+v", output)
	}
	c.Want(queued, "", heddlev1.State_STATE_CANCELLED)
	c.Want(continuation, "", heddlev1.State_STATE_CANCELLED)
	if output := run("retry --dry-run " + continuation + " " + holder); strings.Contains(output.out+output.err, "does not resume") {
		t.Errorf("the plan warns about a run that the command names: %+v", output)
	}
	o.want(run("retry "+holder), exitDone, "heddle retry "+continuation+"\n")
	o.want(run("retry "+continuation), exitDone)

	order, worker := heddle.NewFlowKind[int, int]("order"), heddle.NewWorker(client, heddle.WorkerConfig{})
	detached := make(chan string, 10)
	order.Handle(worker, func(f *heddle.Flow, _ int) (int, error) {
		id, _ := publish.Detach(f, 0)
		detached <- id
		return publish.Run(f, 0)
	})
	works(t, worker)
	starter := idOf(client.Submit(t.Context(), order.Job(0)))
	started := await.Receive(t, "the detached run", detached)
	o.want(run("cancel "+starter), exitDone, "to include them: heddle cancel "+started+"\n")
}
