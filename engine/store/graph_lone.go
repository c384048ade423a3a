package store

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// promotedJob is what is needed to promote a lone job: to give it a row of workflows, and make it node 1 of that graph.
// A transaction has one for each lone job that it locks, whether or not it goes on to promote the job.
type promotedJob struct {
	kind      int16 // kindOpenJob or kindFinishedJob
	outcome   dag.Outcome
	name      string
	rootFlags int32 // the flags that the row of workflows gets
	// isAdoptedBySetFlows is true if that statement makes the job a member, which saves an update of its row.
	isAdoptedBySetFlows bool
}

// putLone adds a lone job to the graph as node 1, below a root that has no row.
func (g *graph) putLone(row db.LoneJobView) {
	lone := &promotedJob{kind: row.Kind(), outcome: dag.Outcome(row.Outcome()), name: row.Name()}
	flags := row.Flags()
	if lone.kind == kindFinishedJob {
		flags |= tables.FlagReleased
	}
	g.headers = row.Opts()
	stored := storedNode{
		id: 1, rowKind: lone.kind, state: row.State(), outcome: lone.outcome, flags: flags, life: row.Life(),
		turn: row.Turn(), attempt: row.Attempt(), priority: row.Priority(), opts: row.Opts(),
	}
	g.put(stored.decode())
	g.implyRoot(lone, flags)
	g.lone = lone
}

// implyRoot adds the root that a lone job with these flags would have if it were the only node of a graph.
func (g *graph) implyRoot(lone *promotedJob, jobFlags int32) {
	lone.rootFlags = tables.FlagReleased | jobFlags&(tables.FlagUnique|tables.FlagFlow)
	root := dag.Node{ID: dag.Root, Batch: dag.NoBatch, IsBatch: true, State: dag.Released, Released: true, Lo: 1, Hi: 1, Total: 1}
	if lone.kind == kindFinishedJob {
		root.State = dag.Ended
		root.Outcome = lone.rootOutcome()
		root.NumSucceeded = lone.count(dag.Succeeded)
		root.NumFailed = lone.count(dag.Failed)
		root.NumCancelled = lone.count(dag.Cancelled)
		root.NumSkipped = lone.count(dag.Skipped)
		root.NumSelfSkipped = root.NumSkipped // nothing else can skip a lone job
	}
	g.nextNode = 2
	g.region.Put(root)
	g.rows[dag.Root] = nodeRow{rowKind: kindBatch, flags: lone.rootFlags, before: root}
}

// rootOutcome returns the outcome of a graph that has only this job. A graph is never skipped.
func (lone *promotedJob) rootOutcome() dag.Outcome {
	if lone.outcome == dag.Skipped {
		return dag.Succeeded
	}
	return lone.outcome
}

// count returns how many members of the root have an outcome. That is 1 or 0, since the job is the only member.
func (lone *promotedJob) count(outcome dag.Outcome) int32 {
	if lone.outcome == outcome {
		return 1
	}
	return 0
}

// queuePromotion promotes a single job, without adding nodes.
func (lone *promotedJob) queuePromotion(tx *pipelinedTx, id uid.Workflow) {
	const nextNode = 2
	var promoted promotions
	promoted.add(id, lone, nextNode)
	promoted.queue(tx)
}

// promotions collects the lone jobs that one transaction promotes.
type promotions struct {
	workflows      db.AdoptWorkflowsParams
	open, finished []uid.Workflow
}

func (all *promotions) add(id uid.Workflow, lone *promotedJob, nextNode dag.ID) {
	if lone.kind == kindFinishedJob {
		all.finished = append(all.finished, id)
	} else if !lone.isAdoptedBySetFlows {
		all.open = append(all.open, id)
	}
	p := &all.workflows
	p.Ids = append(p.Ids, id)
	p.CreatedAts = append(p.CreatedAts, create.TimestampOfMicros(uid.Time(id).UnixMicro()))
	p.NextNodes = append(p.NextNodes, int32(nextNode))
	p.Flags = append(p.Flags, lone.rootFlags)
	p.JobOutcomes = append(p.JobOutcomes, int16(lone.outcome))
	p.Outcomes = append(p.Outcomes, int16(lone.rootOutcome()))
	p.Details = append(p.Details, tables.EncodeDetails(&dag.Node{NumSelfSkipped: lone.count(dag.Skipped)}))
}

// queue queues the insert of the rows of workflows, and the updates that make the jobs their members.
func (all *promotions) queue(tx *pipelinedTx) {
	if p := &all.workflows; len(p.Ids) > 0 {
		tx.queue(db.AdoptWorkflowsSQL, p.Ids, p.CreatedAts, p.NextNodes, p.Flags, p.JobOutcomes, p.Outcomes, p.Details)
	}
	if len(all.open) > 0 {
		tx.queue(db.AdoptJobsSQL, all.open)
	}
	if span := tables.SpanOf(all.finished); len(span.Ids) > 0 {
		tx.queue(db.AdoptFinishedJobsSQL, span.Ids, span.First, span.Last)
	}
}
