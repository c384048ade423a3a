package cluster

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/engine/cluster"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/raftsched"
	"github.com/heddle-io/heddle/test/harness"
)

// Adopt is what "serve --adopt" sets: the database is taken over at the start.
func TestAdoptAtStart(t *testing.T) {
	t.Parallel()
	r := harness.NewCluster(t, nil, "a")
	r.Start("a")
	r.Leader()
	r.Stop("a")
	second := harness.NewCluster(t, func(c *engine.Config) { c.Postgres, c.Adopt = r.DSN, true }, "x", "y", "z")
	second.Start("x", "y", "z")
	second.Leader()

	// A node alone is refused at its start, as ever.
	alone := harness.EngineConfig(t, r.DSN)
	e, err := engine.New(alone)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if err := e.Start(ctx); err == nil || !strings.Contains(err.Error(), "start once with Adopt") {
		t.Errorf("a second owner starts: %v", err)
	}
}

// What a node alone cannot do it refuses with a sentence.
func TestJoinRefused(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		change func(*engine.Config)
		says   string
	}{
		{"ephemeral", func(c *engine.Config) { c.Ephemeral = true }, "start it with --data-dir"},
		{"no address", func(c *engine.Config) { c.Listen, c.AllowPlaintext = "0.0.0.0:0", true }, "start it with --advertise"},
	} {
		t.Run(c.name, func(t *testing.T) {
			config := harness.EngineConfig(t, Database(t))
			config.NodeID = "a"
			c.change(&config)
			e := harness.StartEngine(t, config)
			_, port, _ := strings.Cut(e.Addr(), "]:")
			addr := e.Addr()
			if port != "" {
				addr = "127.0.0.1:" + port
			}
			p := cluster.NewPeers(nil, "", nil)
			defer p.Close()
			_, err := p.Meet(t.Context(), addr, raftsched.Introduction{ID: "b", Address: "127.0.0.1:1"}, nil)
			if err == nil || !strings.Contains(err.Error(), c.says) {
				t.Errorf("%v does not say %q", err, c.says)
			}
		})
	}
}

// An id that a living member has is refused, and so is a data directory that
// belongs to another id.
func TestIDs(t *testing.T) {
	t.Parallel()
	r := harness.NewCluster(t, nil, "a", "b", "c")
	r.Start("a", "b", "c")
	r.AwaitMembers("a", "b", "c")
	double := r.Config(r.Follower(), "127.0.0.1:0")
	r.Configs["double"] = double
	r.Start("double")
	r.AwaitTrouble("double", "its own --node-id")
	r.Stop("double")

	id := r.Follower()
	r.Stop(id)
	renamed := r.Configs[id]
	renamed.NodeID = "renamed"
	e, err := engine.New(renamed)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	if err := e.Start(ctx); err == nil || !strings.Contains(err.Error(), id) || !strings.Contains(err.Error(), "renamed") {
		t.Errorf("a data directory changes its node: %v", err)
	}
}

// Nodes that do not find enough others say whom they wait for.
func TestWaitingForOthers(t *testing.T) {
	t.Parallel()
	r := harness.NewCluster(t, nil, "a", "b", "c")
	r.Start("a")
	r.AwaitTrouble("a", "found 1 of the 3 nodes")
	if ok, body := r.Ready("a"); ok || !strings.Contains(body, "found 1 of the 3 nodes") {
		t.Errorf("readiness: %v, %s", ok, body)
	}
	if s := r.Status("a"); s.GetState() != "waiting" || s.GetClusterId() != "" {
		t.Errorf("status: %v", s)
	}
	begin := time.Now()
	r.Start("b", "c")
	r.Leader()
	t.Logf("leads %v after the last node's start", time.Since(begin))
}

// A node that starts without the others knows its cluster and asks them how they
// are, though no leader has told it what of its log counts.
func TestStartsAlone(t *testing.T) {
	t.Parallel()
	r := harness.NewCluster(t, nil, "a", "b", "c")
	r.Start("a", "b", "c")
	r.AwaitVoters("a", "b", "c")
	cluster := r.Status(r.Leader()).GetClusterId()
	for _, id := range []string{"a", "b", "c"} {
		r.Stop(id)
	}
	r.Start("a")
	s := r.Status("a")
	if s.GetClusterId() != cluster || len(s.GetMembers()) != 3 {
		t.Errorf("it belongs to %q with %d members, not to %q", s.GetClusterId(), len(s.GetMembers()), cluster)
	}
	for _, m := range s.GetMembers() {
		if m.GetId() != "a" && !strings.Contains(m.GetTrouble(), "no response") {
			t.Errorf("%s: %q", m.GetId(), m.GetTrouble())
		}
	}
	r.Start("b", "c")
	r.Leader()
}
