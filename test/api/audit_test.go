package api

import (
	"testing"
)

// A call that succeeds as a whole has an entry if a part of it is refused. The entry names a queue, but no unique key.
func TestAuditOfRefusedParts(t *testing.T) {
	t.Parallel()
	url := startTeams(t).leader
	testWorkersStayInScope(t, url)
	admin, web := holder{t, url, "admin"}, holder{t, url, "web"}
	for _, method := range []string{"Report", "StoreCalls"} {
		admin.gets(`the queue \"billing\"`, "AuditService/List", `{"types": ["refusal"], "author": "shop-worker", "action": %q}`, method)
	}
	const keyedJob = `"unique": "ada@example.com", "job": {"kind": "k"}`
	admin.submits(isCreated, keyedJob)
	web.submits("permission_denied", keyedJob)
	admin.gets(`the unique key \"…\"`, "AuditService/List", `{"types": ["refusal"], "author": "web", "action": "Submit"}`)
}
