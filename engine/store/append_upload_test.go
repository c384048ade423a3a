package store

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/test/storetest"
	"github.com/heddle-io/heddle/internal/uid"
)

// uploadScene has a run whose open batch, node 1, receives additions. Node 2 waits for that batch.
type uploadScene struct {
	t     *testing.T
	s     *opened
	reign model.Reign
	id    uid.Workflow
}

func newUploadScene(t *testing.T) *uploadScene {
	s := openStore(t)
	batch := storetest.Batch("items")
	batch.Batch.Open = true
	sub := storetest.GraphOf([]model.NewNode{batch, storetest.Job("report")}, dag.Edge{Parent: 1, Child: 2, On: dag.Succeeded})
	storetest.SubmitOne(t, s, sub)
	return &uploadScene{t: t, s: s, reign: newReign(t, s), id: sub.ID}
}

func (u *uploadScene) check(err error) {
	u.t.Helper()
	if err != nil {
		u.t.Fatal(err)
	}
}

// upload stores parts with jobs of these names, and returns a chunk with one more job that names the parts.
func (u *uploadScene) upload(parts ...[]string) model.Chunk {
	id := uid.New()
	for number, names := range parts {
		part := &model.Part{Workflow: u.id, Upload: id, Number: int32(number)}
		for _, name := range names {
			part.Jobs = append(part.Jobs, storetest.Named(name, storetest.Job("item")))
		}
		u.check(u.s.PutPart(u.t.Context(), part))
	}
	return model.Chunk{Nodes: []model.NewNode{storetest.Job("item")}, Parts: &model.Parts{Upload: id, Count: int32(len(parts))}}
}

func (u *uploadScene) add(key string, chunk model.Chunk) error {
	_, _, _, _, err := u.s.Append(u.t.Context(), AppendRequest{ID: u.id, Batch: 1, Key: key, Chunk: chunk})
	return err
}

// join lets all accepted parts join, and returns how many there were.
func (u *uploadScene) join() (parts int) {
	for {
		_, more, err := u.s.JoinNextPart(u.t.Context(), u.reign)
		u.check(err)
		if !more {
			return parts
		}
		parts++
	}
}

func (u *uploadScene) nodes() map[dag.ID]dag.Node {
	nodes, err := readGraph(u.s, u.id)
	u.check(err)
	return nodes
}

func (u *uploadScene) storedParts() int64 {
	return storetest.QueryInt(u.t, u.s, `SELECT count(*) FROM addition_parts`)
}

func TestBatchWaitsForItsParts(t *testing.T) {
	t.Parallel()
	u := newUploadScene(t)
	u.check(u.add("k", u.upload([]string{"", ""}, []string{"a"})))
	_, err := u.s.Seal(t.Context(), u.reign, u.id, 1)
	u.check(err)
	for _, row := range storetest.ReadyOf(t, u.s, u.id) {
		storetest.MustFlush(t, u.s, u.reign, storetest.Finish(row, model.EndSucceeded))
	}
	if nodes := u.nodes(); nodes[1].Incoming != 3 || nodes[2].State != dag.Blocked {
		t.Fatalf("before the parts have joined: %+v, followed by %+v", nodes[1], nodes[2])
	}

	if parts := u.join(); parts != 2 {
		t.Fatalf("%d parts have joined", parts)
	}
	for _, row := range storetest.ReadyOf(t, u.s, u.id) {
		storetest.MustFlush(t, u.s, u.reign, storetest.Finish(row, model.EndSucceeded))
	}
	if nodes := u.nodes(); nodes[1].NumSucceeded != 4 || nodes[2].State != dag.Released {
		t.Errorf("afterwards: %+v, followed by %+v", nodes[1], nodes[2])
	}
}

func TestRepeatedAdditionDiscardsItsParts(t *testing.T) {
	t.Parallel()
	u := newUploadScene(t)
	u.check(u.add("k", u.upload([]string{"a"}, []string{"b"})))
	u.check(u.add("k", u.upload([]string{"a", "b"})))
	u.join()
	u.check(u.add("k", u.upload([]string{"a", "b"})))
	u.join()
	if total := u.nodes()[1].Total; total != 3 || u.storedParts() != 0 {
		t.Errorf("the batch has %d members, and %d parts are left", total, u.storedParts())
	}
}

func TestCancelReachesPartsThatHaveNotJoined(t *testing.T) {
	t.Parallel()
	u := newUploadScene(t)
	u.check(u.add("k", u.upload([]string{"", ""})))
	_, err := u.s.Cancel(t.Context(), u.reign, u.id, dag.Root, false, leasesOf())
	u.check(err)
	u.join()
	nodes := u.nodes()
	isOpen := func(n dag.Node) bool { return n.State != dag.Ended }
	if nodes[1].NumCancelled != 3 || slices.ContainsFunc(slices.Collect(maps.Values(nodes)), isOpen) {
		t.Errorf("after the cancel: %+v", nodes)
	}
}

func TestInvalidUploadAddsNothing(t *testing.T) {
	t.Parallel()
	u := newUploadScene(t)
	u.check(u.add("first", model.Chunk{Nodes: []model.NewNode{storetest.Named("taken", storetest.Job("item"))}}))
	incomplete := u.upload([]string{""})
	incomplete.Parts.Count = 2
	for want, chunk := range map[string]model.Chunk{
		"part 1 of upload":                   incomplete,
		`two nodes are named "a"`:            u.upload([]string{"a"}, []string{"a"}),
		`already has a member named "taken"`: u.upload([]string{"taken"}),
	} {
		if err := u.add(want, chunk); !errors.Is(err, model.ErrInvalid) || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	if parts, batch := u.join(), u.nodes()[1]; parts != 0 || batch.Total != 1 || batch.Incoming != 0 {
		t.Errorf("%d parts have joined %+v", parts, batch)
	}
}

func TestOnlyAbandonedUploadsAreRemoved(t *testing.T) {
	t.Parallel()
	u := newUploadScene(t)
	u.upload([]string{"abandoned"})
	u.check(u.add("k", u.upload([]string{"accepted"})))
	storetest.Exec(t, u.s, `UPDATE addition_parts SET created_at = created_at - interval '25 hours'`)
	recent := u.upload([]string{"recent"})
	u.check(u.s.RemoveAbandonedUploads(t.Context()))
	u.check(u.add("later", recent))
	if parts := u.join(); parts != 2 || u.storedParts() != 0 {
		t.Errorf("%d parts have joined, and %d are left", parts, u.storedParts())
	}
}

// BenchmarkConcurrency measures the end of a job whose place the next one takes. It should not depend on the size of the batch.
func BenchmarkConcurrency(b *testing.B) {
	for _, size := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			s := openStore(b)
			reign := newReign(b, s)
			batch := storetest.Batch("items")
			batch.Batch.Concurrency = 4
			sub := storetest.GraphOf(append([]model.NewNode{batch}, slices.Repeat([]model.NewNode{storetest.In(1, storetest.Job("item"))}, size)...))
			storetest.SubmitOne(b, s, sub)
			for more := true; more; {
				var err error
				_, more, err = s.AdvanceCascades(b.Context(), reign, func(uid.Workflow) (Leases, error) { return leasesOf(), nil })
				if err != nil {
					b.Fatal(err)
				}
			}
			ready := storetest.ReadyOf(b, s, sub.ID)
			for b.Loop() {
				if len(ready) != 4 {
					b.Fatalf("%d jobs are ready; with a -benchtime of up to 9000x, there should be 4", len(ready))
				}
				ready = append(ready[1:], storetest.MustFlush(b, s, reign, storetest.Finish(ready[0], model.EndSucceeded)).Ready...)
			}
		})
	}
}
