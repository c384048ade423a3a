package admin

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"testing"

	"connectrpc.com/connect"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/heddle-io/heddle/engine"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/gen/heddle/v1/heddlev1connect"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/porttest"
	heddle "github.com/heddle-io/heddle/sdk"
)

// newRing is a site of three nodes, a, b and c, on one database. Its address is
// that of a; its client knows all of them.
func newRing(t *testing.T) *site {
	t.Helper()
	dsn := enginetest.Database(t)
	ids := []string{"a", "b", "c"}
	addrs := porttest.Addrs(t, len(ids))
	s := &site{t: t, url: "http://" + addrs[0], nodes: make(map[string]*engine.Engine)}
	var urls []string
	for i, id := range ids {
		c := engine.DefaultConfig()
		c.Postgres, c.DataDir, c.NodeID, c.Listen, c.Peers, c.ClusterExpect = dsn, t.TempDir(), id, addrs[i], addrs, len(ids)
		c.RaftProfile, c.Version = "wan", "1.0.0" // on a busy machine, too, the leader stays where it is
		c.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
		e, err := engine.New(c)
		if err != nil {
			t.Fatal(err)
		}
		s.nodes[id], urls = e, append(urls, "http://"+addrs[i])
	}
	t.Cleanup(http.DefaultClient.CloseIdleConnections)
	for _, id := range ids {
		e := s.nodes[id]
		ctx, cancel := context.WithTimeout(t.Context(), await.Patience)
		err := e.Start(ctx)
		cancel()
		if err != nil {
			t.Fatalf("node %s: %v", id, err)
		}
		t.Cleanup(func() { s.stop(id) })
	}
	var err error
	s.client, err = heddle.NewClient(heddle.ClientConfig{Addrs: urls})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.client.Close)
	s.db, err = pgxpool.New(t.Context(), dsn)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.db.Close)
	await.Until(t, "the three nodes have a leader", func() bool {
		c := s.cluster()
		return c.GetDispatching() && len(c.GetMembers()) == len(ids)
	})
	return s
}

// stop stops a node, unless that has been done.
func (s *site) stop(id string) {
	s.t.Helper()
	e, runs := s.nodes[id]
	if !runs {
		return
	}
	delete(s.nodes, id)
	if err := e.Stop(context.Background()); err != nil {
		s.t.Errorf("node %s: %v", id, err)
	}
}

// cluster is the cluster as its leader sees it.
func (s *site) cluster() *heddlev1.ClusterServiceStatusResponse {
	s.t.Helper()
	client := heddlev1connect.NewClusterServiceClient(http.DefaultClient, s.url)
	ctx, cancel := context.WithTimeout(s.t.Context(), await.Patience)
	defer cancel()
	res, err := client.Status(ctx, connect.NewRequest(&heddlev1.ClusterServiceStatusRequest{}))
	if err != nil {
		if connect.CodeOf(err) == connect.CodeUnavailable {
			return nil // between two leaders
		}
		s.t.Fatal(err)
	}
	return res.Msg
}

// followers returns the members that do not lead, once there is a leader.
func (s *site) followers() (ids []string) {
	s.t.Helper()
	var status *heddlev1.ClusterServiceStatusResponse
	await.Until(s.t, "the cluster has a leader", func() bool {
		status = s.cluster()
		return status.GetLeader() != ""
	})
	for _, m := range status.GetMembers() {
		if !m.GetLeader() {
			ids = append(ids, m.GetId())
		}
	}
	return slices.Sorted(slices.Values(ids))
}

// The leadership is handed over, and a node is removed, on the page of a node.
func TestClusterActions(t *testing.T) {
	t.Parallel()
	s := newRing(t)
	p := open(t, s.url, "/cluster", wide)
	p.sees("3 voters, 2 needed", "leader", "answered")
	p.settled()
	p.picture("cluster-three")
	p.accessible()

	to := s.followers()[0]
	p.press(`[aria-label="Actions on ` + to + `"] button`)
	p.agree("Make " + to + " the leader?")
	p.sees(to + " leads")
	await.Until(t, to+" leads", func() bool { c := s.cluster(); return c.GetLeader() == to && c.GetDispatching() })
	p.until(`[...document.querySelectorAll("tbody tr")].some((r) => r.innerText.startsWith("` + to + `") && /\bleader\b/.test(r.innerText))`)

	p.sees("Live") // behind the change of leaders as before it

	// A node other than the one whose page this is.
	gone := s.followers()[1]
	p.until(`!document.querySelector("main .notice, .warnings")`) // what they say of the change goes away
	p.press(`[aria-label="Actions on ` + gone + `"] button.danger`)
	p.agree("Remove " + gone + " from the cluster?")
	p.sees("Removed "+gone, "With two voters, both must be running")
	if got := s.cluster().GetMembers(); len(got) != 2 || slices.ContainsFunc(got, func(m *heddlev1.Member) bool { return m.GetId() == gone }) {
		t.Errorf("the members are %v, want two without %s", got, gone)
	}
	// What is left still works.
	s.crew("mailer", 4)
	s.ended(s.submit(campaign(3, 0)), heddle.Succeeded)
}

// A page of a node that has lost the others says that nothing is handed out, and
// shows what it still can.
func TestNoQuorum(t *testing.T) {
	t.Parallel()
	s := newRing(t)
	s.crew("mailer", 4)
	r := s.submit(campaign(3, 0))
	s.ended(r, heddle.Succeeded)
	p := open(t, s.url, "/jobs", wide)
	p.sees("mail.send", "Live")
	s.stop("b")
	s.stop("c")
	p.sees("The cluster has no leader")
	p.accessible()
	p.picture("no-quorum")
	p.click("Runs")
	p.sees("spring campaign", "The cluster has no leader")
	p.visit("/cluster?of=here")
	p.sees("a", "no leader known")
	p.picture("no-quorum-cluster")
}

// An operation outlives the leader that began it: the leadership is handed over
// in the midst of it, and in the end every job was taken once.
func TestOperationThroughTransfer(t *testing.T) {
	t.Parallel()
	const workflows, jobs = 10, 300
	s := newRing(t)
	c := s.crew("mailer", 100)
	c.ways(func(string, int) error { return errRefused })
	var runs []*heddle.Run
	for i := range workflows {
		wf := heddle.NewWorkflow("charges")
		all := wf.Batch("all")
		for j := range jobs {
			all.Add(charge.Job(i*jobs + j))
		}
		runs = append(runs, s.submit(wf))
	}
	for _, r := range runs {
		s.ended(r, heddle.Failed)
	}
	var mu sync.Mutex
	ran := map[int]int{}
	c.ways(func(_ string, n int) error {
		mu.Lock()
		defer mu.Unlock()
		ran[n]++
		return nil
	})

	// The operation comes to a halt at a workflow that someone else holds.
	held, err := s.db.Begin(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer held.Rollback(context.Background()) //nolint:errcheck // it is over by then, or the test has failed
	if _, err := held.Exec(t.Context(), `select 1 from heddle.batches where workflow_id = $1 for update`, runs[workflows/2].ID()); err != nil {
		t.Fatal(err)
	}
	p := open(t, s.url, "/jobs?state=failed&q=kind:card.charge", wide)
	p.press(`thead input[type=checkbox]`)
	p.click("Select all matching jobs")
	p.press(`[aria-label="Selected jobs"] button.small`)
	p.agree("Retry 3,000 jobs?")
	p.click("Show progress")
	p.sees("Retry 3,000 jobs", "running")
	await.Until(t, "the operation waits for the workflow that is held", func() bool {
		return s.count(`select count(*) from pg_stat_activity where datname = current_database() and wait_event_type = 'Lock'`) > 0
	})
	before, to := s.cluster().GetLeader(), s.followers()[0]
	second := open(t, s.url, "/cluster", wide)
	second.press(`[aria-label="Actions on ` + to + `"] button`)
	second.agree("Make " + to + " the leader?")
	await.Until(t, to+" leads instead of "+before, func() bool { c := s.cluster(); return c.GetLeader() == to && c.GetDispatching() })
	if n := s.count(`select count(*) from heddle.operations where finished_at is null`); n != 1 {
		t.Fatalf("%d operations are under way behind the change of leaders, want 1", n)
	}
	if err := held.Rollback(t.Context()); err != nil {
		t.Fatal(err)
	}
	p.sees("3,000 of 3,000", "done", "Ended")
	for _, r := range runs {
		s.ended(r, heddle.Succeeded)
	}
	if n := s.count(`select changed from heddle.operations`); n != workflows*jobs {
		t.Errorf("the operation has changed %d jobs, want %d", n, workflows*jobs)
	}
	mu.Lock()
	defer mu.Unlock()
	if len(ran) != workflows*jobs {
		t.Errorf("%d jobs ran again, want %d", len(ran), workflows*jobs)
	}
	for n, times := range ran {
		if times != 1 {
			t.Errorf("job %d ran %d times behind the retry, want once", n, times)
		}
	}
}
