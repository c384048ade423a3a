package api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
)

func testMovesStayInScope(t *testing.T, url string) {
	shop, admin := holder{t, url, "shop-operator"}, holder{t, url, "admin"}
	kind := "moved-" + enginetest.NewID()
	const job = `{"job": {"kind": %q, "queue": %q}}`
	submit := func(queues ...string) string {
		var nodes []string
		for _, queue := range queues {
			nodes = append(nodes, fmt.Sprintf(job, kind, queue))
		}
		return admin.submits(isCreated, `"graph": {"nodes": [%s]}`, strings.Join(nodes, ","))
	}
	own, foreign, shared := submit("shop"), submit("billing"), submit("shop", "billing")
	ofRun := func(run string) string { return fmt.Sprintf(`{"filter": {"workflowId": %q}}`, run) }
	for _, c := range []struct{ want, selection, move string }{
		{isDenied, ofRun(own), `{"queue": "billing", "withoutWorker": true}`},
		{isDenied, ofRun(own), `{"queue": "*", "withoutWorker": true}`},
		{isDenied, ofRun(foreign), `{"queue": "shop", "withoutWorker": true}`},
		{isDenied, ofRun(shared), `{"priority": 1}`},
		{"move.priority", ofRun(own), `{"priority": 5}`},
		{"has no destination", ofRun(own), `{}`},
	} {
		fields := fmt.Sprintf(`"action": "ACTION_MOVE", "selection": %s, "move": %s`, c.selection, c.move)
		shop.gets(c.want, "OperationService/Count", `{%s}`, fields)
		shop.gets(c.want, "OperationService/Start", `{"id": %q, %s}`, enginetest.NewID(), fields)
	}
	shop.gets("use ACTION_MOVE", "OperationService/Count", `{"action": "ACTION_CANCEL", "selection": %s, "move": {"priority": 1}}`, ofRun(own))

	id := enginetest.NewID()
	shop.gets(id, "OperationService/Start", `{"id": %q, "action": "ACTION_MOVE", "selection": {"filter": {"kind": %q}}, "move": {"queue": "shop_fast", "withoutWorker": true}}`, id, kind)
	await.Until(t, "the move finishes", func() bool {
		return strings.Contains(shop.call("OperationService/Get", `{"id": %q}`, id), "finishedAt")
	})
	for job, queue := range map[string]string{own: "shop_fast", foreign: "billing", shared: "shop"} {
		admin.gets(fmt.Sprintf(`"queue":%q`, queue), "JobService/Get", `{"id": "%s/1"}`, job)
	}
}
