package main

import (
	"os"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

func TestSchedules(t *testing.T) {
	t.Parallel()
	engine := []string{"HEDDLE_ENGINE=" + newSchedules().start(t)}
	for _, c := range []struct{ args, out, err string }{
		{"schedule list", `
NAME         OUTCOME  LAST              NEXT (YOUR TIME)  FIRES
close-books  skipped  Fri 18 Dec 01:30  Mon 21 Dec 01:30  every weekday at 02:30, Europe/Berlin
ping                                    Fri 18 Dec 12:05  every 5 minutes
`, ""},
		{"schedule list -o csv", `
name,owner,cron,zone,paused,last,fate,next,outcome
close-books,billing,30 2 * * 1-5,Europe/Berlin,,2026-12-18T01:30:00Z,skipped,2026-12-21T01:30:00Z,
ping,,*/5 * * * *,UTC,,,,2026-12-18T12:05:00Z,
`, ""},
		{"schedule list -q -n 1", "\nclose-books\n", "showing only the first 1; -n 10 shows more\n"},
		{"schedule list nothing", "\nNAME  OUTCOME  LAST  NEXT  FIRES\n", ""},
		{"schedule list nothing -o json", "\n{\n  \"schedules\": [],\n  \"nextPageToken\": \"\"\n}\n", ""},
		{"schedule show close-books", `
schedule  close-books
owner     billing
last      skipped, Fri 18 Dec 01:30, 10 h ago: the run of Thu 17 Dec was still going
fires     every weekday at 02:30
cron      30 2 * * 1-5
zone      Europe/Berlin
overlap   queue, at most 1
missed    once
work      workflow books of 2 nodes
changed   Fri 18 Dec 12:00, 0 s ago

NEXT IN EUROPE/BERLIN
Mon 21 Dec 02:30       in 2 d 13 h
Tue 22 Dec 02:30       in 3 d 13 h
Wed 23 Dec 02:30       in 4 d 13 h
`, ""},
		{"schedule runs close-books", `
EUROPE/BERLIN     FATE     OUTCOME  WHY
Fri 18 Dec 02:30  skipped           the run of Thu 17 Dec was still going
Thu 17 Dec 02:30  started  failed   01a2819e-d8ec-7000-8000-000000000001, 1 s late
Wed 16 Dec 02:30  missed            no engine was running, 10,079 times since Wed 9 Dec 02:30
Tue 8 Dec 02:30   started           01a2819e-d8ec-7000-8000-000000000002, by a backfill
`, ""},
		{"schedule runs close-books -s missed -o csv", `
at,fate,run,decided,times,since,reason,outcome
2026-12-16T01:30:00Z,missed,,2026-12-16T02:30:00Z,10079,2026-12-09T01:30:00Z,no engine was running,
`, ""},
		{"schedule runs close-books -q -n 2", "\n01a2819e-d8ec-7000-8000-000000000001\n", "showing only the first 2; -n 20 shows more\n"},
		{"schedule next @monthly -n 2 --zone Europe/Berlin", `
at 00:00 on the 1st of the month

NEXT IN EUROPE/BERLIN
Fri 1 Jan 2027 00:00   in 13 d
Mon 1 Feb 2027 00:00   in 44 d
`, ""},
		{"schedule pause ping --note audit", "\nping is paused\n", ""},
		{"schedule list ping", "\nNAME  OUTCOME  LAST  NEXT    FIRES\nping                 paused  every 5 minutes\n", ""},
		{"schedule show ping", `
schedule  ping
paused    Fri 18 Dec 12:00, 0 s ago, by ada: audit
fires     every 5 minutes
cron      */5 * * * *
zone      UTC
overlap   queue, at most 1
missed    once
work      job http {"url":"x"}
changed   Fri 18 Dec 12:00, 0 s ago
`, ""},
		{"schedule resume ping", "\nping is active again\n", ""},
		{"schedule resume ping -o json", "\n{}\n", ""},
		{"schedule backfill ping --from 1d --dry-run", "\nping: 1,204 past occurrences would start\n", ""},
		{"schedule backfill ping --from 1d -y", "\nping: 1,204 past occurrences will start\n", ""},
		{"schedule stop-backfill ping", "\nping: the backfill is stopped, and runs that have started continue; occurrences removed: 1,200\n", ""},
		{"schedule delete ping -y", "\nping is deleted\n", ""},
	} {
		got := call(engine, strings.Fields(c.args)...)
		if got.code != exitDone || got.out != c.out[1:] || got.err != c.err {
			t.Errorf("%s: exit code %d\n%s%s\nwant\n%s%s", c.args, got.code, got.out, got.err, c.out[1:], c.err)
		}
	}
}

// A terminal of 60 columns shows what matters most, and whole words.
func TestListOnANarrowTerminal(t *testing.T) {
	t.Parallel()
	engine := []string{"HEDDLE_ENGINE=" + newSchedules().start(t)}
	for width, want := range map[int]string{
		60: `
NAME         OUTCOME  LAST              NEXT (YOUR TIME)
close-books  skipped  Fri 18 Dec 01:30  Mon 21 Dec 01:30
ping                                    Fri 18 Dec 12:05
`, 80: `
NAME         OUTCOME  LAST              NEXT (YOUR TIME)  FIRES
close-books  skipped  Fri 18 Dec 01:30  Mon 21 Dec 01:30  every weekday at...
ping                                    Fri 18 Dec 12:05  every 5 minutes
`} {
		if got := callWith(engine, func(p *program) { p.out.Width = width }, "schedule", "list"); got.out != want[1:] {
			t.Errorf("%d columns:\n%s%s\nwant\n%s", width, got.out, got.err, want[1:])
		}
	}
}

// A time that the clocks leave out is marked.
func TestNextMoved(t *testing.T) {
	t.Parallel()
	got := callWith(nil, func(p *program) { p.now = now.AddDate(0, 3, 9) }, "schedule", "next", "30 2 * * *", "--zone", "Europe/Berlin", "-n", "2")
	want := `every day at 02:30

NEXT IN EUROPE/BERLIN
Sun 28 Mar 03:00       in 13 h; moved, because a clock change skips the usual time
Mon 29 Mar 02:30       in 1 d 12 h
`
	if got.out != want {
		t.Errorf("%s%s\nwant\n%s", got.out, got.err, want)
	}
}

// set changes only what it names.
func TestSet(t *testing.T) {
	t.Parallel()
	s := newSchedules()
	engine := []string{"HEDDLE_ENGINE=" + s.start(t)}
	file := t.TempDir() + "/work.json"
	if err := os.WriteFile(file, []byte(`{"submissions": [{"name": "sum", "graph": {"nodes": [{"name": "a", "job": {"kind": "k"}}]}}]}`), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		args []string
		put  string
		says string
	}{
		{[]string{"ping", "--cron", "@hourly", "--jitter", "1m30s"},
			`{"name": "ping", "cron": "@hourly", "jitter": "90s", "work": {"job": {"kind": "http", "args": "eyJ1cmwiOiJ4In0="}}}`, "ping: every hour in UTC; next Fri 18 Dec 13:00\n"},
		{[]string{"ping", "--jitter", "0", "--overlap", "queue", "--queue-max", "3", "--end", "3d"},
			`{"name": "ping", "cron": "@hourly", "overlap": "OVERLAP_QUEUE", "queueMax": 3, "end": "2026-12-21T12:00:00Z", "work": {"job": {"kind": "http", "args": "eyJ1cmwiOiJ4In0="}}}`, "ping: "},
		{[]string{"ping", "--end", "", "--file", file, "--zone", "Asia/Tokyo"},
			`{"name": "ping", "cron": "@hourly", "zone": "Asia/Tokyo", "overlap": "OVERLAP_QUEUE", "queueMax": 3, "work": {"name": "sum", "graph": {"nodes": [{"name": "a", "job": {"kind": "k"}}]}}}`, "ping: every hour in Asia/Tokyo; next Fri 18 Dec 22:00\n"},
		{[]string{"new", "--cron", "@daily", "--run-on-create", "http", "url=https://example.com/?a=b", "n:=[1, 2]"},
			`{"name": "new", "cron": "@daily", "runOnCreate": true, "work": {"job": {"kind": "http", "argsJson": "{\"n\":[1,2],\"url\":\"https://example.com/?a=b\"}"}}}`, "new: every day at 00:00 in UTC; next Sat 19 Dec 00:00\n"},
	} {
		got := call(engine, append([]string{"schedule", "set"}, c.args...)...)
		if got.code != exitDone || !strings.Contains(got.out, c.says) {
			t.Errorf("%v: exit code %d, %s%s", c.args, got.code, got.out, got.err)
			continue
		}
		want := &heddlev1.Schedule{}
		if err := protojson.Unmarshal([]byte(c.put), want); err != nil {
			t.Fatal(err)
		}
		put := s.asked[len(s.asked)-1].(*heddlev1.ScheduleServicePutRequest)
		if !put.GetOverwrite() || !proto.Equal(put.GetSchedule(), want) {
			t.Errorf("%v puts %v\nwant %v", c.args, put, want)
		}
	}
}

// set loses nothing that somebody else changes at the same time.
func TestSetOfTwoPeople(t *testing.T) {
	t.Parallel()
	s := newSchedules()
	engine := []string{"HEDDLE_ENGINE=" + s.start(t)}
	change := func(edit func(*heddlev1.Schedule)) func() {
		return func() {
			other := proto.CloneOf(s.kept["ping"].GetSchedule())
			edit(other)
			s.put(other, "")
		}
	}
	s.meanwhile = change(func(other *heddlev1.Schedule) { other.Zone = "Asia/Tokyo" })
	got := call(engine, "schedule", "set", "ping", "--cron", "@hourly")
	if got.code != exitDone || !strings.HasPrefix(got.out, "ping: every hour in Asia/Tokyo; ") {
		t.Errorf("exit code %d, %s%s", got.code, got.out, got.err)
	}
	var always func()
	always = func() {
		change(func(other *heddlev1.Schedule) { other.QueueMax++ })()
		s.meanwhile = always
	}
	s.meanwhile = always
	if got := call(engine, "schedule", "set", "ping", "--cron", "@daily"); got.code != exitRefused || !strings.Contains(got.err, "changed meanwhile") {
		t.Errorf("exit code %d, %s%s", got.code, got.out, got.err)
	}
}

func TestApply(t *testing.T) {
	t.Parallel()
	s := newSchedules()
	engine := []string{"HEDDLE_ENGINE=" + s.start(t)}
	for _, c := range []struct {
		file string
		code int
		says string
	}{
		{`{"schedules": [{"name": "a", "cron": "@daily", "work": {"job": {"kind": "k", "args": "MQ==", "argsJson": "1"}}}]}`, exitDone, "a created\nclose-books deleted\n"},
		{`{"schedules": []}`, exitDone, "close-books deleted\n"},
		{`{}`, exitUsage, `- has no field "schedules"; the expected format is {"schedules": [...]}`},
		{`[]`, exitUsage, "- is not a JSON object"},
		{`{"schedules": [{"crn": "@daily"}]}`, exitUsage, `unknown field "crn"`},
		{`{"schedules": [], "owner": "shop"}`, exitUsage, `- is for the owner "shop", not "billing"`},
	} {
		got := callWith(engine, func(p *program) { p.in = strings.NewReader(c.file) }, "schedule", "apply", "billing", "-")
		if got.code != c.code || !strings.Contains(got.out+got.err, c.says) {
			t.Errorf("%s: exit code %d, want %q in:\n%s%s", c.file, got.code, c.says, got.out, got.err)
		}
	}
	if first := s.asked[0].(*heddlev1.ScheduleServiceApplyRequest); len(s.asked) != 2 || first.GetOwner() != "billing" || first.GetSchedules()[0].GetWork().GetJob().GetArgsJson() != "" {
		t.Errorf("asked %v", s.asked)
	}
}

// A change that cannot be undone asks, and only yes means yes.
func TestConfirm(t *testing.T) {
	t.Parallel()
	for answer, want := range map[string]string{"y\n": "ping is deleted\n", "Yes\n": "ping is deleted\n", "\n": "", "no\n": "", "": "", "yep": ""} {
		s := newSchedules()
		got := callWith([]string{"HEDDLE_ENGINE=" + s.start(t)}, func(p *program) { p.in, p.canAsk = strings.NewReader(answer), true }, "schedule", "delete", "ping")
		if got.out != want || !strings.HasPrefix(got.err, "Delete the schedule ping and its history? [y/N] ") || (got.code == exitDone) != (want != "") {
			t.Errorf("%q: exit code %d, %s%s", answer, got.code, got.out, got.err)
		}
	}
}

// A named engine uses its own token, and messages about changes begin with its name.
func TestNamedEngine(t *testing.T) {
	t.Parallel()
	s := newSchedules()
	s.token = "secret"
	home := t.TempDir()
	write := func(name, text string) {
		if err := os.MkdirAll(home+"/.config/heddle", 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(home+"/.config/heddle/"+name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("engines.yaml", "prod: {url: "+s.start(t)+", token-file: prod.token}\n")
	write("prod.token", "secret\n")
	env := []string{"HOME=" + home, "HEDDLE_ENGINE=prod", "HEDDLE_TOKEN=of another engine"}
	if got := call(env, "schedule", "pause", "ping"); got.code != exitDone || got.out != "prod: ping is paused\n" {
		t.Errorf("exit code %d, %s%s", got.code, got.out, got.err)
	}
	if got := call(env, "__complete", "-e", ""); !slices.Contains(strings.Split(got.out, "\n"), "prod") {
		t.Errorf("completes with %s%s", got.out, got.err)
	}
}
