package store

import (
	"cmp"
	"context"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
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

	// cached is nil if the calls were read. Otherwise they come from this entry, and the round has passed checkRound.
	// The history then has no names, so only the unique index calls_by_name refuses a repeated one.
	cached *lastReport
}

// newFlowReport is the lastReport of a flow that has not stored anything yet.
var newFlowReport = &lastReport{knowsCalls: true}

// checkAgainstCache takes the entries of the items' flows out of the cache, and sets f.checkedByCache.
// A round that does not pass is checked again after a read, so the cache never causes a refusal.
func (f *flush) checkAgainstCache(todo []int) {
	f.checkedByCache = nil
	for _, i := range todo {
		item := &f.items[i]
		if item.Round == nil {
			continue
		}
		last := f.store.lastReports.takeEntry(f.reign.Epoch, item.Job)
		if item.Turn == 0 && item.Round.Writes == 0 {
			last = newFlowReport
		}
		const firstLife = 0 // it allows fewer changes than any later one
		if c := last.conflictsOf(item.Round); c != nil && c.checkRound(item.Round, last.version, firstLife) == nil {
			if f.checkedByCache == nil {
				f.checkedByCache = make(map[int]*conflictingCalls, len(todo))
			}
			f.checkedByCache[i] = c
		}
	}
}

// conflictsOf returns the calls that a round overwrites, or nil if they have to be read. r may be nil.
func (r *lastReport) conflictsOf(round *model.Round) *conflictingCalls {
	if r == nil || !r.knowsCalls || r.version.writes != round.Writes {
		return nil
	}
	c := &conflictingCalls{history: flow.History{Count: r.callCount}, cached: r}
	for _, call := range round.Calls {
		if stored := r.callAt(call.Place); stored != nil {
			c.addOverwritten(call.Place, stored.withNode(), stored.bodyBytes)
		} else if call.Place < r.callCount {
			return nil
		}
		// checkRound would copy the order into the round, before anything has shown that the entry is current.
		if call.GetNotes().GetReadOrder() == 0 && c.history.AtPlace[call.Place].GetNotes().GetReadOrder() != 0 {
			return nil
		}
	}
	return c
}

// mayRepeatName reports whether a transaction may have failed because a round that the cache has checked repeats a name.
// The caller then tries again without the cache, which finds that round and explains the error.
func (f *flush) mayRepeatName(err error) bool {
	return len(f.checkedByCache) > 0 && pg.Code(err) == pg.CodeUnique
}

// readOutdatedConflicts reads the conflicts of the rounds whose cache entries have another version than their locked flows.
func (f *flush) readOutdatedConflicts(ctx context.Context, tx *pipelinedTx, graphs *graphSet, plan *roundsPlan) error {
	var outdated []int
	for k := range plan.items {
		found := &plan.items[k]
		job := f.items[found.index].Job
		row := graphs.get(job.Workflow).flows[dag.ID(job.Node)]
		if cached := found.conflicts.cached; cached != nil && row != nil && cached.version != row.version {
			found.conflicts = conflictingCalls{}
			outdated = append(outdated, k)
		}
	}
	if len(outdated) == 0 {
		return nil
	}
	f.queueConflictReads(tx, plan, outdated)
	return tx.send(ctx)
}

// queueConflictReads queues the read that fills flowItem.conflicts for some indexes of plan.items.
func (f *flush) queueConflictReads(tx *pipelinedTx, plan *roundsPlan, indexes []int) {
	var p db.CallsInTheWayParams
	for _, k := range indexes {
		item := &f.items[plan.items[k].index]
		if item.Round == nil || len(item.Round.Calls) == 0 {
			continue
		}
		plan.items[k].conflicts.history.PlaceOf = map[string]int32{}
		for _, call := range item.Round.Calls {
			p.Ords = append(p.Ords, int32(k))
			p.Ids = append(p.Ids, item.Job.Workflow)
			p.Nodes = append(p.Nodes, item.Job.Node)
			p.Places = append(p.Places, call.Place)
			p.Names = append(p.Names, call.UniqueName())
		}
	}
	if len(p.Ords) > 0 {
		queueQuery(tx, db.CallsInTheWayQuery, p.Ords, p.Ids, p.Nodes, p.Places, p.Names).forEach(func(row db.CallsInTheWayView) {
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
	if placeIsTaken := !row.BodyIsNull(); placeIsTaken {
		call, err := tables.DecodeCall(row.BodyNoCopy(), row.NotesNoCopy())
		call.Node = row.Child()
		c.addOverwritten(row.Place(), call, len(row.BodyNoCopy()))
		c.decodeErr = cmp.Or(c.decodeErr, err)
	}
}

// addOverwritten adds a stored call whose place the round writes.
func (c *conflictingCalls) addOverwritten(place int32, stored *heddlev1.Call, bodyBytes int) {
	if c.history.AtPlace == nil {
		c.history.AtPlace = map[int32]*heddlev1.Call{}
	}
	c.history.AtPlace[place] = stored
	c.replacedBytes += bodyBytes
}

// checkRound returns why a round may not be stored, or nil. version and life are those of the flow. A round that has missed a write
// passes, because nothing of it will be stored.
func (c *conflictingCalls) checkRound(round *model.Round, version callsVersion, life int32) error {
	if round == nil || len(round.Calls) == 0 || round.Writes != version.writes {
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
	if addedBytes > 0 && int(version.bytes)+addedBytes > flow.StoredBytes {
		return tables.Invalid("round: the calls of the flow would exceed %d MiB; continue as new (return Again) sooner, or keep large values elsewhere", flow.StoredBytes>>20)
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
