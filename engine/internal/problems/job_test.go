package problems

import (
	"encoding/json"
	"html"
	"net/url"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine/api/wire"
)

// Whatever an error says, it arrives as text.
func TestErrorsStayText(t *testing.T) {
	const cause = `<!channel> <b>"a&b=c" \ ${problem.link} ${secret.key}` + "\uFFFDBcc: eve\uFFFD\uFFFD"
	fill := func(kind, args string) (got map[string]any) {
		t.Helper()
		job, err := NewJob(kind, "", []byte(args), wire.DefaultLimits())
		if err != nil {
			t.Fatal(err)
		}
		job.Page = "https://heddle.example.com/"
		p := failing("pay", strings.NewReplacer("\uFFFDB", "\rB", "\uFFFD\uFFFD", "\x1b\u202e").Replace(cause), 2000)
		p.Path = "/jobs?state=failed"
		sub, err := job.submission(message{problem: p})
		if err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(sub.Nodes[0].Job.Args, &got); err != nil {
			t.Fatal(err)
		}
		return got
	}
	mail := fill("smtp", `{"to": ["ops@example.com"], "subject": "${problem.cause}", "text": "${problem.text}", "html": "<p>${problem.cause}</p>"}`)
	call := fill("http", `{"url": "https://example.com/?why=${problem.cause}", "json": {"text": "${problem.slack}", "jobs": "${problem.count}", "last": "${problem.last}"}}`)
	own := fill("alert", "")
	address, err := url.Parse(call["url"].(string))
	if err != nil {
		t.Fatal(err)
	}
	body := call["json"].(map[string]any)
	for name, c := range map[string][2]any{
		"subject": {mail["subject"], cause},
		"text":    {mail["text"], "pay\nCause: " + cause + "\nJobs: 2000\nhttps://heddle.example.com/jobs?state=failed"},
		"html":    {mail["html"], "<p>" + html.EscapeString(cause) + "</p>"},
		"url":     {address.Query().Get("why"), cause},
		"slack":   {strings.ContainsAny(body["text"].(string), "<>"), false},
		"count":   {body["jobs"], 2000.0},
		"no time": {body["last"], ""},
		"own":     {own["cause"], cause},
		"state":   {own["state"], "began"},
	} {
		if c[0] != c[1] {
			t.Errorf("%s: got %q, want %q", name, c[0], c[1])
		}
	}
}

func TestJobsThatAreRefused(t *testing.T) {
	for _, c := range [][3]string{
		{"", "", "kind is empty"},
		{"http", "", "args is empty"},
		{"http", `{"url": `, "not JSON"},
		{"alert", `{"a": "${problem.titel}"}`, "args.a: ${problem.titel} is not known"},
		{"alert", `{"a": "${problem.title"}`, "no closing }"},
		{"smtp", `{"html": "${problem.cause|raw}"}`, "remove |raw"},
		{"smtp", `{"to": ["${problem.subject}@example.com"]}`, "one of subject, text, html"},
		{"http", `{"body": "{\"text\": \"${problem.text}\"}"}`, "args.body: ${problem.text} would not be treated as plain text"},
		{"http", `{"template": {"args": {"url": "${problem.link}"}}}`, "would not be treated as plain text"},
		{"exec", `{"program": "sh", "args": ["-c", "echo ${problem.cause}"]}`, "one of stdin, env"},
	} {
		if _, err := NewJob(c[0], "", []byte(c[1]), wire.DefaultLimits()); err == nil || !strings.Contains(err.Error(), c[2]) {
			t.Errorf("%s %s: %v, want %q", c[0], c[1], err, c[2])
		}
	}
}
