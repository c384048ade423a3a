//go:build slow

package engine

import (
	"strings"
	"testing"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/protocol/ability"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/raftsched/fsm"
	"github.com/heddle-io/heddle/schema"
	heddle "github.com/heddle-io/heddle/sdk"
)

// atLevel returns the configuration of an engine with another level of abilities.
func atLevel(c Config, level uint64) Config {
	c.features = fsm.Features()
	c.features[ability.Feature] = level
	return c
}

// keepsNotes returns the condition that an engine lets flows store their notes.
func keepsNotes(e *Engine) func() bool {
	return func() bool { return e.leader.Level() >= ability.FlowNotes }
}

func submitFlow(t *testing.T, e *Engine) error {
	t.Helper()
	_, err := inside(t, e).Submit(t.Context(), heddle.NewFlowKind[int, int]("trip").Job(1))
	return err
}

// A replica that was away during the upgrade does not lead, and holds nothing up.
func TestOldReplicaDoesNotLead(t *testing.T) {
	t.Parallel()
	dsn := enginetest.Database(t)
	first := replicas(t, dsn, 1)[0]
	if !keepsNotes(first)() {
		t.Error("a new leader hands out rounds before it keeps their notes")
	}
	second := startEngine(t, replicaOf(t, dsn))
	old := startEngine(t, atLevel(replicaOf(t, dsn), ability.Oldest))
	if _, err := first.node.Transfer(t.Context(), old.cfg.NodeID); err == nil || !strings.Contains(err.Error(), "too old to lead") {
		t.Errorf("a transfer to the old replica: %v", err)
	}
	if heir, err := first.node.Transfer(t.Context(), ""); err != nil || heir != second.cfg.NodeID {
		t.Errorf("the heir is %q, %v; want %s", heir, err, second.cfg.NodeID)
	}
	await.Until(t, "the heir leads", second.isDispatching)
	if err := submitFlow(t, second); err != nil {
		t.Errorf("a flow beside the old replica: %v", err)
	}
	stopEngine(t, first)
	stopEngine(t, second)
	await.Until(t, "the old replica says what to do", func() bool { return strings.Contains(old.cluster.Here().GetTrouble(), "upgrade it") })
	if old.isDispatching() {
		t.Error("the old replica leads")
	}
	await.Until(t, "a new replica leads", startEngine(t, replicaOf(t, dsn)).isDispatching)
}

// During an upgrade, the level in use is that of the oldest member, whoever leads.
func TestOldReplicaLeadsDuringAnUpgrade(t *testing.T) {
	t.Parallel()
	dsn := enginetest.Database(t)
	old := startEngine(t, atLevel(replicaOf(t, dsn), ability.Oldest))
	await.Until(t, "the old replica leads", old.isDispatching)
	pgtest.Exec(t, dsn, `UPDATE heddle.seat SET features = features - 'abilities'`) // as a release that stores no level leaves it
	upgraded := startEngine(t, replicaOf(t, dsn))
	if err := submitFlow(t, upgraded); err != nil {
		t.Errorf("a flow under the old leader: %v", err)
	}
	for _, move := range [][2]*Engine{{old, upgraded}, {upgraded, old}} {
		if _, err := move[0].node.Transfer(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		await.Until(t, "the other one leads", move[1].isDispatching)
		if level := upgraded.cluster.Abilities().InUse(); level != ability.Oldest || keepsNotes(upgraded)() {
			t.Errorf("level %d is in use", level)
		}
	}
	stopEngine(t, old)
	await.Until(t, "the level rises", keepsNotes(upgraded))
}

// A member of a configured cluster that is set back to an earlier release does not lead.
func TestOldMemberDoesNotLead(t *testing.T) {
	t.Parallel()
	r := newRing(t, nil, "a", "b", "c")
	r.start("a", "b", "c")
	r.voters("a", "b", "c")
	for id, e := range r.engines {
		await.Until(t, id+" knows the level", keepsNotes(e))
	}
	r.stop("b")
	old := atLevel(r.configs["b"], ability.Now-1)
	old.Version = "0.9"
	r.configs["b"] = old
	r.start("b")
	await.Until(t, "the leader refuses the old member", func() bool {
		leader := r.engines[r.leader()]
		for _, m := range leader.node.Status().Members {
			if m.Version == old.Version {
				_, err := leader.node.Transfer(t.Context(), "b")
				return err != nil && strings.Contains(err.Error(), "too old to lead")
			}
		}
		return false
	})
	status := r.engines["b"].node.Status()
	if _, err := r.engines["b"].store.Takeover(t.Context(), status.Cluster, status.Epoch+100); pg.Code(err) != takeover.CodeTooOld {
		t.Errorf("a takeover by the old member: %v", err)
	}
}

// An engine of the release before a higher level starts only after a migration has been taken back.
func TestOldEngineLeadsAfterGoingBack(t *testing.T) {
	t.Parallel()
	dsn := enginetest.Database(t)
	config := testConfig(t, dsn)
	stopEngine(t, startEngine(t, atLevel(config, ability.Now+1)))
	if refusal := startFails(t, config); !strings.Contains(refusal, "too old to lead") {
		t.Errorf("refused with %q", refusal)
	}
	if _, err := schema.Down(t.Context(), dsn, "", 1); err != nil {
		t.Fatal(err)
	}
	if err := schema.Migrate(t.Context(), dsn, ""); err != nil {
		t.Fatal(err)
	}
	if !keepsNotes(startEngine(t, config))() {
		t.Error("the level is not in use again")
	}
}
