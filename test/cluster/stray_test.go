package cluster

import (
	"context"
	"strings"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/test/harness"
)

// foreignDatabase belongs to another cluster, which has ended.
func foreignDatabase(t *testing.T) string {
	other := harness.NewCluster(t, nil, "z")
	other.Start("z")
	other.Leader()
	other.Stop("z")
	return other.DSN
}

// A node that was started with another database than its cluster's says so, takes
// no submissions, and does not keep the leadership: jobs run on, once.
func TestAnotherDatabase(t *testing.T) {
	t.Parallel()
	for name, database := range map[string]func(*testing.T) string{
		"nobody's":          func(t *testing.T) string { return pgtest.DSN(t) },
		"another cluster's": foreignDatabase,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := harness.NewCluster(t, nil, "a", "b", "c")
			r.Start("a", "b", "c")
			r.AwaitVoters("a", "b", "c")
			lost := r.Follower()
			r.Stop(lost)
			config := r.Configs[lost]
			config.Postgres = database(t)
			r.Configs[lost] = config
			r.Start(lost)
			r.AwaitTrouble(lost, "--postgres")
			if ready, body := r.Ready(lost); ready || !strings.Contains(body, "--postgres") {
				t.Errorf("readiness: %v, %s", ready, body)
			}
			_, err := Dial(t, r.Engines[lost].Addr()).Submit(t.Context(), connect.NewRequest(&heddlev1.SubmitRequest{Submissions: []*heddlev1.Submission{Lone("k", "", nil)}}))
			if connect.CodeOf(err) != connect.CodeUnavailable || !strings.Contains(err.Error(), "--postgres") {
				t.Errorf("a submission that would never run: %v", err)
			}

			leader := r.Leader()
			c := Dial(t, r.Engines[leader].Addr())
			running, end := make(chan struct{}, 10), make(chan struct{})
			w := c.Work(1, map[string]Handler{"k": func(ctx context.Context, _ *heddlev1.Lease) *heddlev1.AttemptReport {
				running <- struct{}{}
				select {
				case <-end:
				case <-ctx.Done():
				}
				return Succeed("")
			}})
			id := c.Put(Lone("k", "", nil))[0]
			await.Receive(t, "it runs", running)
			r.Transfer(lost)
			await.Until(t, "a node leads that has the database", func() bool { return r.Leader() != lost })
			close(end)
			c.WantThrough(id, stateSucceeded)
			if n := w.Starts.Load(); n != 1 {
				t.Errorf("the job ran %d times", n)
			}
			w.Stop()
		})
	}
}

// The first leader of all has another cluster's database. The mistake is its own,
// so the others do not wait for it.
func TestFounderOfAnotherDatabase(t *testing.T) {
	t.Parallel()
	r := harness.NewCluster(t, nil, "a", "b", "c")
	config := r.Configs["a"] // the founder is the only one who can be elected at first
	config.Postgres = foreignDatabase(t)
	r.Configs["a"] = config
	r.Start("a", "b", "c")
	await.Until(t, "a node leads that has the database", func() bool { return r.Leader() != "a" })
	r.AwaitTrouble("a", "--postgres")
}
