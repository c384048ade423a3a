package admin

import (
	"context"
	"io"
	"log/slog"
	"testing"

	"github.com/heddle-io/heddle/engine"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/porttest"
)

// Engines that find each other have a line each, and any of them can be made the
// leader.
func TestReplicas(t *testing.T) {
	t.Parallel()
	dsn := enginetest.Database(t)
	s := &site{t: t, nodes: make(map[string]*engine.Engine)}
	for _, addr := range porttest.Addrs(t, 2) {
		c := engine.DefaultConfig()
		c.Postgres, c.NodeID, c.Listen, c.Discover, c.DiscoverListen, c.Version = dsn, "web", addr, true, "127.0.0.1:0", "1.0.0"
		c.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
		e, err := engine.New(c)
		if err != nil {
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
		err = e.Start(ctx)
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		s.nodes[addr], s.url = e, "http://"+addr
		t.Cleanup(func() { s.stop(addr) })
	}
	await.Until(t, "both are known", func() bool { c := s.cluster(); return c.GetDispatching() && len(c.GetMembers()) == 2 })
	p := open(t, s.url, "/cluster", wide)
	p.sees("in discovery mode", "leads", "answered", "1.0.0")
	p.settled()
	p.accessible()
	to := s.followers()[0]
	p.press(`[aria-label="Actions on ` + to + `"] button`)
	p.agree("Make " + to + " the leader?")
	await.Until(t, to+" leads", func() bool { c := s.cluster(); return c.GetLeader() == to && c.GetDispatching() })
	p.until(`[...document.querySelectorAll("tbody tr")].some((r) => r.innerText.startsWith("` + to + `") && /\bleads\b/.test(r.innerText))`)
}
