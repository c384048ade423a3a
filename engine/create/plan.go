package create

import (
	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// Plan is a submission that has been checked and turned into rows. It has nothing to do with the plan of a dry run.
type Plan struct {
	ID      uid.Workflow
	Lone    bool  // it is a lone job, and gets no row of workflows
	Repeat  bool  // the submitter says that it may have been submitted before
	Now     int64 // the database's time when it was planned, in microseconds since the Unix epoch
	Name    string
	Headers []byte        // encoded JobOptions with the headers, tags and tenant of the workflow
	Unique  *model.Unique // nil if it has no unique key
	Digest  []byte        // nil for a lone job
	Nodes   int32         // the number of nodes, without the root
	// By is set if a restricted caller submits it.
	By *model.Restriction
	// Owner is the name that will own the run. If empty, the run has no owner.
	Owner string
	// QueueFromKind is true for a lone job that leaves its queue to the stored defaults of its kind.
	QueueFromKind bool

	Batches  []BatchRow // the root comes first; a lone job has none
	Jobs     []JobRow
	Edges    []dag.Edge
	Cards    *cards // nil if they are computed only when somebody looks at the graph
	RowCount int    // about how many rows it inserts; this limits the size of a group of submissions
	// SettleEvents has an event for each batch that is released without members, or has yet to give out its places.
	// The rules must settle those after the insert.
	SettleEvents []dag.Event
	// RoutesEdition is the version of the dictionary of routes that the plan was made with. If the database has lost routes since, the
	// numbers of the routes in the rows may be wrong.
	RoutesEdition uint64

	// Ready has the first model.ReadyLimit jobs that can start at once, and Lanes has the streams of the others.
	Ready []dispatch.Row
	Lanes Lanes

	Author            string          // who has submitted it; if empty, the audit gets no entry
	HadDoubtfulCommit bool            // an earlier try to write it has ended with a doubtful COMMIT (C11)
	Result            model.Submitted // the result for the submitter
	OnResult          func()          // the committer calls it when the result is set
}

// AddReady notes a job that can start at once, for the dispatcher. Beyond model.ReadyLimit jobs, it notes only the
// job's stream.
func (p *Plan) AddReady(row *JobRow) {
	ready := row.DispatchRow(p.ID)
	if len(p.Ready) < model.ReadyLimit {
		p.Ready = append(p.Ready, ready)
		return
	}
	p.Lanes.Add(&ready)
}

// MarkCreated sets the result of a plan whose rows have been committed.
func (p *Plan) MarkCreated() {
	p.Result = model.Submitted{ID: p.ID, Created: true, Open: len(p.SettleEvents) == 0, Nodes: p.Nodes, Ready: p.Ready, Lanes: p.Lanes.List()}
	if p.Unique != nil {
		p.Result.How = model.HowCreated
		p.Result.Run = p.ID
	}
}

// RunFlags returns the flags that belong to a submission as a whole. They go into its row of workflows, or its lone job's row.
func RunFlags(sub *model.Submission) int32 {
	if sub.Unique == nil {
		return 0
	}
	return tables.FlagUnique
}
