package store

import (
	"cmp"
	"context"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// retryCleanup lists the jobs that begin a new life, by what they forget of the last one. Log lines
// and attempts stay: they say which attempt they belong to. Rows of done_jobs name their life.
type retryCleanup struct{ progress, failedSteps, steps, additions jobList }

// jobList is jobs as the arguments of a statement.
type jobList struct {
	ids   []uid.Workflow
	nodes []int32
}

func (l *jobList) add(id uid.Workflow, node dag.ID) {
	l.ids, l.nodes = append(l.ids, id), append(l.nodes, int32(node))
}

func (l *jobList) queue(tx *pipelinedTx, sql string) {
	if len(l.ids) > 0 {
		tx.queue(sql, l.ids, l.nodes)
	}
}

// add takes a job that was reset.
func (cleanup *retryCleanup) add(id uid.Workflow, c *dag.Change, row *nodeRow, fresh bool) {
	n := &c.Node
	if n.Outcome == dag.Succeeded { // dismissed
		return
	}
	cleanup.progress.add(id, n.ID)
	otherInputs := c.OtherInputs(&row.before)
	if otherInputs {
		cleanup.additions.add(id, n.ID)
	}
	if otherInputs || fresh {
		cleanup.steps.add(id, n.ID)
	} else {
		cleanup.failedSteps.add(id, n.ID)
	}
}

func (cleanup *retryCleanup) queue(tx *pipelinedTx) {
	cleanup.progress.queue(tx, db.ForgetProgressSQL)
	cleanup.failedSteps.queue(tx, db.ForgetFailedStepsSQL)
	cleanup.steps.queue(tx, db.ForgetStepsSQL)
	cleanup.additions.queue(tx, db.ReplaceAdditionsSQL)
}

// dropReplacedNodes decides a retry with downstream once more, with the end of the nodes that the jobs
// which run again had added. Otherwise those would do their work beside the new ones.
func (graphs *graphSet) dropReplacedNodes(ctx context.Context, tx *pipelinedTx, leased func(uid.Workflow) (Leases, error)) error {
	asked := map[*graph][]dag.Event{} // callers count these
	for _, g := range graphs.sorted() {
		if !g.decided || !slices.ContainsFunc(g.events, func(e dag.Event) bool { return e.Downstream }) {
			continue
		}
		var again []int32
		for i := range g.decision.Changes {
			c := &g.decision.Changes[i]
			if row := g.rows[c.Node.ID]; !c.Node.IsBatch && c.OtherInputs(&row.before) {
				again = append(again, int32(c.Node.ID))
			}
		}
		if err := tx.send(ctx); err != nil {
			return err
		}
		nodes, err := db.New(tx.conn).OutdatedAdditions(ctx, db.OutdatedAdditionsParams{ID: g.id, Nodes: again})
		if err != nil {
			return err
		}
		drop := dag.Event{Kind: dag.Drop}
		for _, n := range nodes {
			drop.Members = append(drop.Members, dag.ID(n))
		}
		if len(nodes) > 0 {
			asked[g] = g.events
			g.events, g.decision, g.decided = append(g.events, drop), dag.Decision{}, false
		}
	}
	refused, err := graphs.decide(ctx, tx, leased)
	for g, events := range asked {
		g.events, err = events, cmp.Or(err, refused[g.id])
	}
	return err
}
