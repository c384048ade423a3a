package cli

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/engine/access"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/header"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/test/internal/proxytest"
)

// chainOffice returns an office whose worker may run the files in its folder.
func chainOffice(t *testing.T) *office {
	dir := t.TempDir()
	o := newOffice(t, "--allow-run", dir)
	o.dir = dir
	return o
}

// readyWorker runs one more worker until the test ends.
func readyWorker(t *testing.T, flags ...string) {
	startWorker(t, append(flags, "--allow-http", "127.0.0.1")...)
}

// letter returns a file for a job to run, which sends a mail with this subject to the rows of a list.
func letter(subject, each string) string {
	return "name: letter\njobs:\n  mails:\n    each: " + each + "\n    kind: smtp\n    args: {to: '${row.email}', subject: '" + subject + "', text: Hello}\n"
}

// gated returns a file that runs another one after a question, and reports afterwards.
func gated(once, file, more string) string {
	return "name: chain\nonce: " + once + "\njobs:\n  ok: {ask: Go}\n  next: {after: ok, run: " + file + more + "}\n" +
		"  report: {after: {next: finished}, kind: smtp, args: {to: team@example.com, text: '${next.succeeded} of ${next.rows}, ${next.failed} failed'}}\n"
}

func (o *office) wantIn(mails map[string][]string, person, text string) {
	o.t.Helper()
	got := mails[person+"@example.com"][0]
	if !strings.Contains(got, text) {
		o.t.Errorf("the mail to %s lacks %q:\n%s", person, text, got)
	}
}

func TestAJobRunsAnotherFile(t *testing.T) {
	t.Parallel()
	o := chainOffice(t)
	o.write("people.csv", people("ann", "bob", "cy"))

	t.Run("it reads the lists when it starts, and the account has all letters", func(t *testing.T) {
		o.t = t
		o.write("bought.csv", "email\n")
		o.write("reminder.yaml", "inputs: {who: }\n"+letter("From ${input.who}", "{file: people.csv, id: email, except: bought.csv}"))
		file := o.write("sale.yaml", campaign("sale", "")+"  ok: {after: mails, ask: Go, form: {who: text}}\n"+
			"  remind: {after: ok, run: reminder.yaml, inputs: {who: '${ok.values.who}'}}\n"+
			"  report: {after: remind, kind: smtp, args: {to: team@example.com, text: '${remind.succeeded} of ${remind.rows}'}}\n")
		o.want(o.heddle("", "run", file, "--dry-run"), exitDone, "remind/mails, row 2", "From [ok.values.who]", "as of now, mails: people.csv has 3 rows")
		id := o.id(file)
		o.client.Want(id, "mails", heddlev1.State_STATE_SUCCEEDED)
		o.wantMails("ann", "bob", "cy")

		o.write("bought.csv", people("bob"))
		o.want(o.heddle("yes\n${secret.x}\n", "run", file), exitDone, "remind: read reminder.yaml at",
			"\nmails: 3 rows read = 0 left out + 3 succeeded", "\nremind/mails: 3 rows read = 1 left out + 2 succeeded")
		mails := o.wantMails("ann", "cy", "team")
		o.wantIn(mails, "ann", "Subject: From ${secret.x}")
		o.wantIn(mails, "team", "2 of 2")
		o.wantTable(o.table(id+"/remind", "email", "heddle_status"), "ann@example.com|succeeded", "bob@example.com|left out", "cy@example.com|succeeded")
		o.wantTable(o.table(id, "heddle_list"), "mails", "mails", "mails", "remind/mails", "remind/mails", "remind/mails")
	})

	t.Run("a bad list fails the job, and a retry reads it again", func(t *testing.T) {
		o.t = t
		o.write("late.yaml", letter("Late", "{file: late.csv, id: email}"))
		file := o.write("bad.yaml", gated("bad", "late.yaml", ""))
		o.want(o.heddle("", "run", file, "--check"), exitDone, "warning: next would fail if it started now", "late.csv")
		id := o.id(file)
		o.write("late.csv", people("ann", "ann"))
		o.want(o.heddle("yes\n", "run", file), exitFailed, "has not run late.yaml (failed)", "1 bad row", "skip-bad-rows: true")
		o.wantIn(o.wantMails("team"), "team", "0 of 0, 0 failed")
		o.write("late.csv", people("ann", "bob"))
		o.want(o.heddle("", "run", file, "--no-wait"), exitDone, "without repeating what has succeeded: heddle retry")
		o.want(o.heddle("", "retry", id), exitDone)
		o.client.Want(id, "", heddlev1.State_STATE_SUCCEEDED)
		o.wantMails("ann", "bob")
	})

	t.Run("a list may be empty, and bad rows may be skipped", func(t *testing.T) {
		o.t = t
		o.write("nobody.csv", "email\n")
		o.write("broken.csv", "email\nnot an address\n")
		for i, each := range []string{"nobody.csv", "people.csv, except: people.csv", "broken.csv"} {
			o.write("none.yaml", letter("None", "{id: email, empty: ok, file: "+each+"}"))
			file := o.write("empty.yaml", gated(fmt.Sprint("empty", i), "none.yaml", ", skip-bad-rows: true"))
			o.want(o.heddle("yes\n", "run", file), exitDone, "left out + 0 succeeded + 0 failed + 0 cancelled + 0 skipped + 0 open\n")
			o.wantMails("team")
		}
		o.write("none.yaml", letter("None", "nobody.csv"))
		o.want(o.heddle("yes\n", "run", o.write("empty.yaml", gated("not empty", "none.yaml", ""))), exitFailed, "add empty: ok")
		o.wantMails("team")
	})

	t.Run("files nest, and each reads its own results", func(t *testing.T) {
		o.t = t
		o.write("inner.yaml", "name: inner\njobs:\n  ok: {ask: Inner, form: {word: text}}\n  mails:\n    after: ok\n    each: people.csv\n    kind: smtp\n"+
			"    args: {to: '${row.email}', text: '${ok.values.word} at ${run.url}'}\n")
		o.write("middle.yaml", "name: middle\njobs: {deeper: {run: inner.yaml}}\n")
		o.want(o.heddle("yes\nyes\nplum\n", "run", o.write("nested.yaml", gated("nested", "middle.yaml", ""))), exitDone, "next/deeper/mails: 3 rows read")
		mails := o.wantMails("ann", "bob", "cy", "team")
		o.wantIn(mails, "bob", "plum at "+o.url+"/workflows/")
		o.wantIn(mails, "team", "3 of 3")
	})

	t.Run("a cancel reaches the rows, and a retry with downstream reads the files again", func(t *testing.T) {
		o.t = t
		o.write("staged.yaml", letter("Old", "{file: people.csv, id: email}")+"    stages: {sizes: 1, pause: 1d}\n")
		id := o.id(o.write("cancel.yaml", gated("cancel", "staged.yaml", "")))
		o.want(o.heddle("", "approve", id+"/ok"), exitDone)
		o.client.Want(id, "next/staged.yaml", heddlev1.State_STATE_SUCCEEDED)
		o.client.Want(id, "next/mails/stage-1", heddlev1.State_STATE_SUCCEEDED)
		o.want(o.heddle("", "cancel", id+"/next", "--yes"), exitDone)
		o.client.Await(id, "")
		o.wantTable(o.table(id, "heddle_status"), "succeeded", "cancelled", "cancelled")
		o.wantMails("ann", "team")

		o.write("twice.yaml", letter("Old", "{file: people.csv, id: email}"))
		file := o.write("again.yaml", gated("again", "twice.yaml", ""))
		o.want(o.heddle("yes\n", "run", file), exitDone)
		o.wantMails("ann", "bob", "cy", "team")
		o.write("twice.yaml", letter("New", "{file: late.csv, id: email}"))
		o.want(o.heddle("", "retry", o.id(file)+"/ok", "--downstream", "--yes"), exitDone)
		o.want(o.heddle("yes\n", "run", file), exitDone, "next/mails: 2 rows read", "3 rows read", "2 may have gone twice")
		o.wantIn(o.wantMails("ann", "bob", "team"), "ann", "Subject: New")
	})

	t.Run("a schedule reads its list each time", func(t *testing.T) {
		o.t = t
		o.write("monday.yaml", letter("Monday", "{file: week.csv, id: email}"))
		file := o.write("weekly.yaml", "name: weekly\nschedule: {cron: 0 9 1 1 *}\njobs: {send: {run: monday.yaml}}\n")
		o.want(o.heddle("", "schedule", "apply", "shop", file), exitDone, "weekly created")
		for _, person := range []string{"ann", "bob"} {
			o.write("week.csv", people(person))
			o.client.Want(strings.TrimSpace(o.heddle("", "schedule", "trigger", "weekly", "-q").out), "", heddlev1.State_STATE_SUCCEEDED)
			o.wantMails(person)
		}
	})

	t.Run("a job reads nothing outside the worker's folders", func(t *testing.T) {
		o.t = t
		outside := filepath.Join(t.TempDir(), "secret.yaml")
		if os.WriteFile(outside, []byte("name: n\njobs: {a: {sleep: 1s}}"), 0o600) != nil || os.Symlink(outside, filepath.Join(o.dir, "link.csv")) != nil {
			t.Fatal("cannot make the files")
		}
		relative, _ := filepath.Rel(o.dir, outside)
		for i, text := range []string{
			letter("List", outside),
			letter("Dots", relative),
			letter("Link", "link.csv"),
			letter("Except", "{file: people.csv, id: email, except: "+outside+"}"),
			"name: n\njobs: {a: {kind: smtp, args: {to: ann@example.com, text: !file " + outside + " }}}",
			"name: n\njobs: {a: {kind: smtp, args: {to: ann@example.com, text: x, attachments: [!file " + outside + " ]}}}",
			"name: n\njobs: {a: {run: " + outside + "}}",
		} {
			o.write("nosy.yaml", text)
			o.want(o.heddle("", "run", o.write("outer.yaml", fmt.Sprintf("name: n%d\nonce: false\njobs: {a: {run: nosy.yaml}}", i))), exitFailed,
				"secret.yaml is outside the folders", "--allow-run "+filepath.Dir(outside))
		}
		o.wantMails()
	})
}

func TestAChainIsCheckedBeforeItIsSubmitted(t *testing.T) {
	t.Parallel()
	o := &office{t: t, dir: t.TempDir()}
	o.write("people.csv", people("ann"))
	o.write("typo.yaml", letter("${row.email} ${input.x}", "people.csv"))
	o.write("fine.yaml", "limits: {smtp/a: {running: 1}}\n"+letter("Fine", "people.csv")+"    uses: smtp/a\n")
	o.write("timed.yaml", "schedule: {cron: '@daily'}\nname: n\njobs: {a: {sleep: 1s}}")
	o.write("back.yaml", "name: n\njobs: {b: {run: chain.yaml}}")
	for _, c := range []struct {
		jobs string
		code int
		says string
	}{
		{"{a: {run: missing.yaml}}", exitUsage, "chain.yaml:3:8: a: open"},
		{"{a: {run: /srv/elsewhere/x.yaml}}", exitDone, "is not on this machine"},
		{"{a: {run: typo.yaml}}", exitUsage, "typo.yaml:6:"},
		{"{a: {run: fine.yaml, inputs: {x: 1}}}", exitUsage, `the entry that runs this file sets "x"`},
		{"{a: {run: fine.yaml, inputs: {x: '${secret.a}'}}}", exitUsage, "an input cannot be a secret"},
		{"{a: {run: timed.yaml}}", exitUsage, "cannot have a schedule"},
		{"{a: {run: back.yaml}}", exitUsage, "leads back to"},
		{"{a: {run: fine.yaml}}\nlimits: {smtp/a: {running: 2}}", exitUsage, "set the limit smtp/a differently"},
		{"{a: {run: fine.yaml}, b: {ask: '${a.rows}'}}", exitUsage, "before a reads its nested workflow file"},
		{"{a: {kind: run, args: {file: fine.yaml}}}", exitDone, "write run: fine.yaml"},
	} {
		o.want(call(t, nil, "run", o.write("chain.yaml", "name: n\nonce: o\njobs: "+c.jobs), "--check"), c.code, c.says)
	}

	const list = ", b: {after: m, each: people.csv, kind: k}}"
	for before, warns := range map[string]bool{
		"{sleep: 1d}": true, "{signal: paid}": true, "{kind: k}": true, "{run: fine.yaml}": true, "{kind: k, each: ./other/../people.csv}": false, "{ask: Go}": false,
	} {
		got := call(t, nil, "run", o.write("chain.yaml", "name: n\nonce: o\njobs: {a: "+before+", m: {after: a, ask: Go}"+list), "--check")
		o.want(got, exitDone)
		if strings.Contains(got.err, "b waits for a, but Heddle reads people.csv now, at submission") != warns {
			t.Errorf("after %s: %s", before, got.err)
		}
	}
}

// guardedOffice returns an office without a worker, whose engine needs one of these tokens.
func guardedOffice(t *testing.T) (*office, map[access.Role]string) {
	var lines []string
	secrets := map[access.Role]string{}
	for _, role := range []access.Role{access.Operator, access.Worker} {
		secret, line, err := access.NewToken(role.String(), role)
		if err != nil {
			t.Fatal(err)
		}
		secrets[role], lines = secret, append(lines, line)
	}
	tokens := filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(tokens, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return bareOffice(t, func(c *engine.Config) { c.Tokens = tokens }), secrets
}

// The list is too large for one request. Its kind has no worker, so the rows stay where the test can count them.
func TestAWorkersTokenRunsALargeFile(t *testing.T) {
	t.Parallel()
	o, secrets := guardedOffice(t)
	heddle := func(args ...string) said { return o.heddle("", append(args, "--token", secrets[access.Operator])...) }

	list, want := "id,keep,note\n", []string{}
	for i := range 300 {
		keep, status := "yes", "open"
		if i%7 == 0 {
			keep, status = "no", "left out"
		}
		list += fmt.Sprintf("r%d,%s,%s\n", i, keep, strings.Repeat(enginetest.NewID(), 300))
		want = append(want, fmt.Sprintf("r%d|%s", i, status))
	}
	o.write("large.csv", list)
	large := "name: large\njobs:\n  rows: {kind: own, uses: own/a, each: {file: large.csv, id: id, where: {keep: yes}}, stages: {sizes: [10]}}\n"
	o.write("large.yaml", large)
	file := o.write("chain.yaml", "name: chain\nonce: o\njobs: {next: {run: large.yaml}}")
	submitted := heddle("run", file, "--no-wait")
	o.want(submitted, exitDone, "start a worker with --allow-run "+o.dir)
	id := strings.TrimSpace(submitted.out)

	o.write("large.yaml", large+"limits: {own/a: {rate: 5/1m}}")
	readyWorker(t, "--engine", o.url, "--token", secrets[access.Worker], "--allow-run", o.dir, "--max-body", "16384")
	o.want(heddle("run", file), exitFailed, "heddle limit set own/a --rate 5/1m")
	o.want(heddle("limit", "set", "own/a", "--rate", "5/1m"), exitDone)
	o.want(heddle("retry", id), exitDone)
	o.want(heddle("watch", id+"/next/large.yaml"), exitDone)
	o.want(heddle("watch", id+"/next/add.rows"), exitDone)

	exported := heddle("export", id)
	o.want(exported, exitDone)
	var got []string
	for _, line := range strings.Split(strings.TrimSpace(exported.out), "\n")[1:] {
		cells := strings.Split(line, ",")
		got = append(got, cells[0]+"|"+cells[3])
	}
	if !slices.Equal(got, want) {
		t.Errorf("the rows are %q", got)
	}
	o.want(heddle("show", id+"/next/rows/stage-1"), exitDone, "10 available")
}

// The worker that reads the file is stopped in the middle, and so is the one that adds the rows. Each time, the list changes.
func TestALargeFileIsAddedOnceAndFromOneReading(t *testing.T) {
	t.Parallel()
	o := bareOffice(t, func(*engine.Config) {})
	writeList := func(prefix string) (ids []string) {
		list := "id,note\n"
		for i := range 250 {
			ids = append(ids, fmt.Sprint(prefix, i))
			list += ids[i] + "," + strings.Repeat(enginetest.NewID(), 300) + "\n"
		}
		o.write("large.csv", list)
		return ids
	}
	o.write("large.yaml", "name: large\njobs: {rows: {kind: own, each: {file: large.csv, id: id}}}")
	writeList("first")
	id := o.id(o.write("chain.yaml", "name: chain\nonce: false\njobs: {next: {run: large.yaml}}"))

	// stopAfterAppends runs a worker until the engine has taken so many of its appends to this batch.
	stopAfterAppends := func(batch string, appends int32) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var taken atomic.Int32
		engine := proxytest.New(o.url)
		engine.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, 0)
		engine.ModifyResponse = func(res *http.Response) error {
			res.Header.Del(header.Members) // The worker must not go round the proxy.
			isAppend := strings.HasSuffix(res.Request.URL.Path, "/Append") && res.StatusCode == http.StatusOK
			if isAppend && o.heddle("", "show", id+"/"+batch).code == exitDone && taken.Add(1) == appends {
				stop()
				<-res.Request.Context().Done()
			}
			return nil
		}
		proxy := httptest.NewServer(engine)
		defer proxy.Close()
		flags := []string{"--engine", proxy.URL, "--allow-run", o.dir, "--max-body", "4096", "--stop-wait", "0", "--allow-http", "127.0.0.1"}
		worker := newProcess(t, "worker", nil, flags...).start()
		context.AfterFunc(ctx, worker.interrupt)
		worker.wait() // It may report what it has given up.
	}
	stopAfterAppends("next", 3)
	want := writeList("second")
	stopAfterAppends("next/rows", 2)
	added := strings.Count(o.heddle("", "export", id).out, "\nsecond")
	if added == 0 || added >= len(want) {
		t.Fatalf("the second worker has added %d rows", added)
	}
	o.want(o.heddle("", "show", id+"/next/rows/rows"), exitDone, "waiting")

	writeList("third")
	readyWorker(t, "--engine", o.url, "--allow-run", o.dir)
	o.client.Want(id, "next/add.rows", heddlev1.State_STATE_SUCCEEDED)
	o.wantTable(o.table(id, "id"), want...)
}

func TestRunTheExampleChain(t *testing.T) {
	t.Parallel()
	o := chainOffice(t)
	if err := os.CopyFS(o.dir, os.DirFS("../../examples/files")); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(o.dir, "offer.yaml")
	checked := o.heddle("", "run", file, "--dry-run")
	o.want(checked, exitDone, "Green tea at half price", "The last days", "Your invoice 1001")
	if strings.Contains(checked.err, "warning") {
		t.Errorf("the example has a warning:\n%s", checked.err)
	}
	o.want(o.heddle("", "queue", "pause", "default"), exitDone)
	id := o.id(file)
	o.write("bought.csv", "order,email\n1001,ada@example.com\n1003,Grace@example.com\n")
	o.want(o.heddle("", "queue", "resume", "default"), exitDone)

	o.want(o.heddle("", "run", file), exitDone, "remind/emails: 8 rows read = 3 left out + 5 succeeded", "bill/emails: 2 rows read = 0 left out + 2 succeeded")
	mails := o.wantMails("Grace", "ada", "ada", "anne", "anne", "barbara", "barbara", "grace", "info", "info", "ken", "ken", "team", "zoe", "zoe")
	o.wantIn(mails, "Grace", "1003.pdf")
	o.wantIn(mails, "team", "7 offers, 5 reminders, 2 invoices")
	o.wantTable(o.table(id+"/bill", "order", "heddle_status"), "1001|succeeded", "1003|succeeded")

	// The lists have the columns Email and email.
	o.write("account.csv", o.heddle("", "export", id).out)
	next := o.write("next.yaml", "once: next\n"+letter("Next", "{file: account.csv, id: email, where: {heddle_list: bill/emails}}"))
	o.want(o.heddle("", "run", next, "--check"), exitDone, "+ 2 jobs")
}
