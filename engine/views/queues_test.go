package views

import (
	"context"
	"slices"
	"testing"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/storetest"
)

// However many queues there are, they are read in the same few statements.
func TestManyQueuesInFewStatements(t *testing.T) {
	s := openStore(t)
	ctx := context.Background()
	submitOne(t, s, lone("mail"))
	e := &storetest.Explainer{T: t}
	e.On = traceReads(t, s, e)
	statements := func(want int) int {
		t.Helper()
		queues, err := s.Queues(ctx)
		if err != nil || len(queues) != want {
			t.Fatalf("%d queues, %v, want %d", len(queues), err, want)
		}
		defer e.Take()
		return len(e.Plans)
	}
	statements(1) // the first read also asks for the time
	one := statements(1)
	exec(t, s, `INSERT INTO routes (queue, kind) SELECT 'tenant ' || g, 'mail' FROM generate_series(1, 200) g`)
	if n := statements(201); n != one {
		t.Errorf("%d statements for 201 queues, %d for one", n, one)
	}
}

// Where there are very many queues each is counted less far, and says so.
func TestVeryManyQueuesAreCountedLessFar(t *testing.T) {
	s := openStore(t)
	ctx := context.Background()
	for range minCountPerRoute + 1 {
		submitOne(t, s, lone("mail"))
	}
	waiting := func() *heddlev1.Queue {
		t.Helper()
		queues, err := s.Queues(ctx)
		if err != nil {
			t.Fatal(err)
		}
		i := slices.IndexFunc(queues, func(q *heddlev1.Queue) bool { return q.GetName() == "default" })
		return queues[i]
	}
	if q := waiting(); q.GetAvailable() != minCountPerRoute+1 || q.GetMore() {
		t.Errorf("alone: %v", q)
	}
	exec(t, s, `INSERT INTO routes (queue, kind) SELECT 'tenant ' || g, 'mail' FROM generate_series(1, $1::int) g`, maxWaitingInAll/minCountPerRoute)
	if q := waiting(); q.GetAvailable() != minCountPerRoute || !q.GetMore() {
		t.Errorf("among very many: %v", q)
	}
}
