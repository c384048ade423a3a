package chaos

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/internal/thresholds"
	"github.com/heddle-io/heddle/internal/uid"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/test/internal/oracle"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// nestedImport returns a workflow with a batch for each file, and its number of jobs. A flat batch of emails follows the
// files. halfway is called whenever a submission has read half of those emails.
func nestedImport(id string, files int, halfway func()) (wf *heddle.Workflow, jobs int) {
	task := taskKind.Job(rig.Task{Busy: 50})
	wf = heddle.NewWorkflow("import", heddle.WorkflowOptions{ID: id})
	all := wf.Batch("files").After(wf.Add(task))
	for range files {
		file := all.Batch("")
		file.Add(task).After(file.Add(task))
	}
	emails := wf.Batch("emails").After(all)
	emails.AddAll(func(yield func(heddle.Job) bool) {
		for i := 0; i < files && yield(task); i++ {
			if i == files/2 {
				halfway()
			}
		}
	})
	wf.Add(task).After(emails)
	return wf, 3*files + 2
}

// The oracle checks the README's guarantees: the workflow is stored whole, no job starts before its dependencies or runs
// again after its success, and only a killed worker uses up attempts.
func TestALargeNestedWorkflowKeepsTheGuarantees(t *testing.T) {
	t.Parallel()
	w := newWorld(t, func(s *Setup) { s.Direct, s.Start = true, 0 })
	ctx, cancel := context.WithTimeout(t.Context(), 2*await.Patience)
	defer cancel()
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	check(w.Settle(ctx, await.Patience))
	client, err := heddle.NewClient(heddle.ClientConfig{Addrs: w.Cluster.URLs(), RetryFor: await.Patience, Logger: slog.New(slog.DiscardHandler)})
	check(err)
	defer client.Close()
	files := rounds.Of(int(thresholds.Default().CascadeLimit)+100, 20_000)
	killLeader := func() error {
		leader, err := w.Cluster.AwaitLeader(ctx, nil)
		if err != nil {
			return err
		}
		w.killNode(leader)
		return w.revive(leader)
	}

	check(w.supervise())
	earlierStarts := w.Starts()

	abandonedID := uid.New().String()
	submitCtx, abandon := context.WithCancel(ctx)
	defer abandon()
	abandoned, _ := nestedImport(abandonedID, files, abandon)
	if _, err := client.Submit(submitCtx, abandoned); err == nil {
		t.Fatal("an abandoned submission has succeeded")
	}

	id := uid.New().String()
	killOnce := sync.OnceValue(killLeader)
	wf, jobs := nestedImport(id, files, func() { _ = killOnce() }) // the error is checked below
	_, err = client.Submit(ctx, wf)
	check(errors.Join(err, killOnce()))
	w.Boss.Write(oracle.Event{What: oracle.Submitted, Workflow: id, Jobs: jobs, Want: heddle.Succeeded})

	for i, fault := range []func() error{
		func() error {
			w.killWorker(w.workers[0])
			_, err := w.Hire()
			return err
		},
		func() error { return w.endWorker(w.workers[0]) },
		killLeader,
		func() error {
			w.Fault(oracle.FaultKill, rig.PostgresName)
			defer w.Healed(oracle.FaultKill, rig.PostgresName)
			w.Postgres.Kill()
			return w.Postgres.Launch(ctx)
		},
	} {
		check(w.AwaitStarts(ctx, earlierStarts+(i+1)*files/3-w.Starts()))
		check(fault())
	}
	t.Logf("%d of %d jobs had started by the last fault", w.Starts()-earlierStarts, jobs)

	verdict := w.judge(t, await.Patience)
	t.Logf("%d attempts were lost with the killed worker", verdict.Losses)
	if _, err := client.Run(abandonedID).Get(ctx); !errors.Is(err, heddle.ErrNotFound) {
		t.Errorf("reading the abandoned submission: %v", err)
	}
}
