//go:build slow

package views

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/await"
	"github.com/heddle-io/heddle/internal/uid"
)

// A job that ends, or comes to life again, behind any statement of a list is
// listed once.
func TestJobPagesBetweenStatements(t *testing.T) {
	s := openStore(t)
	m := &meanwhile{}
	traceReads(t, s, m)
	var ids []uid.Job
	for i := range 12 {
		sub := lone("mail")
		sub.ID = idAt(time.Now().Add(time.Duration(i-100) * time.Second))
		submitOne(t, s, sub)
		ids = append(ids, uid.Job{Workflow: sub.ID, Node: 1})
		if i%2 == 0 {
			exec(t, s, moveToHistory, sub.ID, 1)
		}
	}
	for n := 1; ; n++ {
		victim := ids[n*5%len(ids)]
		there, back := moveToHistory, moveBack
		if queryInt(t, s, `SELECT count(*) FROM finished_jobs WHERE workflow_id = $1`, victim.Workflow) == 1 {
			there, back = back, there
		}
		happened := m.at(n, func() { exec(t, s, there, victim.Workflow, 1) })
		seen := map[string]int{}
		for _, j := range pages(t, s, &heddlev1.JobServiceListRequest{PageSize: 4}) {
			seen[j.GetId()]++
		}
		if !happened() {
			if n < 10 {
				t.Errorf("a list of three pages took %d statements", n)
			}
			return
		}
		for _, id := range ids {
			if seen[id.String()] != 1 {
				t.Errorf("behind statement %d: job %s, one of %v moved: %t, was listed %d times", n, id, len(ids), id == victim, seen[id.String()])
			}
		}
		exec(t, s, back, victim.Workflow, 1)
	}
}

// Whatever is read of a workflow that is deleted meanwhile: it was there, or it
// is not found.
func TestReadsOfADeletedWorkflow(t *testing.T) {
	s := openStore(t)
	m := &meanwhile{}
	traceReads(t, s, m)
	ctx := context.Background()
	for name, read := range map[string]func(uid.Workflow) error{
		"workflow": func(id uid.Workflow) error { _, err := s.Workflow(ctx, id); return err },
		"graph":    func(id uid.Workflow) error { _, err := s.Graph(ctx, id, nil); return err },
		"few cards": func(id uid.Workflow) error {
			_, err := s.Graph(ctx, id, &heddlev1.GraphRequest{MaxCards: 2})
			return err
		},
		"nodes": func(id uid.Workflow) error {
			_, err := s.Nodes(ctx, id, AllNodes, &heddlev1.NodesRequest{}, nil)
			return err
		},
		"job":    func(id uid.Workflow) error { _, err := s.Job(ctx, uid.Job{Workflow: id, Node: 4}); return err },
		"batch":  func(id uid.Workflow) error { _, err := s.Batch(ctx, id, 2); return err },
		"root":   func(id uid.Workflow) error { _, err := s.Batch(ctx, id, 0); return err },
		"mosaic": func(id uid.Workflow) error { _, err := s.Mosaic(ctx, id, &heddlev1.MosaicRequest{}); return err },
		"members": func(id uid.Workflow) error {
			_, err := s.Members(ctx, id, &heddlev1.MembersRequest{})
			return err
		},
		"lineage": func(id uid.Workflow) error {
			_, err := s.Lineage(ctx, id, &heddlev1.LineageRequest{Node: 2})
			return err
		},
		"critical path": func(id uid.Workflow) error {
			_, err := s.CriticalPath(ctx, id, &heddlev1.CriticalPathRequest{})
			return err
		},
		"timeline": func(id uid.Workflow) error {
			_, err := s.TimelineOf(ctx, id, &heddlev1.TimelineRequest{})
			return err
		},
		"timeline of a card": func(id uid.Workflow) error {
			_, err := s.TimelineOf(ctx, id, &heddlev1.TimelineRequest{Group: proto.Int32(1)})
			return err
		},
		"events": func(id uid.Workflow) error { _, err := s.Events(ctx, id, &heddlev1.EventsRequest{}); return err },
		"relatives": func(id uid.Workflow) error {
			_, err := s.Relatives(ctx, uid.Job{Workflow: id, Node: 7})
			return err
		},
		"explain": func(id uid.Workflow) error { _, err := s.Explain(ctx, uid.Job{Workflow: id, Node: 7}); return err },
		"jobs": func(id uid.Workflow) error {
			_, err := s.Jobs(ctx, &heddlev1.JobServiceListRequest{WorkflowId: new(id.String())})
			return err
		},
		"batches": func(id uid.Workflow) error {
			_, err := s.Batches(ctx, &heddlev1.BatchServiceListRequest{WorkflowId: id.String()})
			return err
		},
		"workflows": func(uid.Workflow) error { _, err := s.Workflows(ctx, &heddlev1.ListRequest{}); return err },
	} {
		for n := 1; ; n++ {
			id := campaign(t, s)
			end(t, s, id, 1, dag.Succeeded, "")
			happened := m.at(n, func() {
				exec(t, s, `DELETE FROM jobs WHERE workflow_id = $1`, id)
				exec(t, s, `UPDATE workflows SET state = 2, outcome = 1 WHERE id = $1`, id)
				if err := s.Delete(ctx, id); err != nil {
					t.Error(err)
				}
			})
			if err := caught(func() error { return read(id) }); err != nil && !errors.Is(err, model.ErrNotFound) {
				t.Errorf("%s, deleted behind statement %d: %v", name, n, err)
			}
			if !happened() {
				exec(t, s, `DELETE FROM workflows`) // of the lists
				break
			}
		}
	}
}

// Lists go on while the retention drops the days that they read.
func TestReadsWhileDaysAreDropped(t *testing.T) {
	s := openStore(t)
	ctx, cancel := context.WithCancel(context.Background())
	for day := range 12 {
		for range 5 {
			endedLone(t, s, 3+day)
		}
	}
	exec(t, s, `UPDATE finished_jobs SET outcome = 2, error = 'x' WHERE workflow_id::text LIKE '%7'`)
	young := endedLone(t, s, 1)
	var readers sync.WaitGroup
	begun := make(chan struct{}, 3)
	for _, read := range []func() error{
		func() error {
			found := false
			for _, j := range pages(t, s, &heddlev1.JobServiceListRequest{PageSize: 7}) {
				found = found || j.GetWorkflowId() == young.String()
			}
			if !found {
				return errors.New("the job of yesterday is not listed")
			}
			return nil
		},
		func() error {
			_, err := s.Jobs(ctx, &heddlev1.JobServiceListRequest{States: []heddlev1.State{heddlev1.State_STATE_FAILED}})
			return err
		},
		func() error { _, err := s.Totals(ctx); return err },
	} {
		readers.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				if err := read(); err != nil && ctx.Err() == nil {
					t.Error(err)
				}
				if n == 0 {
					begun <- struct{}{}
				}
			}
		})
	}
	for range 3 {
		await.Receive(t, "it begins", begun)
	}
	removed, err := s.Retain(ctx, 2*24*time.Hour)
	cancel()
	readers.Wait()
	if removed != 60 || err != nil {
		t.Errorf("%d jobs were removed, %v", removed, err)
	}
}
