package dag

// Def describes a node of a graph that is to be submitted or appended.
type Def struct {
	Name    string // unique in its batch, unless it is empty
	Kind    string // used only for the layout and in errors
	Batch   ID     // the batch that it is in: Root, or a batch with a smaller number
	IsBatch bool

	Join    int32 // see Node.Join
	Hold    bool  // see Node.Hold
	Cleanup bool  // see Node.Cleanup
	Wait    bool  // jobs only: see Node.Wait
	Flow    bool  // jobs only: see Node.Flow

	Producer bool // plain jobs without parents only: see Node.Producer

	Open        bool      // batches only
	Tolerance   Tolerance // batches only
	FailFast    bool      // batches only: see Node.FailFast
	Concurrency int32     // batches only: see Node.Concurrency

	// Parents and Children are the numbers of edges into and out of the node.
	// Builder.Add needs them, because the edges arrive only after all nodes.
	// A Graph counts its edges itself, and ignores both.
	Parents, Children int32
}

// Graph is the structure of a workflow before it runs. Nodes[i] has the number i+1. The order
// is depth first: everything that is in a batch follows it directly. The root is not among
// the nodes; Tolerance and Open are its options.
type Graph struct {
	Nodes []Def
	Edges []Edge

	Tolerance Tolerance
	Open      bool
}

// Limits bound a graph. Zero fields take the values of DefaultLimits.
type Limits struct {
	Nodes     int // jobs and batches
	Edges     int
	Depth     int // how many batches may be around a node, not counting the root
	NameBytes int
}

// DefaultLimits are the limits of the engine.
var DefaultLimits = Limits{Nodes: 1_100_000, Edges: 5_000_000, Depth: 100, NameBytes: 200}

func (l Limits) withDefaults() Limits {
	if l.Nodes <= 0 {
		l.Nodes = DefaultLimits.Nodes
	}
	if l.Edges <= 0 {
		l.Edges = DefaultLimits.Edges
	}
	if l.Depth <= 0 {
		l.Depth = DefaultLimits.Depth
	}
	if l.NameBytes <= 0 {
		l.NameBytes = DefaultLimits.NameBytes
	}
	return l
}

// Validate checks everything that can be checked before a graph runs. It returns a *CycleError,
// or up to 20 mistakes in one joined error, each of which wraps ErrInvalid.
func (g *Graph) Validate(limits Limits) error {
	_, err := g.Build(limits)
	return err
}

// Initial returns the nodes as a submit writes them, with the root first. They have their counters
// and ranges, and those that wait for nothing are released. The second result lists the batches that
// need a Settle event, as Builder.Empty does. The graph must be valid.
func (g *Graph) Initial() ([]Node, []ID) {
	b := newBuilderFor(g)
	nodes := make([]Node, len(g.Nodes)+1)
	for i := range g.Nodes {
		nodes[i+1] = b.addNode(&g.Nodes[i])
	}
	b.closeOpenBatches()
	for _, batch := range b.Batches() {
		nodes[batch.ID] = batch
	}
	return nodes, b.Empty()
}

// Build passes the whole graph to a Builder, and finishes it. The Builder can be asked about
// the structure even if there is an error.
func (g *Graph) Build(limits Limits) (*Builder, error) {
	b := newBuilderFor(g)
	b.limits = limits.withDefaults()
	for i := range g.Nodes {
		if !b.checkNodeLimit(len(g.Nodes)) {
			break
		}
		b.addNode(&g.Nodes[i])
	}
	for _, e := range g.Edges {
		if !b.checkEdgeLimit(len(g.Edges)) {
			break
		}
		b.Connect(e)
	}
	return b, b.Finish()
}
