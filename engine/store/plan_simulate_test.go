package store

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/dagtest"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/test/rounds"
	"github.com/heddle-io/heddle/internal/uid"
)

// idsWhere returns the open jobs of the run that meet a condition.
func (s *retryScene) idsWhere(condition string) (ids []dag.ID) {
	s.t.Helper()
	s.ok(s.s.mainPool.QueryRow(s.ctx, `SELECT array_agg(node ORDER BY node) FROM jobs WHERE workflow_id = $1 AND `+condition, s.id).Scan(&ids))
	return ids
}

// finishAll finishes the stored jobs one by one, the waits last, until none is ready. It returns those that it has finished.
func (s *retryScene) finishAll(finish func(id dag.ID)) (finished []dag.ID) {
	s.t.Helper()
	for {
		for more := true; more; {
			var err error
			_, more, err = s.s.AdvanceCascades(s.ctx, s.reign, func(uid.Workflow) (Leases, error) { return nil, nil })
			s.ok(err)
		}
		ready := append(s.idsWhere("state = 1 AND route > 0"), s.idsWhere("state = 1 AND route < 0")...)
		if len(ready) == 0 {
			return finished
		}
		finish(ready[0])
		finished = append(finished, ready[0])
	}
}

func (s *retryScene) succeed(id dag.ID) {
	s.t.Helper()
	s.ok(s.report(dag.Event{Node: id, Outcome: dag.Succeeded}))
}

func TestAPreviewHasTheJobsThatThenStart(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	var repairs, exact int
	for seed := range uint64(rounds.Of(120, 3000)) {
		intn := rand.New(rand.NewPCG(seed, 0)).IntN
		g := dagtest.Random(intn, dagtest.Shape{Nodes: 14, Edges: 10, Waits: true, Races: intn(3) == 0, Producers: true, FailFast: true, Concurrency: true})
		for i := range g.Nodes {
			g.Nodes[i].Open = false
			g.Nodes[i].Hold = g.Nodes[i].Hold || intn(4) == 0
		}
		sortEdges(&g)
		scene := &retryScene{storeEngine: &storeEngine{ctx: t.Context(), s: s, reign: reign, id: newID()}, t: t}
		scene.ok(s.Submit(t.Context(), []model.Submission{submissionOf(scene.id, &g)})[0].Err)
		scene.finishAll(func(id dag.ID) {
			isWait := int(id) <= len(g.Nodes) && g.Nodes[id-1].Wait
			switch choice := intn(10); {
			case choice < 4:
				scene.ok(scene.report(dag.Event{Node: id, Outcome: dag.Failed}))
			case choice == 4 && !isWait:
				scene.ok(scene.report(dag.Event{Node: id, Outcome: dag.Skipped}))
			case choice == 5 && int(id) <= len(g.Nodes):
				added := dag.Graph{Nodes: []dag.Def{{Kind: "a", Batch: g.Nodes[id-1].Batch}}}
				_, _, _, _, _ = s.Append(t.Context(), AppendRequest{ID: scene.id, Batch: added.Nodes[0].Batch, Chunk: *chunkOf(&added)}) // a stopped batch refuses it
				scene.succeed(id)
			default:
				scene.succeed(id)
			}
		})
		for range 3 {
			node, kind := dag.ID(intn(2)*intn(len(g.Nodes)+1)), intn(4)
			repair := func(cs Commands) (err error) {
				if kind == 0 {
					_, _, err = cs.Rerun(t.Context(), reign, scene.id, model.Rerun{Nodes: []dag.ID{node}}, nil)
				} else {
					retry := model.Retry{Nodes: []dag.ID{node}, Recommended: kind == 1, Downstream: kind == 2, Despite: despiteAll}
					_, _, err = cs.Retry(t.Context(), reign, scene.id, retry, nil)
				}
				return err
			}
			var plan model.Plan
			if repair(s.DryRun(&plan)) != nil {
				continue
			}
			scene.ok(repair(s.Commands))
			started := scene.finishAll(scene.succeed)
			extent := plan.Extent(nil)
			repairs++
			if !extent.UpTo {
				exact++
			}
			if count := int64(len(started)); count > extent.Jobs || (count < extent.Jobs && !extent.UpTo) {
				t.Errorf("seed %d, repair %d of node %d: the plan says %s (%+v), but %v have started", seed, kind, node, extent, plan.Preview.Jobs, started)
			}
		}
	}
	if exact < 50 || exact < repairs*9/10 {
		t.Errorf("only %d of %d previews are exact", exact, repairs)
	}
}

func TestAPreviewCountsHeldAndStoppedWork(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	for _, c := range []struct{ name, graph, events, nodes, want string }{
		{"stopped members", "B&(a b c d) r<B", "a-", "", "5 jobs"},
		{"a held chain", "a^ b<a c<b", "a-", "a", "3 jobs"},
		{"a held stage, without its failure branch", "A^(a b) B(c d f<c:f)<A", "a- b+", "A", "3 jobs"},
		{"the stage stays on hold", "A^(a b) B(c d)<A", "a- b-", "a", "1 job"},
		{"other unfinished work", "a^ b<a x y<x", "a-", "a", "2 jobs"},
		{"another failure blocks the report", "B(a b) r<B", "a- b-", "a", "1 job"},
	} {
		scene := newRetryScene(t, s, reign, c.graph, c.events, 0)
		scene.ok(scene.drain())
		var plan model.Plan
		_, _, err := s.DryRun(&plan).Retry(t.Context(), reign, scene.id, model.Retry{Nodes: scene.nodes(c.nodes)}, nil)
		scene.ok(err)
		if got := plan.Extent(nil).String(); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestThePlanOfAGiveUpCountsTheSkippedJobs(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	scene := newRetryScene(t, s, newReign(t, s), "A^(a b) B(c d)<A r<B:x", "a- b+", 0)
	for limit, want := range map[int32][]string{
		100: {"3 jobs that waited for a repair would be skipped."},
		1:   {"All jobs that need this work to succeed would be skipped."},
	} {
		s.thresholds.Reads.SimulatedNodes = limit
		var plan model.Plan
		_, err := s.DryRun(&plan).GiveUp(t.Context(), scene.reign, scene.id, scene.ids["A"])
		scene.ok(err)
		if got := plan.Notes(); !slices.Equal(got, want) {
			t.Errorf("with a limit of %d nodes: %q", limit, got)
		}
	}
}
