package storetest

import (
	"crypto/rand"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// NewID makes a UUIDv7 of now, greater than every one before it, as the SDK and
// the API make them.
func NewID() uid.Workflow { return uid.New() }

// IDAt is an id that was made at that time.
func IDAt(at time.Time) uid.Workflow {
	id := uid.First(at)
	rand.Read(id[6:])
	id[6] = id[6]&0x0f | 0x70
	id[8] = id[8]&0x3f | 0x80
	return id
}

func Job(kind string) model.NewNode {
	return model.NewNode{Job: &model.Job{Kind: kind, Queue: "default", MaxAttempts: 10, Args: []byte(`{}`)}}
}

func Named(name string, n model.NewNode) model.NewNode { n.Name = name; return n }

func In(batch dag.ID, n model.NewNode) model.NewNode { n.Container = batch; return n }

func Batch(name string) model.NewNode { return model.NewNode{Name: name, Batch: &model.NewBatch{}} }

func Lone(kind string) model.Submission {
	return model.Submission{ID: NewID(), Lone: true, Nodes: []model.NewNode{Job(kind)}}
}

func GraphOf(nodes []model.NewNode, edges ...dag.Edge) model.Submission {
	return model.Submission{ID: NewID(), Name: "graph", Nodes: nodes, Edges: edges}
}

func ChunkOf(g *dag.Graph) *model.Chunk {
	c := &model.Chunk{Edges: g.Edges}
	for _, def := range g.Nodes {
		n := model.NewNode{Name: def.Name, Container: def.Batch, Join: def.Join, Hold: def.Hold, Cleanup: def.Cleanup, Producer: def.Producer}
		if def.IsBatch {
			n.Batch = &model.NewBatch{Tolerance: def.Tolerance, Open: def.Open, FailFast: def.FailFast, Concurrency: def.Concurrency}
		} else {
			n.Job = &model.Job{Kind: "k", Queue: "q", MaxAttempts: 3}
		}
		if def.Wait {
			n.Job = &model.Job{Kind: model.KindSleep, Queue: model.WaitQueue, Priority: model.WaitPriority, MaxAttempts: 1}
		}
		c.Nodes = append(c.Nodes, n)
	}
	return c
}

// SubmissionOf gives a graph of the rules as a submission.
func SubmissionOf(id uid.Workflow, g *dag.Graph) model.Submission {
	return model.Submission{
		ID: id, Root: model.NewBatch{Tolerance: g.Tolerance, Open: g.Open}, Nodes: ChunkOf(g).Nodes, Edges: g.Edges,
	}
}

// Finish ends the job of a row.
func Finish(row dispatch.Row, ending model.Ending) model.Finish {
	return model.Finish{Job: row.Job, Turn: row.Turn, Ending: ending, Worker: "w", Batch: row.Batch, Flags: row.Flags}
}

// Again ends an attempt after which the job waits again.
func Again(row dispatch.Row, ending model.Ending) model.Finish {
	f := Finish(row, ending)
	f.WillRetry = true
	return f
}

func Options(t testing.TB, o *heddlev1.JobOptions) []byte {
	t.Helper()
	b, err := proto.Marshal(o)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func FilterOf(f *heddlev1.JobFilter) *heddlev1.Selection { return &heddlev1.Selection{Filter: f} }
