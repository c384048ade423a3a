package chaos

import (
	"path/filepath"
	"testing"

	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/test/internal/rig"
)

// Three engines and two workers of the last release are upgraded under load. Both releases lead the mixed cluster in turn,
// and one old worker stays to the end. So does an application that is built with the last release.
func TestUpgradeFromTheLastRelease(t *testing.T) {
	e := newEndurance(t, 0)
	shop := e.openShop(t, 1)
	for _, n := range e.Cluster.Nodes {
		await.Until(t, n.ID+" reports the version "+*oldCommit, func() bool { return e.version(n) == *oldCommit })
	}

	client, err := rig.PlayIn(filepath.Join(e.Old, "worker"), rig.ClientPart, "client", filepath.Join(e.Dir, "client.log"),
		rig.ClientConfig{URLs: e.Cluster.URLs()}, nil)
	e.check(err)
	defer client.Kill()
	_, err = client.Hear("finished", await.Patience)
	e.check(err)

	e.upgrade(0)
	for _, n := range e.Cluster.Nodes {
		if version := e.version(n); version == *oldCommit {
			t.Errorf("%s still has the version %s", n.ID, version)
		}
	}

	e.check(client.Tell("stop"))
	if code, err := client.Await(await.Patience); code != 0 || err != nil {
		t.Errorf("the old client has ended with code %d: %v\n%s", code, err, client.LastWords())
	}
	shop.close()
	if verdict := e.judge(t, await.Patience); verdict.Losses != 0 {
		t.Errorf("the upgrade has cost %d attempts", verdict.Losses)
	}
	if shop.audit(t) == 0 {
		t.Error("no flow has run")
	}
}
