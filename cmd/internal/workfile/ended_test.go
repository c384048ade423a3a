package workfile

import (
	"strings"
	"testing"
)

const otherRun = "01a28863-1f0e-7000-8000-000000000001"

func TestCheckOfEnded(t *testing.T) {
	for entries, want := range map[string]string{
		"a: {ended: 01a28863-1f0e}":                                             `"01a28863-1f0e" is not a full run ID`,
		"a: {ended: {unique: o}}":                                               "which is this file's own once key",
		"a: {ended: {unique: u, path: /b}}":                                     `"/b" is not a path`,
		"a: {ended: {id: " + otherRun + "/2, path: b}}":                         "already identifies a job",
		"a: {ended: {unique: " + strings.Repeat("u", 201) + "}}":                "the unique key has 201 bytes",
		"a: {ended: {unique: '${run.time}'}}":                                   "unique can use only inputs",
		"a: {ended: {unique: u}}, b: {kind: k}":                                 "nothing waits for a",
		"a: {ended: {unique: u}}, b: {kind: k, each: p.csv, after: a}":          "b waits for a, but Heddle reads p.csv now",
		"a: {kind: k}, b: {run: inner.yaml, after: a, inputs: {id: '${a.id}'}}": "b: reads inner.yaml when it starts",
	} {
		got := told(t, "{once: o, name: n, jobs: {"+entries+"}}", "p.csv", "a\n1\n", "inner.yaml", "{name: i, inputs: {id: }, jobs: {a: {ended: '${input.id}'}}}")
		if !strings.Contains(got, want) {
			t.Errorf("%s:\n%s\nwant %q", entries, got, want)
		}
	}
}

// The limit of a wait for another run is not a time for which the file sleeps.
func TestEndedIsNotASleep(t *testing.T) {
	f, err := load(t, "{name: n, jobs: {a: {ended: {unique: u}, within: 30d}, b: {after: a, kind: http, args: {url: 'http://x/${a.rows}'}}}}")
	if err != nil {
		t.Fatal(err)
	}
	if shortest, sleep := f.Shortest(nil, now), f.order()["a"].Sleep; shortest != 0 || sleep != 0 {
		t.Errorf("the file takes at least %v, and added rows sleep for %v", shortest, sleep)
	}
}
