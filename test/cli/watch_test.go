package cli

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/internal/proxytest"
)

// wantSaid checks the exit code and the output of a command line, whose words are separated by spaces.
func wantSaid(t *testing.T, engine, line string, code int, says ...string) said {
	t.Helper()
	var args []string
	for _, m := range word.FindAllStringSubmatch(line, -1) {
		args = append(args, m[1]+m[2])
	}
	got := call(t, []string{"HEDDLE_ENGINE=" + engine}, args...)
	for _, text := range append(says, "") {
		if got.code != code || !strings.Contains(got.out+got.err, text) {
			t.Errorf("%s: exit code %d, want %d and %q in:\n%s%s", line, got.code, code, text, got.out, got.err)
			break
		}
	}
	return got
}

func refuse(why string) Handler {
	return func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
		return &heddlev1.AttemptReport{Ending: heddlev1.Ending_ENDING_FAILED_NO_RETRY, Error: why}
	}
}

func accept(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
	return Succeed(`{"sent":true}`)
}

func TestWatch(t *testing.T) {
	t.Parallel()
	at, c := startEngine(t, func(c *engine.Config) { c.Anonymous = engine.RoleAdmin }) // also through the proxy below
	c.Work(2, map[string]Handler{"good": accept, "bad": refuse("550 no such user")})

	t.Run("exit codes", func(t *testing.T) {
		ids := c.Put(Graph(Job("a", "good"), Job("b", "good")), Graph(Job("a", "good"), Job("b", "bad"), Job("c", "good", After("b"))), Lone("nobody's", "", nil))
		wantSaid(t, at, "watch "+ids[0], exitDone, ids[0]+" succeeded in ", "jobs 2: 2 succeeded")
		wantSaid(t, at, "watch "+ids[1], exitFailed, "jobs 3: 1 failed, 1 succeeded, 1 skipped", "heddle show "+ids[1])
		wantSaid(t, at, "watch "+ids[1]+"/a", exitDone, ids[1]+"/1 succeeded")
		wantSaid(t, at, "watch "+ids[1]+"/b", exitFailed, "550 no such user")
		wantSaid(t, at, "watch "+ids[1]+"/c", exitFailed, "was skipped")
		wantSaid(t, at, "watch "+ids[2]+" --timeout 100ms", exitTimeout, "the work continues")
		wantSaid(t, at, "watch "+ids[2]+" --timeout soon", exitUsage, "is not a duration")
		wantSaid(t, at, "watch "+NewID(), exitRefused, "not found")
		wantSaid(t, "http://127.0.0.1:1", "watch "+ids[0], exitNoAnswer, "connection refused")
		got := wantSaid(t, at, "watch -o json "+ids[0], exitDone, `"state":"STATE_SUCCEEDED"`)
		if strings.Count(got.out, "\n") != 1 || !json.Valid([]byte(got.out)) {
			t.Errorf("not one line of JSON: %s", got.out)
		}
	})

	t.Run("says what it waits for, and outlasts the engine", func(t *testing.T) {
		var down atomic.Bool
		proxy := proxytest.New(at)
		front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if down.Load() {
				panic(http.ErrAbortHandler) // the connection breaks
			}
			proxy.ServeHTTP(w, r)
		}))
		defer front.Close()
		ask := &heddlev1.NodeSpec{Name: "ok", Node: &heddlev1.NodeSpec_Wait{Wait: &heddlev1.WaitSpec{Question: &heddlev1.Question{Title: "Send?"}}}}
		id := c.Put(Graph(ask, Job("mail", "later", After("ok"))))[0]
		all, _, code := background(t, "watch", id, "-e", front.URL)
		all.await(t, "ok is waiting for somebody to decide: \"Send?\"\n  to approve:  heddle -e "+front.URL+" approve "+id+"/1\n")
		down.Store(true)
		all.await(t, "the engine is not responding; trying again")
		wantSaid(t, at, "approve "+id+"/ok", exitDone)
		down.Store(false)
		all.await(t, `no connected worker handles kind "later"`)
		c.Work(1, map[string]Handler{"later": accept})
		if got := <-code; got != exitDone || strings.Count(all.String(), "Send?") != 1 || !strings.Contains(all.String(), "the engine is responding again") {
			t.Errorf("exit code %d:\n%s", got, all)
		}
	})

	t.Run("Ctrl+C leaves the work alone", func(t *testing.T) {
		stage, mail := Batch("stage"), Job("mail", "bad")
		stage.Hold, mail.In = true, "stage"
		id := c.Put(Graph(stage, mail, Job("next", "good", After("stage"))))[0]
		all, interrupt, code := background(t, "watch", id, "-e", at)
		all.await(t, "give-up "+id+"/1\n")
		interrupt()
		if got := <-code; got != exitInterrupted || !strings.Contains(all.String(), "the work continues") {
			t.Errorf("exit code %d:\n%s", got, all)
		}
		wantSaid(t, at, "show "+id, exitDone, "state     on hold")
	})
}
