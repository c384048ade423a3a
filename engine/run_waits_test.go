//go:build slow

package engine

import (
	"fmt"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// An engine of an earlier release could lead, and would never end a wait for another run.
func TestRunWaitsWithAnOldMember(t *testing.T) {
	t.Parallel()
	r := ringWithMemberBelow(t, ability.Together)
	r.uses("a", fsm.FeatureSchedules, 1)

	const refusal = "engine b (version 0.9) does not support waits for other runs"
	const graph = `"graph": {"nodes": [{"wait": {"ended": {"unique": "import"}}}]}`
	run := enginetest.NewID()
	enginetest.MustCallJSON(t, r.url("a"), "WorkflowService/Submit", `{"submissions": [{"id": "`+run+`", "root": {"open": true}, "graph": {"nodes": [{"job": {"kind": "grow"}}]}}]}`)
	calls := map[string]string{
		"WorkflowService/Submit": `{"submissions": [{` + graph + `}]}`,
		"WorkflowService/Append": `{"workflowId": "` + run + `", ` + graph + `}`,
		"ScheduleService/Put":    `{"schedule": {"name": "s", "cron": "@daily", "work": {` + graph + `}}}`,
	}
	for method, body := range calls {
		if answer := fmt.Sprint(enginetest.CallJSON(t, r.url("a"), method, body)); !strings.Contains(answer, refusal) {
			t.Errorf("%s: %s", method, answer)
		}
	}

	r.upgrade("b")
	for method, body := range calls {
		if answer := fmt.Sprint(enginetest.CallJSON(t, r.url("a"), method, body)); strings.Contains(answer, "code:") {
			t.Errorf("%s after the upgrade: %s", method, answer)
		}
	}
}
