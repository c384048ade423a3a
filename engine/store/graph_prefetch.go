package store

import (
	"context"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// loadsWithoutPrefetch is how often a decision asks for edges in one direction before the store reads ahead.
	loadsWithoutPrefetch = 3
	// The first prefetch reaches firstPrefetchNodes nodes, and each further one four times as many, up to maxPrefetchNodes.
	firstPrefetchNodes = 32
	maxPrefetchNodes   = 8192
	// maxPrefetchedEdges keeps a prefetch from loading a large fan-out that the rules may not need.
	maxPrefetchedEdges = 16
)

// edgePrefetch keeps a decision from loading a long chain one level at a time. The rules can ask only for the edges of
// nodes that they know, so when they keep asking, it adds the edges that lie further along.
type edgePrefetch struct{ upstream, downstream prefetchDirection }

// prefetchDirection is the state of an edgePrefetch for one direction.
type prefetchDirection struct {
	loads    int
	maxNodes int32
}

// next counts a load that asks for the edges of some nodes, and reports whether to prefetch from them.
func (d *prefetchDirection) next(from nodeList) bool {
	if len(from.ids) == 0 {
		return false
	}
	d.loads++
	if d.loads > loadsWithoutPrefetch {
		d.maxNodes = min(max(4*d.maxNodes, firstPrefetchNodes), maxPrefetchNodes)
	}
	return int(d.maxNodes) > len(from.ids)
}

// extend adds edges to a request as if the rules had asked for them.
func (p *edgePrefetch) extend(ctx context.Context, tx *pipelinedTx, request *loadRequest) error {
	upstream, downstream := p.upstream.next(request.edgesInto), p.downstream.next(request.edgesFrom)
	if !upstream && !downstream {
		return nil
	}
	askers := map[uid.Workflow]*asker{}
	for i := range request.askers {
		askers[request.askers[i].graph.id] = &request.askers[i]
	}
	if upstream {
		queueWalk(tx, request.edgesInto, walkUpstream, p.upstream.maxNodes, func(key nodeKey) {
			a := askers[key.workflow]
			if _, loaded := a.graph.region.In(key.node); !loaded {
				a.missing.In = append(a.missing.In, key.node)
				request.edgesInto.add(key.workflow, key.node)
			}
		})
	}
	if downstream {
		queueWalk(tx, request.edgesFrom, walkDownstream, p.downstream.maxNodes, func(key nodeKey) {
			a := askers[key.workflow]
			if _, loaded := a.graph.region.Out(key.node); !loaded {
				a.missing.Out = append(a.missing.Out, key.node)
				request.edgesFrom.add(key.workflow, key.node)
			}
		})
	}
	return tx.send(ctx)
}

// The values of the argument upstream.
const (
	walkUpstream   = true
	walkDownstream = false
)

// queueWalk queues a read that calls visit once for each further node that can be reached from some nodes.
func queueWalk(tx *pipelinedTx, from nodeList, upstream bool, maxNodes int32, visit func(nodeKey)) {
	seen := map[nodeKey]bool{}
	for i, id := range from.ids {
		seen[nodeKey{id, dag.ID(from.nodes[i])}] = true
	}
	query := tables.WithDayPartitions(db.NodesAlongEdgesQuery, from.ids)
	queueQuery(tx, query, maxPrefetchedEdges, maxNodes, from.ids, from.nodes, upstream).forEach(func(row db.NodesAlongEdgesView) {
		if key := (nodeKey{row.ID(), dag.ID(row.Node())}); !seen[key] {
			seen[key] = true
			visit(key)
		}
	})
}
