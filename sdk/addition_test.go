package heddle

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/ability"
)

var padded = NewKind[string, None]("test.padded")

// addPadded adds a sequence of jobs whose arguments have about so many bytes.
func addPadded(g *Group, count, bytes int) {
	g.AddAll(slices.Values(slices.Repeat([]Job{padded.Job(strings.Repeat("x", bytes))}, count)))
}

// uploadRecorder returns a target whose engines know parts, and which adds the parts to a list.
func uploadRecorder(parts *[]*heddlev1.AppendPartRequest) additionTarget {
	return additionTarget{
		requireBatches: func(string) error { return nil },
		upload:         func(part *heddlev1.AppendPartRequest) error { *parts = append(*parts, part); return nil },
	}
}

func TestAnAdditionThatFitsIsSentWhole(t *testing.T) {
	var parts []*heddlev1.AppendPartRequest
	graph, err := buildAddition(t.Context(), uploadRecorder(&parts), func(g *Group) { addPadded(g, 140, 20_000) })
	if err != nil || len(graph.GetNodes()) != 140 || graph.GetParts() != nil || len(parts) > 0 {
		t.Errorf("%d nodes and %d parts, error %v", len(graph.GetNodes()), len(parts), err)
	}
}

func TestALargeAdditionKeepsItsStructureAndUploadsItsPlainJobs(t *testing.T) {
	var parts []*heddlev1.AppendPartRequest
	graph, err := buildAddition(t.Context(), uploadRecorder(&parts), func(g *Group) {
		addPadded(g, 25_000, 1)
		b := g.Batch("b")
		addPadded(&b.Group, 250, 20_000)
		b.AddFrom(noop.Job(None{}, JobOptions{Name: "producer"}))
		g.Add(noop.Job(None{}, JobOptions{Name: "report"})).After(b)
		g.Add(noop.Job(None{}, JobOptions{Name: "late"})).After(Existing("old"))
		g.Add(noop.Job(None{}, JobOptions{Name: "cleanup"})).Cleanup()
	})
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, node := range graph.GetNodes() {
		names = append(names, node.GetName())
	}
	if want := []string{"", "b", "producer", "report", "late", "cleanup"}; !slices.Equal(names, want) {
		t.Fatalf("the graph has the nodes %q, want %q", names, want)
	}
	if edge := graph.GetEdges()[0]; edge.GetParent() != -2 || edge.GetChild() != -4 || graph.GetNodes()[2].GetContainer() != -2 {
		t.Errorf("the nodes are not renumbered: %v", graph)
	}
	jobsIn := map[int32]int{}
	for i, part := range parts {
		if int(part.GetPart()) != i || part.GetUploadId() != graph.GetParts().GetUploadId() || len(part.GetNodes()) > maxJobsPerPart || proto.Size(part) > 2*maxPartBytes {
			t.Errorf("part %d has the number %d, %d jobs and %d bytes", i, part.GetPart(), len(part.GetNodes()), proto.Size(part))
		}
		for _, node := range part.GetNodes() {
			jobsIn[node.GetContainer()]++
		}
	}
	if int(graph.GetParts().GetCount()) != len(parts) || jobsIn[0] != 24_999 || jobsIn[-2] != 250 {
		t.Errorf("the graph names %d of %d parts, with these jobs by container: %v", graph.GetParts().GetCount(), len(parts), jobsIn)
	}
}

func TestALargeSequenceIsUploadedWhileItIsRead(t *testing.T) {
	var parts []*heddlev1.AppendPartRequest
	_, err := buildAddition(t.Context(), uploadRecorder(&parts), func(g *Group) {
		addPadded(g, 500, 20_000)
		g.AddSeq(func(func(Job, error) bool) {
			if len(parts) < 7 {
				t.Errorf("only %d parts were uploaded after 10 MB of jobs", len(parts))
			}
		})
	})
	if err != nil {
		t.Fatal(err)
	}
}

func TestTheUploadOfAThenOutlastsAnOutage(t *testing.T) {
	const outage = 5 * time.Minute // much longer than ClientConfig.RetryFor
	bubble(t, WorkerConfig{}, func(r *rig) {
		noop.Do(r.w, func(ctx context.Context, _ None) error { addPadded(Then(ctx), 250, 20_000); return nil })
		r.p.onPoll = func(_ context.Context, _ *heddlev1.PollRequest, answer func() (*heddlev1.PollResponse, error)) (*heddlev1.PollResponse, error) {
			res, err := answer()
			if err == nil {
				res.Revision = ability.Revision(ability.Batches)
			}
			return res, err
		}
		start := time.Now()
		r.p.onPart = func(*heddlev1.AppendPartRequest) error {
			if time.Since(start) < outage {
				return connect.NewError(connect.CodeUnavailable, errors.New("the database is down"))
			}
			return nil
		}
	}, func(r *rig) {
		r.p.add(1, "test.noop")
		time.Sleep(outage) // simulated time
		if report := r.reported(1)[0]; report.GetEnding() != heddlev1.Ending_ENDING_SUCCEEDED || report.GetThen().GetParts() == nil {
			r.t.Errorf("the job has ended as %v, with the error %q", report.GetEnding(), report.GetError())
		}
	})
}

// The peer has revision 0 of the workers' protocol, and does not know AppendPart.
func TestAWorkerDoesNotLetAnOlderEngineIgnoreBatchFeatures(t *testing.T) {
	failFast := func(g *Group) { g.Batch("b", BatchOptions{FailFast: true}) }
	for name, handler := range map[string]func(context.Context, None) error{
		"Skip":   func(context.Context, None) error { return Skip("unsubscribed") },
		"Then":   func(ctx context.Context, _ None) error { failFast(Then(ctx)); return nil },
		"AddNow": func(ctx context.Context, _ None) error { return AddNow(ctx, "key", failFast) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, WorkerConfig{}, func(r *rig) { noop.Do(r.w, handler) }, func(r *rig) {
				r.p.add(1, "test.noop")
				report := r.reported(1)[0]
				if report.GetEnding() != heddlev1.Ending_ENDING_FAILED || !strings.Contains(report.GetError(), "upgrade all engines") {
					r.t.Errorf("report: %v", report)
				}
			})
		})
	}
}

func TestAClientDoesNotLetAnOlderEngineIgnoreBatchOptions(t *testing.T) {
	c, _, end := serve(t, ClientConfig{}, newPeer())
	defer end()
	for name, fill := range map[string]func(*Group){
		"AddFrom":     func(g *Group) { g.AddFrom(noop.Job(None{})) },
		"FailFast":    func(g *Group) { g.Batch("b", BatchOptions{FailFast: true}) },
		"Concurrency": func(g *Group) { addPadded(&g.Batch("b", BatchOptions{Concurrency: 2}).Group, 100, 20_000) },
	} {
		wf := NewWorkflow("new")
		fill(&wf.Group)
		schedule := Schedule{Name: "daily", Cron: "0 0 * * *", Work: wf}
		_, submitErr := c.Submit(t.Context(), wf)
		for op, err := range map[string]error{
			"Submit":         submitErr,
			"Append":         c.Run("id").Append(t.Context(), "", fill),
			"PutSchedule":    c.PutSchedule(t.Context(), schedule),
			"ApplySchedules": c.ApplySchedules(t.Context(), "owner", []Schedule{schedule}),
		} {
			if !errors.Is(err, ErrRefused) || !strings.Contains(err.Error(), "fail-fast batches") {
				t.Errorf("%s with %s: %v", op, name, err)
			}
		}
	}
}

func TestALargeAdditionGoesWholeToAnOlderEngine(t *testing.T) {
	p := newPeer()
	c, _, end := serve(t, ClientConfig{}, p)
	defer end()
	if err := c.Run("id").Append(t.Context(), "", func(g *Group) { addPadded(g, 250, 20_000) }); err != nil {
		t.Fatal(err)
	}
	p.do(func() {
		if graph := p.appends[0].GetGraph(); len(graph.GetNodes()) != 250 || graph.GetParts() != nil {
			t.Errorf("the graph has %d nodes, and the parts %v", len(graph.GetNodes()), graph.GetParts())
		}
	})
}

func TestMistakesInBatchOptionsAreRefused(t *testing.T) {
	for want, fill := range map[string]func(*Workflow){
		"concurrency -1: must be": func(wf *Workflow) { wf.Batch("b", BatchOptions{Concurrency: -1}) },
		"but this is a flow":      func(wf *Workflow) { wf.AddFrom(NewFlowKind[None, None]("flow").Job(None{})) },
		"but this is a wait":      func(wf *Workflow) { wf.AddFrom(NewSignal[int]("go").Wait(0)) },
		"put the dependency on that inner batch": func(wf *Workflow) {
			wf.Batch("b", BatchOptions{Concurrency: 1}).Batch("inner").Add(noop.Job(None{})).After(wf.Add(noop.Job(None{})))
		},
	} {
		wf := NewWorkflow("mistake")
		fill(wf)
		if _, _, err := Encode(t.Context(), nil, wf); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
