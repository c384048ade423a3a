package cli

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

// couponServer answers with a coupon for the address in the query. It refuses those that begin with "no".
func couponServer(t *testing.T) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch name, _, _ := strings.Cut(r.URL.Query().Get("to"), "@"); {
		case strings.HasPrefix(name, "no"):
			http.Error(w, "no coupon", http.StatusForbidden)
		case name == "plain":
			fmt.Fprint(w, "thanks")
		default:
			fmt.Fprintf(w, `{"code": "=%s", "off": {"cents": 12345678901234567890.10}, "for": ["a"], "until": null}`, strings.ToUpper(name))
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// coupons returns an entry that gets a coupon for each row of people.csv.
func coupons(url, more string) string {
	return "  coupon:\n    each: {file: people.csv, id: email" + more + "}\n    stages: {sizes: [1]}\n    tolerance: 100%\n" +
		"    kind: http\n    args: {url: '" + url + "/?to=${row.email}'}\n"
}

func TestExportedResultsFeedTheNextFile(t *testing.T) {
	t.Parallel()
	o, url := newOffice(t), couponServer(t)
	o.write("people.csv", people("plain", "ada", "nobody"))
	file := o.write("coupons.yaml", "name: coupons\nonce: coupons\njobs:\n"+coupons(url, ""))
	o.want(o.heddle("", "run", file), exitDone)
	id := o.id(file)
	o.want(o.heddle("", "export", id, "--results", "-o", "json"), exitDone,
		`"result.body":"thanks"`, `"result.status":"200"`, `"result.json.code":"=ADA","result.json.for":"[\"a\"]","result.json.off.cents":"12345678901234567890.10","result.json.until":""`)
	exported := o.heddle("", "export", id, "--results")
	o.want(exported, exitDone, ",'=ADA,")

	o.write("people.csv", exported.out)
	next := "name: next\nonce: next\njobs:\n" + coupons(url, ", where: {email: ada@example.com}") +
		"  mails:\n    each: {file: people.csv, id: email, where: {heddle_status: succeeded}}\n" +
		"    kind: smtp\n    args: {to: '${row.email}', text: 'Code ${row.result.json.code|or \"none\"}.'}\n"
	file = o.write("next.yaml", next)
	o.want(o.heddle("", "run", file), exitDone)
	o.wantIn(o.wantMails("ada", "plain"), "ada", "ADA.")
	o.want(o.heddle("", "export", o.id(file)+"/coupon", "--results"), exitDone, ",earlier_result.status,", ",result.status")

	single := o.heddle("", "run", o.write("one.yaml", "name: one\njobs: {a: {kind: http, args: {url: '"+url+"/?to=one'}}}"), "-q")
	o.want(o.heddle("", "export", strings.TrimSpace(single.out), "--results", "-o", "json"), exitDone, `"result.json.code":"=ONE"`)
}
