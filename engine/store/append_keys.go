package store

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/rules/idempotency"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/uid"
)

// The idempotency key of a submitted job follows from its workflow and its number. That is not safe for a job that is
// added later: it gets the next free number, and after a restore of the database, other work may have had that number.
// So its key is derived from who adds it and why, and is stored in its options as a "stamp". From there it reaches
// the worker with the lease, whichever release the leader runs.

// keyStampField is the number of the field heddle.v1.JobOptions.key_stamp.
const keyStampField = 9

// keyFacts is what a transaction has read about a workflow in order to derive idempotency keys.
type keyFacts struct {
	earlierGraphs map[dag.ID]int32  // how many graphs each job has added in earlier lives
	laps          map[dag.ID]int32  // how often each flow has begun anew in its place
	forgotten     map[dag.ID][]byte // the calls that retries have made each flow forget, as JSON
}

// queueEarlierGraphsRead queues the read of how many graphs these jobs have added in earlier lives.
func (graphs *graphSet) queueEarlierGraphsRead(tx *pipelinedTx, jobs nodeList) {
	if len(jobs.ids) == 0 {
		return
	}
	queueQuery(tx, db.EarlierGraphsQuery, jobs.ids, jobs.nodes).forEach(func(r db.EarlierGraphsView) {
		facts := &graphs.get(r.ID()).idempotencyFacts
		if facts.earlierGraphs == nil {
			facts.earlierGraphs = map[dag.ID]int32{}
		}
		facts.earlierGraphs[dag.ID(r.Node())] = r.Graphs()
	})
}

// queueCallKeyReads queues the reads that are needed to derive the keys of the nodes that rounds add: the histories of
// their flows, and the batches of earlier rounds that they add members to.
func (f *flush) queueCallKeyReads(tx *pipelinedTx, graphs *graphSet, p *roundsPlan) {
	var flows, batches nodeList
	for _, r := range p.items {
		item := &f.items[r.index]
		if item.Round == nil || len(item.Round.Nodes) == 0 {
			continue
		}
		flows.add(item.Job.Workflow, dag.ID(item.Job.Node))
		for _, add := range item.Round.Nodes {
			if add.Into < 0 { // the nodes are a new call, not further members of a batch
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
	queueQuery(tx, db.FlowHistoriesQuery, flows.ids, flows.nodes).expect(rowsReadAhead(tx.hop, db.FlowHistoriesQuery, flows)).forEach(func(r db.FlowHistoriesView) {
		facts := &graphs.get(r.WorkflowID()).idempotencyFacts
		if facts.laps == nil {
			facts.laps = map[dag.ID]int32{}
			facts.forgotten = map[dag.ID][]byte{}
		}
		facts.laps[dag.ID(r.Node())] = r.Laps()
		facts.forgotten[dag.ID(r.Node())] = []byte(r.Forgotten())
	})
}

// idempotencyKeyOf returns the idempotency key of a job whose row is loaded.
func (g *graph) idempotencyKeyOf(job dag.ID) idempotency.Key {
	return idempotency.OfJob(g.id, int32(job), decodeJobOptions(g.rows[job].opts).GetKeyStamp())
}

// thenScope returns the scope from which the keys of a graph are derived that a job returns with Then.
func (g *graph) thenScope(job dag.ID) idempotency.Scope {
	return g.idempotencyKeyOf(job).Then(g.idempotencyFacts.earlierGraphs[job])
}

// appendScope returns the scope from which the keys of appended nodes are derived. An append without a key cannot be
// recognized again, so it gets a random scope.
func (g *graph) appendScope(req *AppendRequest) idempotency.Scope {
	switch {
	case req.Key == "":
		return idempotency.Append(g.id, uuid.NewString())
	case req.Lease == nil:
		return idempotency.Append(g.id, req.Key)
	}
	job := dag.ID(req.Lease.Job.Node)
	return g.idempotencyKeyOf(job).AddNow(g.idempotencyFacts.earlierGraphs[job], req.Key)
}

// callKeys derives the keys of the nodes that one round adds.
type callKeys struct {
	graph        *graph
	flow         idempotency.Key
	history      idempotency.History
	addedMembers map[dag.ID]int32 // how many members the round has added to each batch so far
}

func (g *graph) newCallKeys(id dag.ID) (*callKeys, error) {
	keys := &callKeys{graph: g, flow: g.idempotencyKeyOf(id), history: idempotency.History{Laps: g.idempotencyFacts.laps[id]}, addedMembers: map[dag.ID]int32{}}
	if stored := g.idempotencyFacts.forgotten[id]; len(stored) > 0 {
		if err := json.Unmarshal(stored, &keys.history.Forgotten); err != nil {
			return nil, fmt.Errorf("read the forgotten calls: %w", err)
		}
	}
	return keys, nil
}

// stamp stores the idempotency keys of the nodes that an event adds for the call with this name.
func (k *callKeys) stamp(name string, add *model.CallNodes, event *dag.Event) {
	call := k.flow.Call(k.history, name)
	nodes := keyNodes(&add.Chunk)
	if add.Into < 0 {
		k.graph.stampKeys(event, call.CallNodes(nodes))
	} else {
		// Further members of a batch get their keys by their position in it.
		earlierMembers := k.graph.rows[event.Node].before.Total + k.addedMembers[event.Node]
		k.graph.stampKeys(event, call.Sequence(add.Into, earlierMembers).Nodes(nodes))
	}
	for i := range event.New {
		k.addedMembers[event.New[i].Batch]++
	}
}

// keyNodes returns the properties of a chunk's nodes that go into their idempotency keys.
func keyNodes(chunk *model.Chunk) []idempotency.Node {
	nodes := make([]idempotency.Node, len(chunk.Nodes))
	for i := range chunk.Nodes {
		from := &chunk.Nodes[i]
		node := &nodes[i]
		node.Container = int32(from.Container)
		node.Name = from.Name
		if from.Job == nil || from.Job.Queue == model.WaitQueue {
			continue
		}
		lane := resource.Unpack(from.Job.Key)
		node.Kind = strings.TrimPrefix(from.Job.Kind, flow.Prefix)
		node.Key = lane.Key
		node.Tenant = lane.Tenant
		node.Args = from.Job.Args
	}
	return nodes
}

// stampKeys stores keys in the planned rows of the jobs that an event adds.
func (g *graph) stampKeys(event *dag.Event, keys []idempotency.Key) {
	for i := range event.New {
		job := g.addition.jobs[event.New[i].ID]
		if job == nil || job.job.Queue == model.WaitQueue {
			continue
		}
		job.row.AddOptions(stampField(keys[i], g.id))
	}
}

// stampField returns the encoded field by which the options of a job in a run give it a key.
func stampField(key idempotency.Key, run uid.Workflow) []byte {
	return protowire.AppendBytes(protowire.AppendTag(nil, keyStampField, protowire.BytesType), key.Stamp(run))
}

// addNewKey stores the idempotency key that a job gets in a rerun.
func (w *decisionWriter) addNewKey(g *graph, job dag.ID) {
	p := &w.newKeys
	p.Ids = append(p.Ids, g.id)
	p.Nodes = append(p.Nodes, int32(job))
	p.Opts = append(p.Opts, append(withoutStamp(g.rows[job].opts), stampField(g.idempotencyKeyOf(job).Rerun(), g.id)...))
}

// withoutStamp returns a copy of encoded options without the field key_stamp. It omits a damaged end.
func withoutStamp(opts []byte) (rest []byte) {
	for len(opts) > 0 {
		number, _, size := protowire.ConsumeField(opts)
		if size < 0 {
			break
		}
		if number != keyStampField {
			rest = append(rest, opts[:size]...)
		}
		opts = opts[size:]
	}
	return rest
}
