package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	heddle "github.com/heddle-io/heddle/sdk"
)

func TestCancelAndDeleteByTag(t *testing.T) {
	t.Parallel()
	url, c := startEngine(t, func(*engine.Config) {})
	o := &office{t: t}
	run := func(words string) said { return call(t, []string{"HEDDLE_ENGINE=" + url}, strings.Fields(words)...) }
	tagged := func(tag string, nodes ...*heddlev1.NodeSpec) *heddlev1.Submission {
		graph := Graph(nodes...)
		graph.Tags = []string{tag}
		return graph
	}

	t.Run("tagged workflows are taken as a whole, and counted once", func(t *testing.T) {
		o.t = t
		taggedToo := Job("b", "mail")
		taggedToo.GetJob().Options = &heddlev1.JobOptions{Tags: []string{"ada"}}
		unsealed := tagged("ada")
		unsealed.Root = &heddlev1.BatchSpec{Open: true}
		ids := c.Put(tagged("ada", Job("a", "mail"), taggedToo), unsealed, Lone("mail", "1", &heddlev1.JobOptions{Tags: []string{"ada"}}), tagged("bob", Job("a", "mail")))
		o.want(run("delete tag:ada --dry-run"), exitDone, "would delete 0 jobs", "Matching runs that have not finished are not deleted")
		o.want(run("delete tag:ada --yes"), exitRefused, "the deletion is incomplete", ids[0], ids[1], ids[2])
		o.want(run("cancel tag:ada --dry-run"), exitDone, "would cancel 3 jobs, including 2 workflows with that tag")
		o.want(run("cancel tag:ada name:a --dry-run"), exitDone, "would cancel 1 job, including jobs in 1 workflow with that tag")
		o.want(run("cancel tag:ada --yes --note erasure"), exitDone, "cancelled 4 jobs") // the empty workflow counts as one
		for _, id := range ids[:3] {
			c.Want(id, "", heddlev1.State_STATE_CANCELLED)
		}
		o.want(run("audit --run "+ids[0]), exitDone, "cancel", "erasure")
		o.want(run("delete tag:ada --dry-run"), exitDone, "would delete 3 jobs", "including 2 workflows with that tag")
		o.want(run("delete tag:ada --yes"), exitDone, "deleted 3 jobs")
		for _, id := range ids[:3] {
			o.want(run("show "+id), exitRefused, "not found")
		}
		o.want(run("show "+ids[3]), exitDone, "waiting")
	})

	t.Run("a tag finds the jobs of its workflow, and a deletion names the unfinished run that keeps one", func(t *testing.T) {
		o.t = t
		person := Job("a", "invoice")
		person.GetJob().Options = &heddlev1.JobOptions{Tags: []string{"eve"}}
		id := c.Put(tagged("shop", person, Job("b", "invoice")))[0]
		o.want(run("cancel tag:eve --yes"), exitDone, "cancelled 1 job")
		o.want(run("list tag:shop --state cancelled"), exitDone, "invoice")
		o.want(run("retry tag:shop --state cancelled --dry-run"), exitDone, "would retry 1 job, including jobs in 1 workflow with that tag")
		o.want(run("delete tag:eve --dry-run"), exitDone, "would delete 0 jobs", "have not finished are not deleted", id)
		o.want(run("delete tag:eve"), exitRefused, "keep 1 matching job", id)
		o.want(run("delete tag:eve --yes"), exitRefused, "keep 1 matching job", id)
		o.want(run("cancel "+id), exitDone)
		o.want(run("delete tag:eve --yes"), exitDone, "deleted 2 jobs")
	})

	t.Run("a workflow's tenant is shown, and cancels it as a whole", func(t *testing.T) {
		o.t = t
		graph := Graph(Job("a", "fax"))
		graph.Tenant = "t07"
		o.want(run("show "+c.Put(graph)[0]), exitDone, "t07")
		o.want(run("cancel tenant:t07 --dry-run"), exitDone, "would cancel 1 job, including 1 workflow with that tenant")
	})

	t.Run("other words still narrow the search, over several pages", func(t *testing.T) {
		o.t = t
		var many []*heddlev1.Submission
		for range 102 {
			many = append(many, tagged("cy", Job("a", "sms"), Job("b", "letter")))
		}
		c.Put(many...)
		o.want(run("cancel tag:cy kind:sms --yes"), exitDone, "cancelled 102 jobs")
		o.want(run("cancel tag:cy --yes"), exitDone, "cancelled 102 jobs")
		o.want(run("delete tag:cy --yes"), exitDone, "deleted 204 jobs")
	})

	t.Run("started runs are named, with the command that includes them", func(t *testing.T) {
		o.t = t
		client, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{url}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		order := heddle.NewFlowKind[int, []string]("order")
		survey := heddle.NewKind[int, int]("survey")
		worker := heddle.NewWorker(client, heddle.WorkerConfig{})
		order.Handle(worker, func(f *heddle.Flow, _ int) ([]string, error) {
			own, _ := survey.Detach(f, 1)
			shared, err := survey.Detach(f, 2, heddle.JobOptions{Unique: "ledger"})
			return []string{own, shared}, err
		})
		ctx, stop := context.WithCancel(t.Context())
		stopped := make(chan error, 1)
		go func() { stopped <- worker.Run(ctx) }()
		started, err := client.Submit(ctx, order.Job(0, heddle.JobOptions{Tags: []string{"dee"}}))
		if err != nil {
			t.Fatal(err)
		}
		c.Want(started.ID(), "", heddlev1.State_STATE_SUCCEEDED)
		detached, err := order.ResultOf(ctx, started, "")
		stop()
		if stopErr := <-stopped; err != nil || stopErr != nil {
			t.Fatal(err, stopErr)
		}
		own, shared := detached[0], detached[1]
		o.want(run("show "+own), exitDone, "started by", started.ID())
		o.want(run("cancel tag:dee --yes"), exitDone, "the command does not affect 2 runs started by the selected work",
			"to include them: heddle cancel "+own+"\n", `with the unique key "ledger"`, "anyway: heddle cancel "+shared+"\n")
		o.want(run("cancel "+own), exitDone)
		o.want(run("cancel tag:dee --yes"), exitDone, "the command does not affect 1 run started")
		o.want(run("delete "+started.ID()+" --dry-run"), exitDone, "to include them: heddle delete "+own+"\n", "cancel those first")
		o.want(run("delete tag:dee --yes"), exitDone, "to include them: heddle delete "+own+"\n")
		o.want(run("show "+shared), exitDone, "available", started.ID())
	})
}
