package cli

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/batchlist"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// spareBatches returns a batch with more batches in it than an engine shows.
func spareBatches(name string) []*heddlev1.NodeSpec {
	nodes := []*heddlev1.NodeSpec{Batch(name)}
	for i := range batchlist.MaxShown {
		nodes = append(nodes, in(name, Batch(fmt.Sprint("b", i))))
	}
	return nodes
}

func TestCommandsSeeAllBatches(t *testing.T) {
	t.Parallel()
	o := chainOffice(t)

	t.Run("rows that are added behind them", func(t *testing.T) {
		o.t = t
		o.write("people.csv", people("ada"))
		file := o.write("news.yaml", campaign("many", ""))
		o.want(o.heddle("", "run", file), exitDone)
		id := o.id(file)
		if _, err := o.client.Append(t.Context(), connect.NewRequest(&heddlev1.AppendRequest{WorkflowId: id, Graph: Graph(spareBatches("spare.1")...).GetGraph()})); err != nil {
			t.Fatal(err)
		}
		o.write("people.csv", people("ada", "bob"))
		o.want(o.heddle("", "run", file, "--add-rows", "--no-wait"), exitDone, "added 1 row")
		o.write("people.csv", people("ada", "bob", "cy"))
		o.want(o.heddle("", "run", file, "--add-rows", "--no-wait"), exitDone, "added 1 row")
		o.want(o.heddle("", "leave-out", id, "bob@example.com"), exitDone, "left out: mails.2/rows/bob@example.com")
		o.want(o.heddle("yes\nyes\n", "run", file), exitDone, "3 rows read = 1 left out + 2 succeeded")
		o.wantMails("ada", "cy")
		o.wantTable(o.table(id+"/mails", "email", "heddle_status"), "ada@example.com|succeeded", "bob@example.com|left out", "cy@example.com|succeeded")
	})

	t.Run("a failure behind them", func(t *testing.T) {
		o.t = t
		tests := in("all", Batch("tests"))
		tests.Hold = true
		id := o.client.Put(Graph(append(spareBatches("all"), tests, in("all/tests", Job("unit", "bad")), in("all", Job("publish", "good", After("all/tests"))))...))[0]
		client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{o.url}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		worker, run := heddle.NewWorker(client, heddle.WorkerConfig{}), client.Run(id)
		heddle.NewKind[heddle.None, heddle.None]("bad").Do(worker, func(ctx context.Context, _ heddle.None) error {
			_, err := run.Wait(ctx, "all")
			return heddle.NoRetry(errors.Join(err, errors.New("broken")))
		})
		stopped := make(chan error, 1)
		go func() { stopped <- worker.Run(t.Context()) }()
		t.Cleanup(func() { await.Receive(t, "the worker's stop", stopped) })
		o.client.Want(id, "all/tests", heddlev1.State_STATE_FAILED)

		var failures []string
		for failure, err := range run.Failures(t.Context()) {
			failures = append(failures, fmt.Sprint(failure.Path, " ", strings.Contains(failure.Error, "its own batch"), " ", err))
		}
		o.wantTable(failures, "all/tests/unit true <nil>")
		if reasons, err := run.Explain(t.Context(), "all/tests"); err != nil || len(reasons) == 0 {
			t.Errorf("the reasons are %v, %v", reasons, err)
		}
		o.want(o.heddle("", "retry", id+"/all", "--state", "failed", "--dry-run"), exitDone, "would retry 1 job")
		o.want(o.heddle("", "give-up", id), exitDone, "given up")
	})
}
