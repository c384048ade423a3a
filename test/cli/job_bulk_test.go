package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

// failsOnce fails each job at its first attempt, and counts how often it has run.
type failsOnce struct {
	mu   sync.Mutex
	runs map[string]int
}

func (f *failsOnce) with(why string) Handler {
	return func(ctx context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.runs[l.GetKind()]++
		if l.GetAttempt() == 1 {
			return refuse(why)(ctx, l)
		}
		return accept(ctx, l)
	}
}

func (f *failsOnce) count(kind string) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.runs[kind]
}

// typed runs a command line at a terminal, or with text in a pipe.
func typed(t *testing.T, at, input string, terminal bool, line string) said {
	t.Helper()
	env, args := []string{"HEDDLE_ENGINE=" + at}, strings.Fields(line)
	if terminal {
		return callAtTerminal(t, env, input, args...)
	}
	p := newProcess(t, "heddle", env, args...)
	p.cmd.Stdin = strings.NewReader(input)
	return p.start().wait()
}

func TestChanges(t *testing.T) {
	t.Parallel()
	at, c := startEngine(t, func(*engine.Config) {})
	mails := &failsOnce{runs: map[string]int{}}
	c.Work(4, map[string]Handler{
		"good": accept, "bad": refuse("=1+1 no such user"),
		"full":   mails.with("552 mailbox full"),
		"unsure": mails.with("the line was dropped; the mail " + errcode.MayHaveBeenDelivered),
		"alike":  mails.with("it may be that others have been delivered"),
	})
	want := func(line string, code int, says ...string) said { return wantSaid(t, at, line, code, says...) }

	t.Run("retry counts the mails that may have been delivered", func(t *testing.T) {
		id := c.Put(Graph(
			Batch("mails"), in("mails", Job("a", "unsure")), in("mails", Job("b", "full")), in("mails", Job("c", "alike")),
			in("mails", Batch("late")), in("mails/late", Job("d", "unsure")), Job("e", "unsure"), Job("report", "good", After("mails")),
		))[0]
		c.Want(id, "", heddlev1.State_STATE_FAILED)
		want("retry "+id+" --dry-run", exitDone, "would retry 2 jobs", "omits 3 emails that may have been delivered", "--include-omitted")
		const retryAll = "retry --include-omitted "
		want(retryAll+id+" --dry-run", exitDone, "would retry 5 jobs", "3 of these emails may have been delivered already")
		want(retryAll+id+"/mails --dry-run", exitDone, "would retry 4 jobs", "2 of these emails")
		want(retryAll+"kind:unsure name:d --dry-run", exitDone, "would retry 1 job\n", "1 of these emails")
		want(retryAll+id, exitUsage, "3 of these emails", "Retry 5 jobs? Cannot ask for confirmation without a terminal; add --yes")
		if got := typed(t, at, "n\n", true, retryAll+id); got.code != exitRefused || !strings.Contains(got.err, "Retry 5 jobs? [y/N] ") {
			t.Errorf("answered with no: %+v", got)
		}
		want("retry "+id+" --yes --wait", exitFailed, "omits 3 emails that may have been delivered", "retried 2 jobs", "3 failed, 2 succeeded")
		if n := mails.count("unsure"); n != 3 {
			t.Errorf("the 3 mails that may have been delivered were sent %d times", n)
		}
		want(retryAll+id+" --yes --wait", exitDone, "3 of these emails", "retried 3 jobs", "6 succeeded")
		want("retry "+id, exitRefused, "nothing in the workflow failed")
	})

	t.Run("retry counts a mail whose earlier attempt was not answered", func(t *testing.T) {
		w := c.Work(1, map[string]Handler{"smtp": func(ctx context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
			if l.GetAttempt() == 1 {
				return Fail("the mail " + errcode.MayHaveBeenDelivered)
			}
			return refuse("552 mailbox full")(ctx, l)
		}})
		defer w.Stop()
		id := c.Put(Lone("smtp", "", &heddlev1.JobOptions{Retry: &heddlev1.RetryPolicy{Backoff: heddlev1.Backoff_BACKOFF_FIXED, Initial: durationpb.New(time.Millisecond)}}))[0]
		c.Want(id, "", heddlev1.State_STATE_FAILED)
		want("retry "+id, exitUsage, "1 of these emails")
		want("retry kind:smtp --skip-delivered -y", exitDone, "1 email that may have been delivered", "nothing was changed")
		want("retry "+id+" --skip-delivered", exitDone, "1 email that may have been delivered", "nothing was changed")
		want("retry "+id+" --skip-delivered -o json", exitDone, `"notes"`, "1 email that may have been delivered")
	})

	t.Run("an id is changed at once", func(t *testing.T) {
		id := c.Put(Lone("full", "", nil))[0]
		c.Want(id, "", heddlev1.State_STATE_FAILED)
		want("retry "+id[:30]+" --wait", exitDone, "retried 1 job", "succeeded in")
		want("cancel "+id, exitRefused, "already finished: succeeded")
		later := inAnHour(c)
		want("trigger "+later, exitDone, "due now")
		c.Want(later, "", heddlev1.State_STATE_SUCCEEDED)
	})

	t.Run("words count and ask", func(t *testing.T) {
		ids := c.Put(inQueue("a", Lone("k", "", nil)), inQueue("a", Lone("k", "", nil)), inQueue("b", Lone("k", "", nil)), inQueue("b", Lone("k", "", nil)))
		for line, says := range map[string]string{
			"cancel": "add --all", "cancel --all queue:a": "not both", "cancel queue: -y": "queue: is empty", "cancel '' -y": "kind: is empty",
			"cancel queu:a -y": "is not a filter", "cancel queue:a queue:b -y": "both set queue:", "cancel queue:a -s failed -y": "failed jobs cannot be cancelled",
			"cancel queue:a -s faild": `"faild" is not one of`, "cancel queue:a": "Cancel 2 jobs? Cannot ask for confirmation", "retry queue:a --wait": "--wait needs exactly one ID",
		} {
			want(line, exitUsage, says)
		}
		want("cancel --all --dry-run", exitDone, "would cancel 4 jobs")
		want("cancel queue:none", exitDone, "nothing was changed")
		if got := typed(t, at, "", false, "cancel - -y"); got.code != exitDone || !strings.Contains(got.out, "nothing was changed") {
			t.Errorf("no ids: %+v", got)
		}
		if got := typed(t, at, "y\n", true, "cancel queue:a --note mistake"); got.code != exitDone || got.out != "cancelled 2 jobs\n" {
			t.Errorf("answered with yes: %+v", got)
		}
		want("operation list", exitDone, "cancel  done   2 of 2", "mistake")
		left := want("list -q -s available", exitDone).out
		if !strings.Contains(left, ids[2]) || !strings.Contains(left, ids[3]) || strings.Count(left, "\n") != 2 {
			t.Errorf("available:\n%s", left)
		}
		got, answers := typed(t, at, left+ids[0]+"\r\n", false, "cancel - -o json"), []any{}
		if json.Unmarshal([]byte(got.out), &answers) != nil || len(answers) != 2 || got.code != exitRefused || !strings.Contains(got.err, ids[0]+": it has already finished") {
			t.Errorf("done in part: %+v", got)
		}
		c.Want(ids[3], "", heddlev1.State_STATE_CANCELLED)
	})

	t.Run("a terminal asks before it takes back a cancel", func(t *testing.T) {
		id := c.Put(Lone("unserved", "", nil))[0]
		want("cancel "+id, exitDone)
		if asked := typed(t, at, "n\n", true, "retry "+id); !strings.Contains(fmt.Sprint(asked), "reverts the cancellation of 1 job") {
			t.Errorf("the terminal has said %v", asked)
		}
		c.Want(id, "", heddlev1.State_STATE_CANCELLED)
		want("retry "+id, exitDone, "reverts the cancellation", "retried 1 job")
		want("cancel "+id, exitDone)
	})

	t.Run("a hold ends by dismiss or give-up", func(t *testing.T) {
		id := held(c)
		want("dismiss "+id+"/tests", exitUsage, "Dismiss 1 job?")
		want("dismiss "+id+"/tests -y", exitDone, "dismissed 1 job")
		c.Want(id, "publish", heddlev1.State_STATE_SUCCEEDED)
		want("give-up "+id, exitRefused, "no batch of "+id+" is on hold")
		want("seal "+id+"/uploads", exitDone, "sealed")
		c.Want(id, "", heddlev1.State_STATE_SUCCEEDED)

		id = held(c)
		want("give-up "+id+"/publish", exitRefused)
		want("give-up "+id, exitDone, "given up")
		c.Want(id, "publish", heddlev1.State_STATE_SKIPPED)
		want("delete "+id+" -y", exitRefused, "has not finished; cancel it first")
		want("pause "+id+"/uploads", exitUsage, "only a whole workflow can pause")
		want("pause "+id, exitDone)
		want("list --by workflow -s running", exitDone, "paused")
		want("resume "+id, exitDone, "resumed")
		want("seal "+id+"/uploads", exitDone)
		c.Want(id, "", heddlev1.State_STATE_FAILED)

		want("list "+id+"/tests -o csv", exitDone, "id,workflow,name,kind,queue,state,attempts,created,ended,error,unique,key,tenant,uses,tags", "\n"+id+"/2,", ",'=1+1 no such user,")
		want("list "+id[:30]+" --by state", exitDone, "1     failed", "1     skipped")
		want("list workflow:"+id+" --by batch", exitDone, id+"/1", "uploads")
		want("list kind:bad --by workflow", exitUsage, "supports only the search terms")
		want("list -n 1", exitDone, "showing only the first")
		want("list kind:none -o json", exitDone, `"jobs": []`)
		if status := want("status", exitDone, "workers    1", "mailbox full"); strings.Contains(fmt.Sprint(status), "no such user") {
			t.Errorf("the failure that was given up is still a problem: %v", status)
		}

		want("delete "+id+"/tests -y", exitUsage, "can only be deleted as a whole")
		want("delete "+id, exitUsage, "Delete 2 jobs (1 whole workflow)?")
		want("delete "+id+" -y", exitDone, "deleted")
		want("show "+id, exitRefused, "not found")
	})

	t.Run("trigger does not end a question", func(t *testing.T) {
		ask := &heddlev1.NodeSpec{Name: "ok", Node: &heddlev1.NodeSpec_Wait{Wait: &heddlev1.WaitSpec{Question: &heddlev1.Question{Title: "Send?"}}}}
		id := c.Put(Graph(ask, Job("mail", "good", After("ok"))))[0]
		want("trigger "+id+" -y", exitDone, "triggered 0 jobs; it did not apply to 1")
		want("trigger "+id+"/ok", exitRefused, "heddle approve "+id+"/1")
		want("approve "+id+"/ok", exitDone, "has succeeded")
	})

	t.Run("a rejection is not overridden", func(t *testing.T) {
		ask := &heddlev1.NodeSpec{Name: "ok", Node: &heddlev1.NodeSpec_Wait{Wait: &heddlev1.WaitSpec{Question: &heddlev1.Question{Title: "Refund?"}}}}
		id := c.Put(Graph(ask, Job("mail", "good", After("ok"))))[0]
		want("reject "+id+"/ok no", exitDone)
		want("dismiss "+id+"/ok -y", exitRefused, "somebody has rejected this approval")
		want("dismiss workflow:"+id+" --dry-run", exitDone, "somebody has rejected this approval")
		want("dismiss "+id+" -y", exitRefused, "dismissed 0 jobs")
		c.Want(id, "", heddlev1.State_STATE_FAILED)
		for _, target := range []string{id, id + "/ok", "workflow:" + id} {
			want("retry "+target+" --dry-run", exitDone, "risk:     asks again for 1 rejected approval")
		}
		want("retry "+id, exitDone)
		want("approve "+id+"/ok", exitDone)
		c.Want(id, "", heddlev1.State_STATE_SUCCEEDED)
	})

	t.Run("submit", func(t *testing.T) {
		if got := want("submit good to=ada n:=3 --wait", exitDone, "succeeded in"); got.out != `{"sent":true}`+"\n" {
			t.Errorf("result: %q", got.out)
		}
		want("submit good to=ada n:=3 --tag t1 --wait -o json", exitDone, `"argsJson": "{\"n\":3,\"to\":\"ada\"}"`, `"t1"`)
		want("submit bad --wait", exitFailed, "no such user")
		first := want("submit goood --unique u -q", exitDone, `no connected worker handles kind "goood"`).out
		want("submit goood --unique u", exitDone, strings.TrimSpace(first)+" already holds the unique key")
		want("submit goood --wait --timeout 50ms", exitTimeout)
		want("submit good --priority 9", exitRefused, "priority")
		want("submit good --at 2020-01-01", exitDone, "warning: --at: Wed 1 Jan 2020 00:00 has passed")
		want("submit url=x", exitUsage, "name the kind first")
		want("submit news.yaml", exitUsage, "heddle run news.yaml")
		want("submit good -", exitUsage, "standard input is not JSON")
		if got := typed(t, at, "[1, 2]\n", false, "submit good - --wait -o json"); !strings.Contains(got.out, `"argsJson": "[1, 2]"`) {
			t.Errorf("arguments from standard input: %+v", got)
		}
	})

	t.Run("queues, workers and completion", func(t *testing.T) {
		want("queue pause default", exitDone)
		want("submit good", exitDone, `queue "default" is paused`)
		want("queue resume defualt", exitRefused, `there is no queue "defualt"`)
		want("queue resume default", exitDone)
		for typed, offer := range map[string]string{"retry kind:": "kind:unsure", "list error:x queue:": "queue:default", "cancel ta": "tag:", "submit g": "good"} {
			// By design, completion omits what the engine does not send within a second, as can happen on a busy machine.
			await.Until(t, typed+" is completed with "+offer, func() bool { return strings.Contains(want("__complete "+typed, exitDone).out, offer+"\n") })
		}
		want("worker drain "+strings.TrimSpace(want("worker list -q", exitDone).out), exitDone, "accepts no more jobs")
	})
}
