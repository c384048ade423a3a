package cli

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// staged returns a file that asks, and then mails the rows of a list in stages of two.
func staged(once, each, args string) string {
	return "name: news\nonce: " + once + "\njobs:\n  ok: {ask: Go}\n  mails:\n    after: ok\n    each: " + each +
		"\n    stages: {sizes: [2, 2]}\n    retry: {attempts: 1}\n    kind: smtp\n    args: {to: '${row.email}', subject: News, text: Hello" + args + "}\n"
}

const byEmail = "{file: people.csv, id: email}"

func TestLeaveOut(t *testing.T) {
	t.Parallel()
	o := chainOffice(t)

	t.Run("rows cost no tolerance, and no retry sends them", func(t *testing.T) {
		o.t = t
		o.write("people.csv", people("ann", "Bob", "cy", "dee", "eve"))
		file := o.write("news.yaml", staged("plain", byEmail, ""))
		id := o.id(file)
		o.want(o.heddle("", "leave-out", id, "ann@example.com", "--dry-run"), exitDone, "would be left out: mails/stage-1/ann@", "nothing was changed")
		o.want(o.heddle("", "cancel", "tag:bob@example.com", "--yes"), exitDone, "leave-out --all bob@example.com")
		list := o.write("gone.csv", "email\r\nBob <bob@EXAMPLE.com>\r\ncy@example.com\r\ndee@example.com\r\nzed@example.com\r\n")
		o.want(o.heddle("", "leave-out", id, "--file", list), exitDone, "left out: mails/stage-1/Bob@example.com", `matched nobody: "zed@example.com"`)
		o.want(o.heddle("", "run", file, "--replace", "--no-wait"), exitDone)
		o.write("news.yaml", staged("plain", byEmail, " again"))
		o.want(o.heddle("", "run", file, "--replace"), exitRefused, "a new run would email them")

		o.want(o.heddle("", "cancel", id), exitDone)
		o.client.Want(id, "", heddlev1.State_STATE_CANCELLED)
		o.want(o.heddle("", "leave-out", "--all", "eve@example.com"), exitDone, "left out: mails/stage-3/eve@", "searched 1 run", "to keep later runs from emailing")
		o.want(o.heddle("", "retry", id), exitDone, "this retry sends 1 cancelled row (ann@example.com)")
		o.want(o.heddle("yes\n", "run", file), exitDone, "5 rows read = 4 left out + 1 succeeded + 0 failed + 0 cancelled + 0 skipped", "left out: 4 later")
		o.wantMails("ann")

		o.want(o.heddle("", "leave-out", id, "ann@example.com", "cy@example.com"), exitDone, "already sent: mails/stage-1/ann@", "left out before: mails/stage-2/cy@")
		bob := id + "/mails/stage-1/Bob@example.com"
		o.want(o.heddle("", "show", bob), exitDone, "left out")
		for _, command := range [][]string{{"retry", bob}, {"retry", bob, "--downstream"}, {"retry", bob, "--set", "email=zoe@example.com"}, {"dismiss", bob}} {
			o.want(o.heddle("", command...), exitRefused, "left out")
		}
		o.want(o.heddle("", "retry", "workflow:"+id, "--yes"), exitDone, "no matching job can be retried")
		o.want(o.heddle("", "retry", id+"/ok", "--downstream"), exitDone)
		o.want(o.heddle("yes\n", "run", file), exitDone, "4 left out + 1 succeeded")
		o.wantMails()
		o.wantTable(o.table(id, "heddle_status", "heddle_error")[:2], "succeeded|left out later: by heddle leave-out", "left out|left out later: by heddle leave-out")
	})

	t.Run("a failed row no longer holds its stage, and corrected cells count", func(t *testing.T) {
		o.t = t
		o.write("people.csv", "customer,email\n1,gone1@example.com\n2,gone2@example.com\n3,cy@example.com\n4,dee@example.com\n")
		file := o.write("news.yaml", staged("held", "{file: people.csv, id: customer}", ""))
		id := o.id(file)
		o.want(o.heddle("yes\n", "run", file), exitFailed, "2 failed")
		o.want(o.heddle("", "leave-out", id, "1", "dee@example.com"), exitDone, "no longer blocks the jobs after its batch", "left out: mails/stage-2/4")
		o.want(o.heddle("", "retry", id+"/mails/stage-1/2", "--set", "email=Dee@example.com"), exitRefused, "dee@example.com was excluded")
		o.want(o.heddle("", "retry", id+"/mails/stage-1/2", "--set", "email=gone3@example.com"), exitDone)
		o.client.Want(id, "mails/stage-1/2", heddlev1.State_STATE_FAILED)
		o.want(o.heddle("", "leave-out", id, "gone3@example.com"), exitDone, "left out: mails/stage-1/2")
		o.want(o.heddle("", "run", file), exitDone, "3 left out + 1 succeeded + 0 failed")
		o.wantMails("cy")
	})

	t.Run("lists that are read later, added rows and single mails", func(t *testing.T) {
		o.t = t
		o.write("people.csv", people("ann", "bob", "cy"))
		o.write("later.yaml", letter("Later", byEmail)+"  thanks: {kind: smtp, args: {to: bob@example.com, text: Thanks}}\n")
		file := o.write("chain.yaml", staged("chain", byEmail, "")+"  remind: {after: mails, run: later.yaml}\n"+
			"  hello: {after: ok, kind: smtp, args: {to: 'Bob <Bob@example.com>', text: Hi}}\n"+
			"  report: {after: [hello, remind], kind: smtp, args: {to: team@example.com, text: Done}}\n")
		id := o.id(file)
		o.want(o.heddle("", "leave-out", id, "bob@example.com", "new@example.com"), exitDone, "left out: hello", "remind has not read its workflow file yet", `matched nobody yet: "new@`)
		got := o.heddle("", "leave-out", id+"/remind", "cy@example.com", "-o", "json")
		var result struct {
			Runs []struct{ Jobs, Unread []json.RawMessage }
		}
		if err := json.Unmarshal([]byte(got.out), &result); err != nil || len(result.Runs[0].Jobs) != 0 || len(result.Runs[0].Unread) != 1 {
			t.Errorf("the output is %s%s", got.out, got.err)
		}
		o.wantMails()
		o.want(o.heddle("yes\n", "run", file), exitDone, "remind/mails: 3 rows read = 2 left out + 1 succeeded")
		o.wantMails("ann", "ann", "cy", "team")
		o.write("people.csv", people("ann", "bob", "cy", "new", "other"))
		o.want(o.heddle("", "run", file, "--add-rows"), exitRefused, "mails: added 2 rows", "remind/mails: people.csv has 2 new rows")
		o.want(o.heddle("yes\n", "run", file), exitDone, "mails: 5 rows read = 2 left out + 3 succeeded")
		o.wantMails("other")
	})

	t.Run("a retry cannot turn a single mail of a later file to somebody who is left out", func(t *testing.T) {
		o.t = t
		o.write("thanks.yaml", "name: thanks\njobs: {thanks: {kind: smtp, args: {to: gone@example.com, text: Thanks}}}\n")
		file := o.write("outer.yaml", "name: outer\nonce: single\njobs: {next: {run: thanks.yaml}}\n")
		id := o.id(file)
		o.client.Want(id, "", heddlev1.State_STATE_FAILED)
		o.want(o.heddle("", "leave-out", id+"/next", "bob@example.com"), exitDone)
		o.want(o.heddle("", "retry", id+"/next/thanks", "--set", "to=bob@example.com"), exitRefused, "bob@example.com was excluded")
		o.wantMails()
	})

	t.Run("an id in the first line of a file is not a header", func(t *testing.T) {
		o.t = t
		o.write("people.csv", "customer,email\n17,ann@example.com\n18,bob@example.com\n")
		id := o.id(o.write("news.yaml", staged("mixed", "{file: people.csv, id: customer}", "")))
		list := o.write("gone.txt", "17\nbob@example.com\n")
		o.want(o.heddle("", "leave-out", id, "--file", list), exitDone, "left out: mails/stage-1/17", "left out: mails/stage-1/18")
	})

	t.Run("a corrected address is held against the other rows", func(t *testing.T) {
		o.t = t
		o.write("people.csv", people("ann", "gone", "una"))
		o.write("except.csv", people("una", "zed"))
		file := o.write("news.yaml", staged("set", "{file: people.csv, id: email, except: except.csv, recheck: false}", ""))
		gone := o.id(file) + "/mails/stage-1/gone@example.com"
		o.want(o.heddle("yes\n", "run", file), exitFailed, "1 failed")
		o.want(o.heddle("", "retry", gone, "--set", "email=Una@example.com"), exitRefused, "una@example.com was excluded")
		o.want(o.heddle("no\n", "retry", gone, "--set", "email=ann@example.com"), exitRefused, "would get the email twice", "Send it anyway?")
		o.want(o.heddle("", "retry", gone, "--set", "email=ann@example.com"), exitUsage, "would get the email twice", "--yes")
		o.want(o.heddle("", "retry", gone, "--set", "email=zed@example.com", "--dry-run"), exitDone, "(`except`) does not contain zed@")
		o.want(o.heddle("", "dismiss", gone), exitDone)
		o.wantMails("ann")
	})

	t.Run("an id matches without its zeros, and does not stand for the address", func(t *testing.T) {
		o.t = t
		o.write("people.csv", "customer,email\n0042,ann@example.com\n07,bob@example.com\n")
		o.write("others.csv", "customer,email\n007,cy@example.com\n")
		o.write("later.yaml", letter("Later", byEmail))
		id := o.id(o.write("news.yaml", staged("zeros", "{file: people.csv, id: customer}", "")+"  remind: {after: mails, run: later.yaml}\n"+
			"  others: {after: ok, each: {file: others.csv, id: customer}, kind: smtp, args: {to: '${row.email}', text: Hello}}\n"))
		o.want(o.heddle("", "leave-out", id, "42"), exitDone, "left out: mails/stage-1/0042", "may have ann@example.com under a different ID", "pass the address as well")
		o.want(o.heddle("", "leave-out", id, "7"), exitRefused, "it matches the row IDs 07 and 007")
		o.wantTable(o.table(id, "heddle_status"), "left out", "open", "open")
	})

	t.Run("a retry says that it starts what was skipped for a row that is left out", func(t *testing.T) {
		o.t = t
		o.write("people.csv", people("ann", "bob", "cy"))
		file := o.write("news.yaml", staged("skipped", byEmail, ""))
		id := o.id(file)
		o.want(o.heddle("", "cancel", id+"/mails/stage-1/ann@example.com"), exitDone)
		o.want(o.heddle("yes\n", "run", file), exitFailed, "1 cancelled + 1 skipped")
		o.want(o.heddle("", "leave-out", id, "ann@example.com"), exitDone)
		wantNone(t, o.heddle("", "retry", id, "--dry-run"), "excluded row")
		o.want(o.heddle("", "retry", id, "--include-omitted", "--dry-run"), exitDone, "1 excluded row (ann@example.com). If those rows were blocking other jobs, it starts them")
		o.want(o.heddle("", "retry", id, "--include-omitted", "--wait"), exitDone, "If those rows were blocking other jobs, it starts them")
		o.wantMails("bob", "cy")
	})

	t.Run("a file may be a table, as for except", func(t *testing.T) {
		o.t = t
		o.write("people.csv", people("ann", "bob"))
		id := o.id(o.write("news.yaml", staged("table", byEmail, "")))
		for _, text := range []string{
			"email,date\nAnn@example.com,2027-01-12\n", "by;Email\nbob@example.com;'ann@example.com\n", "ann@example.com 2027-01-12 # not bob@example.com\n",
		} {
			got := o.heddle("", "leave-out", id, "--dry-run", "--file", o.write("gone.csv", text))
			o.want(got, exitDone, "would be left out: mails/stage-1/ann@")
			if strings.Contains(got.out, "bob@") {
				t.Errorf("%q:\n%s", text, got.out)
			}
		}
		o.want(o.heddle("", "leave-out", id, "--file", o.write("gone.csv", "email,name\nann@example.com,Ann\n,Bob\n")), exitUsage, `line 3 has nothing in the column "email"`)
	})

	t.Run("what cannot be left out is an error", func(t *testing.T) {
		o.t = t
		o.write("people.csv", people("ann", "bob"))
		id := o.id(o.write("news.yaml", staged("copy", byEmail, ", bcc: boss@example.com")))
		o.want(o.heddle("", "leave-out", id, "boss@example.com"), exitRefused, "boss@example.com was not excluded", "every row's email")
		o.wantTable(o.table(id, "heddle_status"), "open", "open")
		o.want(o.heddle("", "leave-out", "--all", "42"), exitUsage, "--all does not accept row IDs")
		o.want(o.heddle("", "leave-out", id, "ann@example.com, bob@example.com"), exitUsage, "is not a single address")
		o.want(o.heddle("", "leave-out", id, "ann@example.com."), exitUsage, `"ann@example.com." is not a single address`)
		o.want(o.heddle("", "leave-out", "ann@example.com", "bob@example.com"), exitUsage, "name the run first")
		o.want(o.heddle("", "leave-out", id, "--file", o.write("none.txt", "email\n")), exitUsage, "no address")

		toAnswer := "{after: ok, kind: smtp, args: {to: '${ok.values.to}', text: Hi}}"
		id = o.id(o.write("answer.yaml", "name: answer\njobs:\n  ok: {ask: Who, form: {to: text}}\n  a: "+toAnswer+"\n  b: "+toAnswer+"\n  c: "+toAnswer+"\n"))
		o.want(o.heddle("", "leave-out", id, "ann@example.com"), exitRefused, "/a and 2 more, because")
	})

	t.Run("a retry asks before it sends cancelled rows", func(t *testing.T) {
		o.t = t
		o.write("people.csv", people("gone", "bob", "cy"))
		file := o.write("news.yaml", staged("ask", byEmail, ""))
		id := o.id(file)
		o.want(o.heddle("", "cancel", id+"/mails/stage-1/bob@example.com"), exitDone, "to exclude a recipient permanently")
		o.want(o.heddle("yes\n", "run", file), exitFailed, "1 failed + 1 cancelled")
		plain := o.heddle("", "retry", id, "--dry-run")
		o.want(plain, exitDone, "1 job", "--include-omitted")
		wantNone(t, plain, "cancelled row")
		const all = "--include-omitted"
		for _, words := range [][]string{{id, all}, {id + "/mails", all}, {"workflow:" + id, all}, {id, all, "--try-first", "1"}, {id + "/ok", "--downstream"}} {
			o.want(o.heddle("no\nno\n", append([]string{"retry"}, words...)...), exitRefused, "1 cancelled row (bob@example.com)", "Send the cancelled rows?")
		}
		o.want(o.heddle("no\nyes\n", "retry", id, all), exitDone, "Retry 1 job?", "retried 1 job")
		o.client.Want(id, "mails/stage-1", heddlev1.State_STATE_FAILED)
		o.wantMails()
		o.want(o.heddle("yes\n", "retry", id, all), exitDone, "1 cancelled row would run after all", "retried 2 jobs")
		o.client.Want(id, "mails/stage-1", heddlev1.State_STATE_FAILED)
		o.wantMails("bob")
	})
}

func TestLeaveOutFindsTheRunsBehindALargeOne(t *testing.T) {
	t.Parallel()
	o := chainOffice(t)
	o.write("people.csv", people("ann"))
	o.id(o.write("older.yaml", staged("older", byEmail, "")))
	names := make([]string, 1600)
	for i := range names {
		names[i] = fmt.Sprint("reader", i)
	}
	o.write("people.csv", people(names...))
	large := o.id(o.write("large.yaml", staged("large", byEmail, "")))

	got := o.heddle("", "leave-out", large, "ann@example.com", "--verbose")
	o.want(got, exitDone, "will still email ann@example.com")
	if pages := strings.Count(got.err, "JobService/List"); pages > 3 {
		t.Errorf("the search for other runs has read %d pages, want one for files and two for emails:\n%s", pages, got.err)
	}
	o.want(o.heddle("", "leave-out", "--all", "ann@example.com"), exitDone, "left out: mails/stage-1/ann@", "searched 2 runs")
}

func TestLeaveOutOfAFinishedCampaignAppliesToAddedRows(t *testing.T) {
	t.Parallel()
	o := chainOffice(t)
	o.write("people.csv", people("ann"))
	file := o.write("news.yaml", campaign("finished", ""))
	o.want(o.heddle("", "run", file), exitDone)
	o.wantMails("ann")
	// An unsubscribe must not reach a list that sends no email.
	o.id(o.write("refunds.yaml", "name: refunds\nonce: refunds\njobs:\n  refund: {each: {file: people.csv, id: email}, kind: refund, args: {to: '${row.email}'}}\n"))

	o.want(o.heddle("", "leave-out", "finished", "bob@example.com"), exitDone)
	o.want(o.heddle("", "leave-out", "--all", "cy@example.com"), exitDone, "1 campaign without unsent emails will exclude")
	o.want(o.heddle("", "leave-out", "--all", "dee@example.com", "--dry-run"), exitDone, "1 campaign without unsent emails would exclude")
	o.write("people.csv", people("ann", "bob", "cy", "dee"))
	o.want(o.heddle("yes\n", "run", file, "--add-rows"), exitDone)
	o.wantMails("dee")
	o.want(o.heddle("no\n", "leave-out", "--all", "eve@example.com"), exitRefused, "news (rows that are added later)")
}

func TestLeaveOutDoesNotFetchTheRowsOfOthers(t *testing.T) {
	t.Parallel()
	o := chainOffice(t)
	names := make([]string, 3000)
	for i := range names {
		names[i] = fmt.Sprint("reader", i)
	}
	o.write("people.csv", people(names...))
	id := o.id(o.write("large.yaml", staged("large", byEmail, "")))
	corrected := id + "/mails/stage-3/reader1700@example.com"
	o.want(o.heddle("", "cancel", corrected), exitDone)
	o.want(o.heddle("", "retry", corrected, "--set", "email=zoe@example.com"), exitDone)

	for who, want := range map[string]string{"READER1200": "left out: mails/stage-3/reader1200@", "zoe": "left out: mails/stage-3/reader1700@"} {
		got := o.heddle("", "leave-out", id, who+"@example.com", "--verbose")
		o.want(got, exitDone, want)
		if pages := strings.Count(got.err, "WorkflowService/Nodes"); pages > 4 {
			t.Errorf("the search for %s has fetched %d pages, want the first, the last, and those of that row and the corrected one:\n%s", who, pages, got.err)
		}
	}
}

func TestDropRows(t *testing.T) {
	t.Parallel()
	o := chainOffice(t)

	t.Run("unsent rows follow the files", func(t *testing.T) {
		o.t = t
		const head = "email,consent\n"
		rows := func(names ...string) string { return strings.Join(names, "@example.com,yes\n") + "@example.com,yes\n" }
		o.write("people.csv", head+rows("ann", "bob", "cy", "dee", "eve", "fay"))
		o.write("except.csv", "email\n")
		file := o.write("news.yaml", staged("drop", "{file: people.csv, id: email, except: except.csv, where: {consent: yes}, recheck: false}", ""))
		o.want(o.heddle("", "run", file, "--drop-rows"), exitRefused, "no rows can be dropped")
		id := o.id(file)
		for _, broken := range []string{"", head, "Unauthorized\n", head + rows("ann")} {
			o.write("people.csv", broken)
			o.want(o.heddle("", "run", file, "--drop-rows"), exitUsage)
		}
		o.write("people.csv", head+rows("ann", "bob", "eve", "fay", "gus")+"cy@example.com,no\n")
		o.write("except.csv", "email\nBOB@example.com\n")
		o.want(o.heddle("", "run", file, "--drop-rows", "--dry-run"), exitDone, "would leave out 3 rows", "1 unsent row gone from the list (dee@example.com)")
		o.wantTable(o.table(id, "heddle_status"), "open", "open", "open", "open", "open", "open")
		o.want(o.heddle("yes\nyes\n", "run", file, "--drop-rows", "--add-rows"), exitDone, "mails: left out 3 rows", "added 1 row")
		o.wantMails("ann", "eve", "fay", "gus")
		o.wantTable(o.table(id, "heddle_error")[1:4], "left out later: now in except", "left out later: no longer kept by where", "left out later: gone from the list")
		o.write("except.csv", "email\nann@example.com\n")
		o.want(o.heddle("", "run", file, "--drop-rows"), exitDone, "left out 0 rows; already sent: 1")
	})

	t.Run("a row that is corrected in the run and in the list is not added again", func(t *testing.T) {
		o.t = t
		o.write("people.csv", people("ann", "gone"))
		file := o.write("news.yaml", staged("corrected", byEmail, ""))
		id := o.id(file)
		o.want(o.heddle("yes\n", "run", file), exitFailed, "1 failed")
		o.want(o.heddle("", "retry", id+"/mails/stage-1/gone@example.com", "--set", "email=tom@example.com", "--wait"), exitDone)
		o.write("people.csv", people("ann", "Tom"))
		o.want(o.heddle("yes\n", "run", file, "--add-rows"), exitDone, "there is no row to add")
		o.wantMails("ann", "tom")
	})

	t.Run("except is held against the address that the run has", func(t *testing.T) {
		o.t = t
		o.write("people.csv", "customer,email\n1,old@example.com\n2,typo@example.com\n3,cy@example.com\n4,dee@example.com\n")
		o.write("except.csv", "email\n")
		file := o.write("news.yaml", staged("moved", "{file: people.csv, id: customer, except: except.csv}", ""))
		id := o.id(file)
		o.want(o.heddle("", "cancel", id+"/mails/stage-1/2"), exitDone)
		o.want(o.heddle("", "retry", id+"/mails/stage-1/2", "--set", "email=tom@example.com"), exitDone)
		o.write("people.csv", "customer,email\n1,new@example.com\n2,typo@example.com\n3,cy@example.com\n4,dee@example.com\n")
		o.write("except.csv", people("old", "tom"))
		o.want(o.heddle("yes\n", "run", file, "--drop-rows"), exitDone, "2 unsent rows now in except (1, 2)")
		o.wantMails("cy", "dee")
	})

	t.Run("rows without an id are matched by their cells", func(t *testing.T) {
		o.t = t
		o.write("people.csv", people("ann", "bob", "cy"))
		file := o.write("news.yaml", staged("no id", "people.csv", ""))
		o.id(file)
		o.write("people.csv", people("anne", "bob", "cy"))
		o.want(o.heddle("", "run", file, "--drop-rows"), exitUsage, "have no `id` key", "no row was dropped")
		o.write("people.csv", people("bob", "cy"))
		o.want(o.heddle("yes\n", "run", file, "--drop-rows"), exitDone, "left out 1 row")
		o.wantMails("bob", "cy")
	})

	t.Run("it reaches the lists that a job has read", func(t *testing.T) {
		o.t = t
		o.write("people.csv", people("ann", "bob", "cy"))
		o.write("eu.csv", "email\n")
		inner := "inputs: {region: }\n" + staged("unused", "{file: people.csv, id: email, except: '${input.region}.csv'}", "")
		o.write("inner.yaml", strings.Replace(inner, "once: unused\n", "", 1))
		file := o.write("outer.yaml", "name: outer\nonce: outer\njobs: {next: {run: inner.yaml, inputs: {region: eu}}}\n")
		id := o.id(file)
		o.client.Want(id, "next/inner.yaml", heddlev1.State_STATE_SUCCEEDED)
		o.write("eu.csv", people("ann", "bob"))
		o.want(o.heddle("", "run", file, "--drop-rows"), exitUsage, "2 of the run's 3 rows", "add --yes")
		o.want(o.heddle("yes\n", "run", file, "--drop-rows", "--yes"), exitDone, "next/mails: left out 2 rows")
		o.wantMails("cy")
	})

	t.Run("it fails while the rows of a large file are still to be added", func(t *testing.T) {
		o.t = t
		o.write("large.csv", "id,note\n"+strings.Repeat("r,"+strings.Repeat("x", 10_000)+"\n", 250))
		o.write("large.yaml", "name: large\njobs: {rows: {kind: own, each: large.csv}}")
		// The limit lets the job read the file, and keeps back the one that adds its rows.
		file := o.write("outer.yaml", "name: outer\nonce: large\nlimits: {kind/heddle-run: {rate: 1/1h}}\njobs: {next: {run: large.yaml}}\n")
		id := o.id(file)
		o.client.Want(id, "next/large.yaml", heddlev1.State_STATE_SUCCEEDED)
		o.want(o.heddle("", "leave-out", id, "zoe@example.com"), exitDone, "next/add.rows is still loading its rows", "matched nobody yet")
		o.want(o.heddle("", "export", id), exitRefused, "next/add.rows has not yet added 250 of the rows")
		o.want(o.heddle("", "run", file, "--drop-rows", "--no-wait"), exitRefused, "next/add.rows is still loading them")
	})
}
