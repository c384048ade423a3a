package chaos

import (
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
)

// Three engines and two workers of the last release are upgraded under load. Both releases lead the mixed cluster in turn,
// and one old worker stays to the end.
func TestUpgradeFromTheLastRelease(t *testing.T) {
	e := newEndurance(t, 0)
	shop := e.openShop(t, 1)
	for _, n := range e.Cluster.Nodes {
		await.Until(t, n.ID+" reports the version "+*oldCommit, func() bool { return e.version(n) == *oldCommit })
	}

	e.upgrade(0)
	for _, n := range e.Cluster.Nodes {
		if version := e.version(n); version == *oldCommit {
			t.Errorf("%s still has the version %s", n.ID, version)
		}
	}

	shop.close()
	if verdict := e.judge(t, await.Patience); verdict.Losses != 0 {
		t.Errorf("the upgrade has cost %d attempts", verdict.Losses)
	}
	if shop.audit(t) == 0 {
		t.Error("no flow has run")
	}
}
