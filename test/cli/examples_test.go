package cli

import (
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

// inQueue puts the jobs of a submission into a queue that the other tests' workers do not look at.
func inQueue(queue string, sub *heddlev1.Submission) *heddlev1.Submission {
	for _, n := range append(sub.GetGraph().GetNodes(), &heddlev1.NodeSpec{Node: &heddlev1.NodeSpec_Job{Job: sub.GetJob()}}) {
		if n.GetJob() != nil {
			n.GetJob().Queue = queue
		}
	}
	return sub
}

func in(batch string, n *heddlev1.NodeSpec) *heddlev1.NodeSpec {
	n.In = batch
	return n
}

// held submits a workflow whose batch "tests" fails and is on hold, and whose batch "uploads" is open.
func held(c *Client) string {
	tests, uploads := Batch("tests"), Batch("uploads")
	tests.Hold, uploads.GetBatch().Open = true, true
	id := c.Put(Graph(tests, in("tests", Job("unit", "bad")), uploads, Job("publish", "good", After("tests"))))[0]
	c.Want(id, "tests", heddlev1.State_STATE_FAILED)
	return id
}

// failedCampaign has a failed email, a customer whose email fails too, and a render whose report never starts.
func failedCampaign() *heddlev1.Submission {
	return Graph(
		Job("welcome", "bad"), Job("render", "good"), Job("report", "good", After("welcome"), After("render")),
		Batch("customers"), in("customers", Batch("42")), in("customers/42", Job("send", "bad")),
	)
}

func inAnHour(c *Client) string {
	job := Lone("good", "", nil)
	job.GetJob().RunAt = timestamppb.New(time.Now().Add(time.Hour))
	return c.Put(job)[0]
}

// exampleWork returns a function that submits new work for each id in an example, since examples change it.
func exampleWork(t *testing.T, c *Client, address string) func(example string) string {
	t.Helper()
	c.Work(1, map[string]Handler{"good": accept, "http": accept, "bad": refuse("550 no such user")})
	database := Database(t)
	sales := newSales(t, address)
	ended := func(sub *heddlev1.Submission) string {
		id := c.Put(sub)[0]
		c.Await(id, "")
		return id
	}
	work := map[string]func() string{
		"01a28975-d9e4":             func() string { return ended(Lone("good", "", nil)) },
		"01a28975-77c2":             func() string { return ended(failedCampaign()) },
		"01a28975-0b31":             func() string { return c.Put(inQueue("bulk", Graph(Job("welcome", "good"))))[0] },
		"01a28975-5e08":             func() string { return inAnHour(c) },
		"01a28975-3a9f":             func() string { return held(c) },
		"01a28975-6c14":             func() string { return sales.stuck("invoice") },
		"01a28975-8e21":             func() string { return sales.stuck("resize") },
		"01a28975-b7d0":             func() string { return sales.stuck("check") },
		"01a28975-f35a":             sales.refundFailed,
		"postgres://localhost/shop": func() string { return "'" + database + "'" },
	}
	return func(example string) string {
		for id, submit := range work {
			if strings.Contains(example, id) {
				example = strings.ReplaceAll(example, id, submit())
			}
		}
		if strings.HasPrefix(example, "heddle run ") {
			return example + " --no-wait" // no worker sends mails here: see TestRunTheExampleCampaign
		}
		if beginsWithOne(example, "heddle dev", "heddle sim", "heddle engine serve", "heddle worker run") {
			return example + " --help" // they do not end, so only their flags are read here: see TestDev
		}
		return example
	}
}

// refusedExample reports whether an example needs more engines, or a worker, an operation or a series, than the test has.
// The engine then has to refuse it.
func refusedExample(example string) bool {
	return beginsWithOne(example, "heddle cluster transfer", "heddle cluster remove", "heddle cluster adopt", "heddle worker drain", "heddle operation stop",
		"heddle -e prod login", "heddle free")
}

func beginsWithOne(text string, beginnings ...string) bool {
	return slices.ContainsFunc(beginnings, func(b string) bool { return strings.HasPrefix(text, b) })
}
