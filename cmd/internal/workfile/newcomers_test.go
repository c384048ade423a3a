package workfile

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// ways adds all rows of a file to a run of it that has none, and describes the nodes that are added for the list b.
func ways(t *testing.T, f *File, run *Outline) (lines []string) {
	t.Helper()
	newcomers := f.Newcomers()
	newcomers.Follow(run)
	for _, e := range f.Lists() {
		newcomers.HasList(&heddlev1.Batch{Name: e.Name}, &e.Rows.List)
	}
	describe := func(g *heddlev1.Graph, _ int) error {
		for _, n := range g.GetNodes() {
			if strings.HasPrefix(n.GetIn(), "b.") && strings.HasSuffix(n.GetIn(), "/rows") {
				lines[len(lines)-1] += " has " + n.GetName()
			}
			if n.GetIn() != "" || !strings.HasPrefix(n.GetName(), "b.") || n.GetWait().GetQuestion() != nil {
				continue
			}
			line := n.GetName()
			if strings.Contains(line, "sleep") {
				line += " " + n.GetWait().GetFor().AsDuration().String()
			}
			line += " after"
			if n.GetJoin() > 0 {
				line += fmt.Sprintf(" %d of", n.GetJoin())
			}
			for _, p := range n.GetAfter() {
				var on heddlev1.Outcome
				for _, outcome := range p.GetOn() {
					on |= outcome
				}
				line += fmt.Sprintf(" %s:%d", p.GetPath(), max(on, 1))
			}
			lines = append(lines, line)
		}
		return nil
	}
	for _, e := range newcomers.Lists() {
		if err := newcomers.Add(e, 1, describe); err != nil {
			t.Fatal(err)
		}
	}
	return lines
}

func TestAddedRowsWaitForTheirOwnEarlierJobs(t *testing.T) {
	const a = "a: {kind: k, each: {file: a.csv, id: id}}"
	for _, c := range []struct {
		name, b, others string
		want            []string
	}{
		{"directly", "after: {a: finished}", a, []string{"b.2 after a.2:7 b.2.ok:1 has x", "b.3 after b.2.ok:1 has y"}},
		{"not at all", "tags: t", a, []string{"b.2 after b.2.ok:1 has x has y"}},
		{"through sleeps", "after: t", a + ", s: {after: {a: finished}, sleep: 3d}, t: {after: s, sleep: 1h}", []string{
			"b.2.sleep-1 72h0m0s after a.2:7", "b.2.sleep-2 1h0m0s after b.2.sleep-1:1", "b.2 after b.2.sleep-2:1 b.2.ok:1 has x", "b.3 after b.2.ok:1 has y",
		}},
		{"through a job that has to fail, and a question", "after: s", a + ", j: {after: a, kind: k}, q: {after: {j: failed}, ask: Go}, s: {after: q, sleep: 1h}", []string{
			"b.2.gate-1 after a.2:1", "b.2.gate-2 after j:2 b.2.gate-1:1", "b.2.sleep-3 1h0m0s after q:1 b.2.gate-2:1",
			"b.2 after b.2.sleep-3:1 b.2.ok:1 has x", "b.3 after b.2.ok:1 has y",
		}},
		{"through one of two", "after: [w, z], need: 1", a + ", w: {after: a, signal: paid}, z: {sleep: 1d}", []string{
			"b.2.gate-1 after a.2:1", "b.2.gate-2 after w:1 b.2.gate-1:1", "b.2.gate-3 after 1 of b.2.gate-2:1 z:1",
			"b.2 after b.2.gate-3:1 b.2.ok:1 has x", "b.3 after b.2.ok:1 has y",
		}},
		{"through a list that has only one of them", "after: m", a + ", m: {after: a, kind: k, each: {file: b.csv, id: id, where: {id: y}}}", []string{
			"b.2.gate-1 after a.2:1", "b.2 after m:1 b.2.gate-1:1 b.2.ok:1 has x", "b.3 after m.2:1 b.2.ok:1 has y",
		}},
		{"by another column", "after: a", "a: {kind: k, each: {file: a.csv, id: mail}}", []string{"b.2 after b.2.ok:1 has x", "b.3 after a.2:1 b.2.ok:1 has y"}},
		{"if nothing tells who is who", "after: a", "a: {kind: k, each: a.csv}", []string{"b.2 after a.2:1 b.2.ok:1 has x has y"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			lists := []string{"a.csv", "id,mail\nX,m\n", "b.csv", "id,mail\nx,n\ny,m\n"}
			text := "{name: n, once: o, jobs: {b: {kind: k, each: {file: b.csv, id: id}, " + c.b + "}, " + c.others + "}}"
			run := outlineOf(t, text, lists...)
			// The order is the run's, whatever the file says by now.
			f, err := load(t, strings.NewReplacer(c.b, "queue: q", "3d", "1s").Replace(text), lists...)
			if err != nil {
				t.Fatal(err)
			}
			if got := ways(t, f, run); !slices.Equal(got, c.want) {
				t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(c.want, "\n"))
			}
		})
	}
}
