package workfile

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/campaign/rows"
)

// outlineOf returns the outline that a run of the file keeps.
func outlineOf(t *testing.T, text string, others ...string) *Outline {
	t.Helper()
	for _, n := range submission(t, text, others...).GetGraph().GetNodes() {
		if o := OutlineOf(n.GetJob().GetOptions().GetHeaders()); o != nil {
			return o
		}
	}
	t.Fatal("no job has the outline of " + text)
	return nil
}

// Each key of the reader's lists needs an edit here. In an edit, «a|b» is a in the run and b in the file.
func TestAnEditOfAnyKeyIsADifference(t *testing.T) {
	entry := func(keys string) string {
		return "{name: n, once: o, jobs: {y: {kind: k}, z: {sleep: 1d}, a: {" + keys + "}}}"
	}
	job := func(keys string) string { return entry("kind: k, " + keys) }
	each := func(keys string) string { return job("each: {file: p.csv, " + keys + "}") }
	args := func(kind, keys string) string { return entry("kind: " + kind + ", args: {" + keys + "}") }
	mail := func(keys string) string { return args("smtp", "<<: {to: a@b.c, text: t}, "+keys) }
	call := func(keys string) string { return args("http", "<<: {url: 'http://x'}, "+keys) }
	program := func(keys string) string { return args("exec", "<<: {program: p}, "+keys) }
	field := func(keys string) string { return entry("ask: Go, form: {f: {" + keys + "}}") }
	const notInTheRun = "" // another once is another run, a schedule and a series exclude once, and limits belong to the engine
	edits := map[string]string{
		"file name": "{name: «n|m», once: o, jobs: {a: {kind: k}}}", "file jobs": "{name: n, once: o, jobs: {«a|b»: {kind: k}}}",
		"file inputs": "{name: n, once: o, inputs: {i: «1|2»}, jobs: {a: {kind: k}}}",
		"file tenant": "{name: n, once: o, tenant: «a|b», jobs: {a: {kind: k}}}",
		"file once":   notInTheRun, "file limits": notInTheRun, "file schedule": notInTheRun, "file each": notInTheRun,

		"entry kind": entry("kind: «k|l»"), "entry args": job(`args: {n: «1|"1"»}`), "entry after": job("after: {y: «failed|always»}"),
		"entry need": job("after: [y, z]«|, need: 1»"), "entry each": job("«|each: p.csv»"), "entry stages": job("each: p.csv«|, stages: {sizes: 1}»"),
		"entry tolerance": job("each: p.csv, tolerance: «1|1%»"), "entry queue": job("queue: «a|b»"), "entry priority": job("«priority: 1|»"),
		"entry key": job("key: «a|b»"), "entry tenant": job("tenant: «a|b»"), "entry uses": job("uses: «a|[a, b]»"), "entry tags": job("tags: «a|b»"),
		"entry timeout": job("timeout: «1s|2s»"), "entry deadline": job("deadline: «1s|2s»"), "entry retry": job("«|retry: {attempts: 1}»"),
		"entry ask": entry("ask: «Go|Stop»"), "entry text": entry("ask: Go, text: !file t.txt"), "entry form": entry("ask: Go, form: {«a|b»: text}"),
		"entry within": entry("signal: s, within: «1h|2h»"), "entry signal": entry("signal: «a|b»"), "entry sleep": entry("sleep: «3d|4d»"),
		"entry ended": entry("ended: {unique: k, path: «a|b»}"),
		"entry run":   entry("run: «a|b».yaml"), "entry inputs": entry("run: a.yaml, inputs: {i: «1|2»}"), "entry skip-bad-rows": entry("run: a.yaml«|, skip-bad-rows: true»"),

		"each empty": each("«|empty: ok»"), "each file": job("each: «p|q».csv"), "each id": each("id: «id|n»"), "each sheet": each("«|sheet: s»"), "each delimiter": each("«|delimiter: ','»"),
		"each encoding": each("«|encoding: utf-8»"), "each header-row": each("«|header-row: 1»"), "each ragged": each("«|ragged: true»"),
		"each except": each("id: id«|, except: q.csv»"), "each where": each("where: {n: «1|[1, 2]»}"), "each hidden": each("hidden: «use|skip»"),
		"each recheck": entry("kind: exec, args: {program: p}, each: {file: p.csv, id: id, except: q.csv«|, recheck: false»}"),
		"stages sizes": job("each: p.csv, stages: {sizes: «1|2»}"), "stages pause": job("each: p.csv, stages: {sizes: 1, pause: «1h|ask»}"),
		"retry attempts": job("retry: {attempts: «1|2»}"), "retry delay": job("retry: {delay: «1s|2s»}"),
		"field label": field("label: «a|b»"), "field type": field("type: «text|number»"), "field choices": field("choices: [a, «b|c»]"),
		"field required": field("required: «yes|no»"), "field value": field("value: «a|b»"),

		"smtp from": mail("from: «a|b»@b.c"), "smtp to": mail("to: «a|b»@b.c"), "smtp cc": mail("cc: «a|b»@b.c"), "smtp bcc": mail("bcc: «a|b»@b.c"),
		"smtp only": mail("«|only: a@b.c»"), "smtp bounce_to": mail("bounce_to: «a|b»@b.c"), "smtp subject": mail("subject: «90|9»% off"),
		"smtp text": mail("text: !file t.txt"), "smtp html": mail("html: !file t.txt"), "smtp headers": mail("headers: {X-A: «a|b»}"),
		"smtp attachments": mail("attachments: [!file t.txt]"), "smtp repeat_if_unknown": mail("repeat_if_unknown: «true|false»"),
		"http url": call("url: 'http://«x|y»'"), "http method": call("method: «PUT|POST»"), "http headers": call("headers: {A: «a|b»}"),
		"http body": call("body: «a|b»"), "http json": call(`json: {a: «1|"1"»}`), "http timeout": call("timeout: «1|2»"), "http expect": call("expect: «200|201»"),
		"exec program": program("program: «a|b»"), "exec args": program("args: [a, «b|c»]"), "exec stdin": program("stdin: «a|b»"),
		"exec env": program("env: {A: «a|b»}"), "exec timeout": program("timeout: «1|2»"),
	}
	lists := map[string][]string{
		"file": fileKeys, "entry": slices.Concat(slices.Collect(maps.Values(entryKeys))...), "each": eachKeys, "stages": stagesKeys, "retry": retryKeys, "field": fieldKeys,
	}
	for kind := range shapes {
		lists[kind] = Arguments(kind)
	}
	for list, keys := range lists {
		for _, key := range keys {
			edit, ok := edits[list+" "+key]
			if !ok {
				t.Errorf("the test has no edit for the key %s of %s; add one", key, list)
			}
			if edit == notInTheRun {
				continue
			}
			start, rest, _ := strings.Cut(edit, "«")
			was, rest, _ := strings.Cut(rest, "|")
			is, end, _ := strings.Cut(rest, "»")
			run := outlineOf(t, start+was+end, "p.csv", "id,n\na,1\n", "q.csv", "id,n\nb,1\n", "t.txt", "old")
			differences := func(text, inserted string) []string {
				writeFile(t, "t.txt", inserted)
				f, err := Read("f.yaml", text, nil, now)
				if err != nil {
					t.Fatal(text, err)
				}
				return f.Differences(run)
			}
			if lines := differences("# a comment\n"+strings.ReplaceAll(start+was+end, ", ", ",\n  "), "old"); len(lines) > 0 {
				t.Errorf("%s: only the layout has changed, but: %q", edit, lines)
			}
			if lines := differences(start+is+end, "new"); len(lines) == 0 {
				t.Errorf("%s: no difference", edit)
			}
		}
	}
}

func TestARunWithoutAnOutlineIsComparedInPart(t *testing.T) {
	const text = "{name: n, once: o, inputs: {i: 1, unused: 1}, jobs: {z: {sleep: 1d}, a: {each: p.csv, queue: q, kind: smtp, args: {to: a@b.c, text: '${input.i}'}}}}"
	f, err := load(t, text, "p.csv", "id\na\n")
	if err != nil {
		t.Fatal(err)
	}
	e := f.Entry("a")
	run := PartialOutline("n", []string{"z", "a"}, []*rows.Record{{Template: *e.template(), List: &e.Rows.List}})
	if lines := f.Differences(run); len(lines) > 0 {
		t.Errorf("nothing has changed, but: %q", lines)
	}
	f, err = Read("f.yaml", strings.NewReplacer("z:", "y:", "text:", "subject: s, text:").Replace(text), map[string]string{"i": "2"}, now)
	want := []string{
		`the input i is "1" in the run, but "2" in the file`, "y is new in the file, and the run does not have it",
		`a: the email's subject is not set in the run, but "s" in the file`, "z was removed from the file, but the run still has it",
	}
	if err != nil || !slices.Equal(f.Differences(run), want) {
		t.Errorf("%v: %q", err, f.Differences(run))
	}
}

func writeFile(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
}
