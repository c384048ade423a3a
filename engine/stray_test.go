package engine

import (
	"context"
	"strings"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/internal/test/rounds"
)

// foreignDatabase belongs to another cluster, which has ended.
func foreignDatabase(t *testing.T) string {
	other := newRing(t, nil, "z")
	other.start("z")
	other.leader()
	other.stop("z")
	return other.dsn
}

// A node that was started with another database than its cluster's says so, takes
// no submissions, and does not keep the leadership: jobs run on, once.
func TestAnotherDatabase(t *testing.T) {
	rounds.Long(t)
	t.Parallel()
	for name, database := range map[string]func(*testing.T) string{
		"nobody's":          func(t *testing.T) string { return pgtest.DSN(t) },
		"another cluster's": foreignDatabase,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRing(t, nil, "a", "b", "c")
			r.start("a", "b", "c")
			r.voters("a", "b", "c")
			lost := r.follower()
			r.stop(lost)
			config := r.configs[lost]
			config.Postgres = database(t)
			r.configs[lost] = config
			r.start(lost)
			r.troubled(lost, "--postgres")
			if ready, body := r.ready(lost); ready || !strings.Contains(body, "--postgres") {
				t.Errorf("readiness: %v, %s", ready, body)
			}
			_, err := Dial(t, r.engines[lost].Addr()).Submit(t.Context(), connect.NewRequest(&heddlev1.SubmitRequest{Submissions: []*heddlev1.Submission{Lone("k", "", nil)}}))
			if connect.CodeOf(err) != connect.CodeUnavailable || !strings.Contains(err.Error(), "--postgres") {
				t.Errorf("a submission that would never run: %v", err)
			}

			leader := r.leader()
			c := Dial(t, r.engines[leader].Addr())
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
			r.transfer(lost)
			await.Until(t, "a node leads that has the database", func() bool { return r.leader() != lost })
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
	rounds.Long(t)
	t.Parallel()
	r := newRing(t, nil, "a", "b", "c")
	config := r.configs["a"] // the founder is the only one who can be elected at first
	config.Postgres = foreignDatabase(t)
	r.configs["a"] = config
	r.start("a", "b", "c")
	await.Until(t, "a node leads that has the database", func() bool { return r.leader() != "a" })
	r.troubled("a", "--postgres")
}
