package dagtest

import "github.com/heddle-io/heddle/dag"

// Shape bounds random graphs.
type Shape struct {
	Nodes int // the largest number of nodes; at least 1
	Edges int // the largest number of edges
	// Plain makes every node wait for the success of all its parents, and sets no options.
	Plain bool
	// Cyclic allows edges that make the graph invalid.
	Cyclic bool
	// Waits allows open batches and nodes with Hold, which can make a graph wait for a command.
	Waits bool
	// Races allows jobs that are waits, which can lose a race.
	Races bool
	// Producers allows jobs that are producers.
	Producers bool
	// FailFast and Concurrency allow batches with these options.
	FailFast, Concurrency bool
}

// Random returns a random graph. intn(n) must return a random number from 0 to n-1. There are only
// three kinds, so that some nodes are similar.
func Random(intn func(int) int, shape Shape) dag.Graph {
	g := dag.Graph{Nodes: make([]dag.Def, 1+intn(shape.Nodes))}
	if !shape.Plain && intn(4) == 0 {
		g.Tolerance = randomTolerance(intn)
	}
	openBatches := []dag.ID{dag.Root}
	for i := range g.Nodes {
		staysInBatch := (shape.FailFast || shape.Concurrency) && intn(2) == 0 // these options need several members
		if !staysInBatch {
			openBatches = openBatches[:1+intn(len(openBatches))]
		}
		if intn(3) > 0 && len(openBatches) == 1 && i > 0 && g.Nodes[i-1].IsBatch {
			openBatches = append(openBatches, dag.ID(i)) // without this, most batches would be empty
		}
		def := &g.Nodes[i]
		def.Batch = openBatches[len(openBatches)-1]
		def.Kind = string(rune('a' + intn(3)))
		if intn(5) < 2 {
			def.IsBatch = true
			openBatches = append(openBatches, dag.ID(i+1))
		}
		if shape.Plain {
			continue
		}
		def.Cleanup = intn(6) == 0
		def.Hold = shape.Waits && intn(6) == 0
		def.Wait = shape.Races && !def.IsBatch && intn(2) == 0
		if def.IsBatch {
			def.Open = shape.Waits && intn(6) == 0
			if intn(3) == 0 {
				def.Tolerance = randomTolerance(intn)
			}
			def.FailFast = shape.FailFast && intn(2) == 0
			if shape.Concurrency {
				def.Concurrency = int32(intn(3))
			}
		} else {
			def.Producer = shape.Producers && !def.Wait && intn(5) == 0
		}
	}
	addRandomEdges(intn, shape, &g)
	if !shape.Plain {
		setRandomJoins(intn, &g)
	}
	return g
}

func randomTolerance(intn func(int) int) dag.Tolerance {
	if intn(2) == 0 {
		return dag.Tolerance{Count: int32(1 + intn(2))}
	}
	return dag.Tolerance{Percent: float64(10 * (1 + intn(6)))}
}

// addRandomEdges adds edges between random nodes. Unless shape.Cyclic is set, it keeps the graph valid.
func addRandomEdges(intn func(int) int, shape Shape, g *dag.Graph) {
	n := len(g.Nodes)
	taken := make(map[[2]dag.ID]bool)
	for range intn(shape.Edges + 1) {
		e := dag.Edge{Parent: dag.ID(1 + intn(n)), Child: dag.ID(1 + intn(n)), On: dag.Succeeded}
		if !shape.Plain {
			e.On = [...]dag.Outcome{
				dag.Succeeded, dag.Succeeded, dag.Succeeded, dag.Failed, dag.Cancelled, dag.Finished, dag.Always,
				dag.Skipped, dag.NotSucceeded, dag.Succeeded | dag.Failed,
			}[intn(10)]
		}
		pair := [2]dag.ID{e.Parent, e.Child}
		if taken[pair] {
			continue
		}
		g.Edges = append(g.Edges, e)
		if !shape.Cyclic && g.Validate(dag.Limits{}) != nil {
			g.Edges = g.Edges[:len(g.Edges)-1]
			continue
		}
		taken[pair] = true
	}
}

// setRandomJoins lets about a third of the nodes with parents start after a random number of them.
func setRandomJoins(intn func(int) int, g *dag.Graph) {
	parents := make([]int, len(g.Nodes)+1)
	for _, e := range g.Edges {
		parents[e.Child]++
	}
	for i := range g.Nodes {
		if n := parents[i+1]; n > 0 && intn(3) == 0 {
			g.Nodes[i].Join = int32(1 + intn(n))
		}
	}
}
