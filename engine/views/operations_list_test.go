package views

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Operations are listed newest first, and can be stopped.
func TestOperationsList(t *testing.T) {
	s := openStore(t)
	reign := newReign(t, s)
	ctx := context.Background()
	submitOne(t, s, lone("k"))
	var ids []string
	for range 3 {
		ids = append(ids, startOp(t, s, actCancel, filterOf(&heddlev1.JobFilter{Kind: new("k")})).GetId())
	}
	page, err := s.Operations(ctx, &heddlev1.OperationServiceListRequest{PageSize: 2})
	if err != nil || len(page.GetOperations()) != 2 || page.GetOperations()[0].GetId() != ids[2] || page.GetNextPageToken() == "" {
		t.Fatalf("%v, %v", page, err)
	}
	page, err = s.Operations(ctx, &heddlev1.OperationServiceListRequest{PageSize: 2, PageToken: page.GetNextPageToken()})
	if err != nil || len(page.GetOperations()) != 1 || page.GetOperations()[0].GetId() != ids[0] || page.GetNextPageToken() != "" {
		t.Fatalf("%v, %v", page, err)
	}
	first, err := tables.ParseWorkflowID(ids[0])
	if err != nil {
		t.Fatal(err)
	}
	if err := s.StopOperation(ctx, first, "bob"); err != nil {
		t.Fatal(err)
	}
	ops, err := s.RunningOperations(ctx, 2)
	if err != nil || len(ops) != 2 || !ops[0].StopRequested || ops[1].StopRequested {
		t.Fatalf("%v, %v", ops, err)
	}
	if _, err := s.EndOperation(ctx, reign, &ops[0].Operation); err != nil {
		t.Fatal(err)
	}
	op := wantOp(t, s, ids[0], 1, 0, 0, 0, true)
	if !op.GetStopRequested() || op.GetStoppedBy() != "bob" {
		t.Errorf("%v", op)
	}
	if err := s.StopOperation(ctx, first, "eve"); err != nil {
		t.Errorf("stop of one that has ended: %v", err)
	}
	if err := s.StopOperation(ctx, newID(), "eve"); !errors.Is(err, model.ErrNotFound) {
		t.Errorf("stop of none: %v", err)
	}
	running, err := s.Operations(ctx, &heddlev1.OperationServiceListRequest{Running: true})
	if err != nil || len(running.GetOperations()) != 2 {
		t.Errorf("%v, %v", running, err)
	}
}

// The retention takes old operations, and what the audit has of lone jobs and of
// what belongs to no workflow.
func TestRetainOfOperations(t *testing.T) {
	s := openStore(t)
	ctx := context.Background()
	whole, young := endedLone(t, s, 5), endedLone(t, s, 1)
	pinned := endedLone(t, s, 6)
	stays := submitOne(t, s, lone("k"))
	age(t, s, stays.ID, 6) // keeps its day
	for _, id := range []uid.Workflow{whole, young, pinned} {
		exec(t, s, `INSERT INTO audit (workflow_id, node, action) VALUES ($1, 1, 'retry')`, id)
	}
	if err := s.Audit(ctx, "drain", "new"); err != nil {
		t.Fatal(err)
	}
	exec(t, s, `INSERT INTO audit (workflow_id, action, note, at) VALUES ($1, 'drain', 'old', now() - interval '5 days')`, uid.Workflow{})
	old, ended := startOp(t, s, actCancel, &heddlev1.Selection{All: true}), startOp(t, s, actCancel, &heddlev1.Selection{All: true})
	startOp(t, s, actCancel, &heddlev1.Selection{All: true}) // runs
	exec(t, s, `UPDATE operations SET finished_at = now() - interval '5 days' WHERE id = $1::text::uuid`, old.GetId())
	exec(t, s, `UPDATE operations SET finished_at = now() WHERE id = $1::text::uuid`, ended.GetId())
	if _, err := s.Retain(ctx, 3*24*time.Hour); err != nil {
		t.Fatal(err)
	}
	for sql, want := range map[string]int64{
		`SELECT count(*) FROM operations`:                                  2,
		`SELECT count(*) FROM audit WHERE action = 'retry'`:                1,
		`SELECT count(*) FROM audit WHERE note = 'old'`:                    0,
		`SELECT count(*) FROM audit WHERE note = 'new'`:                    1,
		`SELECT count(*) FROM operations WHERE finished_at IS NULL`:        1,
		`SELECT count(*) FROM finished_jobs WHERE finished_at IS NOT NULL`: 1,
	} {
		if n := queryInt(t, s, sql); n != want {
			t.Errorf("%s: %d, want %d", sql, n, want)
		}
	}
}
