package placeholder

import (
	"encoding/json"
	"net/mail"
	"net/url"
	"strings"
	"testing"
	"unicode/utf8"
)

// cell gives every placeholder the same value.
func cell(v any) Values { return func(*Ref) (any, error) { return v, nil } }

func TestParse(t *testing.T) {
	name := func(r *Ref) (any, error) {
		if r.Field == "empty" {
			return "", nil
		}
		return "<" + r.Cell() + ">", nil
	}
	for text, want := range map[string]string{
		"a ${row.First Name} b":             "a <first name> b",
		"${ row.a | shown }":                "<a|shown>",
		`${row."a|b}"}`:                     "<a|b}>",
		`${row.size 5"}`:                    `<size 5">`,
		`${row.empty|or "a|}\"b"}`:          `a|}"b`,
		`${row.empty|or ""}`:                "",
		"$${row.a} $$ $ {x} p {top: 0} $":   "${row.a} $$ $ {x} p {top: 0} $",
		"${row.a}${row.b}":                  "<a><b>",
		"${row.a|url}":                      "%3Ca%3E",
		"${row.empty}":                      `! ${row.empty} is empty or missing; to allow that, write ${row.empty|or "text"}`,
		"${HOME}":                           "! ${HOME} is not a placeholder",
		"${row.a\n}":                        `! "${row.a" has no closing }`,
		"${row.a|upper}":                    `! ${row.a|upper}: "upper" is not a valid filter`,
		"${row.a|or “there”}":               "! ${row.a|or “there”}: the |or filter needs a default value in straight double quotes",
		"${row.a|or 'x'}":                   "! ${row.a|or 'x'}: the |or filter needs a default value",
		"${input.a|shown}":                  "! ${input.a|shown}: |shown applies only",
		"${row." + strings.Repeat("x", 3e3): `! "${row.xxx`,
	} {
		parsed, faults := Parse(text)
		got, err := parsed.Fill(name)
		if len(faults) > 0 {
			err = faults[0]
		}
		if err != nil {
			got = "! " + err.Error()
		}
		if got != want && (err == nil || want == "" || !strings.HasPrefix(got, want)) {
			t.Errorf("%.50s: %s, want %s", text, got, want)
		}
	}
}

func TestThePlaceDecidesTheEscaping(t *testing.T) {
	const hostile = "<b>\"A&B\"\r\n${secret.shop}/?"
	for _, c := range []struct {
		kind, args string
		value      any
		want       string
	}{
		{"smtp", `{"text":"${row.a}"}`, hostile, `{"text":"<b>\"A&B\"\r\n${secret.shop}/?"}`},
		{"smtp", `{"html":"<p>${row.a}"}`, hostile, `{"html":"<p>&lt;b&gt;&#34;A&amp;B&#34;\r\n${secret.shop}/?"}`},
		{"smtp", `{"html":"${row.a|raw}"}`, "<b>", `{"html":"<b>"}`},
		{"smtp", `{"html":"<a href='${row.a}/${row.a}' title='${row.a}'>${row.a}"}`, "a&b c", `{"html":"<a href='a&amp;b c/a%26b%20c' title='a&amp;b c'>a&amp;b c"}`},
		{"smtp", `{"html":"${row.a|lines}"}`, "<b>\r\nb\nc", `{"html":"&lt;b&gt;<br>b<br>c"}`},
		{"http", `{"json":"${row.a|lines|raw}"}`, "<b>\nb", `{"json":"<b><br>b"}`},
		{"smtp", `{"headers":{"List-Help":"<${row.a}>, <https://x/${row.a}>"}}`, "https://y/?a=%41>, <b", `{"headers":{"List-Help":"<https://y/?a=%41%3E,%20%3Cb>, <https://x/https%3A%2F%2Fy%2F%3Fa%3D%2541%3E%2C%20%3Cb>"}}`},
		{"smtp", `{"subject":"${row.a}"}`, "a\r\nBcc: b", `{"subject":"a Bcc: b"}`},
		{"smtp", `{"headers":{"list-Unsubscribe":"<https://x/${row.a}>"}}`, "a>, <b", `{"headers":{"list-Unsubscribe":"<https://x/a%3E%2C%20%3Cb>"}}`},
		{"smtp", `{"to":["${row.a} <a@b.c>"]}`, "x@y.z, \"\\\n", `{"to":["\"x@y.z, \\\"\\\\\" <a@b.c>"]}`},
		{"smtp", `{"to":["\"Dr. ${row.a}\" <a@b.c>"]}`, "Ada", `{"to":["\"Dr. Ada\" <a@b.c>"]}`},
		{"smtp", `{"to":["${row.a|or \"\"} <a@b.c>"]}`, "", `{"to":["<a@b.c>"]}`},
		{"smtp", `{"cc":["${row.a|or \"\"}","a@b.c"],"headers":{"Reply-To":"${row.a|or \"\"}"}}`, "", `{"cc":["a@b.c"],"headers":{}}`},
		{"smtp", `{"to":["${row.a}"]}`, "a@b.c, d@e.f", `to: "a@b.c, d@e.f" is not a single email address such as ada@example.com`},
		{"smtp", `{"to":["<${row.a}>"]}`, "a@b.c>, <d@e.f", `to: "a@b.c>, <d@e.f" is not a single email address such as ada@example.com`},
		{"smtp", `{"to":["${row.a}"]}`, "ada@gmail", `to: "ada@gmail" is not a single email address such as ada@example.com`},
		{"http", `{"url":"http://x/${row.a}?q=${row.a}"}`, "a/b?c=d&e #", `{"url":"http://x/a%2Fb%3Fc%3Dd%26e%20%23?q=a%2Fb%3Fc%3Dd%26e%20%23"}`},
		{"http", `{"url":"http://x/${row.a}/y"}`, "..", `{"url":"http://x/%2E%2E/y"}`},
		{"http", `{"json":{"z":"${a.b}","a":["n=${a.b}",1.10,null]},"body":"${a.b}"}`, json.RawMessage("12"), `{"json":{"z":12,"a":["n=12",1.10,null]},"body":"12"}`},
		{"http", `{"json":"${row.a}"}`, "007", `{"json":"007"}`},
		{"http", `{"json":"${a.b}"}`, json.RawMessage("false"), `{"json":false}`},
		{"http", `{"json":"${a.b|or \"none\"}"}`, json.RawMessage("null"), `{"json":"none"}`},
		{"mine", `{"html":"${row.a}"}`, "<b>", `{"html":"<b>"}`},
	} {
		args, err := ParseArgs(c.kind, []byte(c.args))
		if err != nil {
			t.Fatal(err)
		}
		got, err := args.Fill(cell(c.value))
		if checked := args.Check(cell(c.value)); (checked == nil) != (err == nil) {
			t.Errorf("%s: Check says %v, and Fill %v", c.args, checked, err)
		}
		if err != nil {
			got = []byte(err.Error())
		}
		if string(got) != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.args, got, c.want)
		}
	}
}

func TestField(t *testing.T) {
	const call = `{"status":200,"body":"{\"items\":[{\"id\":9007199254740993}]}","ms":3}`
	for _, c := range [][3]string{
		{call, "status", "200"},
		{call, "json.items.0.id", "9007199254740993"},
		{call, "json.items.1.id", ""},
		{`{"stdout":"7\n","ms":0}`, "json", "7"},
		{`{"ms":0}`, "json.a", ""},
		{`500`, "json", "500"},
		{`{"body":"<html>","ms":1}`, "json.a", "the job's body or stdout is not JSON"},
		{`{"body":"a","truncated":true,"ms":1}`, "body", "the result was too long and is truncated; make the job return less data"},
	} {
		v, err := Field([]byte(c[0]), c[1])
		got, _ := v.(json.RawMessage)
		if err != nil {
			got = []byte(err.Error())
		}
		if string(got) != c[2] {
			t.Errorf("%s of %s: %s, want %s", c[1], c[0], got, c[2])
		}
	}
}

// Any text is read without a panic, escaped text stays as it is, and a value is never read as a placeholder.
func FuzzParse(f *testing.F) {
	for _, seed := range []string{"", "$", "${", "$${", "$$${a.b}", `${row."a|b"|or "}"|raw}`, "${a.b}${c.d|url}", `${a."`, "${a.b|or}", "p {x}", "${a.\xff}"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, s string) {
		parsed, faults := Parse(s)
		for _, fault := range faults {
			if !strings.HasPrefix(s[fault.Offset:], "${") || fault.Problem == "" {
				t.Errorf("a fault at %d: %q", fault.Offset, fault.Problem)
			}
		}
		for _, r := range parsed.Refs() {
			if !strings.HasPrefix(s[r.Offset:], "${") || !IsName(r.Source) || r.Field == "" {
				t.Errorf("a placeholder at %d: %s", r.Offset, r)
			}
		}
		escaped, faults := Parse(strings.ReplaceAll(s, "${", "$${"))
		if got, _ := escaped.Fill(nil); got != s || len(faults) > 0 {
			t.Errorf("escaped, it becomes %q, with %v", got, faults)
		}
		around, _ := Parse("a${row.x}b")
		if got, _ := around.Fill(cell(s + ".")); got != "a"+s+".b" {
			t.Errorf("as a value, it becomes %q", got)
		}
	})
}

// No cell can add a recipient, a header or markup, or leave its place in a URL.
func FuzzCell(f *testing.F) {
	for _, seed := range []string{"${secret.shop}", "<script>", "a\r\nBcc: b@c.d", "=1+1", `" <x@y.z>, "`, `\`, "../..?a=b#c"} {
		f.Add(seed)
	}
	args, err := ParseArgs("smtp", []byte(`{"to":"${row.a} <ada@example.com>","subject":"${row.a}","html":"${row.a}","text":"${row.a}","headers":{"List-Help":"https://x/?a=${row.a}"}}`))
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, s string) {
		if s == "" || !utf8.ValidString(s) { // a table has no such value
			return
		}
		raw, err := args.Fill(cell(s))
		var got struct {
			To, Subject, HTML, Text string
			Headers                 map[string]string
		}
		if err != nil || json.Unmarshal(raw, &got) != nil {
			t.Fatalf("%s, %v", raw, err)
		}
		to, err := mail.ParseAddressList(got.To)
		if err != nil || len(to) != 1 || to[0].Address != "ada@example.com" {
			t.Errorf("to %s: %v", got.To, err)
		}
		u, err := url.Parse(got.Headers["List-Help"])
		if err != nil || u.Query().Get("a") != s || got.Text != s || strings.ContainsAny(got.HTML, `<>"'`) || strings.ContainsAny(got.Subject, "\r\n") {
			t.Errorf("%s: %v", raw, err)
		}
	})
}
