package workfile

import (
	"strings"
	"testing"
)

func TestMistakesOfASeries(t *testing.T) {
	const list, job = "each: {file: p.csv, id: email}, ", "jobs: {a: {kind: k}}"
	for keys, want := range map[string]string{
		"each: p.csv, " + job:    "knows its rows by their id",
		list + "once: o, " + job: "remove once",
		list + "schedule: {cron: '@daily', overlap: allow}, " + job: "needs the overlap skip",
		list + "jobs: {a: {kind: k, each: q.csv}}":                  "remove its own each",
		list + "jobs: {a: {run: other.yaml}}":                       "cannot run another file",
		list + "jobs: {a: {sleep: '09:00'}}":                        "sleep needs a duration",
	} {
		if _, err := Read("f.yaml", "{name: n, "+keys+"}", nil, now); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", keys, err, want)
		}
	}
}
