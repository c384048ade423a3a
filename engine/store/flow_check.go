package store

import (
	"cmp"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Any program may be a worker, so the store checks the calls of a round against those that its flow has stored.

// conflictingCalls are the stored calls of a flow that have the same place or the same name as a call of its round.
type conflictingCalls struct {
	history flow.History
	// replacedBytes is the size of those that the round overwrites.
	replacedBytes int
	// decodeErr is set if one of those is damaged.
	decodeErr error
}

// queueConflictReads queues the read that fills flowItem.conflicts.
func (f *flush) queueConflictReads(tx *pipelinedTx, plan *roundsPlan) {
	var p db.CallsInTheWayParams
	for k := range plan.items {
		item := &f.items[plan.items[k].index]
		if item.Round == nil || len(item.Round.Calls) == 0 {
			continue
		}
		plan.items[k].conflicts.history = flow.History{AtPlace: map[int32]*heddlev1.Call{}, PlaceOf: map[string]int32{}}
		for _, call := range item.Round.Calls {
			p.Ords = append(p.Ords, int32(k))
			p.Ids = append(p.Ids, item.Job.Workflow)
			p.Nodes = append(p.Nodes, item.Job.Node)
			p.Places = append(p.Places, call.Place)
			p.Names = append(p.Names, call.UniqueName())
		}
	}
	if len(p.Ords) > 0 {
		queueQuery(tx, db.CallsInTheWayQuery, p.Ords, p.Ids, p.Nodes, p.Places, p.Names).expect(tx.hop.expectedConflicts(&p)).forEach(func(row db.CallsInTheWayView) {
			plan.items[row.Ord()].conflicts.add(row)
		})
	}
}

// add notes what is stored at the place of one call of the round, and which place has that call's name.
func (c *conflictingCalls) add(row db.CallsInTheWayView) {
	c.history.Count = row.Calls()
	if nameIsTaken := row.PlaceOfName() >= 0; nameIsTaken {
		c.history.PlaceOf[row.Name()] = row.PlaceOfName()
	}
	if row.BodyIsNull() { // the place is free
		return
	}
	body := row.BodyNoCopy()
	call, err := tables.DecodeCall(body, row.NotesNoCopy())
	call.Node = row.Child()
	c.history.AtPlace[row.Place()] = call
	c.replacedBytes += len(body)
	c.decodeErr = cmp.Or(c.decodeErr, err)
}

// checkRound returns why a round may not be stored, or nil. life is that of the flow. A round that has missed a write
// passes, because nothing of it will be stored.
func (c *conflictingCalls) checkRound(round *model.Round, row *flowRow, life int32) error {
	if round == nil || len(round.Calls) == 0 || round.Writes != row.writes {
		return nil
	}
	if c.decodeErr != nil {
		return tables.Invalid("a stored call of the flow cannot be decoded: %v", c.decodeErr)
	}
	if err := c.keepAnswers(round); err != nil {
		return tables.Invalid("round: %v", err)
	}
	if err := c.keepReadOrders(round); err != nil {
		return tables.Invalid("round: %v", err)
	}
	addedBytes := c.addedBytes(round)
	if addedBytes > 0 && int(row.callBytes)+addedBytes > flow.StoredBytes {
		return tables.Invalid("round: the calls of the flow would have more than %d MiB; return Again earlier, or keep large values elsewhere", flow.StoredBytes>>20)
	}
	getsNewNode := make(map[int32]bool, len(round.Nodes)) // it has an entry for each place that gets any nodes
	for i := range round.Nodes {
		nodes := &round.Nodes[i]
		getsNewNode[nodes.Place] = getsNewNode[nodes.Place] || beginsWithNodeOfCall(nodes)
	}
	abandoned := make([]int32, len(round.Abandoned))
	for i, node := range round.Abandoned {
		abandoned[i] = int32(node)
	}
	c.history.Life = life
	if err := c.history.Check(round.CallMessages(), getsNewNode, abandoned); err != nil {
		return tables.Invalid("round: %v", err)
	}
	return nil
}

// keepReadOrders makes sure that a round does not erase the order in which earlier rounds have read answers.
func (c *conflictingCalls) keepReadOrders(round *model.Round) (err error) {
	for _, i := range c.history.KeepReadOrders(round.CallMessages()) {
		round.Calls[i], err = model.NewCall(round.Calls[i].Call)
		if err != nil {
			return err
		}
	}
	return nil
}

// addedBytes returns by how much the stored calls of the flow grow with a round. It is negative if they shrink.
func (c *conflictingCalls) addedBytes(round *model.Round) int {
	written := 0
	for _, call := range round.Calls {
		written += len(call.Body)
	}
	return written - c.replacedBytes
}
