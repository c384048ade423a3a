package engine

import (
	"fmt"
	"strings"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// putDefaultQueue stores the queue of the kind "charge". It repeats the call while the engines are not ready.
func putDefaultQueue(t *testing.T, e *Engine, queue string) (err error) {
	t.Helper()
	client := heddlev1connect.NewKindServiceClient(e.HTTPClient(), "http://engine")
	eventually(t, "the call is answered", func() bool {
		_, err = client.Put(t.Context(), connect.NewRequest(&heddlev1.KindServicePutRequest{Defaults: &heddlev1.KindDefaults{Kind: "charge", Queue: queue}}))
		return connect.CodeOf(err) != connect.CodeUnavailable
	})
	return err
}

func defaultQueueAt(e *Engine) string { return e.wireLimits().Kinds.Get("charge").GetQueue() }

// wantDefaultsAtOnce expects a change to be at all engines when its call returns. A stalled machine may make the leader
// give up on one of them, so it asks for three changes in a row, which the poll cannot explain.
func wantDefaultsAtOnce(t *testing.T, engines ...*Engine) {
	t.Helper()
	for change, inARow := 0, 0; inARow < 3; change++ {
		queue := fmt.Sprint("queue-", change)
		if err := putDefaultQueue(t, engines[change%len(engines)], queue); err != nil || change == 30 {
			t.Fatalf("change %d: not all engines have the defaults at once: %v", change, err)
		}
		inARow++
		for _, e := range engines {
			if defaultQueueAt(e) != queue {
				inARow = 0
			}
		}
	}
}

func TestStoredDefaultsReachAllMembers(t *testing.T) {
	t.Parallel()
	r := newRing(t, nil, "a", "b", "c")
	r.start("a", "b", "c")
	r.voters("a", "b", "c")
	r.known("a", "b", "c")
	wantDefaultsAtOnce(t, r.engines["a"], r.engines["b"], r.engines["c"])

	away := r.follower()
	r.stop(away)
	if err := putDefaultQueue(t, r.engines[r.leader()], "meanwhile"); err != nil {
		t.Fatal(err)
	}
	r.start(away)
	if got := defaultQueueAt(r.engines[away]); got != "meanwhile" {
		t.Errorf("an engine has started with the default queue %q", got)
	}
}

func TestStoredDefaultsReachAllReplicas(t *testing.T) {
	t.Parallel()
	all := replicas(t, enginetest.Database(t), 2)
	eventually(t, "the replicas reach each other", func() bool {
		return len(all[0].node.Status().Members) == 2 && len(all[1].node.Status().Members) == 2 &&
			all[0].cluster.Answers(t.Context(), all[1].cfg.NodeID) == nil && all[1].cluster.Answers(t.Context(), all[0].cfg.NodeID) == nil
	})
	wantDefaultsAtOnce(t, all...)

	if _, err := all[0].pg.Main.Exec(t.Context(), "DELETE FROM kinds"); err != nil {
		t.Fatal(err)
	}
	eventually(t, "an engine finds a change that nobody has told it of", func() bool { return defaultQueueAt(all[1]) == "" })
}

// An engine of an earlier release would take submissions, and ignore the defaults.
func TestStoredDefaultsWithAnOldMember(t *testing.T) {
	rounds.Long(t)
	t.Parallel()
	r := ringWithMemberBelow(t, fsm.AbilitiesLanguages)
	if err := putDefaultQueue(t, r.engines["a"], "payments"); !strings.Contains(fmt.Sprint(err), "engine b (version 0.9) does not support stored defaults") {
		t.Error(err)
	}
}
