package live

import (
	"context"
	"maps"

	"github.com/heddle-io/heddle/engine/access"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// pagesFor returns the pages that the caller in ctx may see. All callers with the same scope share theirs. The store
// keeps to that scope, since the context of their reads has it. The settings of the engine bound the number of scopes.
func (p *Pages) pagesFor(ctx context.Context) *Pages {
	scope := access.From(ctx).Scope
	if scope.IsZero() {
		return p
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byScope[scope] == nil {
		readCtx := access.With(p.ctx, access.Caller{Role: access.Viewer, Scope: scope})
		p.byScope[scope] = newPages(readCtx, p.store, scopedNode{p.node, scope}, p.wg)
	}
	return p.byScope[scope]
}

// scopedNode leaves out what an engine has in its memory about the work outside a scope.
type scopedNode struct {
	Node
	scope access.Scope
}

// Health implements Node. The details of a trouble are for those who may see the cluster.
func (n scopedNode) Health() *heddlev1.Health {
	health := n.Node.Health()
	if health.GetTrouble() != "" {
		health.Trouble = "the engines have a problem; ask your Heddle administrator"
	}
	return health
}

// RedundancyWarning implements Node. It does not concern those who may not see the cluster, because their jobs still run.
func (scopedNode) RedundancyWarning() string { return "" }

// Running implements Node.
func (n scopedNode) Running() map[string]int {
	running := maps.Clone(n.Node.Running())
	maps.DeleteFunc(running, func(queue string, _ int) bool { return !n.scope.HasQueue(queue) })
	return running
}

// Rates implements Node. The leader does not count them by queue.
func (scopedNode) Rates() []*heddlev1.Rate { return nil }

// Succeeded implements Node. Only the stored statistics are by queue.
func (scopedNode) Succeeded() (all, settled int64) { return 0, 0 }
