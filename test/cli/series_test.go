package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"connectrpc.com/connect"
	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/campaign/series"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// seriesFile returns a series of two letters with a day between them. It reads NAME.csv, and its except is NAME-left.csv.
func seriesFile(name, secondSubject string) string {
	return strings.NewReplacer("NAME", name, "SUBJECT", secondSubject).Replace(`
name: NAME
each: {file: NAME.csv, id: email, except: NAME-left.csv}
jobs:
  first: {kind: smtp, args: {to: '${row.email}', subject: First, text: Hello}}
  wait: {after: first, sleep: 1d}
  second: {after: wait, kind: smtp, args: {to: '${row.email}', subject: 'SUBJECT', text: Hello}}
  alarm: {after: {second: [failed, skipped]}, kind: smtp, args: {to: team@example.com, subject: 'Stopped for ${row.email}', text: '${run.url}'}}
`)
}

// newSeries writes a series and its lists, and returns the path of its file.
func (o *office) newSeries(name, list string) string {
	o.write(name+".csv", list)
	o.write(name+"-left.csv", "email\n")
	return o.write(name+".yaml", seriesFile(name, "Second"))
}

// openJobs returns the jobs that are neither blocked nor ended, the sleeps apart from the others.
func (o *office) openJobs() (sleeps, others []*heddlev1.Job, err error) {
	states := []heddlev1.State{heddlev1.State_STATE_SCHEDULED, heddlev1.State_STATE_AVAILABLE, heddlev1.State_STATE_RUNNING, heddlev1.State_STATE_RETRYABLE}
	res, err := o.client.Jobs.List(context.Background(), connect.NewRequest(&heddlev1.JobServiceListRequest{States: states, PageSize: 500}))
	if err != nil {
		return nil, nil, err
	}
	for _, job := range res.Msg.GetJobs() {
		if job.GetKind() == "heddle.sleep" {
			sleeps = append(sleeps, job)
		} else if job.GetKind() != "heddle.approval" {
			others = append(others, job)
		}
	}
	return sleeps, others, nil
}

// settle waits until only sleeps, questions and jobs that wait for their next attempt are left. It returns the first and the last.
func (o *office) settle() (sleeps, retrying []*heddlev1.Job) {
	o.t.Helper()
	await.NoError(o.t, "the end of all jobs", func() (err error) {
		sleeps, retrying, err = o.openJobs()
		for _, job := range retrying {
			if job.GetState() != heddlev1.State_STATE_RETRYABLE {
				return fmt.Errorf("%s %s is %s", job.GetId(), job.GetName(), job.GetState())
			}
		}
		return err
	})
	return sleeps, retrying
}

// runNow lets sleeps end, and jobs have their next attempt.
func (o *office) runNow(jobs []*heddlev1.Job) {
	o.t.Helper()
	for _, job := range jobs {
		await.NoError(o.t, "the time of "+job.GetId(), func() error {
			_, err := o.client.Jobs.RunNow(context.Background(), connect.NewRequest(&heddlev1.JobServiceRunNowRequest{Id: job.GetId()}))
			if connect.CodeOf(err) == connect.CodeFailedPrecondition { // its time has just come
				return nil
			}
			return err
		})
	}
	for _, job := range jobs {
		if job.GetKind() == "heddle.sleep" {
			o.client.Await(job.GetWorkflowId(), job.GetName())
		}
	}
}

// nextDay ends all sleeps and delays, and waits for what follows.
func (o *office) nextDay() {
	o.t.Helper()
	o.runNow(slices.Concat(o.settle()))
	o.settle()
}

// reads runs a file, and waits for the letters of the rows that it starts.
func (o *office) reads(typed, file string, code int, parts ...string) {
	o.t.Helper()
	o.want(o.heddle(typed, "run", file), code, parts...)
	o.settle()
}

func (o *office) remove(name string) {
	if err := os.Remove(filepath.Join(o.dir, name)); err != nil {
		o.t.Fatal(err)
	}
}

func manyPeople(prefix string, n int) (lines string) {
	var all strings.Builder
	for i := range n {
		fmt.Fprintf(&all, "%s%d@example.com\n", prefix, i)
	}
	return all.String()
}

func TestASeries(t *testing.T) {
	t.Parallel()
	o := chainOffice(t)

	t.Run("each person gets each letter once, as it is when it is due", func(t *testing.T) {
		o.t = t
		file := o.newSeries("once", "email\nann@example.com\nANN@example.com\nbob@example.com\nearly@example.com\n")
		o.write("once-left.csv", people("early"))
		o.want(o.heddle("", "run", file, "--check"), exitDone, "4 rows = 2 left out (1 by except, 1 repeated) + 2 more")
		o.want(o.heddle("", "run", file, "--dry-run"), exitDone, "starts a run for each new row", "second, row 2")
		o.want(o.heddle("", "run", file, "--try", "me@example.com"), exitDone)
		o.wantMails("me", "me")
		o.reads("yes\nnew\n", file, exitDone, "Start once for 2 rows of once.csv?", "once: started 2 rows", "heddle export once")
		o.wantMails("ann", "bob")

		o.write("once.csv", "email,tea\ncy@example.com,Sencha\n\" Ann Lee <ann@example.com> \",Assam\nbob@example.com,\ndan@example.com,Oolong\n")
		o.reads("", file, exitDone, "4 rows = 2 known + 2 more")
		o.wantMails("cy", "dan")
		o.write("once.yaml", seriesFile("once", "Your ${row.tea}")) // Ann has started without that column.
		o.write("once-left.csv", people("early", "BOB"))
		o.want(o.heddle("", "leave-out", "--all", "dan@example.com", "--dry-run"), exitDone, "searched 1 run")
		o.want(o.heddle("", "leave-out", "once", "dan@example.com"), exitDone, "already sent", "second has not read its workflow file yet")
		o.want(o.heddle("", "leave-out", "once", "eve@example.com"), exitRefused, "add the ID to the suppression list")
		o.nextDay()
		mails := o.wantMails("ann", "cy")
		o.wantIn(mails, "ann", "Subject: Your Assam")
		o.wantIn(mails, "cy", "Subject: Your Sencha")
		o.wantTable(o.table("once", "email", "heddle_list", "heddle_status")[2:], "bob@example.com|first|succeeded", "bob@example.com|second|left out",
			"cy@example.com|first|succeeded", "cy@example.com|second|succeeded", "dan@example.com|first|succeeded", "dan@example.com|second|left out")
		o.want(o.heddle("", "export", "once"), exitDone, "second: 4 rows read = 2 left out + 2 succeeded")

		o.write("account.csv", o.heddle("", "export", "once").out)
		next := o.write("next.yaml", "once: next\n"+letter("Next", "{file: account.csv, id: email, where: {heddle_status: left out}, empty: ok}"))
		o.want(o.heddle("", "run", next, "--check"), exitDone, "2 by heddle_status")
	})

	t.Run("leave-out finds the jobs that are due, and asks before it stops an invoice", func(t *testing.T) {
		o.t = t
		o.write("due.csv", "order,email\n01001,gone7@example.com\n1002,gone8@example.com\n")
		file := o.write("due.yaml", `{name: due, each: {file: due.csv, id: order}, jobs: {
			invoice: {kind: smtp, args: {to: '${row.email}', text: Hello}},
			offer: {kind: smtp, queue: nobody, args: {to: '${row.email}', text: Hello, headers: {List-Unsubscribe: '<https://example.com>'}}},
			book: {kind: book, queue: nobody},
			alarm: {after: {book: failed}, kind: smtp, args: {to: team@example.com, text: Hello}}}}`)
		o.want(o.heddle("yes\nnew\n", "run", file), exitDone)
		await.Until(t, "the jobs that no worker takes", func() bool {
			_, open, _ := o.openJobs()
			return len(open) == 4 && !slices.ContainsFunc(open, func(job *heddlev1.Job) bool { return job.GetQueue() != "nobody" })
		})
		asked := o.heddle("no\n", "leave-out", "--all", "gone8@example.com")
		o.want(asked, exitRefused, "invoices or receipts", "due/invoice\n", "due/offer\n", "Stop all of them?")
		byID := o.heddle("", "leave-out", "due", "1001")
		o.want(byID, exitDone, "left out: invoice/01001", "left out: offer/01001", "left out: book/01001")
		if all := asked.err + byID.out + byID.err; strings.Contains(byID.out+byID.err, "warning") || strings.Contains(all, "alarm") {
			t.Error(all)
		}
		o.wantTable(o.table("due", "order", "heddle_status"), "01001|left out", "01001|left out", "01001|left out", "1002|failed", "1002|open", "1002|open")
		o.want(o.heddle("", "cancel", "tag:series/due", "--yes"), exitDone)
		o.settle()
	})

	t.Run("an answer counts for the rows that it was asked about", func(t *testing.T) {
		o.t = t
		list := "email\n" + manyPeople("old", 150)
		file := o.newSeries("asks", list)
		o.reads("no\n", file, exitFailed, "for 150 rows")
		id := o.id(file)
		o.client.Want(id, "rows/asks.yaml", heddlev1.State_STATE_SUCCEEDED)
		o.write("asks.csv", "") // The answer needs no list.
		o.want(o.heddle("", "approve", id+"/rows/ok"), exitRefused, "rows")
		o.want(o.heddle("", "approve", id+"/rows/ok", "rows=old"), exitDone)
		o.client.Want(id, "", heddlev1.State_STATE_SUCCEEDED)
		list += "late@example.com\n"
		o.write("asks.csv", list)
		o.reads("", file, exitDone, "150 known + 1 more")
		o.wantMails("late")

		o.write("asks.csv", list+manyPeople("pasted", 101))
		o.reads("yes\nold\n", file, exitDone, "unusually many", "recorded 101 rows as old")
		o.nextDay()
		o.wantMails("late")
	})

	t.Run("a question that nobody answers is a problem, and loses nobody", func(t *testing.T) {
		o.t = t
		o.newSeries("unseen", people("ann"))
		file := o.write("unseen.yaml", "schedule: {cron: '@every 1s'}"+seriesFile("unseen", "Second"))
		o.want(o.heddle("", "schedule", "apply", "unseen", file), exitDone)
		await.Until(t, "the problem", func() bool { return strings.Contains(o.heddle("", "status").out, "Schedule unseen keeps skipping") })
		var question string
		await.Until(t, "the question", func() bool {
			question = strings.TrimSpace(o.heddle("", "approval", "list", "-q").out)
			return question != ""
		})
		o.write("unseen.csv", people("ann", "bob"))
		o.want(o.heddle("", "approve", question, "rows=old"), exitDone)
		await.Until(t, "the next reading", func() bool {
			return strings.Contains(o.heddle("", "export", "unseen").out, "bob@example.com,succeeded")
		})
		o.want(o.heddle("", "schedule", "pause", "unseen"), exitDone)
		o.want(o.heddle("", "cancel", "tag:series/unseen", "--yes"), exitDone)
		o.nextDay()
		o.wantMails("bob")
		o.wantTable(o.table("unseen", "heddle_status"), "succeeded", "cancelled")
	})

	t.Run("readings that overlap start each row once", func(t *testing.T) {
		o.t = t
		file := o.newSeries("twice", people("old"))
		o.reads("yes\nold\n", file, exitDone)
		o.write("twice.csv", "email\n"+manyPeople("p", 10))
		var readings sync.WaitGroup
		var answers [3]said
		for i := range answers {
			readings.Go(func() { answers[i] = o.heddle("", "run", file) })
		}
		readings.Wait()
		for _, got := range answers {
			o.want(got, exitDone)
		}
		o.settle()
		o.wantMails("p0", "p1", "p2", "p3", "p4", "p5", "p6", "p7", "p8", "p9")
		o.want(o.heddle("", "cancel", "tag:series/twice", "--yes"), exitDone)
	})

	t.Run("bad rows and missing files hold up nobody else, and are seen", func(t *testing.T) {
		o.t = t
		file := o.newSeries("bad", "email,tea\nann@example.com,\ngone@example.com,Assam\nbob@,Assam\n")
		o.write("bad-left.csv", people("somebody"))
		o.write("bad.yaml", seriesFile("bad", "Your ${row.tea}"))
		o.want(o.heddle("", "run", file, "--check"), exitDone, "row 2 would fail: second", "row 4 would fail: first")
		o.reads("yes\nnew\n", file, exitDone, "started 3 rows")
		o.wantMails("ann", "team", "team")
		await.Until(t, "the problem", func() bool { return strings.Contains(o.heddle("", "status").out, "no such user") })

		o.write("bad.csv", "email,tea\nann@example.com,\n,Assam\ncy@example.com,Assam\n")
		o.reads("", file, exitFailed, "1 bad row; the valid rows have started")
		o.wantMails("cy")
		o.remove("bad-left.csv")
		o.reads("", file, exitFailed, "bad-left.csv")
		o.nextDay()
		o.wantMails()
		o.write("bad-left.csv", "email\n")
		o.nextDay()
		o.wantIn(o.wantMails("cy", "team"), "team", "Stopped for ann@example.com")
		o.want(o.heddle("", "watch", series.Key("bad", series.Row("bad", "ann@example.com"))), exitFailed) // Retention keeps it as failed, despite its alarm.
		o.write("bad.csv", "email,tea\nann@example.com,Sencha\n")
		o.want(o.heddle("", "retry", series.Key("bad", series.Row("bad", "ann@example.com")), "--despite", "alarm"), exitDone)
		o.settle()
		o.wantIn(o.wantMails("ann"), "ann", "Subject: Your Sencha")
	})

	t.Run("an erased person is not welcomed again until somebody frees the row", func(t *testing.T) {
		o.t = t
		file := o.newSeries("erase", people("eve"))
		o.reads("yes\nnew\n", file, exitDone)
		before, _ := opened(t, o.wantMails("eve")["eve@example.com"][0])
		o.want(o.heddle("", "free", "erase", "eve@example.com"), exitRefused, "has not finished, so the row cannot be freed")
		o.want(o.heddle("", "cancel", "tag:eve@example.com", "--yes"), exitDone)
		o.want(o.heddle("", "delete", "tag:eve@example.com", "--yes"), exitDone)
		o.want(o.heddle("", "export", "erase"), exitDone, "the report covers 0 rows")
		o.reads("", file, exitDone, "1 known + 0 more")
		o.want(o.heddle("", "free", "eraze", "eve@example.com"), exitRefused, "no series")
		o.want(o.heddle("", "free", "erase", "Eve <EVE@example.com>"), exitDone, "was freed in the series erase")
		o.want(o.heddle("", "free", "erase", "eve@example.com"), exitRefused, "nothing to free")
		o.reads("", file, exitDone, "started 1 row")
		after, _ := opened(t, o.wantMails("eve")["eve@example.com"][0])
		if id := after.Get("Message-Id"); id == before.Get("Message-Id") {
			t.Errorf("both mails have the id %s", id)
		}
		o.want(o.heddle("", "cancel", "tag:eve@example.com", "--yes"), exitDone)
	})

	t.Run("a row is found in any spelling, and other work only by its own tag", func(t *testing.T) {
		o.t = t
		const succeeded, cancelled = heddlev1.State_STATE_SUCCEEDED, heddlev1.State_STATE_CANCELLED
		o.write("spelled.csv", "id\nW20@Example.com\nW21@Example.com\n0042\n43\n")
		o.reads("yes\nnew\n", o.write("spelled.yaml", "{name: spelled, each: {file: spelled.csv, id: id}, jobs: {wait: {sleep: 1d}, "+
			"mail: {after: wait, kind: smtp, args: {to: team@example.com, text: Hello}}}}"), exitDone, "started 4 rows")
		tagged := func(tag string) string {
			return o.id(o.write("tagged.yaml", "{name: tagged, jobs: {a: {kind: smtp, tags: ['"+tag+"'], args: {to: team@example.com, text: Hello}}}}"))
		}
		kept, taken := tagged("43"), tagged("0043")
		o.client.Want(kept, "", succeeded)
		o.client.Want(taken, "", succeeded)
		o.want(o.heddle("", "cancel", "tag:w21@EXAMPLE.com"), exitUsage, "add --yes")
		// The list has W20@Example.com, W21@Example.com, 0042 and 43.
		for stored, typed := range map[string]string{"w20@example.com": "W20@Example.com", "w21@example.com": "w21@EXAMPLE.com", "42": "42", "43": "0043"} {
			id := strings.TrimSpace(o.heddle("", "show", series.Key("spelled", series.Row("spelled", stored)), "-q").out)
			o.want(o.heddle("", "show", typed, "-q"), exitDone, id)
			o.want(o.heddle("", "cancel", "tag:"+typed, "--yes"), exitDone)
			o.client.Want(id, "", cancelled)
			deleted := o.heddle("", "delete", "tag:"+typed, "--yes")
			o.want(deleted, exitDone)
			if strings.Contains(deleted.err, "can run again") {
				o.t.Errorf("the series still has the key of %s, but: %s", typed, deleted.err)
			}
			o.want(o.heddle("", "show", id), exitRefused)
		}
		o.want(o.heddle("", "show", kept), exitDone)
		o.want(o.heddle("", "show", taken), exitRefused)
		o.wantMails("team", "team")
	})

	t.Run("a rounded order gets no receipt, and a dead address is corrected", func(t *testing.T) {
		o.t = t
		o.write("receipts.csv", "order,email\n5123456789012,gone@example.com\n")
		file := o.write("receipts.yaml", "{name: receipts, each: {file: receipts.csv, id: order}, jobs: {mail: {kind: smtp, args: {to: '${row.email}', text: Hello}}}}")
		o.reads("yes\nnew\n", file, exitDone)
		o.write("receipts.csv", "order,email\n5.12346E+12,here@example.com\n")
		o.reads("", file, exitFailed, "1 bad row", "a spreadsheet has rounded")
		o.wantMails()
		job := o.table("receipts", "heddle_job")[0]
		o.want(o.heddle("", "retry", job, "--dry-run"), exitDone, "retried with their stored row values and template", job+" --set")
		o.want(o.heddle("", "retry", job, "--set", "email=here@example.com", "--wait"), exitDone)
		o.wantMails("here")
		o.wantTable(o.table("receipts", "email", "heddle_status", "heddle_error"),
			`here@example.com|succeeded|retried with other values: {"email":"here@example.com"} instead of {"email":"gone@example.com"}`)
	})

	t.Run("a letter reads the result of an earlier job, and another file runs the series", func(t *testing.T) {
		o.t = t
		o.write("results.csv", people("ann"))
		o.write("results.yaml", `{name: results, inputs: {shop: }, each: {file: results.csv, id: email}, jobs: {
			first: {kind: smtp, args: {to: '${row.email}', text: Hello}},
			note: {after: first, kind: smtp, args: {to: team@example.com, text: '${input.shop} has reached ${first.recipients}'}}}}`)
		o.reads("yes\nnew\n", o.write("outer.yaml", "{name: outer, once: false, jobs: {rows: {run: results.yaml, inputs: {shop: Kyoto}}}}"), exitDone)
		o.wantIn(o.wantMails("ann", "team"), "team", "Kyoto has reached 1")
	})

	t.Run("the examples", func(t *testing.T) {
		o.t = t
		if err := os.CopyFS(filepath.Join(o.dir, "examples"), os.DirFS(examplesFolder)); err != nil {
			t.Fatal(err)
		}
		welcome, orders := filepath.Join(o.dir, "examples", "welcome.yaml"), filepath.Join(o.dir, "examples", "orders.yaml")
		for _, file := range []string{welcome, orders} {
			if got := o.heddle("", "run", file, "--check"); got.code != exitDone || strings.Contains(got.err, "warning") {
				t.Errorf("%s: %s", file, got.err)
			}
		}
		o.reads("yes\nnew\n", orders, exitDone)
		o.wantIn(o.wantMails("ada", "ken"), "ken", "1002.pdf")
		o.write("examples/orders.csv", "order,email,status\n01001,ada@example.com,paid\n1003,grace@example.com,paid\n")
		o.reads("", orders, exitDone)
		o.wantMails("grace")
		o.reads("yes\nnew\n", welcome, exitDone)
		o.nextDay()
		o.nextDay()
		for _, raw := range o.wantMails("ada", "ada", "ada", "grace", "grace", "grace")["ada@example.com"] {
			if header, _ := opened(t, raw); header.Get("List-Unsubscribe") != "<https://shop.example.com/leave/k7f2>" || header.Get("List-Id") == "" {
				t.Errorf("the headers are %v", header)
			}
		}
	})
}

// examplesFolder is found before any test changes the directory.
var examplesFolder, _ = filepath.Abs("../../examples/files")

func TestASeriesIsEncrypted(t *testing.T) {
	t.Parallel()
	o, keys, withKeys := encryptedOffice(t)
	file := o.newSeries("secret", "email,illness\nann@example.com,measles\n")
	o.write("secret.yaml", seriesFile("secret", "Your ${row.illness}"))
	o.want(o.heddle("yes\nnew\n", "run", file, "--codec-keys", keys), exitDone)
	o.nextDay()
	if mails := o.wantMails("ann", "ann")["ann@example.com"]; !strings.Contains(mails[1], "Your measles") {
		t.Errorf("the second mail is %s", mails[1])
	}
	o.want(withKeys("export", "secret"), exitDone, "ann@example.com,measles,succeeded")
	o.want(o.heddle("", "export", "secret"), exitRefused, "--codec-keys")
	if got := o.heddle("", "list", "--state", "succeeded", "-o", "json"); got.code != exitDone || strings.Contains(got.out, "measles") {
		t.Errorf("without the key: %s%s", got.out, got.err)
	}
}

func TestASeriesUnderScopedTokens(t *testing.T) {
	t.Parallel()
	tokens := filepath.Join(t.TempDir(), "tokens")
	token := func(words ...string) string {
		return strings.TrimSpace(call(t, nil, append(append([]string{"token", "create"}, words...), "--file", tokens, "-q")...).out)
	}
	root, team := token("root", "operator"), token("team", "operator", "--queues", "shop,plain")
	submitting, plain := token("shop", "worker+submitter", "--queues", "shop"), token("plain", "worker")
	o := bareOffice(t, func(c *engine.Config) { c.Tokens = tokens })
	readyWorker(t, "--engine", o.url, "--token", submitting, "--queues", "shop", "--allow-run", o.dir)
	readyWorker(t, "--engine", o.url, "--token", plain, "--queues", "plain", "--allow-run", o.dir)
	o.write("rows.csv", "n\n1\n")
	file := func(queue string) string {
		return o.write(queue+".yaml", "{name: "+queue+", each: {file: rows.csv, id: n}, jobs: {call: {kind: http, queue: "+queue+", args: {url: '"+o.url+"/healthz'}}}}")
	}
	o.want(o.heddle("", "run", file("plain"), "--token", team), exitFailed, "needs a token with the role worker+submitter")
	o.want(o.heddle("yes\nnew\n", "run", file("shop"), "--token", team), exitDone, "started 1 row")
	o.want(o.heddle("", "watch", series.Key("shop", series.Row("shop", "1")), "--token", team), exitDone)
	o.want(o.heddle("", "export", "shop", "--token", team), exitDone, "call: 1 row read = 0 left out + 1 succeeded")
	o.want(o.heddle("", "free", "shop", "1", "--token", team), exitRefused, "no scope")
	o.want(o.heddle("", "free", "shop", "1", "--token", root), exitDone)
}

// stored returns the number of rows in the tables of a database, and their bytes. It leaves out what an idle engine writes too.
func stored(t *testing.T, database string) (rows, bytes int64) {
	t.Helper()
	db, err := pgx.Connect(t.Context(), database)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close(t.Context())
	found, _ := db.Query(t.Context(), `SELECT c.oid::regclass::text FROM pg_class c
		WHERE c.relnamespace = 'heddle'::regnamespace AND c.relkind = 'r' AND c.relname !~ 'raft|minute|seat'`)
	tables, err := pgx.CollectRows(found, pgx.RowTo[string])
	if err != nil || len(tables) == 0 {
		t.Fatal(tables, err)
	}
	for _, table := range tables {
		var n, size int64
		if err := db.QueryRow(t.Context(), `SELECT count(*), coalesce(sum(pg_column_size(t.*)), 0) FROM `+table+` t`).Scan(&n, &size); err != nil {
			t.Fatal(err)
		}
		rows, bytes = rows+n, bytes+size
	}
	return rows, bytes
}

func TestAReadingStoresOnlyItsNewRows(t *testing.T) {
	t.Parallel()
	var database string
	o := bareOffice(t, func(c *engine.Config) { database = c.Postgres })
	// With such a small body, a question has room for 6 times 170 rows, so a second one follows.
	known, maxBody, answers := rounds.OfThree(1500, 10_000, 100_000), rounds.Of("8192", "1048576"), rounds.Of(2, 1)
	readyWorker(t, "--engine", o.url, "--allow-run", o.dir, "--max-body", maxBody)
	list := "email\n" + manyPeople("old", known)
	o.write("large.csv", list)
	file := o.write("large.yaml", "{name: large, each: {file: large.csv, id: email}, jobs: {wait: {sleep: 1d}, mail: {after: wait, kind: smtp, args: {to: '${row.email}', text: Hello}}}}")
	o.reads(strings.Repeat("yes\nold\n", answers), file, exitDone)

	rowsBefore, bytesBefore := stored(t, database)
	o.write("large.csv", list+manyPeople("new", 10))
	o.reads("", file, exitDone, fmt.Sprintf("%d,%03d known + 10 more", known/1000, known%1000), "started 10 rows")
	rows, bytes := stored(t, database)
	rows, bytes = rows-rowsBefore, bytes-bytesBefore
	t.Logf("reading %d rows and 10 new ones has stored %d rows with %d bytes", known, rows, bytes)
	if rows > 200 || bytes > 60_000 {
		t.Errorf("the reading has stored %d rows with %d bytes", rows, bytes)
	}
}
