package workfile

import (
	"strings"
	"testing"
)

func TestTheCheckRefusesWhatTheWorkerWould(t *testing.T) {
	mail := func(args string) string { return "smtp, args: {<<: {to: a@b.c, text: t}, " + args + "}" }
	call := func(args string) string { return "http, args: {<<: {url: 'http://x'}, " + args + "}" }
	program := func(args string) string { return "exec, args: {<<: {program: p}, " + args + "}" }
	// Each value is tried in the file, in an input, in a cell, and as a result that is not known yet.
	for _, c := range []struct{ job, good, bad, want string }{
		{mail("headers: {Reply-To: VALUE}"), "help@example.com", "help(at)example.com", "Reply-To"},
		{mail("headers: {List-Unsubscribe: VALUE}"), "https://shop.example.com/leave?u=7", "click here", "is not a list of URLs"},
		{mail("headers: {References: VALUE}"), "<a@b.c>", "<ö@b.c>", "contains non-ASCII characters"},
		{mail("headers: {Return-Path: VALUE}"), "a@b.c", "nobody", "Return-Path"},
		{mail("headers: {X-Note: VALUE}"), "a", strings.Repeat("a", 901), "more than 900 bytes"},
		{mail("attachments: {name: a.pdf, base64: VALUE}"), "eA==", "invoices/7.pdf", "is a file name"},
		{mail("attachments: {name: a, text: x, type: VALUE}"), "text/csv", "csv", "is not a media type"},
		{mail("attachments: {name: VALUE, base64: eA==}"), "a.pdf", strings.Repeat("a", 256), "more than 255 bytes"},
		{mail("html: h, attachments: {cid: VALUE, text: x}"), "logo", "our logo", "is not an id"},
		{mail("only: VALUE"), "a@b.c", "d@b.c", "none of these addresses"},
		{mail("to: VALUE, only: a@b.c"), "a@b.c", "d@b.c", "none of these addresses"},
		{mail("from: VALUE"), "a@müller.de", "a@-ü.de", "from"},
		{call("method: VALUE"), "put", "GET IT", "invalid method"},
		{program("args: [a, VALUE]"), "a", "a\\u0000b", `"a\x00b"`},
	} {
		for _, value := range []string{c.good, c.bad} {
			for _, text := range []string{value, "${input.v}", "${row.v}", "${first.v}"} {
				each := ""
				if text == "${row.v}" {
					each = ", each: p.jsonl"
				}
				file := `{name: n, once: o, inputs: {v: "` + value + `"}, jobs: {first: {kind: k}, a: {after: first` + each + ", kind: " +
					strings.Replace(c.job, "VALUE", `"`+text+`"`, 1) + "}}}"
				got := told(t, file, "p.jsonl", `{"v": "`+value+`"}`)
				wantRefusal := value == c.bad && text != "${first.v}"
				if strings.HasPrefix(got, "refused") != wantRefusal || wantRefusal && !strings.Contains(got, c.want) {
					t.Errorf("%.300s\n%.300s", file, got)
				}
			}
		}
	}
	// What is wrong in every row is a mistake of the file, whatever the values are.
	for job, want := range map[string]string{
		mail("headers: {Bcc: '${row.v}'}"):                      "all recipients would see Bcc",
		mail("headers: {Content-Type: '${first.v}'}"):           "cannot be set",
		mail("headers: {Reply To: a@b.c}"):                      "not a valid header name",
		mail("bounce_to: a@b.c, headers: {Return-Path: a@b.c}"): "not both",
		mail("attachments: {cid: logo, text: x}"):               "set html, or remove cid",
		mail("headers: {List-Id: our news}"):                    "is not a list ID",
		mail("text: ''"):                                        "both are empty",
		call("url: 'http://x:99999'"):                           "is not an absolute http or https URL",
		call("timeout: -5"):                                     "is negative",
		call("timeout: 1e99"):                                   "is neither a duration",
		call("headers: {'A B': '${secret.s}'}"):                 "not a valid header name",
		call(`headers: {A: "a\nb"}`):                            "line break",
		program("env: {'A=B': '${row.v}'}"):                     "not a valid variable name",
		program(`env: {A: "a\0b"}`):                             "zero byte",
		program("program: ''"):                                  "program: empty",
	} {
		got := told(t, "{name: n, once: o, jobs: {first: {kind: k}, a: {after: first, each: p.csv, kind: "+job+"}}}", "p.csv", "v\na@b.c\n")
		if !strings.HasPrefix(got, "refused") || !strings.Contains(got, want) || strings.Contains(got, "bad row") {
			t.Errorf("%s\n%s", job, got)
		}
	}
}
