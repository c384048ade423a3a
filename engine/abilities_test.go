//go:build slow

package engine

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/raftsched/fsm"
	heddle "github.com/heddle-io/heddle/sdk"
)

// A member of an earlier release may lead, and would drop these fields. So the SDK does not leave the refusal to the leader.
func TestNewFieldsWithAnOldMember(t *testing.T) {
	t.Parallel()
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	r := ringWithMemberBelow(t, ability.FlowNotes)
	const refusal = "engine b (version 0.9) does not support "
	for _, id := range []string{"a", "b", "c"} {
		base := "http://" + r.engines[id].Addr()
		c, err := heddle.NewClient(heddle.ClientConfig{Addrs: []string{base}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		_, from := c.RetryFlowsFrom(t.Context(), heddle.JobFilter{Kind: "flow:k"}, "pay")
		_, post := heddle.NewSignal[int]("go").PostToAll(t.Context(), c, heddle.JobFilter{Kind: "flow:k"}, 1)
		_, cancel := c.CancelJobs(t.Context(), heddle.JobFilter{Queue: "default", At: "pay"})
		for _, condition := range []string{
			`"at": ""`, `"waitingFor": "WAITING_FOR_FIX"`, `"standingFrom": "2020-01-01T00:00:00Z"`, `"standingTo": "2020-01-01T00:00:00Z"`,
			`"undoing": false`, `"cutOff": true`, `"openAt": "2020-01-01T00:00:00Z"`, `"mailboxFilling": true`,
		} {
			start := `{"id": "` + enginetest.NewID() + `", "action": "ACTION_CANCEL", "selection": {"filter": {"queue": "default", ` + condition + `}}}`
			if answer := fmt.Sprint(enginetest.CallJSON(t, base, "OperationService/Start", start)); !strings.Contains(answer, refusal) {
				t.Errorf("an operation with %s at %s: %s", condition, id, answer)
			}
		}
		for err, field := range map[error]string{
			cancel: "this filter",
			from:   "bulk posts to flows", post: "bulk posts to flows",
		} {
			if !errors.Is(err, heddle.ErrRefused) || !strings.Contains(err.Error(), refusal+field) {
				t.Errorf("%s at %s: %v", field, id, err)
			}
		}
	}
}

// An engine of 0.6.0 could lead, and would ignore these options.
func TestBatchOptionsWithAnOldMember(t *testing.T) {
	t.Parallel()
	r := ringWithMemberBelow(t, ability.Batches)
	r.uses("a", fsm.FeatureSchedules, 1)

	run := enginetest.NewID()
	enginetest.MustCallJSON(t, r.url("a"), "WorkflowService/Submit", `{"submissions": [{"id": "`+run+`", "root": {"open": true}, "graph": {"nodes": [{"job": {"kind": "grow"}}]}}]}`)
	calls := [][2]string{{"WorkflowService/AppendPart", `{"workflowId": "` + run + `", "uploadId": "` + run + `", "nodes": [{"job": {"kind": "k"}}]}`}}
	for _, node := range []string{`{"batch": {"failFast": true}}`, `{"batch": {"concurrency": 4}}`, `{"job": {"kind": "k"}, "producer": true}`} {
		graph := `"graph": {"nodes": [` + node + `]}`
		calls = append(calls,
			[2]string{"WorkflowService/Submit", `{"submissions": [{` + graph + `}]}`},
			[2]string{"WorkflowService/Append", `{"workflowId": "` + run + `", ` + graph + `}`},
			[2]string{"ScheduleService/Put", `{"schedule": {"name": "s", "cron": "@daily", "work": {` + graph + `}}}`})
	}
	for _, call := range calls {
		if answer := fmt.Sprint(enginetest.CallJSON(t, r.url("a"), call[0], call[1])); !strings.Contains(answer, "engine b (version 0.9) does not support") {
			t.Errorf("%s: %s", call, answer)
		}
	}

	r.upgrade("b")
	for _, call := range calls {
		if answer := fmt.Sprint(enginetest.CallJSON(t, r.url("a"), call[0], call[1])); strings.Contains(answer, "code:") {
			t.Errorf("%s after the upgrade: %s", call, answer)
		}
	}
}

// ringWithMemberBelow starts the engines a, b and c. Engine b has version 0.9, and lacks this level of abilities.
func ringWithMemberBelow(t *testing.T, level uint64) *ring {
	t.Helper()
	return startWithMemberBelow(newRing(t, nil, "a", "b", "c"), level)
}

// startWithMemberBelow is ringWithMemberBelow for a ring that the test has configured.
func startWithMemberBelow(r *ring, level uint64) *ring {
	r.t.Helper()
	old := r.configs["b"]
	old.features, old.Version = fsm.Features(), "0.9"
	old.features[ability.Feature] = level - 1
	r.configs["b"] = old
	r.start("a", "b", "c")
	r.voters("a", "b", "c")
	r.known("a", "b", "c")
	for id, e := range r.engines { // a follower learns the members' levels a moment after the leader
		await.Until(r.t, id+" knows the level of b", func() bool {
			return slices.ContainsFunc(e.node.Status().Members, func(m raftsched.MemberStatus) bool { return m.ID == "b" && m.Below(level) })
		})
	}
	return r
}

// upgrade restarts a member with the level of this build, and waits until all engines use that level.
func (r *ring) upgrade(id string) {
	r.t.Helper()
	r.stop(id)
	r.configs[id] = atLevel(r.configs[id], ability.Now)
	r.start(id)
	for id, e := range r.engines {
		await.Until(r.t, id+" uses the newest level", func() bool { return e.leader.Level() == ability.Now })
	}
	r.leader()
}

// An engine of an earlier release would not give the owners of a flow to its next run.
func TestPostWithAnOwnerAndAnOldMember(t *testing.T) {
	t.Parallel()
	path, header := writeTokens(t, RoleSubmitter)
	withTokens := func(c *Config) { c.Tokens, c.ClusterSecret = path, "between us nodes" }
	r := startWithMemberBelow(newRing(t, withTokens, "a", "b", "c"), ability.Owners)
	postAs := func(role Role, key string) map[string]any {
		body := `{"signal": "s", "start": {"flow": {"kind": "k"}, "unique": "` + key + `"}}`
		return enginetest.CallJSON(t, r.url("a"), "WorkflowService/Post", body, "Authorization", header[role])
	}
	const refusal = "engine b (version 0.9) does not support submitters and tokens with a scope"
	if answer := postAs(RoleSubmitter, "owned"); !strings.Contains(fmt.Sprint(answer), refusal) {
		t.Errorf("with an owner: %v", answer)
	}
	if answer := postAs(RoleOperator, "plain"); answer["workflowId"] == nil {
		t.Errorf("without an owner: %v", answer)
	}
	r.upgrade("b")
	if answer := postAs(RoleSubmitter, "owned"); answer["workflowId"] == nil {
		t.Errorf("after the upgrade: %v", answer)
	}
}

// An engine of an earlier release would end such an operation as if it were done.
func TestOperationsOnTaggedWorkflowsWithAnOldMember(t *testing.T) {
	t.Parallel()
	r := ringWithMemberBelow(t, ability.Operations)
	start := `{"id": "` + enginetest.NewID() + `", "action": "ACTION_DELETE", "selection": {"filter": {"tag": "customer-42"}, "taggedWorkflows": true}}`
	answer := fmt.Sprint(enginetest.CallJSON(t, "http://"+r.engines["a"].Addr(), "OperationService/Start", start))
	if !strings.Contains(answer, "engine b (version 0.9) does not support bulk operations that use a scoped token or select workflows by tag") {
		t.Error(answer)
	}
}

// writeTokens makes a token for each of the four usual roles and for those in more, named for its role, and gives the
// header of each.
func writeTokens(t testing.TB, more ...Role) (path string, header map[Role]string) {
	t.Helper()
	header = map[Role]string{}
	var lines []string
	for _, r := range append([]Role{RoleViewer, RoleOperator, RoleAdmin, RoleWorker}, more...) {
		secret, line, err := NewToken("the-"+r.String(), r)
		if err != nil {
			t.Fatal(err)
		}
		header[r], lines = "Bearer "+secret, append(lines, line)
	}
	path = filepath.Join(t.TempDir(), "tokens")
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return path, header
}
