package engine

import (
	"strings"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// A leader of an older version would pass over what handlers store: as long as there may be
// one, they are refused, with the name of that engine.
func TestStepsWithAnOldMember(t *testing.T) {
	rounds.Long(t)
	t.Parallel()
	r := newRing(t, nil, "a", "b", "c")
	old := r.configs["b"]
	old.features, old.Version = map[string]uint64{fsm.FeatureCheck: 1, fsm.FeatureUnique: 1, fsm.FeatureSchedules: 1, fsm.FeatureLimits: 1}, "0.9"
	r.configs["b"] = old
	r.start("a", "b", "c")
	r.voters("a", "b", "c")
	r.known("a", "b", "c")
	r.uses("a", fsm.FeatureLimits, 1)
	ask := func(node string) error {
		_, err := r.dial(node).ReadSteps(t.Context(), connect.NewRequest(&heddlev1.ReadStepsRequest{
			Session: 1, Lease: &heddlev1.HeldLease{WorkflowId: make([]byte, 16), Node: 1, Lease: 1},
		}))
		return err
	}
	const says = "engine b (version 0.9) does not support steps; upgrade it"
	for _, node := range []string{"a", "c"} {
		await.Until(t, "a refusal", func() bool {
			err := ask(node)
			if connect.CodeOf(err) == connect.CodeUnavailable {
				return false
			}
			if connect.CodeOf(err) != connect.CodeFailedPrecondition || !strings.Contains(err.Error(), says) {
				t.Fatalf("asked at %s: %v", node, err)
			}
			return true
		})
	}
	r.stop("b")
	old.features, old.Version = nil, ""
	r.configs["b"] = old
	r.start("b")
	r.uses("a", fsm.FeatureSteps, 1)
	await.Until(t, "an answer", func() bool { return connect.CodeOf(ask("a")) == connect.CodeAborted }) // there is no such lease
}
