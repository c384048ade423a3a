//go:build slow

package engine

import (
	"context"
	"sync"
	"testing"

	"connectrpc.com/connect"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	. "github.com/heddle-io/heddle/internal/test/enginetest"
)

// A chunk of a cancelled batch is on its way when the reign ends. Which of its
// jobs run cannot be told any more: none of them is ended, the next reign tells
// them.
func TestCascadeAtTheEndOfAReign(t *testing.T) {
	t.Parallel()
	dsn := Database(t)
	e := startEngine(t, testConfig(t, dsn))
	c := Dial(t, e.Addr())
	started, gate := make(chan struct{}), make(chan struct{})
	var once sync.Once
	c.Work(1, map[string]Handler{"k": func(context.Context, *heddlev1.Lease) *heddlev1.AttemptReport {
		once.Do(func() { close(started) })
		<-gate
		return Succeed("")
	}})
	id := c.Put(Graph(BigBatch()...))[0]
	await.Receive(t, "it starts", started)

	first, second, look := ConnectDB(t, dsn), ConnectDB(t, dsn), ConnectDB(t, dsn)
	first.Exec("BEGIN")
	first.Exec("SELECT 1 FROM heddle.workflows WHERE id = $1 FOR UPDATE", id)
	cancelled := make(chan error, 1)
	go func() {
		_, err := c.Cancel(context.Background(), connect.NewRequest(&heddlev1.CancelRequest{WorkflowId: id}))
		cancelled <- err
	}()
	look.AwaitWaiters("row", 1)
	locked := make(chan struct{})
	go func() { // behind the cancel, and before the cascade's first chunk
		defer close(locked)
		second.Exec("BEGIN")
		second.Exec("LOCK TABLE heddle.workflows IN EXCLUSIVE MODE")
	}()
	look.AwaitWaiters("table", 1)
	first.Exec("COMMIT")
	if err := await.Receive(t, "the cancel ends", cancelled); err != nil {
		t.Fatal(err)
	}
	await.Receive(t, "the lock is taken", locked)
	look.AwaitWaiters("table", 1)
	epoch, _ := e.node.Leader()
	e.node.Fenced(epoch)
	second.Exec("COMMIT")

	await.Until(t, "a new reign", e.node.Ready)
	close(gate)
	c.Want(id, "", stateCancelled)
	c.Want(id, "big/j0", stateSucceeded)
}
