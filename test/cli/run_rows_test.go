package cli

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine/access"
)

func TestAnAttachmentForEachRow(t *testing.T) {
	t.Parallel()
	o := chainOffice(t)
	if err := os.Mkdir(filepath.Join(o.dir, "invoices"), 0o700); err != nil {
		t.Fatal(err)
	}
	invoice := func(number string) string { return o.write("invoices/"+number+".pdf", "%PDF-\xff "+number) }
	wantInvoice := func(mails map[string][]string, person, number string) {
		t.Helper()
		o.wantIn(mails, person, "filename="+number+".pdf")
		o.wantIn(mails, person, base64.StdEncoding.EncodeToString([]byte("%PDF-\xff "+number)))
	}
	text := campaign("invoices", "      attachments:\n        - !file invoices/${row.Number}.pdf\n")
	file, list := o.write("invoices.yaml", text), "email,number\nada@example.com,A1\ngone@example.com,A2\n"
	o.write("people.csv", list)
	invoice("A1")
	o.want(o.heddle("", "run", file, "--check"), exitUsage, "line 3: the attachment", "A2.pdf does not exist")
	invoice("A2")
	o.want(o.heddle("", "run", file, "--dry-run"), exitDone, "A2.pdf", "(about 9 bytes)")
	o.want(o.heddle("", "run", file, "--try", "me@example.com"), exitDone)
	if mails := strings.Join(o.wantMails("me", "me")["me@example.com"], ""); !strings.Contains(mails, "A1.pdf") || !strings.Contains(mails, "A2.pdf") {
		t.Errorf("the trial:\n%s", mails)
	}
	o.want(o.heddle("", "run", file), exitFailed, "1 succeeded + 1 failed")
	wantInvoice(o.wantMails("ada"), "ada", "A1")

	o.write("invoices/A1.pdf", "another")
	o.want(o.heddle("", "run", file), exitFailed, "1 changed row (ada@example.com)")
	gone := o.id(file) + "/mails/rows/gone@example.com"
	o.want(o.heddle("", "retry", gone, "--set", "email=gone2@example.com", "--wait"), exitFailed, "no such user")
	o.want(o.heddle("", "retry", gone, "--set", "number=A3"), exitRefused, "add --set", "A2.pdf=PATH")
	o.want(o.heddle("", "retry", gone, "--set", "email=bob@example.com", "--set", "number=A3", "--set", "A2.pdf="+invoice("A3"), "--wait"), exitDone)
	wantInvoice(o.wantMails("bob"), "bob", "A3")

	o.write("people.csv", list+"cy@example.com,A4\n")
	invoice("A4")
	o.want(o.heddle("yes\n", "run", file, "--add-rows"), exitDone)
	wantInvoice(o.wantMails("cy"), "cy", "A4")

	o.write("people.csv", "email,number\ndan@example.com,A4\n")
	o.want(o.heddle("", "run", o.write("chain.yaml", "name: chain\nonce: false\njobs: {next: {run: invoices.yaml}}")), exitDone)
	wantInvoice(o.wantMails("dan"), "dan", "A4")
	o.write("invoices.yaml", strings.Replace(text, "!file invoices/", "!file ../", 1))
	o.want(o.heddle("", "run", o.write("chain.yaml", "name: chain\nonce: false\njobs: {next: {run: invoices.yaml}}")), exitFailed, "outside the folders that this worker may read")
}

func TestTheSameRowsResult(t *testing.T) {
	t.Parallel()
	o, url := chainOffice(t), couponServer(t)
	// The entry that reads comes first, and has other stages.
	text := func(once, code string) string {
		mails := strings.Replace(campaign(once, "    after: coupon\n    tolerance: 1\n    stages: {sizes: [2]}\n"), "Hello", "Code "+code+" of ${coupon.rows}.", 1)
		return mails + coupons(url, ", except: left.csv")
	}
	o.write("people.csv", people("ada", "nobody", "a/b", "eve"))
	o.write("left.csv", people("eve"))
	file := o.write("codes.yaml", text("codes", "${coupon.json.code}"))
	o.want(o.heddle("", "run", file, "--check"), exitUsage, "line 5: ${coupon.json.code}: coupon has no job for this row")
	o.want(o.heddle("", "run", file, "--dry-run", "--skip-bad-rows"), exitDone, "Code [coupon.json.code] of 3.")
	o.want(o.heddle("", "run", file, "--skip-bad-rows"), exitDone, "nobody@example.com: ${coupon.json.code}: ", "the job ended as failed", "403 Forbidden")
	mails := o.wantMails("a/b", "ada")
	o.wantIn(mails, "ada", "ADA of 3.")
	o.wantIn(mails, "a/b", "A/B of 3.")

	o.write("people.csv", people("bob", "ada", "nobody", "a/b", "eve"))
	o.want(o.heddle("yes\nyes\n", "run", file, "--add-rows"), exitDone)
	o.wantIn(o.wantMails("bob"), "bob", "BOB of 3.")

	o.write("codes.yaml", text("codes", `${coupon.json.code|or "none"}`))
	o.want(o.heddle("", "run", o.write("chain.yaml", "name: chain\nonce: false\njobs: {next: {run: codes.yaml}}")), exitDone)
	mails = o.wantMails("a/b", "ada", "bob", "eve", "nobody")
	for person, code := range map[string]string{"ada": "ADA", "bob": "BOB", "eve": "none", "nobody": "none"} {
		o.wantIn(mails, person, code+" of 4.")
	}
}

func TestTokensReadTheResultsOfRows(t *testing.T) {
	t.Parallel()
	o, secrets := guardedOffice(t)
	url, operator := couponServer(t), secrets[access.Operator]
	readyWorker(t, "--engine", o.url, "--token", secrets[access.Worker])
	o.write("people.csv", people("ada", "bob"))
	file := o.write("codes.yaml", "name: codes\nonce: codes\njobs:\n"+coupons(url, "")+
		"  again: {after: coupon, each: {file: people.csv, id: email}, kind: http, args: {url: '"+url+"/?to=${coupon.json.code}'}}\n")
	ran := o.heddle("", "run", file, "-q", "--token", operator)
	o.want(ran, exitDone)
	o.want(o.heddle("", "export", strings.TrimSpace(ran.out)+"/again", "--results", "--token", operator), exitDone, "==ADA", "==BOB")
}
