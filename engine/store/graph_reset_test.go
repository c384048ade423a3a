package store

import (
	"slices"
	"testing"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/uid"
)

// largeBatch is a workflow of 12 jobs without edges, in a store that resets more than 2 in steps of 5.
type largeBatch struct {
	t     *testing.T
	s     *opened
	reign model.Reign
	id    uid.Workflow
}

const largeBatchJobs = 12

// newLargeBatch lets the jobs with odd numbers fail, and the others succeed. The last one stays open.
func newLargeBatch(t *testing.T) *largeBatch {
	s := openStore(t)
	s.shrinkWrites(2, 5)
	b := &largeBatch{t: t, s: s, reign: newReign(t, s), id: newID()}
	graph := dag.Graph{Nodes: make([]dag.Def, largeBatchJobs)}
	b.check(s.Submit(t.Context(), []model.Submission{submissionOf(b.id, &graph)})[0].Err)
	for node := int32(1); node < largeBatchJobs; node++ {
		b.end(node, [...]model.Ending{model.EndSucceeded, model.EndFailed}[node%2])
	}
	return b
}

func (b *largeBatch) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *largeBatch) end(node int32, ending model.Ending) {
	b.t.Helper()
	finish := model.Finish{Job: uid.Job{Workflow: b.id, Node: node}, Worker: "w", Ending: ending}
	row := b.s.mainPool.QueryRow(b.t.Context(), `SELECT turn, coalesce(flags, 0) FROM jobs WHERE workflow_id = $1 AND node = $2`, b.id, node)
	b.check(row.Scan(&finish.Turn, &finish.Flags))
	_, _, err := b.s.Flush(b.t.Context(), b.reign, []model.Finish{finish})
	b.check(err)
}

// step advances the batch by one chunk, and reports whether there was work.
func (b *largeBatch) step() bool {
	b.t.Helper()
	_, advanced, err := b.s.advanceCascadesOf(b.t.Context(), b.reign, b.id, []int32{0}, func(uid.Workflow) (Leases, error) { return nil, nil })
	b.check(err)
	return len(advanced) > 0
}

// wantOpen finishes the steps, and compares the jobs that are open then.
func (b *largeBatch) wantOpen(want ...int32) {
	b.t.Helper()
	for b.step() {
	}
	if got := b.nodes(`SELECT node FROM jobs WHERE workflow_id = $1`); !slices.Equal(got, want) {
		b.t.Errorf("the open jobs are %v, want %v", got, want)
	}
}

func (b *largeBatch) nodes(query string) (nodes []int32) {
	b.t.Helper()
	b.check(b.s.mainPool.QueryRow(b.t.Context(), `SELECT array(`+query+` ORDER BY 1)`, b.id).Scan(&nodes))
	return nodes
}

// wantJobs plans a command and carries it out. Both must count so many jobs.
func (b *largeBatch) wantJobs(want int, command func(plan *model.Plan) (model.Repaired, model.Effects, error)) model.Plan {
	b.t.Helper()
	var plan model.Plan
	_, _, err := command(&plan)
	b.check(err)
	repaired, _, err := command(nil)
	jobs := repaired.Jobs
	b.check(err)
	if plan.Jobs != int64(want) || plan.More || jobs != want {
		b.t.Errorf("the plan counts %d jobs (more: %t) and the command %d, want %d", plan.Jobs, plan.More, jobs, want)
	}
	return plan
}

func (b *largeBatch) retry(want int) {
	b.t.Helper()
	const downstream, fresh = false, false
	b.wantJobs(want, func(plan *model.Plan) (model.Repaired, model.Effects, error) {
		return b.s.DryRun(plan).Retry(b.t.Context(), b.reign, b.id, model.Retry{Downstream: downstream, Fresh: fresh}, nil)
	})
}

func TestResetInSteps(t *testing.T) {
	t.Parallel()
	t.Run("a retry omits what has failed since", func(t *testing.T) {
		b := newLargeBatch(t)
		b.retry(6)
		b.end(largeBatchJobs, model.EndFailed)
		b.step()
		b.end(1, model.EndFailed)
		b.wantOpen(3, 5, 7, 9, 11)
	})
	t.Run("a retry omits the excepted jobs", func(t *testing.T) {
		b := newLargeBatch(t)
		b.wantJobs(4, func(plan *model.Plan) (model.Repaired, model.Effects, error) {
			return b.s.DryRun(plan).Retry(t.Context(), b.reign, b.id, model.Retry{Cancel: []dag.ID{3, 11}}, nil)
		})
		b.wantOpen(1, 5, 7, 9, 12)
		if got := b.nodes(`SELECT node FROM finished_jobs WHERE workflow_id = $1 AND outcome = 4`); !slices.Equal(got, []int32{3, 11}) {
			t.Errorf("the cancelled jobs are %v", got)
		}
	})
	t.Run("a cancel stops a retry, and a second retry takes it back", func(t *testing.T) {
		b := newLargeBatch(t)
		b.retry(6)
		b.step()
		const force = false
		_, err := b.s.Cancel(t.Context(), b.reign, b.id, dag.Root, force, nil)
		b.check(err)
		b.wantOpen()
		b.retry(7)
		b.wantOpen(1, 3, 5, 7, 9, 11, 12)
	})
	t.Run("a rerun gives each job one new life and one new key", func(t *testing.T) {
		b := newLargeBatch(t)
		b.end(largeBatchJobs, model.EndSucceeded)
		plan := b.wantJobs(largeBatchJobs, func(plan *model.Plan) (model.Repaired, model.Effects, error) {
			return b.s.DryRun(plan).Rerun(t.Context(), b.reign, b.id, model.Rerun{Nodes: []dag.ID{dag.Root}}, nil)
		})
		if plan.RepeatedJobs != 6 {
			t.Errorf("the plan counts %d repeated jobs, want 6", plan.RepeatedJobs)
		}
		b.step()
		b.end(1, model.EndSucceeded)
		b.wantOpen(2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12)
		if got := b.nodes(`SELECT max(life) FROM jobs WHERE workflow_id = $1 GROUP BY opts`); len(got) != 11 || slices.Max(got) != 1 {
			t.Errorf("the jobs with distinct keys have the lives %v, want 11 times 1", got)
		}
	})
}

// The flow stays open until a cascade has cancelled its batch. It must not run or lose its mark in the meantime.
func TestAnObsoleteFlowWithALargeBatchIsNeverReady(t *testing.T) {
	t.Parallel()
	const order, refund, firstPayout, payouts = 1, 2, 4, 3
	s := openStore(t)
	b := &largeBatch{t: t, s: s, reign: newReign(t, s), id: newID()}
	graph := dag.Graph{Nodes: []dag.Def{{Children: 1}, {Parents: 1}}, Edges: []dag.Edge{{Parent: order, Child: refund, On: dag.Failed}}}
	submission := submissionOf(b.id, &graph)
	submission.Nodes[refund-1].Job.Flow = true
	submitOne(t, s, submission)
	b.end(order, model.EndFailed)

	f := &playedFlow{t: t, s: s, reign: b.reign, id: b.id}
	f.lease = f.due(refund)
	round := oneChild()
	call := &round.Nodes[0].Chunk
	call.Nodes = []model.NewNode{{Name: "payouts", Batch: &model.NewBatch{}}}
	for range payouts {
		payout := job("payout")
		payout.Container = -1 // the first node of the chunk
		call.Nodes = append(call.Nodes, payout)
	}
	f.store(round)
	for i := range int32(payouts) {
		b.end(firstPayout+i, model.EndFailed)
	}
	f.cancel(refund, true)
	exec(t, s, `INSERT INTO flows (workflow_id, node, mark) VALUES ($1, $2, 1) ON CONFLICT (workflow_id, node) DO UPDATE SET mark = 1`, b.id, refund)
	_, _, err := s.Dismiss(t.Context(), b.reign, b.id, model.Dismissal{Node: order}, nil)
	b.check(err)

	s.shrinkWrites(payouts-1, 0)
	_, effects, err := s.Retry(t.Context(), b.reign, b.id, model.Retry{IncludeOmitted: true}, nil)
	b.check(err)
	f.has(parkedFlows, 1)
	ready := effects.Ready
	for more := true; more; {
		effects, more, err = s.AdvanceCascades(t.Context(), b.reign, func(uid.Workflow) (Leases, error) { return nil, nil })
		b.check(err)
		ready = append(ready, effects.Ready...)
	}
	if len(ready) > 0 {
		t.Errorf("%d jobs became ready, beginning with %v", len(ready), ready[0].Job)
	}
	b.wantOpen()
	f.has(`SELECT count(*) FROM flows WHERE mark = 1`, 1)
}

func TestARetryCountsTheJobsOfALargeObsoleteBatch(t *testing.T) {
	t.Parallel()
	s := openStore(t)
	reign := newReign(t, s)
	for _, limit := range []int32{0, 2} {
		scene := newRetryScene(t, s, reign, "x B(a b c d)<x:f", "x- a+ b- c- d- r:wf x+", limit)
		b := &largeBatch{t: t}
		b.wantJobs(3, func(plan *model.Plan) (model.Repaired, model.Effects, error) {
			return s.DryRun(plan).Retry(t.Context(), reign, scene.id, model.Retry{Nodes: scene.nodes("B")}, nil)
		})
	}
}
