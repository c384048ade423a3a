package cli

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/embedded"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

// startEngine starts an engine, and returns its address with a client of it.
func startEngine(t *testing.T, change func(*engine.Config)) (string, *Client) {
	t.Helper()
	c := embedded.Config(Database(t))
	c.Version = "9.9.9"
	change(&c)
	e := embedded.Start(t, c)
	return "http://" + e.Addr(), Dial(t, e.Addr())
}

// letters submits a workflow of a letter, a batch of emails and a report.
func letters(c *Client, emails int, more ...*heddlev1.NodeSpec) string {
	nodes := []*heddlev1.NodeSpec{Batch("emails"), in("emails", Job("letter", "render"))}
	for range emails {
		mail := Job("", "smtp")
		mail.GetJob().Args = []byte(`{"to": "ada@example.com"}`)
		nodes = append(nodes, in("emails", mail))
	}
	graph := Graph(append(append(nodes, Job("report", "report", After("emails"))), more...)...)
	graph.Name = "campaign"
	return c.Put(graph)[0]
}

func TestShowAndExplain(t *testing.T) {
	t.Parallel()
	url, c := startEngine(t, func(*engine.Config) {})
	env := []string{"HEDDLE_ENGINE=" + url}
	id := letters(c, 2)
	alone := c.Put(Lone("quick", `{"to": "ada"}`, nil))[0]
	w := c.Work(1, map[string]Handler{
		"quick": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport { return Succeed(`{"sent": true}`) },
		"render": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
			return &heddlev1.AttemptReport{Ending: heddlev1.Ending_ENDING_FAILED_NO_RETRY, Error: "no\n\x1b[31mtemplate"}
		},
	})
	c.Want(alone, "", heddlev1.State_STATE_SUCCEEDED)
	c.Want(id, "emails/letter", heddlev1.State_STATE_FAILED)
	w.Stop()

	for _, s := range []struct {
		args string
		code int
		says []string // each of them a line, or its beginning
	}{
		{"show " + id, 0, []string{
			"workflow  " + id, "name      campaign", "state     waiting", "jobs      4: 1 failed, 2 available, 1 waiting",
			"BATCH   STATE    MEMBERS", "emails  running  3: 1 failed, 2 available", id + "/2  emails  letter  render  failed  no \uFFFD[31mtemplate",
		}},
		{"show " + id[:30] + "/emails/letter", 0, []string{"job       " + id + "/2", "kind      render", "state     failed", "error     no", "          \uFFFD[31mtemplate"}},
		{"show " + id + "/emails", 0, []string{"batch     " + id + "/1", "members   3: 1 failed, 2 available", id + "/2  emails  letter  render  failed"}},
		{"show " + alone, 0, []string{"job        " + alone + "/1", "state      succeeded", `arguments  {"to": "ada"}`, `result     {"sent": true}`}},
		{"show " + alone + " -o json", 0, []string{`    "argsJson": "{\"to\": \"ada\"}",`}},
		{"show " + id + "/emails/lettre", 1, []string{"heddle: node \"emails/lettre\" of workflow " + id + ": not found"}},
		{"show " + id + "/99", 1, []string{"heddle: job " + id + "/99: not found"}},
		{"pause letter", 1, []string{`heddle: "letter" is not an ID such as 01a28863-1f0e, and no run has that unique key`}},
		{"cancel order-103 -y", 1, []string{`heddle: found no ID, unique key or kind "order-103"; nothing was changed; to find an address, write tag:order-103 or args:order-103`}},
		{"cancel --unique order-103", 1, []string{`heddle: no run has the unique key "order-103"`}},
		{"show 0000-0000", 1, []string{"heddle: no workflow or job has an ID that begins with 0000-0000"}},
		{"show " + id[:4], 1, []string{"heddle: several IDs begin with " + id[:4] + "; use a longer prefix:", "  " + alone, "  " + id}},
		{"show -q " + id[:30] + "/emails", 0, []string{id + "/1"}},
		{"explain " + id, 0, []string{`no connected worker serves queue "default"; start one that does`}},
		{"explain " + id + "/emails", 0, []string{`no connected worker serves queue "default"; start one that does`}},
		{"explain " + id + "/report", 0, []string{`the job is waiting for "emails"`}},
		{"explain " + id + "/emails/letter", 0, []string{"the job has finished: failed: no"}},
		{"explain " + alone + " -o json", 0, []string{`  "state": "STATE_SUCCEEDED",`, `      "code": "ended",`}},
		{"version", 0, []string{"program  ", "engine   9.9.9"}},
	} {
		got := call(t, env, strings.Fields(s.args)...)
		lines := "\n" + got.out + got.err
		for _, line := range s.says {
			if got.code != s.code || !strings.Contains(lines, "\n"+line) {
				t.Errorf("%s: exit code %d, want %d and %q in:%s", s.args, got.code, s.code, line, lines)
			}
		}
	}
}

func TestSignal(t *testing.T) {
	t.Parallel()
	url, c := startEngine(t, func(*engine.Config) {})
	wait := func(name, signal string, after ...*heddlev1.ParentRef) *heddlev1.NodeSpec {
		return &heddlev1.NodeSpec{Name: name, Node: &heddlev1.NodeSpec_Wait{Wait: &heddlev1.WaitSpec{Signal: signal, For: durationpb.New(time.Hour)}}, After: after}
	}
	id := c.Put(Graph(wait("paid", "order.paid"), wait("approved", "approved"), wait("later", "later", After("paid"), After("approved"))))[0]
	for _, s := range []struct {
		args []string
		code int
		says string
	}{
		{[]string{"signal"}, 2, "heddle signal needs ID, as in: heddle signal 01a28863-1f0e/paid"},
		{[]string{"signal", id}, 2, id + " is a workflow; add the path of the waiting node, as in " + id + "/paid"},
		{[]string{"signal", id + "/paid", "500"}, 0, id + "/paid has succeeded"},
		{[]string{"signal", id + "/paid", "700"}, 0, "this had no effect: " + id + "/paid has already succeeded"},
		{[]string{"signal", id + "/later", "by=ada", "cents:=5"}, 0, id + "/later has not been reached yet; your input is stored until then"},
		{[]string{"signal", id + "/later", "yes"}, 2, `"yes" is not KEY=VALUE`},
		{[]string{"reject", id + "/approved"}, 2, "heddle reject needs REASON"},
		{[]string{"reject", id + "/approved", "too expensive"}, 0, id + "/approved has failed"},
		{[]string{"signal", id + "/approved", "true"}, 1, id + "/approved had already finished: failed: too expensive"},
		{[]string{"show", id + "/paid"}, 0, "result     500"},
		{[]string{"show", id + "/paid"}, 0, "kind       wait for a signal\nstate"},
	} {
		got := call(t, []string{"HEDDLE_ENGINE=" + url}, s.args...)
		if got.code != s.code || !strings.Contains(got.out+got.err, s.says) {
			t.Errorf("%q: exit code %d, want %d and %q in:\n%s%s", s.args, got.code, s.code, s.says, got.out, got.err)
		}
	}
	// It was due within an hour, but has ended.
	if got := call(t, []string{"HEDDLE_ENGINE=" + url}, "show", id+"/paid"); strings.Contains(got.out, "\ndue ") {
		t.Errorf("shown: %s", got.out)
	}
}

// newToken returns a token, and a file for the engine that accepts it.
func newToken(t *testing.T) (secret, file string) {
	t.Helper()
	secret, line, err := engine.NewToken("ada", engine.RoleViewer)
	if err != nil {
		t.Fatal(err)
	}
	file = filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(file, []byte(line+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return secret, file
}

func TestTokens(t *testing.T) {
	t.Parallel()
	secret, tokens := newToken(t)
	url, _ := startEngine(t, func(c *engine.Config) { c.Tokens = tokens })
	for _, c := range []struct {
		env  []string
		args []string
		code int
		says string
	}{
		{nil, nil, exitRefused, "send a token with --token (or HEDDLE_TOKEN)"},
		{[]string{"HEDDLE_TOKEN=wrong"}, nil, exitRefused, "token"},
		{[]string{"HEDDLE_TOKEN=" + secret}, nil, exitDone, "engine   9.9.9"},
		{[]string{"HEDDLE_TOKEN=wrong"}, []string{"--token", secret}, exitDone, "engine   9.9.9"},
		{[]string{"HEDDLE_TOKEN=" + secret + "\n"}, nil, exitUsage, "--token: contains a line break"},
	} {
		got := call(t, append(c.env, "HEDDLE_ENGINE="+url), append(c.args, "version")...)
		if got.code != c.code || !strings.Contains(got.out+got.err, c.says) || strings.Contains(got.err, secret) {
			t.Errorf("%v %v: exit code %d, want %d and %q in:\n%s%s", c.env, c.args, got.code, c.code, c.says, got.out, got.err)
		}
	}
}

// word is a word of a shell's command line.
var word = regexp.MustCompile(`'([^']*)'|(\S+)`)

// All examples of the manual and of the help texts work.
func TestExamples(t *testing.T) {
	address, c := startEngine(t, func(c *engine.Config) { c.PublicURL = "https://heddle.example.com" })
	var waits []*heddlev1.NodeSpec
	for _, name := range []string{"paid", "approved", "delivered"} {
		waits = append(waits, &heddlev1.NodeSpec{Name: name, Node: &heddlev1.NodeSpec_Wait{Wait: &heddlev1.WaitSpec{Signal: name}}})
	}
	for _, name := range []string{"sent", "budget", "refund"} {
		q := &heddlev1.Question{Title: "Send it?", Fields: []*heddlev1.Field{{Name: "cents", Type: heddlev1.FieldType_FIELD_TYPE_NUMBER}}}
		waits = append(waits, &heddlev1.NodeSpec{Name: name, Node: &heddlev1.NodeSpec_Wait{Wait: &heddlev1.WaitSpec{Question: q}}})
	}
	waits = append(waits, &heddlev1.NodeSpec{Name: "order", Node: &heddlev1.NodeSpec_Flow{Flow: &heddlev1.JobSpec{Kind: "order"}}})
	id, cart := letters(c, 420, append(waits, in("emails", Job("welcome", "render")))...), exampleCart(t, address)
	manual, err := os.ReadFile("../../docs/cli.md")
	if err != nil {
		t.Fatal(err)
	}
	commands := allCommands(t)
	home := t.TempDir()
	t.Chdir(home)
	for name, text := range map[string]string{
		"schedules.json":              `{"schedules": []}`,
		"spring-news.yaml":            "{name: news, once: news, jobs: {mails: {each: people.csv, kind: smtp, args: {to: '${row.email}', text: Hello}}}}",
		"unsubscribed.csv":            "email\nbob@example.com\n",
		"people.csv":                  "email\nada@example.com\n",
		"close-day.yaml":              "{name: close-day, schedule: {cron: '@daily'}, inputs: {region: eu}, jobs: {book: {kind: good}}}",
		"books.json":                  `{"submissions": [{"graph": {"nodes": [{"job": {"kind": "k"}}]}}]}`,
		".config/heddle/engines.yaml": "prod: {url: " + address + "}\n",
	} {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	env := []string{"HOME=" + home, "HEDDLE_ENGINE=" + address}
	// After runs of another expression, the example of a backfill would be refused at some times of the day.
	for name, cron := range map[string]string{"ping": "@every 1s", "close-books": "30 2 * * 1-5"} {
		if got := call(t, env, "schedule", "set", name, "--cron", cron, "--zone", "Europe/Berlin", "http"); got.code != exitDone {
			t.Fatal(got.err)
		}
	}
	storeChargeDefaults(t, address)
	logged(t, c, id, 2, 412)
	withWork := exampleWork(t, c, address)
	try := func(example string) {
		example = strings.Replace(example, "logs -f", "logs", 1) // the workflow does not end: see TestLogs
		var args []string
		for _, m := range word.FindAllStringSubmatch(strings.NewReplacer("01a28863-1f0e", id[:30], "01a28870-55c1", cart[:30]).Replace(withWork(strings.TrimSpace(example))), -1) {
			args = append(args, m[1]+m[2])
		}
		if len(args) > 4 && args[1] == "mailbox" { // it needs an unread message
			call(t, env, "post", args[3], args[4])
		}
		got := callAtTerminal(t, env, "y\n", args[1:]...)
		if refusedExample(example) && got.code == exitRefused {
			return
		}
		if got.code != exitDone || got.out+got.err == "" {
			t.Errorf("%s\nexit code %d\n%s%s", example, got.code, got.out, got.err)
		}
	}
	for line := range strings.Lines(string(manual)) {
		if strings.HasPrefix(line, "heddle ") {
			try(line)
		}
	}
	for _, cmd := range commands {
		if len(cmd.examples) == 0 {
			t.Errorf("%s has no example", cmd.path)
		}
		for _, example := range cmd.examples {
			try(example)
		}
	}
}
