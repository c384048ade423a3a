package cli

import (
	"strings"
	"testing"
)

// The account stays true while people cancel a campaign, continue it, and correct its rows.
func TestRepairsOfACampaign(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	o.write("people.csv", people("ada", "gone", "silent", "bob"))
	file := o.write("news.yaml", campaign("spring-27", "    stages: {sizes: [3], pause: 1ms}\n    tolerance: 1\n"))
	o.want(o.heddle("", "run", file), exitFailed, "1 succeeded + 2 failed", "1 may have been delivered")
	o.wantMails("ada", "silent")
	id := o.id(file)
	gone := id + "/mails/stage-1/gone@example.com"
	for _, word := range []string{"spring-27", "news"} {
		o.want(o.heddle("", "show", word, "-q"), exitDone, id+"\n")
	}
	o.want(o.heddle("", "show", "gone@example.com"), exitDone, "no such user")
	o.want(o.heddle("", "show", "nobody"), exitRefused, "heddle list args:nobody")
	o.want(o.heddle("", "list", "gone@example.com"), exitDone, "tag:gone@example.com")

	o.want(o.heddle("", "submit", "--like", gone), exitRefused, "a row of a list")
	o.want(o.heddle("", "retry", gone, "--set", "to=here@example.com"), exitRefused, `does not use a column "to"`, "email")
	o.want(o.heddle("", "cancel", id), exitDone)
	o.want(o.heddle("", "watch", id), exitFailed)
	o.want(o.heddle("", "retry", "kind:smtp", "error:such", "--yes"), exitRefused, "retry the workflow or batch by its ID")

	// The first stage fails again, with one job more than it tolerates, until the address is corrected.
	o.want(o.heddle("", "retry", id, "--skip-delivered", "--yes"), exitDone, "omits 1 email that may have been delivered")
	o.want(o.heddle("", "watch", gone), exitFailed)
	o.want(o.heddle("", "retry", gone, "--set", "Email=here@example.com"), exitDone)
	o.want(o.heddle("", "run", file), exitDone, "3 succeeded + 1 failed", "1 may have been delivered")
	o.wantMails("bob", "here")
	table := o.table(id, "email", "heddle_status", "heddle_doubt", "heddle_error")
	o.wantTable(table[:2], "ada@example.com|succeeded||", `here@example.com|succeeded||retried with other values: {"email":"here@example.com"} instead of {"email":"gone@example.com"}`)

	// An end that was undone counts, whatever the number of its attempt.
	o.want(o.heddle("", "retry", id+"/mails/stage-1/silent@example.com", "--set", "email=loud@example.com", "--yes", "--wait"), exitDone)
	if row := o.table(id, "heddle_status", "heddle_doubt")[2]; !strings.HasSuffix(row, "succeeded|may have gone twice") {
		t.Errorf("the row that was sent again: %s", row)
	}
}

// The old address of a corrected row may be a stranger's, so no run that continues from the export may email it.
func TestExportHasCorrectedValues(t *testing.T) {
	t.Parallel()
	o := chainOffice(t)
	o.write("people.csv", people("ann", "wrong1", "wrong2"))
	id := o.id(o.write("news.yaml", staged("first", byEmail, "")))
	o.want(o.heddle("", "cancel", id+"/mails/stage-1/wrong1@example.com"), exitDone)
	o.want(o.heddle("", "retry", id+"/mails/stage-1/wrong1@example.com", "--set", "email=bob@example.com"), exitDone)
	o.want(o.heddle("", "cancel", id+"/mails/stage-2/wrong2@example.com"), exitDone)
	o.want(o.heddle("", "retry", id+"/mails/stage-2/wrong2@example.com", "--set", "email=cy@example.com"), exitDone)
	o.want(o.heddle("", "cancel", id+"/mails/stage-2/wrong2@example.com"), exitDone)
	o.want(o.heddle("yes\n", "run", o.dir+"/news.yaml"), exitFailed)
	o.wantMails("ann", "bob")
	o.wantTable(o.table(id, "email", "heddle_status"), "ann@example.com|succeeded", "bob@example.com|succeeded", "cy@example.com|cancelled")

	export := o.heddle("", "export", id+"/mails").out
	o.write("rest.csv", export)
	o.want(o.heddle("", "run", o.write("rest.yaml", "once: false\n"+letter("Rest", "{file: rest.csv, id: email, where: {heddle_status: {not: succeeded}}}"))), exitDone)
	o.wantMails("cy")

	// As a suppression list for the original list, the export has to stop both versions of an address.
	o.write("people.csv", people("ann", "wrong1", "bob", "dee"))
	file := o.write("rest.yaml", "once: false\n"+letter("Rest", "{file: people.csv, id: email, except: rest.csv, recheck: false}"))
	o.want(o.heddle("", "run", file, "--skip-bad-rows"), exitDone, "2 by except, 1 bad")
	o.wantMails("dee")

	// A job of another kind has the cells in its own fields.
	o.write("people.csv", "email,name\nwrong@example.com,\n")
	id = o.id(o.write("own.yaml", `{name: own, once: false, jobs: {send: {each: {file: people.csv, id: email}, kind: own,
		args: {to: '${row.email}', user: '${row.email}', name: '${row.name|or "you"}'}}}}`))
	job := o.table(id, "heddle_job")[0]
	o.want(o.heddle("", "cancel", job), exitDone)
	o.want(o.heddle("", "retry", job, "--set", "to=right@example.com"), exitDone)
	o.wantTable(o.table(id, "email", "name"), "right@example.com|")
}

// An attempt that is cancelled does not count, but its mail may have arrived.
func TestAMailThatIsCancelledAndRetriedMayHaveGoneTwice(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	o.write("people.csv", people("slow"))
	id := o.id(o.write("news.yaml", campaign("cancelled", "")))
	<-o.slow
	o.want(o.heddle("", "cancel", id), exitDone)
	o.want(o.heddle("", "watch", id), exitFailed)
	o.wantTable(o.table(id, "heddle_status", "heddle_doubt"), "cancelled|may have been delivered")
	o.must("list workflow:"+id+" error:delivered", "slow@example.com")
	if preview := o.heddle("", "retry", id, "--dry-run"); preview.code != exitDone || strings.Contains(preview.err, "cancelled row") {
		t.Errorf("a retry that omits the row should not warn that it sends it: %+v", preview)
	}
	o.want(o.heddle("", "retry", id, "--include-omitted", "--yes", "--wait"), exitDone, "1 of these emails", "sends 1 cancelled row")
	o.wantTable(o.table(id, "heddle_status", "heddle_attempts", "heddle_doubt"), "succeeded|1|may have gone twice")
	if copies := len(o.take()["slow@example.com"]); copies != 2 {
		t.Errorf("%d copies have arrived", copies)
	}
}
