package raftsched

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// The leader's program stays up and never calls Stop. The others elect a leader all the same.
func TestLeaderWithHungDiskIsReplaced(t *testing.T) {
	three(t, func(t *testing.T, r *ring) {
		old := r.lead()
		k := old.at().worker("p0")
		node, p := old.now()
		p.mu.Lock()
		p.mayFail = true
		p.mu.Unlock()
		p.pause(true)
		begun := time.Now()
		if _, _, err := node.OpenSession(t.Context(), Worker{Name: "w", Process: "p1"}); err == nil {
			t.Error("a session was opened without the disk")
		}
		k.w = r.lead(old).at()
		if d := time.Since(begun); d > 6*time.Second {
			t.Errorf("another leader after %v", d)
		}
		k.mustBeat()
	})
}

// Raft queues the request while it waits for the disk, and may never answer it after it has been shut down.
// Stop waits for the transfer, and so would hang too.
func TestTransferEndsWhenTheLeaderFails(t *testing.T) {
	three(t, func(t *testing.T, r *ring) {
		leader := r.lead()
		node, p := leader.now()
		successor, _ := node.raftServer(r.others(leader)[0].id)
		p.mu.Lock()
		p.mayFail = true
		p.mu.Unlock()
		p.pause(true)
		r.wg.Go(func() { _, _, _ = node.OpenSession(context.Background(), Worker{Name: "w", Process: "p1"}) })
		r.await(time.Second, "the leader waits for its disk", func() bool { return node.health.writes.Pending() != 0 })

		result := make(chan error, 1)
		go func() { result <- node.transferRaftLeadership(successor) }()
		select {
		case err := <-result:
			if !errors.Is(err, raft.ErrRaftShutdown) {
				t.Errorf("got %v, want %v", err, raft.ErrRaftShutdown)
			}
		case <-time.After(time.Minute):
			t.Error("the transfer is still waiting a minute after the disk began to hang")
		}
	})
}

func TestFollowerReportsHungDisk(t *testing.T) {
	for name, causeWrite := range map[string]func(leader, other *ringNode){
		"entry": func(leader, _ *ringNode) { leader.at().worker("p0") },
		"term":  func(leader, other *ringNode) { _, _ = leader.at().node.Transfer(context.Background(), other.id) },
	} {
		t.Run(name, func(t *testing.T) {
			three(t, func(t *testing.T, r *ring) {
				time.Sleep(3 * time.Second) // until the members have written their records
				leader := r.lead()
				others := r.others(leader)
				node, p := others[0].now()
				p.pause(true)
				causeWrite(leader, others[1])
				for _, d := range []time.Duration{4 * time.Second, 20 * time.Second} {
					time.Sleep(d)
					if st := node.Status(); !st.Hindered || !strings.Contains(st.Trouble, "the disk of") {
						t.Errorf("hindered: %t, trouble: %q", st.Hindered, st.Trouble)
					}
				}
				p.pause(false)
				r.await(20*time.Second, "the follower recovers", func() bool {
					st := node.Status()
					return !st.Hindered && st.LastIndex == r.lead().at().node.Status().LastIndex
				})
			})
		})
	}
}

// Writes that follow each other without a gap are not one hung write.
func TestSlowDisksChangeNothing(t *testing.T) {
	for size, writeTime := range map[int]time.Duration{1: 2900 * time.Millisecond, 3: 900 * time.Millisecond} {
		synctest.Test(t, func(t *testing.T) {
			r := newRingOver(t, size, 1, quiet(near))
			defer r.close()
			leader := r.lead().at()
			k := leader.worker("p0")
			r.beatFor(2*time.Second, k, anyNode)
			before := leader.node.Status()
			for _, n := range r.nodes {
				_, p := n.now()
				p.mu.Lock()
				p.writeTime = writeTime
				p.mu.Unlock()
			}
			r.wg.Go(func() {
				for range 10 {
					_, _, _ = leader.node.OpenSession(t.Context(), Worker{Name: "w", Process: "p1"})
				}
			})
			r.beatFor(20*writeTime, k, anyNode)
			k.mustBeat()
			for _, n := range r.nodes {
				if st := n.at().node.Status(); st.Epoch != before.Epoch || st.Hindered {
					t.Errorf("%d nodes: epoch %d, was %d; trouble: %q", size, st.Epoch, before.Epoch, st.Trouble)
				}
			}
		})
	}
}
