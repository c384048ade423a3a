package cli

import (
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

func TestQueueMove(t *testing.T) {
	t.Parallel()
	at, c := startEngine(t, func(*engine.Config) {})
	want := func(line string, code int, says ...string) said {
		t.Helper()
		return wantSaid(t, at, line, code, says...)
	}
	wait := &heddlev1.NodeSpec{Name: "paid", Node: &heddlev1.NodeSpec_Wait{Wait: &heddlev1.WaitSpec{Signal: "paid"}}}
	id := c.Put(Graph(
		Batch("emails"), in("emails", Job("a", "mail")), in("emails", Batch("late")), in("emails/late", Job("b", "mail")),
		Job("report", "mail", After("emails")), wait,
	))[0]
	places := func(wanted string) {
		t.Helper()
		var got []string
		for _, node := range []int32{2, 4, 5} {
			job := c.JobOf(id, node)
			got = append(got, job.GetQueue()+":"+string('0'+job.GetPriority()))
		}
		if strings.Join(got, " ") != wanted {
			t.Fatalf("the jobs are at %v, want %s", got, wanted)
		}
	}

	want("queue move "+id, exitUsage, "needs a destination")
	want("queue move "+id+" --priority 0", exitUsage, "--priority is 0")
	want("queue move --priority 1", exitUsage, "heddle queue move needs an ID")
	want("queue move "+id+" --priority 1", exitUsage, "Move 3 jobs?", "add --yes")
	want("queue move "+id+" --priority 1 --dry-run", exitDone, "would move 3 jobs", "it is a wait")
	places("default:2 default:2 default:2")
	want("queue move "+id+"/emails --priority 1 --yes", exitDone, "moved 2 jobs", "added later inherit priority 1")
	want("queue move "+id+"/report "+id+"/emails/a --priority 3", exitDone, "moved 2 jobs")
	want("queue move "+id+"/report --priority 3", exitDone, "moved 0 jobs", "already has")
	places("default:3 default:1 default:3")

	const noWorker = `No connected worker takes "mail" jobs from the queue "bulk"`
	want("queue move kind:mail --to bulk --dry-run", exitDone, noWorker)
	want("queue move kind:mail --to bulk --yes", exitRefused, noWorker, "--without-worker")
	typed(t, at, "n\n", true, "queue move "+id+"/report --to bulk")
	places("default:3 default:1 default:3")
	if got := typed(t, at, "y\n", true, "queue move "+id+"/report --to bulk"); got.code != exitDone || !strings.Contains(got.out+got.err, noWorker) {
		t.Errorf("at a terminal: %+v", got)
	}
	places("default:3 default:1 bulk:3")
	want("queue pause bulk", exitDone)
	want("queue move kind:mail --state available --to bulk --priority 4 --without-worker --note outage --yes", exitDone, `"bulk" is paused`, "moved 2 jobs")
	places("bulk:4 bulk:4 bulk:3")
	want("operation list", exitDone, "move to bulk, priority 4")
	want("audit --run "+id, exitDone, "move", "to queue bulk, priority 4: outage")

	c.Work(1, Succeeding("mail"))
	c.Want(c.Put(Lone("mail", "1", nil))[0], "", heddlev1.State_STATE_SUCCEEDED)
	want("queue move queue:bulk --to default --yes", exitDone, `3 jobs would leave the paused queue "bulk"`, "moved 3 jobs")
	c.Want(id, "report", heddlev1.State_STATE_SUCCEEDED)
}
