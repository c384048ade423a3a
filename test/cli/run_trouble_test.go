package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/internal/proxytest"
)

// bareOffice has no worker.
func bareOffice(t *testing.T, change func(*engine.Config)) *office {
	o := &office{t: t, dir: t.TempDir()}
	o.url, o.client = startEngine(t, change)
	return o
}

func TestRunNamesTheMailOfALostWorker(t *testing.T) {
	t.Parallel()
	o := bareOffice(t, func(c *engine.Config) { c.SessionTTL = 3 * time.Second })
	o.write("people.csv", people("ada", "bob"))
	file := o.write("news.yaml", campaign("lost", "    retry: {delay: 1ms}\n"))
	id := o.id(file)
	sending := make(chan struct{})
	first := o.client.Work(1, map[string]Handler{"template": accept, "smtp": func(ctx context.Context, _ *heddlev1.Lease) *heddlev1.AttemptReport {
		close(sending)
		<-ctx.Done()
		return nil
	}})
	<-sending
	first.Die()
	o.client.Work(1, map[string]Handler{"smtp": accept})
	o.want(o.heddle("", "run", file), exitDone, "2 succeeded", "  1 may have gone twice:\n    ada@example.com\n")
	o.wantTable(o.table(id, "email", "heddle_status", "heddle_attempts", "heddle_doubt"), "ada@example.com|succeeded|2|may have gone twice", "bob@example.com|succeeded|1|")
}

// The answer to the submission is lost, and so is every first call of the following and of the account.
func TestRunSurvivesLostAnswers(t *testing.T) {
	t.Parallel()
	o := bareOffice(t, func(*engine.Config) {})
	var ran atomic.Int32
	o.client.Work(4, map[string]Handler{"mine": func(ctx context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
		ran.Add(1)
		return accept(ctx, l)
	}})
	engine, lost := proxytest.New(o.url), sync.Map{}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, before := lost.LoadOrStore(r.URL.Path, true); before || !beginsWithOne(strings.TrimPrefix(r.URL.Path, "/heddle.v1.WorkflowService/"), "SubmitStream", "Wait", "Nodes") {
			engine.ServeHTTP(w, r)
			return
		}
		engine.ServeHTTP(httptest.NewRecorder(), r)
		http.Error(w, "restarting", http.StatusServiceUnavailable)
	}))
	defer proxy.Close()
	o.write("people.csv", people("ada", "bob"))
	got := o.heddle("", "-e", proxy.URL, "run", o.write("f.yaml", "{name: n, once: false, jobs: {m: {kind: mine, each: people.csv}}}"))
	o.want(got, exitDone, "the engine is responding again", "2 rows read = 0 left out + 2 succeeded")
	if ran.Load() != 2 {
		t.Errorf("%d jobs ran", ran.Load())
	}
}

func TestRunAKindOfYourOwn(t *testing.T) {
	t.Parallel()
	o := bareOffice(t, func(*engine.Config) {})
	var seen sync.Map
	o.client.Work(8, map[string]Handler{"bill": func(ctx context.Context, l *heddlev1.Lease) *heddlev1.AttemptReport {
		seen.Store(l.GetName(), string(l.GetArgs()))
		return accept(ctx, l)
	}})
	list := "zip,pay,note\n01234,yes,a\n5,no,b\n"
	o.write("rows.csv", list)
	file := o.write("bills.yaml", `
name: bills
once: bills-${input.month}
inputs: {month: }
jobs:
  bills:
    each: {file: rows.csv, where: {pay: yes}}
    kind: bill
    args: {zip: "${row.zip}", month: "${input.month}", of: "${bills.rows}", tax: 1.10}
`)
	o.want(o.heddle("", "run", file, "month=05", "--dry-run"), exitDone, "bill for 1 row")
	o.want(o.heddle("", "run", file, "month=05"), exitDone, "2 rows read = 1 left out + 1 succeeded")
	if args, _ := seen.Load("row-2"); args != `{"zip":"01234","month":"05","of":1,"tax":1.10}` {
		t.Errorf("the arguments are %s", args)
	}

	// Without ids, rows can only be added at the end. These are more than one message can hold.
	o.write("rows.csv", strings.Replace(list, "01234", "7,yes,c\n01234", 1))
	o.want(o.heddle("", "run", file, "month=05", "--add-rows"), exitUsage, "row 2 has changed")
	o.write("rows.csv", list+strings.Repeat("8,yes,"+strings.Repeat("x", 50_000)+"\n9,no,"+strings.Repeat("y", 50_000)+"\n", 50))
	got := o.heddle("yes\n", "run", file, "month=05", "--add-rows", "-o", "json")
	var account struct {
		ID    string
		Lists []struct {
			Read     int
			Statuses map[string]int
		}
	}
	o.want(got, exitDone, "Add 50 new rows to bills?")
	if json.Unmarshal([]byte(got.out), &account) != nil ||
		fmt.Sprint(account.Lists) != "[{102 map[cancelled:0 dismissed:0 failed:0 left out:51 open:0 skipped:0 succeeded:51]}]" {
		t.Fatal(got.out)
	}
	if rows := o.table(account.ID+"/bills", "zip", "heddle_error"); len(rows) != 102 || rows[1] != `5|pay is "no", not yes` {
		t.Errorf("%d rows, the second is %s", len(rows), rows[1])
	}

	body := `{"submissions": [{"name": "by-hand", "graph": {"nodes": [{"name": "one", "job": {"kind": "KIND"}}]}}]}`
	o.want(o.heddle("", "run", o.write("w.json", "\uFEFF"+strings.Replace(body, "KIND", "bill", 1))), exitDone, "succeeded in")
	o.want(o.heddle("", "run", o.write("w.json", strings.Replace(body, "KIND", "", 1))), exitRefused, "kind: is empty")
}

func TestRunAsksHereAndElsewhere(t *testing.T) {
	t.Parallel()
	o := bareOffice(t, func(*engine.Config) {})
	file := o.write("f.yaml", "name: n\nonce: n\njobs:\n  first: {ask: First}\n  second: {ask: Second, after: first, form: {people: {type: number, required: true}}}\n")
	id := o.id(file)
	run := newProcess(t, "heddle", o.env(), "run", file)
	keyboard := run.startAtTerminal()
	run.stderr.await(t, "[yes/no]")
	o.want(o.heddle("", "approve", id+"/first"), exitDone)
	run.stderr.awaitTimes(t, "[yes/no]", 2)
	fmt.Fprint(keyboard, "y\n\nmany\n50\n")
	o.want(run.wait(), exitDone)
	o.want(o.heddle("", "show", id+"/second"), exitDone, `"values":{"people":50}`)
}

func TestRunSendsItsToken(t *testing.T) {
	t.Parallel()
	secret, line, err := engine.NewToken("ada", engine.RoleOperator)
	tokens := filepath.Join(t.TempDir(), "tokens")
	if err != nil || os.WriteFile(tokens, []byte(line+"\n"), 0o600) != nil {
		t.Fatal(err)
	}
	o := bareOffice(t, func(c *engine.Config) { c.Tokens = tokens })
	file := o.write("f.yaml", "{name: n, jobs: {nap: {sleep: 1ms}}}")
	o.want(o.heddle("", "run", file), exitRefused, "send a token")
	o.want(o.heddle("", "run", file, "--token", secret), exitDone, "succeeded in")
}
