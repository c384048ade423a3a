package cli

import (
	"strings"
	"testing"
)

func TestAddedRowsFollowTheChain(t *testing.T) {
	t.Parallel()
	o := chainOffice(t)
	o.write("people.csv", people("ada"))
	o.write("later.csv", people("ada"))
	o.write("last.yaml", letter("Last", "{file: later.csv, id: email}"))
	file := o.write("news.yaml", campaign("chain", "")+`
  wait: {after: mails, sleep: 1ms}
  seen: {after: wait, ask: Remind them}
  reminder: {after: seen, each: {file: later.csv, id: email}, kind: smtp, args: {to: '${row.email}', subject: Reminder, text: Hello}}
  end: {after: reminder, signal: end}
  last: {after: end, run: last.yaml}
`)
	id := o.id(file)
	watch := func(path string, code int) { t.Helper(); o.want(o.heddle("", "watch", id+"/"+path), code) }
	approve := func(path string) { t.Helper(); o.want(o.heddle("", "approve", id+"/"+path), exitDone) }
	watch("wait", exitDone)
	approve("seen")
	watch("reminder", exitDone)
	o.wantMails("ada", "ada")
	o.want(o.heddle("", "run", file, "--no-wait"), exitDone, "nothing has changed", "last has not read last.yaml yet, and will use the latest version of that file and its lists when it starts")

	// Bob is new in both lists, and Cy only in the second.
	o.write("people.csv", people("ada", "bob"))
	o.write("later.csv", people("ada", "bob", "cy"))
	o.want(o.heddle("", "run", file, "--add-rows", "--no-wait"), exitDone, "first, waits for any sleeps in between", "last does not wait for the rows added",
		"are not sent until someone approves them: heddle approve "+id+"/mails.2.ok")
	o.want(o.heddle("", "show", id+"/reminder.3"), exitDone, "waiting")
	approve("mails.2.ok")
	watch("reminder.3", exitDone)
	watch("reminder.2", exitDone)
	if mails := o.wantMails("bob", "bob", "cy")["bob@example.com"]; !strings.Contains(mails[1], "Subject: Reminder") {
		t.Errorf("the second mail is:\n%s", mails[1])
	}

	// A later command finds the earlier job too. It has failed, so there is no reminder.
	o.write("people.csv", people("ada", "bob", "gone"))
	o.want(o.heddle("", "run", file, "--add-rows", "--no-wait"), exitDone)
	approve("mails.3.ok")
	watch("mails.3", exitFailed)
	o.write("later.csv", people("ada", "bob", "cy", "gone"))
	o.want(o.heddle("", "run", file, "--add-rows", "--no-wait"), exitDone)
	watch("reminder.4", exitFailed)
	o.wantTable(o.table(id+"/reminder", "email", "heddle_status")[3:], "gone@example.com|skipped")
}

func TestAddedRowsNameTheLateRowsOfOtherFiles(t *testing.T) {
	t.Parallel()
	o := chainOffice(t)
	o.write("people.csv", people("ada"))
	o.write("bought.csv", people("ada"))
	o.write("invoice.yaml", letter("Invoice", "{file: bought.csv, id: email}"))
	file := o.write("news.yaml", campaign("late", "")+"  bill: {after: mails, run: invoice.yaml}\n")
	o.want(o.heddle("", "run", file), exitDone)
	o.want(o.heddle("", "run", file, "--add-rows"), exitDone, "there is no row to add")
	o.write("bought.csv", people("ada", "bob", "cy"))
	o.want(o.heddle("", "run", file, "--add-rows"), exitRefused, "bill/mails: bought.csv has 2 new rows", "a series")
	o.wantMails("ada", "ada")
}
