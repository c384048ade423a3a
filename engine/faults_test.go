//go:build slow

package engine

import (
	"fmt"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/postgres/pgembed"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

// The wall clock of this machine plays no part: the engine's view of time
// comes from the database, and goes on with the monotonic clock.
func TestClockBackwardsIsHarmless(t *testing.T) {
	t.Parallel()
	c := newDBClock()
	// The wall clock, as it was read at the start, is an hour ahead of the
	// database; the first reading takes it back.
	c.observe(c.now() - int64(time.Hour/time.Microsecond))
	before := c.now()
	c.observe(before)
	if after := c.now(); after < before {
		t.Errorf("time went back from %d to %d", before, after)
	}

	_, client := newEngine(t, nil)
	client.Work(2, map[string]Handler{"k": ok})
	// A submitter whose clock is an hour back makes older ids, and jobs that
	// were due before they existed.
	id := fmt.Sprintf("%012x-7000-8000-000000000001", time.Now().Add(-time.Hour).UnixMilli())
	sub := Lone("k", "", nil)
	sub.Id = id[:8] + "-" + id[8:]
	client.Put(sub)
	client.Want(sub.GetId(), "", stateSucceeded)
	if _, err := client.Wait(t.Context(), connect.NewRequest(&heddlev1.WaitRequest{WorkflowId: NewID(), Timeout: durationpb.New(time.Second)})); connect.CodeOf(err) != connect.CodeNotFound {
		t.Errorf("an unknown workflow: %v", err)
	}
}

// relaunch starts a killed server again.
func relaunch(t *testing.T, server *pgembed.Server) {
	t.Helper()
	if err := server.Launch(t.Context()); err != nil {
		t.Fatal(err)
	}
}
