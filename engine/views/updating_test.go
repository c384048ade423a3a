package views

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/store"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/thresholds"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// The nodes of a resetScene. All jobs after the batch are its members.
const (
	sceneGate      = 1 // the parent of the batch
	sceneBatch     = 2
	sceneFirstItem = 3 // the items are independent members
	sceneLastItem  = 8
	sceneFirst     = 9
	sceneSecond    = 10 // follows the success of sceneFirst
	sceneHandler   = 11 // follows its failure
	sceneAdder     = 12
)

// resetScene is a run whose batch is reset in chunks of two members.
type resetScene struct {
	t     *testing.T
	s     *opened
	reign model.Reign
	id    uid.Workflow
}

func newResetScene(t *testing.T, options model.NewBatch) *resetScene {
	dsn := enginetest.Database(t)
	thresholds.Override(dsn, func(set *thresholds.Set) { set.ResetLimit, set.CascadeChunk = 2, 2 })
	s, err := openAt(t.Context(), pg.Config{DSN: dsn})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	nodes := []model.NewNode{job("gate"), {Name: "all", Batch: &options}}
	for node := sceneFirstItem; node <= sceneAdder; node++ {
		nodes = append(nodes, in(sceneBatch, named(fmt.Sprint("job-", node), job("work"))))
	}
	scene := &resetScene{t: t, s: s, reign: newReign(t, s)}
	scene.id = submitOne(t, s, graphOf(nodes,
		dag.Edge{Parent: sceneGate, Child: sceneBatch, On: dag.Succeeded},
		dag.Edge{Parent: sceneFirst, Child: sceneSecond, On: dag.Succeeded},
		dag.Edge{Parent: sceneFirst, Child: sceneHandler, On: dag.Failed},
	)).ID
	return scene
}

func (r *resetScene) check(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *resetScene) report(node int32, ending model.Ending) model.Finish {
	r.t.Helper()
	report := model.Finish{Job: uid.Job{Workflow: r.id, Node: node}, Worker: "w", Ending: ending}
	row := r.s.main.QueryRow(r.t.Context(), `SELECT turn, batch, coalesce(flags, 0) FROM jobs WHERE workflow_id = $1 AND node = $2 AND state = 1`, r.id, node)
	r.check(row.Scan(&report.Turn, &report.Batch, &report.Flags))
	return report
}

func (r *resetScene) end(ending model.Ending, nodes ...int32) {
	r.t.Helper()
	for _, node := range nodes {
		mustFlush(r.t, r.s, r.reign, r.report(node, ending))
	}
}

// endAdder lets sceneAdder add a job, and then finish.
func (r *resetScene) endAdder(ending model.Ending) {
	r.t.Helper()
	report := r.report(sceneAdder, ending)
	_, _, _, _, err := r.s.Append(r.t.Context(), store.AppendRequest{
		ID: r.id, Batch: sceneBatch, Key: "more", Lease: &fsm.Lease{Job: report.Job, Turn: report.Turn},
		Chunk: model.Chunk{Nodes: []model.NewNode{job("added")}},
	})
	r.check(err)
	r.end(ending, sceneAdder)
}

func (r *resetScene) retry(request model.Retry) {
	r.t.Helper()
	_, _, err := r.s.Retry(r.t.Context(), r.reign, r.id, request, nil)
	r.check(err)
}

func (r *resetScene) rerun(node dag.ID) {
	r.t.Helper()
	_, _, err := r.s.Rerun(r.t.Context(), r.reign, r.id, model.Rerun{Nodes: []dag.ID{node}}, nil)
	r.check(err)
}

// step writes one chunk, and reports whether there was one.
func (r *resetScene) step() bool {
	r.t.Helper()
	_, more, err := r.s.AdvanceCascades(r.t.Context(), r.reign, func(uid.Workflow) (store.Leases, error) { return nil, nil })
	r.check(err)
	return more
}

// finishedLives returns the lives of the finished members with names, by node.
func (r *resetScene) finishedLives() map[int32]int32 {
	r.t.Helper()
	rows, err := r.s.main.Query(r.t.Context(), `SELECT node, coalesce(life, 0) FROM finished_jobs WHERE workflow_id = $1 AND name LIKE 'job-%'`, r.id)
	r.check(err)
	lives := map[int32]int32{}
	var node, life int32
	_, err = pgx.ForEachRow(rows, []any{&node, &life}, func() error { lives[node] = life; return nil })
	r.check(err)
	return lives
}

// results returns the members with names whose results a query sends.
func (r *resetScene) results(path, kind string) (nodes []int32) {
	r.t.Helper()
	r.check(r.s.Results(r.t.Context(), model.ResultsQuery{Workflow: r.id, Path: path, Kind: kind}, func(page *heddlev1.ResultsResponse) error {
		for _, result := range page.GetResults() {
			if result.GetName() != "" {
				nodes = append(nodes, result.GetNode())
			}
		}
		return nil
	}))
	return nodes
}

// outcomeReaders has every way to read the outcome of a member. Each reports whether it shows the job as finished.
var outcomeReaders = map[string]func(r *resetScene, node int32) bool{
	"state": func(r *resetScene, node int32) bool {
		state, err := r.s.NodeState(r.t.Context(), r.id, dag.ID(node))
		r.check(err)
		return state.GetEnded()
	},
	"result of the job":    func(r *resetScene, node int32) bool { return len(r.results(fmt.Sprint("all/job-", node), "")) > 0 },
	"results of the batch": func(r *resetScene, node int32) bool { return slices.Contains(r.results("all", ""), node) },
	"results of the kind":  func(r *resetScene, node int32) bool { return slices.Contains(r.results("", "work"), node) },
}

// Before each chunk, the readers must show exactly the outcomes that the remaining chunks leave alone.
func TestReadersDuringAPendingReset(t *testing.T) {
	items := []int32{sceneFirstItem, 4, 5, 6, 7, sceneLastItem}
	runAll := func(r *resetScene, ending model.Ending) {
		r.end(model.EndSucceeded, sceneGate)
		r.end(ending, items...)
		r.end(model.EndFailed, sceneFirst, sceneHandler)
		r.endAdder(ending)
		r.end(model.EndSucceeded, sceneAdder+1)
	}
	for name, test := range map[string]struct {
		options model.NewBatch
		play    func(r *resetScene)
		kept    []int32
	}{
		"a rerun resets connected members itself": {
			play: func(r *resetScene) {
				runAll(r, model.EndSucceeded)
				r.rerun(sceneBatch)
				r.end(model.EndSucceeded, sceneFirst, sceneSecond)
				r.endAdder(model.EndSucceeded)
			},
			kept: []int32{sceneFirst, sceneSecond, sceneHandler, sceneAdder},
		},
		"a retry resets connected members itself": {
			play: func(r *resetScene) {
				runAll(r, model.EndFailed)
				r.retry(model.Retry{})
				r.end(model.EndFailed, sceneFirst, sceneAdder)
			},
			kept: []int32{sceneFirst, sceneSecond, sceneAdder},
		},
		"a retry omits successes, excepted jobs and later failures": {
			play: func(r *resetScene) {
				r.end(model.EndSucceeded, sceneGate, sceneFirst, sceneLastItem)
				r.end(model.EndFailed, items[:5]...)
				r.retry(model.Retry{Cancel: []dag.ID{7}})
				r.end(model.EndFailed, sceneAdder)
			},
			kept: []int32{7, sceneLastItem, sceneFirst, sceneHandler, sceneAdder},
		},
		"the retry of a parent reverts skips": {
			play: func(r *resetScene) {
				r.end(model.EndFailed, sceneGate)
				r.retry(model.Retry{Nodes: []dag.ID{sceneGate}})
			},
		},
		"the rerun of a parent reverts stops": {
			options: model.NewBatch{FailFast: true},
			play: func(r *resetScene) {
				r.end(model.EndSucceeded, sceneGate)
				r.end(model.EndFailed, sceneFirstItem)
				for r.step() {
				}
				r.rerun(sceneGate)
			},
		},
		"the retry of a failure resumes stopped members": {
			options: model.NewBatch{FailFast: true},
			play: func(r *resetScene) {
				r.end(model.EndSucceeded, sceneGate, sceneLastItem)
				r.end(model.EndFailed, sceneFirstItem)
				for r.step() {
				}
				r.retry(model.Retry{Nodes: []dag.ID{sceneFirstItem}})
			},
			kept: []int32{sceneLastItem},
		},
		"later edges do not connect a member": {
			play: func(r *resetScene) {
				runAll(r, model.EndFailed)
				r.retry(model.Retry{})
				_, _, _, _, err := r.s.Append(r.t.Context(), store.AppendRequest{ID: r.id, Batch: sceneBatch, Chunk: model.Chunk{
					Nodes: []model.NewNode{named(fmt.Sprint("job-", sceneAdder+2), job("work"))},
					Edges: []dag.Edge{{Parent: sceneLastItem, Child: -1, On: dag.Succeeded}},
				}})
				r.check(err)
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newResetScene(t, test.options)
			test.play(r)
			type sighting struct {
				reader     string
				chunks     int
				node, life int32
				isShown    bool
			}
			var sightings []sighting
			for chunks, more := 0, true; more; chunks, more = chunks+1, r.step() {
				for node, life := range r.finishedLives() {
					for reader, shows := range outcomeReaders {
						sightings = append(sightings, sighting{reader, chunks, node, life, shows(r, node)})
					}
				}
			}
			final := r.finishedLives()
			if kept := slices.Sorted(maps.Keys(final)); !slices.Equal(kept, test.kept) {
				t.Errorf("the chunks have left %v finished, want %v", kept, test.kept)
			}
			hasStale := false
			for _, s := range sightings {
				life, isFinished := final[s.node]
				isKept := isFinished && life == s.life
				hasStale = hasStale || !isKept
				if s.isShown != isKept {
					t.Errorf("%s after %d chunks: job %d is shown: %t, but its outcome is kept: %t", s.reader, s.chunks, s.node, s.isShown, isKept)
				}
			}
			if !hasStale {
				t.Error("no outcome was left to the chunks")
			}
		})
	}
}

// The chunks may commit between any two statements of a reader.
func TestReadersHideAnOutcomeThatIsResetMeanwhile(t *testing.T) {
	r := newResetScene(t, model.NewBatch{})
	m := &meanwhile{}
	traceReads(t, r.s, m)
	r.s.mainDB = r.s.readDB
	r.end(model.EndSucceeded, sceneGate)
	for reader, shows := range outcomeReaders {
		for statement, more := 1, true; more; statement++ {
			r.end(model.EndFailed, sceneFirstItem, 4, sceneLastItem)
			r.retry(model.Retry{})
			happened := m.at(statement, func() {
				for r.step() {
				}
			})
			if shows(r, sceneLastItem) {
				t.Errorf("%s shows an outcome that was reset after statement %d", reader, statement)
			}
			more = happened()
			for r.step() {
			}
		}
	}
}
