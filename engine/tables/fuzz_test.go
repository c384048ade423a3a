package tables

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/rules/target"
)

// The engine and the SDK agree on what an ID means.
func FuzzParseJobID(f *testing.F) {
	const run = "0199a0b0-0000-7000-8000-00000000000A"
	for _, text := range []string{run, run + "/7", run + "/0", run + "17", "{" + run + "}", strings.Repeat("a", uuidTextLen)} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		job, err := ParseJobID(text)
		if workflow, _, _ := strings.Cut(text, "/"); err == nil && (job.Node < 1 || job.Workflow.String() != strings.ToLower(workflow)) {
			t.Errorf("%q is read as %v", text, job)
		}
		want, ok := target.ParseID(text)
		want.Node = max(want.Node, 1)
		if ok && job != want {
			t.Errorf("%q is read as %v (%v), but the SDK reads %v", text, job, err, want)
		}
	})
}

// A search for an error's group finds that error.
func FuzzErrorGroup(f *testing.F) {
	f.Add(`550 5.1.1 <zoë@example.com>: "no \" user" at 10.0.0.7:25` + "\nsecond line")
	f.Add("can't pay order 404: HTTP 503, exit status 2, SQLSTATE 40P01")
	f.Fuzz(func(t *testing.T, text string) {
		rest := strings.ToValidUTF8(text, "?")
		group := ErrorGroup(rest)
		for part := range strings.SplitSeq(group, ellipsis) {
			_, after, found := strings.Cut(rest, part)
			if !found || !utf8.ValidString(part) {
				t.Fatalf("%q does not match its group %q", text, group)
			}
			rest = after
		}
	})
}

func FuzzDetailsRoundTrip(f *testing.F) {
	f.Add(EncodeDetails(&dag.Node{FailFast: true, Concurrency: 300, NumWaiters: 2}))
	f.Fuzz(func(t *testing.T, column []byte) {
		var first, second dag.Node
		DecodeDetails(&first, column)
		DecodeDetails(&second, EncodeDetails(&first))
		if first != second {
			t.Errorf("%+v is read back as %+v", first, second)
		}
	})
}
