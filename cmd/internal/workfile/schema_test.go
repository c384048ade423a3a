package workfile

import (
	"encoding/json"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"go.yaml.in/yaml/v3"
)

func TestSchemaHasTheKeysOfTheReader(t *testing.T) {
	type object struct{ Properties map[string]any }
	var schema struct {
		object
		Definitions map[string]object
	}
	if err := json.Unmarshal([]byte(Schema), &schema); err != nil {
		t.Fatal(err)
	}
	schema.Definitions["file"] = schema.object
	keys := map[string][]string{
		"file": fileKeys, "limit": limitKeys, "schedule": scheduleKeys, "each": eachKeys, "stages": stagesKeys, "retry": retryKeys, "field": fieldKeys, "target": targetKeys,
		"http": Arguments("http"), "smtp": Arguments("smtp"), "exec": Arguments("exec"), "attachment": slices.Collect(maps.Keys(attachmentShapes)),
	}
	maps.Copy(keys, entryKeys)
	for name := range keys {
		if _, ok := schema.Definitions[name]; !ok {
			t.Errorf("the schema does not define %s", name)
		}
	}
	for name, o := range schema.Definitions {
		if got, want := slices.Sorted(maps.Keys(o.Properties)), slices.Sorted(slices.Values(keys[name])); !slices.Equal(got, want) {
			t.Errorf("%s has %v in the schema, and %v in the reader", name, got, want)
		}
	}
}

func TestSchemaAndReaderAcceptTheSameFiles(t *testing.T) {
	doc, err := jsonschema.UnmarshalJSON(strings.NewReader(Schema))
	compiler := jsonschema.NewCompiler()
	if err != nil || compiler.AddResource("schema.json", doc) != nil {
		t.Fatal(err)
	}
	schema, err := compiler.Compile("schema.json")
	if err != nil {
		t.Fatal(err)
	}
	job := func(keys string) string { return "{name: n, once: o, jobs: {z: {sleep: 1d}, a: {" + keys + "}}}" }
	top := func(keys string) string { return "{name: n, jobs: {a: {kind: k}}, " + keys + "}" }
	good := []string{
		job("kind: k, args: [1, {a: b}], after: {z: [failed, always]}, need: 1, priority: 4, tags: a, uses: [a, b], timeout: 1h30m, deadline: 1d12h"),
		job("kind: k, each: p.csv, stages: {sizes: 5, pause: ask}, tolerance: 2.5%, retry: {attempts: 3, delay: [1s, 5m]}"),
		job("kind: k, each: {file: p, id: a, except: [x, y], where: {a: yes, b: [1, 2], c: {not: [x, y]}}, hidden: use, ragged: yes, header-row: 2}, tolerance: 3"),
		job("ask: Go, text: Why, within: 2d, form: {a: number, b: {choices: [x, y], required: true}, c: }"),
		job("signal: paid, after: [z]"),
		job("ended: " + otherRun + ", within: 1h"), job("ended: {unique: 2027, path: a/b}, after: z"),
		job("run: next.yaml, inputs: {day: 1}, skip-bad-rows: true, queue: files, after: z"),
		job("kind: k, each: {file: p, empty: ok}"),
		job("kind: http, args: {url: 'http://x', expect: 200, timeout: 5, headers: {A: 1}}"),
		job("kind: smtp, args: {bcc: a@b.c, html: x, repeat_if_unknown: true, attachments: [{name: a, text: b}]}"),
		top("once: false, inputs: {a: 1}, limits: {a: {running: unlimited, rate: 5/1s, smooth: true}, key/a: {weight: 2}}"),
		top("schedule: {cron: '@daily', overlap: queue, queue-max: 2, missed: all, jitter: 5m, start: 3d, run-on-create: true}"),
	}
	bad := []string{
		"{name: n}", "{jobs: {a: {kind: k}}}", "{name: n, jobs: {}}", "{name: n, jobs: {a.b: {kind: k}}}", "{name: n, jobs: {run: {kind: k}}}",
		top("once: true"), top("limit: {}"), top("limits: {a: {running: 0}}"), top("limits: {a: {rate: 5}}"), top("schedule: {zone: UTC}"), top("schedule: {cron: '@daily', missed: never}"),
		job(""), job("kind: k, ask: Go"), job("kind: template"), job("kind: k, within: 1h"), job("kind: k, priority: 5"), job("kind: k, timeout: 5"), job("kind: k, need: 1"),
		job("kind: k, after: {z: done}"), job("kind: k, stages: {sizes: 1}"), job("kind: k, each: p, tolerance: few"), job("kind: k, each: {id: a}"), job("kind: k, each: {file: p, except: x}"),
		job("kind: k, each: {file: p, where: {a: {is: b}}}"), job("kind: k, each: {file: p, where: {a: {}}}"),
		job("kind: k, retry: {attempts: 0}"), job("ask: Go, form: {a: date}"), job("kind: http"), job("kind: http, args: {url: u, body: a, json: b}"),
		job("run: next.yaml, kind: k"), job("run: next.yaml, each: p"), job("kind: k, each: {file: p, empty: never}"),
		job("ended: {path: a}"), job("ended: {unique: u, id: " + otherRun + "}"), job("ended: [a, b]"), job("ended: "), job("ended: {key: u}"),
		job("kind: smtp, args: {to: a@b.c}"), job("kind: exec, args: {program: p, shell: sh}"),
	}
	t.Chdir("../../../examples/files")
	for _, name := range []string{"spring-news.yaml", "close-day.yaml", "offer.yaml", "welcome.yaml", "orders.yaml"} {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		good = append(good, string(text))
	}
	for _, text := range slices.Concat(good, bad) {
		var value any
		if err := yaml.Unmarshal([]byte(text), &value); err != nil {
			t.Fatal(text, err)
		}
		_, byReader := Read("f.yaml", text, nil, now)
		bySchema := schema.Validate(value)
		if want := slices.Contains(good, text); (byReader == nil) != want || (bySchema == nil) != want {
			t.Errorf("%s\nthe reader says: %v\nthe schema says: %v", text, byReader, bySchema)
		}
	}
}
