package store

import (
	"cmp"
	"context"
	"slices"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/gen/db"
)

// A retry or a rerun leaves the independent members of a large batch to later transactions; see dag.PendingReset.
// AdvanceCascades carries those out, like the steps of a cascade.

// findMembersToReset fills a chunk with the next members that the pending reset of its batch concerns, at most size.
func (g *graph) findMembersToReset(ctx context.Context, tx *pipelinedTx, chunk *cascadeChunk, size int32) error {
	batch, _ := g.region.Node(chunk.batch)
	pending := batch.PendingReset
	var replaced nodeRanges
	var lastReplaced dag.ID
	if pending.Replaces {
		const onlyReplaced = true
		queueQuery(tx, db.AdditionsQuery, g.id, onlyReplaced).forEach(func(row db.AdditionsView) {
			lastReplaced = dag.ID(row.FirstNode() + row.Nodes() - 1)
			replaced.add(dag.ID(row.FirstNode()), lastReplaced)
		})
		if err := tx.send(ctx); err != nil {
			return err
		}
	}
	read := int32(0)
	queueQuery(tx, db.MembersToResetQuery, g.id, int32(pending.LastChild()), int32(pending.Restart.From), int32(pending.Restart.To),
		int32(pending.Next), int32(batch.Hi), int32(batch.ID), int32(lastReplaced), size).forEach(func(row db.MembersToResetView) {
		id := dag.ID(row.Node())
		read++
		chunk.next = id + 1
		switch isExcepted := row.IsExcepted() && !pending.Restart.Has(id); {
		case row.IsConnected():
		case replaced.has(id):
			chunk.members, chunk.replaced = append(chunk.members, id), append(chunk.replaced, id)
		case row.IsDue() && !isExcepted:
			chunk.members = append(chunk.members, id)
		}
	})
	err := tx.send(ctx)
	chunk.isLast = read < size
	if pending.Replaces {
		last := chunk.next - 1
		if chunk.isLast {
			last = batch.Hi
		}
		tx.queue(db.RenameReplacedSQL, g.id, int32(pending.Next), int32(last), int32(batch.ID))
	}
	return err
}

// pendingRetries returns the batches in which the decision leaves a retry to later steps, with the jobs that those omit.
func (g *graph) pendingRetries() (retries []db.NoteRetriedLaterParams) {
	for i := range g.decision.Changes {
		if change := &g.decision.Changes[i]; change.RetriesLater {
			retries = append(retries, db.NoteRetriedLaterParams{ID: g.id, Batch: int32(change.Node.ID)})
		}
	}
	byBatch := func(retry db.NoteRetriedLaterParams, batch dag.ID) int {
		return cmp.Compare(dag.ID(retry.Batch), batch)
	}
	for _, job := range g.excepted {
		if i, found := slices.BinarySearchFunc(retries, job.batch, byBatch); found {
			retries[i].Excepted = append(retries[i].Excepted, int32(job.id))
		}
	}
	return retries
}

// laterJobs counts the jobs that later steps will run again.
type laterJobs struct {
	all int64
	// cancelled are those among them that were cancelled, other than by a batch that has failed fast, or by a flow.
	cancelled int64
}

// countJobsResetLater counts the jobs that the decision runs again, but leaves to later steps. It works from the counters of the
// batches, so it takes a left-out job for one that runs.
func (g *graph) countJobsResetLater() (jobs laterJobs) {
	var stale map[dag.ID]*memberCounts // by batch
	for i := range g.decision.Changes {
		change := &g.decision.Changes[i]
		if !change.Node.PendingReset.Exists() {
			continue
		}
		was := g.rows[change.Node.ID].before
		revives := was.Obsolete && !change.Node.Obsolete
		if !change.RetriesLater && !change.RestartsLater && !revives {
			continue
		}
		if stale == nil {
			stale = map[dag.ID]*memberCounts{}
		}
		stale[change.Node.ID] = &memberCounts{
			retries: change.RetriesLater, restarts: change.RestartsLater, revives: revives,
			succeeded: was.NumSucceeded - was.NumReplaced + was.NumReplacedSkipped, skipped: was.NumSkipped - was.NumReplacedSkipped,
			failed: was.NumFailed, cancelled: was.NumCancelled, selfSkipped: was.NumSelfSkipped, stopped: was.NumStopped,
		}
	}
	if stale == nil {
		return jobs
	}
	g.subtractHandledMembers(stale)
	for batch, counts := range stale {
		if counts.revives {
			jobs.all += int64(max(counts.skipped-counts.selfSkipped, 0))
		}
		if !counts.retries && !counts.restarts {
			continue
		}
		jobs.all += int64(counts.failed + counts.cancelled)
		if counts.restarts {
			jobs.all += int64(counts.succeeded + counts.selfSkipped)
		}
		if !g.isInCall(batch) {
			jobs.cancelled += int64(max(counts.cancelled-counts.stopped, 0))
		}
	}
	return jobs
}

// memberCounts counts the ended members of a batch that are not replaced.
type memberCounts struct {
	retries, restarts                                           bool
	revives                                                     bool // the batch was obsolete, and its skipped members run again
	succeeded, failed, cancelled, skipped, selfSkipped, stopped int32
}

func (c *memberCounts) subtract(outcome dag.Outcome, members int32) {
	switch outcome {
	case dag.Succeeded:
		c.succeeded -= members
	case dag.Failed:
		c.failed -= members
	case dag.Cancelled:
		c.cancelled -= members
	case dag.Skipped:
		c.skipped -= members
	}
}

// subtractHandledMembers subtracts the members that the decision has dealt with itself, and those that later steps will drop or omit.
func (g *graph) subtractHandledMembers(stale map[dag.ID]*memberCounts) {
	for _, count := range g.replaced.unmarked {
		if counts := stale[dag.ID(count.Batch)]; counts != nil {
			counts.subtract(dag.Outcome(count.Outcome), count.Jobs)
		}
	}
	for _, job := range g.excepted {
		if _, isLoaded := g.rows[job.id]; !isLoaded && stale[job.batch] != nil && !stale[job.batch].restarts {
			stale[job.batch].subtract(job.outcome, 1)
		}
	}
	for id := range g.rows {
		member := g.rows[id].before
		counts := stale[member.Batch]
		isAmongUnmarked := len(g.replaced.unmarked) > 0 && !member.IsBatch && g.replaced.ranges.has(id)
		if counts == nil || member.Replaced || isAmongUnmarked {
			continue
		}
		counts.subtract(member.Outcome, 1)
		if member.SelfSkipped {
			counts.selfSkipped--
		}
	}
}
