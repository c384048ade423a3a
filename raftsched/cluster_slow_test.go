//go:build slow

package raftsched

import (
	"context"
	"errors"
	"strings"
	"testing"
)

// TestJoinAndLeave: a cluster of one grows to three by joining, a member comes
// back with another address, and one is removed for good.
func TestJoinAndLeave(t *testing.T) {
	t.Parallel()
	s := newStreet(t)
	first := s.start("n1", nil, 0)
	s.leader()
	cluster := first.node.Cluster()
	s.start("n2", []string{first.addr}, 0)
	s.await("n2 votes", func() bool { return len(s.voters(first.node)) == 2 })
	s.start("n3", []string{s.all["n2"].addr}, 0)
	s.await("n3 votes", func() bool { return len(s.voters(first.node)) == 3 })
	s.stop("n3")
	third := s.start("n3", []string{s.all["n2"].addr}, 0)
	s.await("n3 has its new address", func() bool {
		for _, m := range first.node.Status().Members {
			if m.ID == "n3" && m.RaftAddr == third.addr && m.APIAddr == third.cfg.APIAddr {
				return true
			}
		}
		return false
	})
	s.await("n3 knows the leader", func() bool { _, known := third.node.LeaderHint(); return known })
	if id := third.node.Cluster(); id != cluster {
		t.Errorf("cluster %v of n3, %v of n1", id, cluster)
	}
	if err := first.node.Remove(context.Background(), "n3"); err != nil {
		t.Fatal(err)
	}
	if got := s.voters(first.node); strings.Join(got, " ") != "n1 n2" {
		t.Errorf("voters %v", got)
	}
	s.await("n3 says that it was removed", func() bool { return strings.Contains(third.node.Status().Trouble, ErrRemoved.Error()) })
	if err := first.node.Remove(context.Background(), "n3"); !errors.Is(err, ErrNoMember) {
		t.Errorf("removed twice: %v", err)
	}
	if err := s.all["n2"].node.Remove(context.Background(), "n1"); !errors.Is(err, ErrNotLeader) {
		t.Errorf("removed by a follower: %v", err)
	}
}
