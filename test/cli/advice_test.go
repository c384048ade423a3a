package cli

import (
	"strings"
	"testing"
)

// The end of a sleep sends what was to wait for days, so a terminal asks first. The advice follows the state of the run.
func TestAdviceAndTheEndOfASleep(t *testing.T) {
	t.Parallel()
	o := newOffice(t)
	o.write("people.csv", people("ann", "bob"))
	id := o.id(o.write("offer.yaml", `name: offer
once: offer
jobs:
  rest: {sleep: 3d}
  reminder: {after: rest, each: {file: people.csv, id: email}, kind: smtp, args: {to: '${row.email}', subject: Reminder, text: Hello}}
  paid: {after: reminder, signal: paid}
`))
	if shown := o.line("show offer/rest").out; strings.Contains(shown, "advice") {
		t.Errorf("a sleep should get no advice:\n%s", shown)
	}
	o.want(o.heddle("n\n", "trigger", "offer/rest"), 1, `could start at once: "reminder" with about`, "nothing was changed")
	o.want(o.line("pause offer"), 0, "offer: paused")
	o.want(o.line("explain offer"), 0, "advice: resume: heddle resume offer\n")
	o.want(o.line("resume offer"), 0)
	o.wantMails()

	o.want(o.line("trigger offer/rest"), 0, "The sleep would end early", "offer/rest: it is due now")
	o.until("explain offer/paid", "for the signal")
	o.wantMails("ann", "bob")
	o.want(o.line("show offer/paid"), 0, "send signal: heddle signal offer/paid\n")
	o.want(o.line("reject offer/paid declined"), 0)
	o.until("show offer", "retry failed: heddle retry")
	o.want(o.line("show "+id), 0, "heddle retry offer\n", "offer/paid: ")

	// The rows of a file that is read later cannot be counted.
	o.write("later.yaml", `name: later
jobs:
  mails: {each: {file: people.csv, id: email}, kind: smtp, args: {to: '${row.email}', subject: Later, text: Hello}}
`)
	o.id(o.write("chain.yaml", "name: chain\nonce: chain\njobs:\n  rest: {sleep: 3d}\n  remind: {after: rest, run: later.yaml}\n"))
	o.want(o.line("trigger chain/rest --dry-run"), 0, `"remind" with one job for each row that later.yaml reads for it.`)
}
