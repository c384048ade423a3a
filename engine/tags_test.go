//go:build slow

package engine

import (
	"net/http"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// What a member of an earlier release stores is found by its tags, and is indexed once that member is upgraded.
func TestTagsWithAnOldMember(t *testing.T) {
	t.Parallel()
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	r := newRing(t, nil, "a", "b", "c")
	upgraded, old := r.configs["b"], r.configs["b"]
	old.features, old.Version = fsm.Features(), "0.9"
	old.features[ability.Feature] = ability.Oldest - 1
	r.configs["b"] = old
	r.start("a", "b", "c")
	r.voters("a", "b", "c")
	r.known("a", "b", "c")
	base := "http://" + r.engines["a"].Addr()
	conn, err := pgx.Connect(t.Context(), r.dsn)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close(t.Context())
	holds := func(condition string) func() bool {
		return func() (yes bool) { return conn.QueryRow(t.Context(), "SELECT "+condition).Scan(&yes) == nil && yes }
	}
	found := func(when string) {
		t.Helper()
		if jobs, _ := enginetest.MustCallJSON(t, base, "JobService/List", `{"filter": {"tag": "x"}}`)["jobs"].([]any); len(jobs) != 1 {
			t.Errorf("%s: %d jobs", when, len(jobs))
		}
	}
	await.Until(t, "the index is not trusted", holds(`node <> 0 FROM heddle.tag_index`))
	enginetest.MustCallJSON(t, base, "WorkflowService/Submit", `{"submissions": [{"job": {"kind": "k", "options": {"tags": ["x"]}}}]}`)
	if _, err := conn.Exec(t.Context(), `DELETE FROM heddle.tags`); err != nil { // b would not have written it
		t.Fatal(err)
	}
	found("beside the old member")

	r.stop("b")
	r.configs["b"] = upgraded
	r.start("b")
	await.Until(t, "the index is complete", holds(`node = 0 AND (SELECT count(*) FROM heddle.tags) = 1 FROM heddle.tag_index`))
	found("after the upgrade")
}
