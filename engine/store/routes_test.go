package store

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
)

// TestRoutesAreLost: a standby that lagged behind takes over. It lacks the last
// route, and has given its number to another one. What is submitted then goes to
// its own route, at the latest when it is sent again.
func TestRoutesAreLost(t *testing.T) {
	t.Parallel()
	elsewhere := openStore(t)
	var back atomic.Int32
	s, err := openWith(context.Background(), pg.Config{DSN: elsewhere.dsn}, Config{WentBack: func() { back.Add(1) }})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	submitOne(t, s, lone("kept"))
	submitOne(t, s, lone("lost"))
	s.server.Break() // and with it the connections to the old server
	submitAgain(t, s, lone("kept"))
	if n := back.Load(); n != 0 {
		t.Fatalf("nothing was lost, and it was said %d times", n)
	}
	exec(t, elsewhere, `DELETE FROM jobs`)
	exec(t, elsewhere, `UPDATE routes SET kind = 'other' WHERE kind = 'lost'`)
	s.server.Break()

	submitAgain(t, s, lone("lost"))
	submitAgain(t, s, graphOf([]model.NewNode{job("kept"), job("lost")}))
	if n := queryInt(t, elsewhere, `SELECT count(*) FROM jobs j JOIN routes r ON r.id = j.route WHERE r.kind = 'lost'`); n != 2 {
		t.Errorf("%d of 2 jobs have their route", n)
	}
	if n := back.Load(); n != 1 {
		t.Errorf("it was said %d times", n)
	}
	other := int32(queryInt(t, elsewhere, `SELECT id FROM routes WHERE kind = 'other'`))
	if name, ok := s.routes.Name(other); ok && name.Kind != "other" {
		t.Errorf("the number of the lost one stands for %+v", name)
	}
}

// submitAgain sends until it is taken, as a client does.
func submitAgain(t *testing.T, s *opened, sub model.Submission) {
	t.Helper()
	var err error
	for range 20 {
		err = s.Submit(t.Context(), []model.Submission{sub})[0].Err
		if err == nil {
			return
		}
		if !Transient(err) {
			break
		}
	}
	t.Fatal(err)
}
