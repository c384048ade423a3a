package main

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/cmd/internal/cli/output"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

// TestMain is also the command, when it is called by its name.
func TestMain(m *testing.M) {
	completionTimeout = await.Patience
	if filepath.Base(os.Args[0]) == "heddle" {
		main()
		return
	}
	os.Exit(pgtest.Main(m))
}

// now is when the tests run: a Friday.
var now = time.Date(2026, 12, 18, 12, 0, 0, 0, time.UTC)

// said is what a run of the program printed, and its exit code.
type said struct {
	code     int
	out, err string
}

// call runs the program in this process, with variables such as HEDDLE_ENGINE=URL.
func call(vars []string, args ...string) said {
	return callWith(vars, func(*program) {}, args...)
}

func callWith(vars []string, change func(*program), args ...string) said {
	env := func(name string) string {
		for _, v := range vars {
			if value, ok := strings.CutPrefix(v, name+"="); ok {
				return value
			}
		}
		return ""
	}
	var stdout, stderr bytes.Buffer
	p := program{env: env, in: strings.NewReader(""), out: output.Screen{Writer: &stdout}, stderr: &stderr, now: now}
	change(&p)
	code := p.run(context.Background(), args)
	return said{code, stdout.String(), stderr.String()}
}

// A wrong command line gets an error that says what to type, and nothing is sent.
func TestUsage(t *testing.T) {
	t.Parallel()
	s := newSchedules()
	engine := []string{"HEDDLE_ENGINE=" + s.start(t), "HOME=" + t.TempDir()}
	for _, c := range []struct{ args, says string }{
		{"", "a command is required"},
		{"schedule", "a command is required"},
		{"frobnicate", `"heddle frobnicate" is not a command; the commands are `},
		{"ls", `"heddle ls" is not a command; use "heddle list"`},
		{"describe x", `"heddle describe" is not a command; use "heddle show"`},
		{"schedule ls", `"heddle schedule ls" is not a command; use "heddle schedule list"`},
		{"schedule rm ping", `use "heddle schedule delete"`},
		{"schedule puase ping", `use "heddle schedule pause"`},
		{"schedule show", "heddle schedule show needs NAME, as in: heddle schedule show close-books"},
		{"schedule show a b", `unexpected argument "b"; see "heddle schedule show --help"`},
		{"schedule show --frm 1d a", `unknown flag: --frm; see "heddle schedule show --help"`},
		{"schedule list -o yaml", `"yaml" is not table, json or csv`},
		{"schedule list -n 0", "--rows: 0 is not 1 or more"},
		{"schedule pause ping -o csv", "heddle schedule pause does not support CSV output; use --output json"},
		{"schedule runs ping --from yesterday", `--from: "yesterday" is not a time such as 2026-12-18`},
		{"schedule runs ping -s late", `--state: "late" is not started, waiting`},
		{"schedule next */90 * * * *", "use @every 90m instead"},
		{"schedule next 0 9 go.mod", "put the expression in quotes"},
		{"schedule next @daily --zone Berlin", `--zone: "Berlin" is not a time zone such as Europe/Berlin`},
		{"schedule set ping --cron @dayly --missed never --jitter soon", "--cron: \"@dayly\" is not one of @hourly"},
		{"schedule set ping --cron @dayly --missed never --jitter soon", "\n  --missed: \"never\" is not once, skip or all\n  --jitter: \"soon\" is not a duration"},
		{"schedule set ping http url", `"url" is not KEY=VALUE`},
		{"schedule set ping http n:=x", `n: "x" is not JSON; for a string, write n=x`},
		{"schedule set ping http --file x.json", "name a kind or --file, not both"},
		{"schedule set new --cron @daily", "a new one needs --cron and a job or workflow, as in: heddle schedule set new --cron @daily http"},
		{"schedule apply billing nowhere.json", "nowhere.json: no such file"},
		{"schedule backfill ping", "needs --from, as in: heddle schedule backfill ping --from 1d"},
		{"schedule delete ping", "Delete the schedule ping and its history? Cannot ask for confirmation without a terminal; add --yes"},
		{"completion csh", `"csh" is not bash, zsh, fish or powershell`},
		{"-e 127.0.0.1:7400 schedule list", `engine "127.0.0.1:7400": write an address as a URL, such as http://127.0.0.1:7400`},
		{"-e prod schedule list", `engine "prod" is neither a URL such as http://127.0.0.1:7400 nor a name in `},
		{"--tls-ca nowhere.pem schedule list", "--tls-ca: open nowhere.pem: no such file"},
	} {
		got := call(engine, strings.Fields(c.args)...)
		if got.code != exitUsage || !strings.Contains(got.err, c.says) || got.out != "" {
			t.Errorf("%s: exit code %d, want %q in:\n%s%s", c.args, got.code, c.says, got.out, got.err)
		}
	}
	if len(s.asked) > 0 {
		t.Errorf("%v was sent", s.asked)
	}
}

// Each way to fail has its exit code.
func TestFailures(t *testing.T) {
	t.Parallel()
	s := newSchedules()
	s.token = "secret"
	url := s.start(t)
	for _, c := range []struct {
		env  string
		args string
		code int
		says string
	}{
		{"HEDDLE_ENGINE=http://127.0.0.1:1", "schedule list", exitNoAnswer, "heddle: http://127.0.0.1:1: connection refused; check that the engine is running there, or name another one with --engine\n"},
		{"HEDDLE_ENGINE=" + url, "schedule list", exitRefused, "this engine needs a token; send a token with --token (or HEDDLE_TOKEN)"},
		{"HEDDLE_ENGINE=" + url, "schedule show no --token secret", exitRefused, "heddle: there is no schedule \"no\"\n"},
		{"HEDDLE_ENGINE=" + url, "show 01a28863-1f0e", exitRefused, "no Heddle API at this address (the server answered 404 Not Found); check --engine and its path"},
		{"HEDDLE_ENGINE=http://127.0.0.1:1," + url, "schedule list --token secret", exitDone, ""},
	} {
		got := call([]string{c.env}, strings.Fields(c.args)...)
		if got.code != c.code || !strings.Contains(got.err, c.says) {
			t.Errorf("%s: exit code %d, want %d and %q in:\n%s", c.args, got.code, c.code, c.says, got.err)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	p := program{env: func(string) string { return "" }, out: output.Screen{Writer: &bytes.Buffer{}}, stderr: &bytes.Buffer{}, now: now}
	if code := p.run(ctx, []string{"-e", url, "schedule", "list"}); code != exitInterrupted {
		t.Errorf("interrupted: exit code %d", code)
	}
}
