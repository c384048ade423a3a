package store

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/rules/idempotency"
	"github.com/heddle-io/heddle/internal/rules/target"
	"github.com/heddle-io/heddle/internal/uid"
)

// This file decides what a run gets from the work that it follows from: the root of its idempotency keys, and its
// starter. Both are stored in the options of its jobs. DESIGN.md has the table, under "Where runs come from".

// runInheritance is what the jobs of a new run have yet to get.
type runInheritance struct {
	run     uid.Workflow
	starter uid.Workflow      // zero once the first job has got it
	keys    []idempotency.Key // one for each node, or nil
}

// inheritanceOf returns what the run of a submission inherits. For most, that is nothing.
func inheritanceOf(sub *model.Submission) runInheritance {
	return runInheritance{run: sub.ID, starter: starterOf(sub), keys: InheritedKeys(sub)}
}

// addTo stores it in the planned row of the node at an index of the submission. A wait gets nothing.
func (h *runInheritance) addTo(row *create.JobRow, index int) {
	if row.Route < 0 {
		return
	}
	if h.keys != nil {
		row.AddOptions(stampField(h.keys[index], h.run))
	}
	if h.starter != (uid.Workflow{}) {
		row.AddOptions(tables.StarterField(h.starter))
		h.starter = uid.Workflow{}
	}
}

// starterOf returns the run that starts the run of a submission, or zero.
func starterOf(sub *model.Submission) uid.Workflow {
	nodes := sub.Nodes
	switch {
	case len(nodes) == 0 || nodes[0].Job != nil && builtin.IsLockKind(nodes[0].Job.Kind): // a keeper belongs to none of the flows that ask it
		return uid.Workflow{}
	case sub.Origin.Starter != uid.Workflow{}:
		return sub.Origin.Starter
	case len(nodes) == 2 && nodes[1].Name == target.ShortFormName && nodes[1].Job != nil && nodes[1].Job.Target != nil:
		return nodes[1].Job.Target.ID.Workflow // it comes from SubmitAfter
	case sub.Unique != nil:
		return sub.Unique.SubmittingRun
	}
	return uid.Workflow{}
}

// InheritedKeys returns the idempotency keys of the nodes of a submission. It returns nil if they follow from its id.
func InheritedKeys(sub *model.Submission) []idempotency.Key {
	if sub.Origin.Key == nil {
		return nil
	}
	asSent := slices.Clone(sub.Nodes)
	for i := range asSent {
		node := &asSent[i]
		node.Container = -node.Container // as in a graph that is added
		if node.Job != nil {
			node.Job = cmp.Or(node.Job.AsSent, node.Job) // the stored defaults may differ after a restore
		}
	}
	return sub.Origin.Key.RunNodes(keyNodes(&model.Chunk{Nodes: asSent}), sub.Lone)
}

// withStarter returns the options of the flow that a message may start later, so that they name the starter of that run.
func withStarter(opts []byte, start *model.Submission) []byte {
	starter := starterOf(start)
	if starter == (uid.Workflow{}) {
		return opts
	}
	return slices.Concat(opts, tables.StarterField(starter))
}

// nextRunOptions returns the options of the run that follows a top-level flow. If the flow continues with Again, the
// idempotency key of the next run is derived from its own, and the starter stays. A run that a message starts is new
// work, so it gets no stamp, and its key follows from its id.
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

// ReadOrigins returns the origins of the runs that rows of the outbox would start, by the numbers of the rows. Each has
// the key of the call that has sent the row. A flow that forgets the call removes the row, so the key is still right
// when the row is delivered. Rows that no call waits for have no origin.
func (s *Store) ReadOrigins(ctx context.Context, rows []*OutboxRow) (map[int64]model.Origin, error) {
	senders := map[int64]uid.Job{}
	var numbers []int64
	for _, row := range rows {
		if row.IsFromFlow() {
			senders[row.Number] = row.Sender
			numbers = append(numbers, row.Number)
		}
	}
	if len(numbers) == 0 {
		return nil, nil
	}
	stored, err := s.queries.SendersOfDeliveries(ctx, numbers)
	if err != nil {
		return nil, fmt.Errorf("read the senders in the outbox: %w", err)
	}
	origins := make(map[int64]model.Origin, len(stored))
	for _, r := range stored {
		origin := model.Origin{Starter: r.FirstRun}
		history := idempotency.History{Laps: r.Laps}
		call, err := tables.DecodeCall(r.Call, nil)
		if err == nil && r.Forgotten != "" {
			err = json.Unmarshal([]byte(r.Forgotten), &history.Forgotten)
		}
		if err == nil && flow.IsDelivery(call.GetType()) { // a damaged row must not hold up the outbox
			sender := senders[r.Number]
			key := idempotency.OfJob(sender.Workflow, sender.Node, decodeJobOptions(r.Opts).GetKeyStamp()).Call(history, call.GetName())
			origin.Key = &key
		}
		origins[r.Number] = origin
	}
	return origins, nil
}
