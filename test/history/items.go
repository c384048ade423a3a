package history

import (
	"context"
	"slices"

	heddle "github.com/heddle-io/heddle/sdk"
)

// isReady reports whether a job or flow needs only a worker, a time, or the end of a pause.
func isReady(n listedNode) bool { return n.spec.isWork() && n.isActive() && !n.isRunning() }

// precedesReadyJob reports whether a rerun of a node would meet a job that it may take back.
func (p *player) precedesReadyJob(parent listedNode) bool {
	return parent.isFinished() && slices.ContainsFunc(p.nodes.filter(isReady), func(n listedNode) bool {
		follows := slices.ContainsFunc(slices.Concat(n.spec.edges, n.spec.batch.edges), func(e edge) bool { return e.parent.contains(parent.spec) })
		return n.state != heddle.StateRetryable && (follows || n.spec.adder == parent.spec)
	})
}

// drawRerun completes a rerun. It sometimes searches for the jobs of the target's batch, or of the whole run.
func (p *player) drawRerun(m move) move {
	target := p.nodes[m.target]
	m.only = p.chance(10) || target.spec.batch != p.root && p.chance(45)
	if target.spec.typ != typeJob || target.outcome() == heddle.Skipped || p.chance(60) {
		return m
	}
	m.target, m.unstarted = pick(p.dice, rootNumber, p.nodes.numberOf(target.spec.batch)), p.chance(50)
	m.filter = heddle.JobFilter{Kind: jobKind.Name(), Batch: m.target, States: pick(p.dice, nil, []heddle.State{target.state})}
	if !target.isFinished() { // in a race, the target is still being cancelled
		m.filter.States = nil
	}
	return m
}

// drawSkip turns a dismissal into a skip, which sometimes names the batch around the job.
func (p *player) drawSkip(m move) move {
	m.skips = true
	if !m.isSearch() && p.chance(30) {
		m.target = p.nodes.numberOf(p.nodes[m.target].spec.batch)
	}
	return m
}

func (p *player) sendRerun(ctx context.Context, m move, path string) (err error) {
	if m.isSearch() {
		m.filter.WorkflowID = p.run.ID()
		p.operation, err = p.client.RerunJobs(ctx, m.filter, heddle.RerunJobsOptions{Only: m.only, Unstarted: m.unstarted})
	} else {
		_, err = p.run.Rerun(ctx, path, heddle.RerunOptions{Only: m.only})
	}
	return err
}

func (p *player) sendSkip(ctx context.Context, m move, path string) (err error) {
	if !m.isSearch() {
		return p.run.Skip(ctx, path, "hopeless", heddle.DismissOptions{Despite: m.despite})
	}
	m.filter.WorkflowID, m.filter.States = p.run.ID(), []heddle.State{heddle.StateFailed}
	p.operation, err = p.client.SkipJobs(ctx, m.filter, heddle.SkipJobsOptions{Despite: m.despite})
	return err
}
