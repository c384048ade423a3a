//go:build slow

package store

import (
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/internal/test/await"
)

// A sender may be slower than the time after which the server ends what a node
// that has gone has left.
func TestSlowSender(t *testing.T) {
	s := openStore(t)
	nodes, edges := tower(5)
	rest := chunks(announced(nodes, edges), edges, len(nodes), io.EOF)
	slow := time.NewTimer(pg.IdleTimeout + time.Second/2)
	defer slow.Stop()
	sub := model.Submission{ID: newID(), Name: "graph"}
	got, err := s.SubmitStream(t.Context(), sub, func() (*model.Chunk, error) {
		<-slow.C
		slow.Reset(0)
		return rest()
	})
	if err != nil || !got.Created {
		t.Errorf("%+v, %v", got, err)
	}
}

// What a chunk waits for elsewhere, the commit of its routes, may take longer than
// that as well.
func TestChunkWaitsForItsRoutes(t *testing.T) {
	s := openStore(t)
	exec(t, s, `CREATE TABLE go ()`)
	exec(t, s, `CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN WHILE NOT EXISTS (SELECT FROM go) LOOP PERFORM pg_sleep(0.02); END LOOP; RETURN NEW; END $$`)
	exec(t, s, `CREATE TRIGGER slow BEFORE INSERT ON routes FOR EACH ROW EXECUTE FUNCTION slow()`)
	defer exec(t, s, `INSERT INTO go DEFAULT VALUES`) // also when it fails
	told := make(chan error, 1)
	go func() {
		next := chunks([]model.NewNode{job("new"), job("kinds")}, nil, 2, io.EOF)
		_, err := s.SubmitStream(context.Background(), model.Submission{ID: newID(), Name: "graph"}, next)
		told <- err
	}()
	await.Until(t, "routes to be added", func() bool {
		return lastSign(t, s) > 0 && queryInt(t, s, `SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep' AND datname = current_database()`) > 0
	})
	begun := lastSign(t, s)
	await.Until(t, "a sign of life", func() bool { return lastSign(t, s) > begun })
	exec(t, s, `INSERT INTO go DEFAULT VALUES`)
	if err := await.Receive(t, "the outcome is known", told); err != nil {
		t.Error(err)
	}
}

// What a node that has gone has left of a stream keeps its id for a few seconds
// only: who sends it again through another node finds it free.
func TestStreamOfANodeThatHasGone(t *testing.T) {
	s := openStore(t)
	way := newSevered(t, s.dsn)
	gone, err := openAt(t.Context(), pg.Config{DSN: way.dsn})
	if err != nil {
		t.Fatal(err)
	}
	sub := model.Submission{ID: newID(), Name: "graph"}
	nodes, edges := tower(5)
	asked, answer := make(chan struct{}), make(chan error)
	told := make(chan error, 1)
	go func() {
		_, err := gone.SubmitStream(context.Background(), sub, func() (*model.Chunk, error) {
			close(asked)
			return nil, <-answer
		})
		told <- err
	}()
	await.Receive(t, "the question arrives", asked)
	way.cut()
	got, err := s.SubmitStream(t.Context(), sub, chunks(announced(nodes, edges), edges, len(nodes), io.EOF))
	if err != nil || !got.Created {
		t.Errorf("sent again: %+v, %v", got, err)
	}
	lost := errors.New("the sender has gone too")
	answer <- lost
	way.close()
	if err := await.Receive(t, "the outcome is known", told); !errors.Is(err, lost) {
		t.Errorf("the first sending: %v", err)
	}
	gone.Close()
}
