package flows

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// Chain is a flow as its user sees it: the runs that Again has started one from the other. Any other run is a chain
// of one. Retention may have removed the first run, and a delete of one run may have removed the live one.
type Chain struct {
	First, Live uid.Workflow
}

// Resolve returns the chain that a run is in. What it reads does not grow with the chain.
func Resolve(ctx context.Context, q *db.Queries, run uid.Workflow) (Chain, error) {
	chains, err := ResolveAll(ctx, q, []uid.Workflow{run})
	return chains[run], err
}

// InSameChain reports whether two runs belong to one flow.
func (r *Reader) InSameChain(ctx context.Context, a, b uid.Workflow) (bool, error) {
	chains, err := ResolveAll(ctx, r.db, []uid.Workflow{a, b})
	return err == nil && chains[a].First == chains[b].First, err
}

// ResolveAll is Resolve for several runs.
func ResolveAll(ctx context.Context, q *db.Queries, runs []uid.Workflow) (map[uid.Workflow]Chain, error) {
	if len(runs) == 0 {
		return nil, nil
	}
	rows, err := q.ResolveRuns(ctx, runs)
	if err != nil {
		return nil, fmt.Errorf("find the continue-as-new chain of run %s: %w", runs[0], err)
	}
	chains := make(map[uid.Workflow]Chain, len(rows))
	for _, r := range rows {
		chains[r.ID] = Chain{First: r.FirstRun, Live: r.LiveRun}
	}
	return chains, nil
}
