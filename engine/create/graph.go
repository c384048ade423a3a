package create

import (
	"fmt"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/bounds"
)

// GraphPlanner turns a graph into rows while its nodes and edges arrive. It
// keeps the structure, never the arguments.
type GraphPlanner struct {
	Planner
	structure  *dag.Builder
	digest     *Digest
	Root       model.NewBatch
	Batches    []BatchRow       // the root first, without their counters
	batchIndex map[dag.ID]int32 // of batches by number
	LastNode   int32            // of the last node
}

// NewGraphPlanner begins with what is known of a graph before its nodes.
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

// AddNode takes the next node. A job gives its row; a batch nil. What is wrong
// with the structure is told by finish.
func (g *GraphPlanner) AddNode(n *model.NewNode) (*JobRow, error) {
	g.LastNode++
	g.digest.AddNode(n)
	def := dag.Def{
		Name: n.Name, Batch: n.Container, IsBatch: n.Batch != nil, Join: n.Join, Hold: n.Hold, Cleanup: n.Cleanup,
		Parents: n.Parents, Children: n.Children,
	}
	if n.Batch != nil {
		def.Open, def.Tolerance = n.Batch.Open, n.Batch.Tolerance
	} else {
		def.Kind, def.Flow = n.Job.Kind, n.Job.Flow
	}
	node := g.structure.Add(def)
	var inherited int16
	if i, ok := g.batchIndex[n.Container]; ok {
		inherited = g.Batches[i].Priority
	}
	if n.Batch != nil {
		return nil, g.addBatch(n, node, inherited)
	}
	released := node.State == dag.Released
	row, err := g.PlanJob(g.LastNode, n, int32(n.Container), inherited, released)
	if err != nil {
		return nil, err
	}
	if !released {
		row.Need, row.Slack = node.Need, node.Slack
	}
	row.Join = n.Join
	row.Flags |= NodeFlags(&node)
	return &row, nil
}

func (g *GraphPlanner) addBatch(n *model.NewNode, node dag.Node, inherited int16) error {
	if err := tables.CheckText("name", n.Name, tables.MaxNameBytes); err != nil {
		return fmt.Errorf("%s: %w", DescribeNode(g.LastNode, n.Name), err)
	}
	if p := n.Batch.Priority; p < 0 || p > 4 {
		return fmt.Errorf("%s: %w", DescribeNode(g.LastNode, n.Name), tables.Invalid("priority is %d, must be 1 to 4", p))
	}
	g.batchIndex[dag.ID(g.LastNode)] = int32(len(g.Batches))
	g.Batches = append(g.Batches, BatchRow{
		Node: g.LastNode, Parent: int32(n.Container), need: node.Need, slack: node.Slack, Join: n.Join,
		Priority: FirstPriority(n.Batch.Priority, inherited), Name: n.Name,
	})
	return nil
}

// NodeFlags gives the bits that say how a node takes part in its graph.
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
	return flags
}

func (g *GraphPlanner) AddEdge(e dag.Edge) dag.Edge {
	if e.On == dag.None {
		e.On = dag.Succeeded
	}
	g.digest.AddEdge(e)
	g.structure.Connect(e)
	return e
}

// Finish checks the whole structure and completes the plan: the rows of the
// batches, what has to be settled, the digest, the cards.
func (g *GraphPlanner) Finish(p *Plan) error {
	if err := g.structure.Finish(); err != nil {
		return AsInvalid(err)
	}
	for _, node := range g.structure.Batches() {
		row := &g.Batches[g.batchIndex[node.ID]]
		row.Lo, row.Hi, row.Total = int32(node.Lo), int32(node.Hi), node.Total
		row.Flags = NodeFlags(&node)
		row.Tolerance = node.Tolerance
		row.released = node.State == dag.Released
		if row.released {
			row.Flags |= tables.FlagReleased
			row.need, row.slack = 0, 0
			if node.Total == 0 && !node.Open {
				p.Settle = append(p.Settle, dag.Event{Kind: dag.Settle, Node: node.ID})
			}
		}
	}
	p.Batches = g.Batches
	p.Nodes = g.LastNode
	p.Digest = g.digest.Finish()
	if p.Nodes > tables.MaxNodesWithLazyCards || p.Nodes < 2 { // views take a run of one node without cards for a lone job
		p.Cards = LayOut(g.structure)
	}
	return nil
}

// Degrees counts the edges into and out of each node. Ends that do not exist
// are left to the validation.
func Degrees(nodes int, edges []dag.Edge) (parents, children []int32) {
	parents, children = make([]int32, nodes), make([]int32, nodes)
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
