package store

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/idempotency"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/internal/uid"
)

// A job that is added to a run gets the next free number, which after a restore may be that of other work. So its
// idempotency key is derived when it is added, and stored in its options. From there it reaches the worker with
// the lease, whichever release leads.

// keyStampField is the number of heddle.v1.JobOptions.key_stamp.
const keyStampField = 9

// keyFacts is what a transaction has read of a workflow to derive keys.
type keyFacts struct {
	earlierGraphs map[dag.ID]int32  // of jobs, as Key.Then counts them
	laps          map[dag.ID]int32  // of flows
	forgotten     map[dag.ID][]byte // of flows, as JSON
}

// queueEarlierGraphsRead queues the read of how many graphs these jobs have added in earlier lives.
func (graphs *graphSet) queueEarlierGraphsRead(tx *pipelinedTx, jobs jobList) {
	if len(jobs.ids) == 0 {
		return
	}
	queueQuery(tx, db.EarlierGraphsQuery, jobs.ids, jobs.nodes).forEach(func(r db.EarlierGraphsView) {
		facts := &graphs.get(r.ID()).keyFacts
		if facts.earlierGraphs == nil {
			facts.earlierGraphs = map[dag.ID]int32{}
		}
		facts.earlierGraphs[dag.ID(r.Node())] = r.Graphs()
	})
}

// queueCallKeyReads queues the reads for the keys of the nodes that rounds add: what their flows have forgotten, and
// the batches that they go on filling.
func (f *flush) queueCallKeyReads(tx *pipelinedTx, graphs *graphSet, p *roundsPlan) {
	var flows, batches jobList
	for _, r := range p.items {
		item := &f.items[r.index]
		if item.Round == nil || len(item.Round.Nodes) == 0 {
			continue
		}
		flows.add(item.Job.Workflow, dag.ID(item.Job.Node))
		for _, add := range item.Round.Nodes {
			if add.Into < 0 {
				continue
			}
			i := slices.IndexFunc(item.Round.Calls, func(c model.Call) bool { return c.Place == add.Place })
			if i >= 0 && item.Round.Calls[i].Node != 0 {
				batches.add(item.Job.Workflow, dag.ID(item.Round.Calls[i].Node+add.Into))
			}
		}
	}
	if len(batches.ids) > 0 {
		queueQuery(tx, db.BatchesUpQuery, batches.ids, batches.nodes).forEach(graphs.putNode)
	}
	if len(flows.ids) == 0 {
		return
	}
	queueQuery(tx, db.FlowHistoriesQuery, flows.ids, flows.nodes).forEach(func(r db.FlowHistoriesView) {
		facts, id := &graphs.get(r.WorkflowID()).keyFacts, dag.ID(r.Node())
		if facts.laps == nil {
			facts.laps, facts.forgotten = map[dag.ID]int32{}, map[dag.ID][]byte{}
		}
		facts.laps[id], facts.forgotten[id] = r.Laps(), []byte(r.Forgotten())
	})
}

// idempotencyKeyOf returns the idempotency key of a job whose row is loaded.
func (g *graph) idempotencyKeyOf(job dag.ID) idempotency.Key {
	return idempotency.OfJob(g.id, int32(job), decodeJobOptions(g.rows[job].opts).GetKeyStamp())
}

// thenScope returns the scope of the graph that a job returns.
func (g *graph) thenScope(job dag.ID) idempotency.Scope {
	return g.idempotencyKeyOf(job).Then(g.keyFacts.earlierGraphs[job])
}

// appendScope returns the scope of an append. Nothing identifies one without a key, so it is new work every time.
func (g *graph) appendScope(req *AppendRequest) idempotency.Scope {
	switch {
	case req.Key == "":
		return idempotency.Append(g.id, uuid.NewString())
	case req.Lease == nil:
		return idempotency.Append(g.id, req.Key)
	}
	job := dag.ID(req.Lease.Job.Node)
	return g.idempotencyKeyOf(job).AddNow(g.keyFacts.earlierGraphs[job], req.Key)
}

// callKeys derives the keys of the nodes that one round adds.
type callKeys struct {
	graph        *graph
	flow         idempotency.Key
	history      idempotency.History
	addedMembers map[dag.ID]int32 // how many members the round has added to each batch so far
}

func (g *graph) newCallKeys(id dag.ID) (*callKeys, error) {
	keys := &callKeys{graph: g, flow: g.idempotencyKeyOf(id), history: idempotency.History{Laps: g.keyFacts.laps[id]}, addedMembers: map[dag.ID]int32{}}
	if stored := g.keyFacts.forgotten[id]; len(stored) > 0 {
		if err := json.Unmarshal(stored, &keys.history.Forgotten); err != nil {
			return nil, fmt.Errorf("read the forgotten calls: %w", err)
		}
	}
	return keys, nil
}

// stamp gives their keys to the nodes that the event adds for the call of this name.
func (k *callKeys) stamp(name string, add *model.CallNodes, event *dag.Event) {
	call, nodes := k.flow.Call(k.history, name), keyNodes(&add.Chunk)
	if add.Into < 0 {
		k.graph.stampKeys(event, call.CallNodes(nodes))
	} else {
		before := k.graph.rows[event.Node].before.Total + k.addedMembers[event.Node]
		k.graph.stampKeys(event, call.Sequence(add.Into, before).Nodes(nodes))
	}
	for i := range event.New {
		k.addedMembers[event.New[i].Batch]++
	}
}

// keyNodes returns what the keys of a chunk are made from.
func keyNodes(chunk *model.Chunk) []idempotency.Node {
	nodes := make([]idempotency.Node, len(chunk.Nodes))
	for i := range chunk.Nodes {
		from, node := &chunk.Nodes[i], &nodes[i]
		node.Container, node.Name = int32(from.Container), from.Name
		if from.Job == nil || from.Job.Queue == model.WaitQueue {
			continue
		}
		lane := resource.Unpack(from.Job.Key)
		node.Kind, node.Key, node.Tenant, node.Args = strings.TrimPrefix(from.Job.Kind, flow.Prefix), lane.Key, lane.Tenant, from.Job.Args
	}
	return nodes
}

// stampKeys stores keys in the planned rows of the jobs that an event adds.
func (g *graph) stampKeys(event *dag.Event, keys []idempotency.Key) {
	tag := protowire.AppendTag(nil, keyStampField, protowire.BytesType)
	for i := range event.New {
		job := g.addition.jobs[event.New[i].ID]
		if job == nil || job.job.Queue == model.WaitQueue {
			continue
		}
		job.row.AddOptions(protowire.AppendBytes(tag, keys[i].Stamp(g.id)))
	}
}

// nextRunOptions returns the options of the run that follows a flow which was submitted alone. After Again, its
// key follows from that of the flow. A run that a message starts is new work, and is known by its own id.
func (g *graph) nextRunOptions(next uid.Workflow, opts []byte, continues bool) ([]byte, error) {
	options := decodeJobOptions(opts)
	options.KeyStamp = nil
	if continues {
		options.KeyStamp = g.idempotencyKeyOf(1).NextRun().Stamp(next)
	}
	if proto.Size(options) == 0 {
		return nil, nil
	}
	return proto.MarshalOptions{Deterministic: true}.Marshal(options)
}
