package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

func TestRepairsAndTheirRecord(t *testing.T) {
	t.Parallel()
	at, c := startEngine(t, func(*engine.Config) {})
	c.Work(4, map[string]Handler{"bad": refuse("no such user"), "ship": func(ctx context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
		if strings.Contains(string(l.GetArgs()), "5O") {
			return refuse("the postcode is not valid")(ctx, l)
		}
		return accept(ctx, l)
	}})
	want := func(line string, code int, says ...string) said { return wantSaid(t, at, line, code, says...) }

	id := strings.TrimSpace(want("submit ship order:=12345678901234567890 postcode=5O667 --tag vip --key ada -q", exitDone).out)
	c.Want(id, "", heddlev1.State_STATE_FAILED)
	want("retry kind:ship --set postcode=1", exitUsage, "need the ID of one job")
	want("retry "+id+" --args {", exitRefused, "is not JSON")
	want("retry "+id+" --set postcode=50667 --note typo --wait", exitDone, "retried with new arguments", "succeeded")
	want("show "+id, exitDone, `{"order":12345678901234567890,"postcode":"50667"}`, `anonymous: typo  {"order":12345678901234567890,"postcode":"5O667"}`)

	again := strings.TrimSpace(want("submit --like "+id+" order:=2 --at 1h -q", exitDone).out)
	want("cancel "+again+" --note twice", exitDone)
	want("show "+again, exitDone, `{"order":2,"postcode":"50667"}`, "key ada", "vip", "cancelled by  anonymous: twice")

	graph := c.Put(Graph(Job("a", "bad"), Job("b", "bad"), Job("c", "bad")))[0]
	c.Want(graph, "", heddlev1.State_STATE_FAILED)
	want("retry "+graph+" --try-first 2 -y", exitRefused, "retried 2 jobs", "2 of the first 2 jobs did not succeed", "no such user")
	want("kind list -o csv", exitDone, "kind,attempts,failed,")
	want("audit", exitDone, "change arguments", "twice", "2 jobs of")

	want("limit close gpu --for 3h", exitDone)
	held, free := Job("a", "ship"), Job("b", "ship", After("a"))
	held.GetJob().Uses = []string{"gpu"}
	slow := c.Put(Graph(held, free))[0]
	want("show "+slow, exitDone, "at least ", "gpu is closed, and may close again", "HELD BACK BY")
	want("cancel "+slow, exitDone)
	want("show "+slow, exitDone, "cancelled by  anonymous")
}
