//go:build slow

package raftsched

import (
	"testing"

	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// TestSnapshotsStaySmall: 100,000 leases make a snapshot of a few megabytes, and
// what is behind it leaves the log but for the trailing entries. A member that
// was away, and one that is new, get it.
func TestSnapshotsStaySmall(t *testing.T) {
	t.Parallel()
	s := newStreet(t)
	first := s.start("n1", nil, 0)
	s.leader()
	s.start("n2", []string{first.addr}, 0)
	s.await("n2 votes", func() bool { return len(s.voters(first.node)) == 2 })
	s.start("n3", []string{first.addr}, 0)
	s.await("n3 votes", func() bool { return len(s.voters(first.node)) == 3 })
	s.stop("n3")

	r := first.node.reign.Load()
	opened, err := r.commit(fsm.OpenSession{Worker: "w"})
	if err != nil {
		t.Fatal(err)
	}
	node := int32(0)
	for range 100 {
		c := &fsm.Schedule{Epoch: r.epoch.Load()}
		for range 1000 {
			node++
			id := uid.Workflow{0: byte(node), 1: byte(node >> 8), 2: byte(node >> 16), 15: byte(node)}
			c.Grants = append(c.Grants, fsm.Grant{Job: uid.Job{Workflow: id, Node: node}, Session: opened.Session, Poll: 1})
		}
		if res, err := r.commit(c); err != nil || len(res.Rejected) > 0 {
			t.Fatal(res, err)
		}
	}
	rc := first.node.raft.ReloadableConfig()
	rc.TrailingLogs = 10
	if err := first.node.raft.ReloadConfig(rc); err != nil {
		t.Fatal(err)
	}
	if err := first.node.raft.Snapshot().Error(); err != nil {
		t.Fatal(err)
	}
	list, err := first.node.disk.Snapshots.List()
	if err != nil || len(list) == 0 {
		t.Fatal(list, err)
	}
	if size := list[0].Size; size < 1_000_000 || size > 5_000_000 {
		t.Errorf("a snapshot of 100,000 leases has %d bytes", size)
	}
	if low, err := first.node.disk.Log.FirstIndex(); err != nil || low+20 < list[0].Index {
		t.Errorf("the log begins at %d, the snapshot is of %d: %v", low, list[0].Index, err)
	}
	// n3 misses entries that are gone; n4 has none.
	s.open(s.all["n3"], listen(t), []string{first.addr}, 0)
	s.start("n4", []string{first.addr}, 0)
	for _, id := range []string{"n3", "n4"} {
		s.await(id+" has all leases", func() bool { return s.all[id].leases() == 100_000 })
	}
	s.await("n4 votes", func() bool { return len(s.voters(first.node)) == 4 })
	sums := map[uint64]bool{}
	s.await("all are at one index", func() bool {
		indexes := map[uint64]bool{}
		clear(sums)
		for _, m := range s.all {
			m.node.state.read(func(st *fsm.State) {
				indexes[st.Index()] = true
				sums[st.Sum()] = true
			})
		}
		return len(indexes) == 1
	})
	if len(sums) != 1 {
		t.Errorf("I11: %d states at one index", len(sums))
	}
}
