package create

import (
	"fmt"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
)

// GraphPlanner turns a graph into rows while its nodes and edges arrive. It
// keeps the structure, never the arguments.
type GraphPlanner struct {
	Planner
	structure  *dag.Builder
	digest     *Digest
	Root       model.NewBatch
	Batches    []BatchRow       // the root comes first; Finish fills in the ranges, totals and flags
	batchIndex map[dag.ID]int32 // for the number of each batch, its index in Batches
	LastNode   int32            // the number of the node that was added last
}

// NewGraphPlanner checks the name, the headers and the root of a submission, and returns a planner for its nodes and edges.
func NewGraphPlanner(config Config, sub *model.Submission, now time.Time) (*GraphPlanner, error) {
	if err := tables.CheckText("name of the workflow", sub.Name, tables.MaxNameBytes); err != nil {
		return nil, err
	}
	if len(sub.Headers) > bounds.Options {
		return nil, tables.Invalid("headers have %d bytes, the limit is %d", len(sub.Headers), bounds.Options)
	}
	if sub.Root.Priority < 0 || sub.Root.Priority > 4 {
		return nil, tables.Invalid("priority of the workflow is %d, must be 1 to 4", sub.Root.Priority)
	}
	return &GraphPlanner{
		Planner:    Planner{Config: config, ID: sub.ID, Now: now},
		structure:  dag.NewBuilder(config.Limits, sub.Root.Tolerance, sub.Root.Open),
		digest:     NewDigest(sub),
		Root:       sub.Root,
		Batches:    []BatchRow{{Parent: -1, Priority: sub.Root.Priority}},
		batchIndex: map[dag.ID]int32{dag.Root: 0},
	}, nil
}

// AddNode adds the next node. It returns the row of a job, and nil for a batch. Errors in the structure of the graph are
// reported only by Finish.
func (g *GraphPlanner) AddNode(n *model.NewNode) (*JobRow, error) {
	g.LastNode++
	g.digest.AddNode(n)
	node := g.structure.Add(n.Def())
	var inheritedPriority int16
	if i, ok := g.batchIndex[n.Container]; ok {
		inheritedPriority = g.Batches[i].Priority
	}
	if n.Batch != nil {
		return nil, g.addBatch(n, node, inheritedPriority)
	}
	released := node.State == dag.Released
	row, err := g.PlanJob(g.LastNode, n, int32(n.Container), inheritedPriority, released)
	if err != nil {
		return nil, err
	}
	if !released {
		row.Need = node.Need
		row.Slack = node.Slack
	}
	row.Join = n.Join
	row.Flags |= NodeFlags(&node)
	return &row, nil
}

func (g *GraphPlanner) addBatch(n *model.NewNode, node dag.Node, inheritedPriority int16) error {
	if err := tables.CheckText("name", n.Name, tables.MaxNameBytes); err != nil {
		return fmt.Errorf("%s: %w", DescribeNode(g.LastNode, n.Name), err)
	}
	if p := n.Batch.Priority; p < 0 || p > 4 {
		return fmt.Errorf("%s: %w", DescribeNode(g.LastNode, n.Name), tables.Invalid("priority is %d, must be 1 to 4", p))
	}
	g.batchIndex[dag.ID(g.LastNode)] = int32(len(g.Batches))
	g.Batches = append(g.Batches, BatchRow{
		Node: g.LastNode, Parent: int32(n.Container), need: node.Need, slack: node.Slack, Join: n.Join,
		Priority: FirstPriority(n.Batch.Priority, inheritedPriority), Name: n.Name,
	})
	return nil
}

// NodeFlags returns the flags of a new node's row that follow from the structure of its graph.
func NodeFlags(n *dag.Node) int32 {
	var flags int32
	if n.HasChildren {
		flags |= tables.FlagChildren
	}
	if n.Hold {
		flags |= tables.FlagHold
	}
	if n.Cleanup {
		flags |= tables.FlagCleanup
	}
	if n.Open {
		flags |= tables.FlagOpen
	}
	if n.Producer {
		flags |= tables.FlagProducer
	}
	if n.Queued && n.IsBatch {
		flags |= tables.FlagBatchQueued
	} else if n.Queued {
		flags |= tables.FlagQueued
	}
	return flags
}

// AddEdge adds an edge, and returns it as it is to be stored. An edge that names no outcome waits for success.
func (g *GraphPlanner) AddEdge(e dag.Edge) dag.Edge {
	if e.On == dag.None {
		e.On = dag.Succeeded
	}
	g.digest.AddEdge(e)
	g.structure.Connect(e)
	return e
}

// Finish checks the structure of the whole graph. It then completes the plan with the batches, the events for empty
// batches, the digest and the cards.
func (g *GraphPlanner) Finish(p *Plan) error {
	if err := g.structure.Finish(); err != nil {
		return AsInvalid(err)
	}
	for _, node := range g.structure.Batches() {
		row := &g.Batches[g.batchIndex[node.ID]]
		row.Lo = int32(node.Lo)
		row.Hi = int32(node.Hi)
		row.Total = node.Total
		row.Flags = NodeFlags(&node)
		row.Tolerance = node.Tolerance
		row.Details = tables.EncodeDetails(&node)
		row.released = node.State == dag.Released
		if row.released {
			row.Flags |= tables.FlagReleased
			row.need = 0
			row.slack = 0
			if node.Total == 0 && !node.Open || node.NumQueued > 0 {
				p.SettleEvents = append(p.SettleEvents, dag.Event{Kind: dag.Settle, Node: node.ID})
			}
		}
	}
	p.Batches = g.Batches
	p.Nodes = g.LastNode
	p.Digest = g.digest.Finish()
	// The cards of a small graph are computed when somebody looks at it. But the views would take a graph of one node
	// without cards for a lone job.
	if p.Nodes > tables.MaxNodesWithLazyCards || p.Nodes < 2 {
		p.Cards = LayOut(g.structure)
	}
	return nil
}

// CountParentsAndChildren counts the parents and the children of each node. Index 0 is node 1. It ignores the ends of edges that are
// not nodes of the graph, since Finish reports those.
func CountParentsAndChildren(nodes int, edges []dag.Edge) (parents, children []int32) {
	parents = make([]int32, nodes)
	children = make([]int32, nodes)
	for _, e := range edges {
		if e.Child >= 1 && int(e.Child) <= nodes {
			parents[e.Child-1]++
		}
		if e.Parent >= 1 && int(e.Parent) <= nodes {
			children[e.Parent-1]++
		}
	}
	return parents, children
}
