package store

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// addition is what one transaction adds to one workflow: nodes and edges, and
// first of all the workflow itself if it has been a lone job so far.
type addition struct {
	now       time.Time
	firstNode int32 // the workflow's next number before
	promoted  *promotedJob

	jobs    map[dag.ID]*newJob
	batches map[dag.ID]*create.BatchRow
	order   []dag.ID // of all new nodes
	edges   []dag.Edge
	names   map[batchName]bool // given in batches that existed before
}

// batchName is a name in a batch.
type batchName struct {
	batch dag.ID
	name  string
}

func newAddition(now time.Time) *addition {
	return &addition{now: now, jobs: map[dag.ID]*newJob{}, batches: map[dag.ID]*create.BatchRow{}, names: map[batchName]bool{}}
}

// newJob is a job to insert. Its clocks start when it is released.
type newJob struct {
	row create.JobRow
	job *model.Job
}

func outcomesOrDefault(on dag.Outcome) dag.Outcome {
	if on == dag.None {
		return dag.Succeeded
	}
	return on
}

// prepareChunk checks a chunk and adds its routes to the dictionary; it runs
// before the transaction.
func (s *Store) prepareChunk(ctx context.Context, chunk *model.Chunk) error {
	if len(chunk.Nodes) == 0 {
		return tables.Invalid("the graph has no nodes")
	}
	names, err := create.RoutesOf(nil, 1, chunk.Nodes)
	if err != nil {
		return err
	}
	for i := range chunk.Nodes {
		n := &chunk.Nodes[i]
		if n.Batch == nil {
			continue
		}
		err := tables.CheckText("name", n.Name, tables.MaxNameBytes)
		if p := n.Batch.Priority; p < 0 || p > 4 {
			err = tables.Invalid("priority is %d, must be 1 to 4", p)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", create.DescribeNode(-int32(i)-1, n.Name), err)
		}
	}
	return s.routes.Add(ctx, names)
}

// planAppend plans the nodes of a chunk behind the last node of the workflow and
// gives the event that adds them to batch. They inherit its priority, and the
// headers of the workflow. Taken are the names among theirs that the batch has.
func (g *graph) planAppend(s *Store, now time.Time, batch dag.ID, chunk *model.Chunk, takenNames []string) (dag.Event, error) {
	return g.planAppendInheriting(s, now, batch, chunk, takenNames, &inheritance{headers: decodeJobOptions(g.headers).GetHeaders(), maxNodes: s.config.MaxNodes})
}

// planAppendInheriting is append for nodes that inherit something else.
func (g *graph) planAppendInheriting(s *Store, now time.Time, batch dag.ID, chunk *model.Chunk, takenNames []string, inherited_ *inheritance) (dag.Event, error) {
	if g.addition == nil {
		g.addition = newAddition(now)
		g.addition.firstNode = g.nextNode
	}
	priority := inherited_.priority
	if row, ok := g.rows[batch]; ok {
		priority = row.priority
	} else if b, ok := g.addition.batches[batch]; ok {
		priority = b.Priority
	}
	limits := s.graphLimits()
	limits.Nodes = inherited_.maxNodes
	if int(g.nextNode)-1+len(chunk.Nodes) > inherited_.maxNodes {
		return dag.Event{}, tables.Invalid("the workflow would have more than %d nodes; submit another one, or start the engine with a larger --max-nodes", inherited_.maxNodes)
	}
	structure := chunkGraph(chunk, batch)
	nodes, edges, err := structure.Grow(dag.Into{Batch: batch, First: dag.ID(g.nextNode), Taken: func(name string) bool {
		return g.addition.names[batchName{batch, name}] || slices.Contains(takenNames, name)
	}}, limits)
	if err != nil {
		return dag.Event{}, create.AsInvalid(err)
	}
	p := &create.Planner{Config: s.plannerConfig(), ID: g.id, Now: now}
	a := newAddition(now)
	for i := range chunk.Nodes {
		n, node := &chunk.Nodes[i], &nodes[i]
		inherited := priority
		if b, ok := a.batches[node.Batch]; ok {
			inherited = b.Priority
		}
		if node.Batch == batch && n.Name != "" {
			a.names[batchName{batch, n.Name}] = true
		}
		if n.Batch != nil {
			a.batches[node.ID] = &create.BatchRow{
				Node: int32(node.ID), Parent: int32(node.Batch), Join: n.Join, Tolerance: n.Batch.Tolerance, Lo: int32(node.ID) + 1, Hi: int32(node.ID),
				Priority: create.FirstPriority(n.Batch.Priority, inherited), Name: n.Name,
			}
		} else {
			n, err := inherited_.applyTo(n)
			if err != nil {
				return dag.Event{}, err
			}
			row, err := p.PlanJob(int32(node.ID), n, int32(node.Batch), inherited, false)
			if err != nil {
				return dag.Event{}, err
			}
			row.Join = n.Join
			node.LeftOut = g.leavesOut(n)
			a.jobs[node.ID] = &newJob{row: row, job: n.Job}
		}
		a.order = append(a.order, node.ID)
	}
	a.edges = edges
	g.addition.merge(a)
	g.nextNode += int32(len(nodes))
	return dag.Event{Kind: dag.Append, Node: batch, New: nodes, Edges: edges}, nil
}

// asAddedByJob makes an event that of a job of its batch. The cancel of a lone job was
// meant for the whole run, and so for what the job adds.
func (g *graph) asAddedByJob(job dag.ID, lone, returned bool, event dag.Event) dag.Event {
	by := g.rows[job].before
	if lone && by.Cancelled {
		root, _ := g.region.Node(dag.Root)
		root.Cancelled = true
		g.region.Put(root)
	}
	return dag.AddedBy(by, returned, event.New, event.Edges)
}

// chunkGraph gives the structure of a chunk as the rules take it.
func chunkGraph(chunk *model.Chunk, batch dag.ID) dag.Graph {
	g := dag.Graph{Nodes: make([]dag.Def, len(chunk.Nodes)), Edges: make([]dag.Edge, len(chunk.Edges))}
	for i := range chunk.Nodes {
		n := &chunk.Nodes[i]
		def := dag.Def{Name: n.Name, Batch: n.Container, IsBatch: n.Batch != nil, Join: n.Join, Hold: n.Hold, Cleanup: n.Cleanup}
		if n.Container >= 0 {
			def.Batch = batch
		}
		if n.Batch != nil {
			def.Open, def.Tolerance = n.Batch.Open, n.Batch.Tolerance
		} else {
			def.Kind, def.Wait, def.Flow = n.Job.Kind, n.Job.Queue == model.WaitQueue, n.Job.Flow
		}
		g.Nodes[i] = def
	}
	for i, e := range chunk.Edges {
		g.Edges[i] = dag.Edge{Parent: e.Parent, Child: e.Child, On: outcomesOrDefault(e.On)}
	}
	return g
}

// merge takes another graph of the same transaction in.
func (a *addition) merge(other *addition) {
	maps.Copy(a.jobs, other.jobs)
	maps.Copy(a.batches, other.batches)
	maps.Copy(a.names, other.names)
	a.order = append(a.order, other.order...)
	a.edges = append(a.edges, other.edges...)
}

// topLevelNames lists the names that a chunk gives in the batch it goes into.
func topLevelNames(chunk *model.Chunk) []string {
	var names []string
	for i := range chunk.Nodes {
		if n := &chunk.Nodes[i]; n.Container >= 0 && n.Name != "" {
			names = append(names, n.Name)
		}
	}
	return names
}

// applyChange takes what the rules say of a new node.
func (a *addition) applyChange(writer *decisionWriter, g *graph, c *dag.Change) {
	n := &c.Node
	if b, ok := a.batches[n.ID]; ok {
		b.Flags = withRuleFlags(n, 0)
		writer.addBatchChange(g, c, &nodeRow{kind: kindBatch, priority: b.Priority})
		return
	}
	j := a.jobs[n.ID]
	row := &j.row
	row.Flags = withRuleFlags(n, row.Flags)
	if n.State == dag.Ended {
		row.Flags &^= tables.FlagReleased
		writer.addOpenJobChange(g, c, &nodeRow{kind: kindOpenJob, flags: row.Flags})
		return
	}
	row.Need, row.Slack = blockedCounters(n)
	if n.ReleasedBy != 0 {
		// The insert of a submission knows no parent that has ended.
		writer.addOpenJobUpdate(g.id, n, row.Flags)
	}
	if n.State != dag.Released {
		return
	}
	now := a.now.UnixMicro()
	row.State = tables.StateReleased
	row.RunAt = max(row.RunAt, now+j.job.Delay.Microseconds())
	row.DeadlineAt, row.ExpiresAt = create.Deadlines(row.RunAt, now, j.job.WaitTimeout, j.job.Deadline)
	writer.effects.addReady(row.DispatchRow(g.id))
}

// drop forgets a graph that is not added after all. Its numbers are used again,
// unless others follow them.
func (a *addition) drop(event *dag.Event) {
	children := map[dag.ID]bool{}
	for i := range event.New {
		id := event.New[i].ID
		children[id] = true
		delete(a.jobs, id)
		delete(a.batches, id)
	}
	a.edges = slices.DeleteFunc(a.edges, func(e dag.Edge) bool { return children[e.Child] })
}

// queueInserts queues the inserts of a graph's addition.
func (a *addition) queueInserts(tx *pipelinedTx, g *graph) error {
	if a == nil {
		return nil
	}
	if a.promoted != nil {
		a.promoted.queuePromotion(tx, g.id)
	}
	var c create.Rows
	next := a.firstNode
	for _, id := range a.order {
		if b, ok := a.batches[id]; ok {
			c.AddBatch(g.id, 0, b)
			next = int32(id) + 1
		}
		if j, ok := a.jobs[id]; ok {
			c.AddJob(g.id, &j.row)
			next = int32(id) + 1
		}
	}
	for _, e := range a.edges {
		c.AddEdge(g.id, e)
	}
	pipe := &create.Pipe{}
	q, ctx := db.New(pipe), context.Background()
	err := errors.Join(c.Queue(ctx, q), q.SetNextNode(ctx, db.SetNextNodeParams{ID: g.id, NextNode: next}))
	tx.batch.QueuedQueries = append(tx.batch.QueuedQueries, pipe.QueuedQueries...)
	return err
}

// promotedJob is a lone job that becomes node 1 of a graph.
type promotedJob struct {
	kind      int16
	outcome   dag.Outcome
	name      string
	rootFlags int32 // of its flags, those of the workflow
}

// putLone puts a lone job's row, of LockLone or LockFinishedLone, as node 1 of
// a graph that is only implied.
func (g *graph) putLone(r db.LoneJobView) *promotedJob {
	lone := &promotedJob{kind: r.Kind(), outcome: dag.Outcome(r.Outcome()), name: r.Name()}
	flags := r.Flags()
	job := dag.Node{ID: 1, Batch: dag.Root, State: dag.State(r.State()), Outcome: lone.outcome, Hi: -1}
	applyRuleFlags(&job, flags)
	job.Released = true
	if job.Flow {
		job.Life = r.Life()
	}
	if job.Parked {
		job.State = dag.Released
	}
	if lone.kind == kindFinishedJob {
		flags |= tables.FlagReleased
	}
	g.headers = r.Opts()
	g.region.Put(job)
	g.rows[1] = nodeRow{kind: lone.kind, flags: flags, turn: r.Turn(), attempt: r.Attempt(), priority: r.Priority(), opts: r.Opts(), before: job}
	g.implyRoot(lone, flags)
	return lone
}

// implyRoot puts the root that a lone job with these flags would have in a graph.
func (g *graph) implyRoot(lone *promotedJob, flags int32) {
	lone.rootFlags = tables.FlagReleased | flags&(tables.FlagUnique|tables.FlagFlow)
	root := dag.Node{ID: dag.Root, Batch: dag.NoBatch, IsBatch: true, State: dag.Released, Released: true, Lo: 1, Hi: 1, Total: 1}
	if lone.kind == kindFinishedJob {
		root.State, root.Outcome = dag.Ended, lone.outcome
		switch lone.outcome {
		case dag.Succeeded:
			root.NumSucceeded = 1
		case dag.Failed:
			root.NumFailed = 1
		case dag.Cancelled:
			root.NumCancelled = 1
		}
	}
	g.nextNode = 2
	g.region.Put(root)
	g.rows[dag.Root] = nodeRow{kind: kindBatch, flags: lone.rootFlags, before: root}
}

// queuePromotion queues the birth of the workflow's row and the job's entry into it.
func (lone *promotedJob) queuePromotion(tx *pipelinedTx, id uid.Workflow) {
	one := func(o dag.Outcome) int32 {
		if lone.outcome == o {
			return 1
		}
		return 0
	}
	state := tables.StateReleased
	if lone.kind == kindFinishedJob {
		state = tables.StateEnded
	}
	tx.queue(db.AdoptWorkflowSQL, id, create.TimestampOfMicros(uid.Time(id).UnixMicro()), state, lone.rootFlags, one(dag.Succeeded), one(dag.Failed), one(dag.Cancelled), int16(lone.outcome))
	if lone.kind == kindFinishedJob {
		tx.queue(db.AdoptFinishedJobSQL, id)
	} else {
		tx.queue(db.AdoptJobSQL, id)
	}
}
