package store

import (
	"context"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/rules/idempotency"
	"github.com/heddle-io/heddle/internal/text/textcut"
	"github.com/heddle-io/heddle/internal/uid"
)

// JoinNextPart adds the jobs of one accepted part to their batches, and deletes the part; see append_upload.go.
// more is true if there was such a part, so the caller should call again.
func (s *Store) JoinNextPart(ctx context.Context, reign model.Reign) (effects model.Effects, more bool, err error) {
	parts, err := s.urgentQueries.NextAcceptedPart(ctx)
	if err != nil {
		return model.Effects{}, false, fmt.Errorf("read the next part of a large append request: %w", err)
	}
	if len(parts) == 0 {
		return model.Effects{}, false, nil
	}
	part := &parts[0]
	effects, err = s.joinPart(ctx, reign, part)
	if err != nil {
		return model.Effects{}, false, fmt.Errorf("part %d of upload %s to workflow %s: %w", part.Part, part.UploadID, part.WorkflowID, err)
	}
	return effects, true, nil
}

// arrival is consecutive jobs of a part that join the same batch.
type arrival struct {
	batch dag.ID
	chunk model.Chunk
	keys  []idempotency.Key
}

func (s *Store) joinPart(ctx context.Context, reign model.Reign, part *db.AdditionPart) (model.Effects, error) {
	jobs := jobsOfPart(part)
	if err := s.prepareChunk(ctx, &model.Chunk{Nodes: jobs}); err != nil {
		return model.Effects{}, err
	}
	arrivals := splitIntoArrivals(part, jobs)
	now, err := s.clock.Now(ctx)
	if err != nil {
		return model.Effects{}, err
	}
	tx, err := s.begin(ctx, &reign)
	if err != nil {
		return model.Effects{}, err
	}
	defer tx.close()
	graphs := s.newGraphSet()
	g := graphs.get(part.WorkflowID)
	graphs.queueLocks(tx, []uid.Workflow{g.id})
	var dropped int64
	tx.queueCounted(&dropped, db.DropPartSQL, g.id, part.UploadID, part.Part)
	graphs.queueArrivalReads(tx, g.id, arrivals)
	if err := tx.send(ctx); err != nil || dropped == 0 {
		return model.Effects{}, err
	}

	firstNode := g.nextNode
	for _, a := range arrivals {
		if err := g.planArrival(s, now, a); err != nil {
			return model.Effects{}, err
		}
	}
	for i := range g.events {
		g.events[i].Adder = dag.ID(*part.ByNode)
	}
	if err := graphs.decideOne(ctx, tx, g.id, nil); err != nil {
		return model.Effects{}, err
	}
	writer := &decisionWriter{}
	writer.addDecision(g)
	if err := s.insertAdditions(ctx, tx, g); err != nil {
		return model.Effects{}, err
	}
	writer.queue(tx)
	if adder := *part.ByNode; adder != 0 {
		tx.queue(db.PutAddedPartSQL, g.id, firstNode, *part.AtOnce, part.Jobs, adder)
	}
	if err := tx.commit(ctx); err != nil {
		return model.Effects{}, err
	}
	return writer.effects.build(), nil
}

// jobsOfPart returns the jobs that PutPart has stored, without their containers.
func jobsOfPart(part *db.AdditionPart) []model.NewNode {
	nodes := make([]model.NewNode, part.Jobs)
	for i := range nodes {
		options := decodeJobOptions(part.Opts[i])
		job := &model.Job{
			Kind: part.Kinds[i], Queue: part.Queues[i], Key: part.Keys[i], Priority: part.Priorities[i], MaxAttempts: part.MaxAttempts[i],
			Args: part.Args[i], Opts: part.Opts[i], Flow: strings.HasPrefix(part.Kinds[i], flow.Prefix),
			WaitTimeout: options.GetWaitTimeout().AsDuration(), Deadline: options.GetDeadline().AsDuration(), Delay: options.GetDelay().AsDuration(),
		}
		if runAt := part.RunAts[i]; runAt != 0 {
			job.RunAt = time.UnixMicro(runAt)
		}
		nodes[i] = model.NewNode{Name: part.Names[i], Job: job, Cleanup: *part.Cleanup && part.Containers[i] == 0}
	}
	return nodes
}

// splitIntoArrivals groups the jobs of a part by their batches, and derives their idempotency keys.
func splitIntoArrivals(part *db.AdditionPart, jobs []model.NewNode) []*arrival {
	var arrivals []*arrival
	var scope idempotency.Scope
	for i, keyNode := range keyNodes(&model.Chunk{Nodes: jobs}) {
		if container := part.Containers[i]; i == 0 || container != part.Containers[i-1] {
			batch := *part.Batch
			if container < 0 {
				batch = *part.FirstNode - container - 1
			}
			scope = idempotency.ReadScope(part.Scopes[len(arrivals)*idempotency.ScopeBytes:])
			arrivals = append(arrivals, &arrival{batch: dag.ID(batch)})
		}
		var twins int32
		if part.Twins != nil {
			twins = part.Twins[i]
		}
		last := arrivals[len(arrivals)-1]
		last.chunk.Nodes = append(last.chunk.Nodes, jobs[i])
		last.keys = append(last.keys, scope.Member(&keyNode, twins))
	}
	return arrivals
}

// queueArrivalReads queues the reads of the batches that jobs join, and the additionReads for them.
func (graphs *graphSet) queueArrivalReads(tx *pipelinedTx, id uid.Workflow, arrivals []*arrival) {
	var batches nodeList
	var reads additionReads
	for _, a := range arrivals {
		batches.add(id, a.batch)
		reads.add(id, a.batch, &a.chunk)
	}
	reads.queue(tx, graphs)
	graphs.queueBatchReads(tx, batches)
}

// planArrival adds the rows of an arrival to g.addition, and its event to g. It is too late to refuse a job whose name
// another addition has taken since the check, so that job gets its number after the name.
func (g *graph) planArrival(s *Store, now time.Time, a *arrival) error {
	for i := range a.chunk.Nodes {
		node := &a.chunk.Nodes[i]
		if g.takenNames[batchName{a.batch, node.Name}] {
			suffix := fmt.Sprint("~", int(g.nextNode)+i)
			node.Name = textcut.Prefix(node.Name, tables.MaxNameBytes-len(suffix)) + suffix
		}
	}
	inherited := g.inheritanceFromWorkflow(math.MaxInt32)
	inherited.isAccepted = true
	event, err := g.planAppendInheriting(s, now, a.batch, &a.chunk, inherited)
	if err != nil {
		return err
	}
	event.Kind = dag.Arrive
	g.stampKeys(&event, a.keys)
	g.events = append(g.events, event)
	return nil
}
