package model

import (
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/rules/idempotency"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// Job describes a job that is to be created.
type Job struct {
	Kind, Queue string
	// Key is the column key: the job's key, packed together with its tenant and its resources. See resource.Lane.
	Key         string
	Priority    int16     // if 0, the job inherits the priority of its batch
	RunAt       time.Time // the earliest start; if zero, the database's present time is used
	MaxAttempts int16
	Args        []byte
	Opts        []byte        // the encoded heddle.v1.JobOptions, or nil
	WaitTimeout time.Duration // how long the job may wait in its queue; 0 means no limit
	Deadline    time.Duration // how long all its attempts may take together (T3); 0 means no limit
	Delay       time.Duration // the job is not due before this time has passed since its submission
	Flow        bool          // the job is a flow
	Target      *Target       // set if the job is a wait for another run
	// AsSent is the job without the stored defaults of its kind, or nil if there are none. A repeated submission is compared
	// by it, because the defaults may have changed in between (I8).
	AsSent *Job
}

// NewNode describes a node that is to be created. Exactly one of Job and Batch is set.
type NewNode struct {
	Name      string
	Container dag.ID // the batch that the node is a member of
	Join      int32  // how many of the edges into the node must fire; 0 means all
	Parents   int32  // the number of edges into the node
	Children  int32  // the number of edges out of the node
	Hold      bool   // the option HoldOnFailure is set
	Cleanup   bool   // the node follows its edges even after a batch around it is cancelled
	Producer  bool   // the job fills its batch; see dag.Node
	Job       *Job
	Batch     *NewBatch
}

// NewBatch describes a batch that is to be created.
type NewBatch struct {
	Tolerance dag.Tolerance
	Open      bool  // members can be added until the batch is sealed
	Priority  int16 // the priority that its members inherit
	// These are as in dag.Node.
	FailFast    bool
	Concurrency int32
}

// Def returns the node in the form that the rules check.
func (n *NewNode) Def() dag.Def {
	def := dag.Def{
		Name: n.Name, Batch: n.Container, IsBatch: n.Batch != nil, Join: n.Join, Hold: n.Hold, Cleanup: n.Cleanup,
		Producer: n.Producer, Parents: n.Parents, Children: n.Children,
	}
	if n.Batch != nil {
		def.Open = n.Batch.Open
		def.Tolerance = n.Batch.Tolerance
		def.FailFast = n.Batch.FailFast
		def.Concurrency = n.Batch.Concurrency
	} else {
		def.Kind = n.Job.Kind
		def.Wait = n.Job.Queue == WaitQueue
		def.Flow = n.Job.Flow
	}
	return def
}

// Submission describes a workflow, or a lone job, that is to be created.
type Submission struct {
	ID   uid.Workflow
	Name string
	Root NewBatch
	// Author is who has written it into the inbox, or whose message starts it, for the audit. Otherwise it is empty.
	Author string
	// Lone is true for a single job that gets no row in the table workflows.
	Lone bool
	// Repeat is true if the client may have sent the submission before. The store then skips the fast path, which
	// assumes that the id is new.
	Repeat  bool
	Headers []byte    // the headers, tags and tenant of a graph, as encoded heddle.v1.JobOptions
	Nodes   []NewNode // in depth-first order, in which they are numbered from 1
	Edges   []dag.Edge
	Unique  *Unique // nil if the submission has no unique key
	// By is set if a restricted caller submits it, and so comes to own the run.
	By *Restriction
	// Owner is the name that will own the run, or empty. The store sets it.
	Owner string
	// Origin is set if the engine itself makes the submission, because of other work, and for the row of a series.
	Origin Origin
}

// TenantField is the field of Submission.Headers that has the workflow's tenant. heddle.v1.JobOptions reserves its number.
const TenantField = 100

// Origin is what a run gets from the work that it follows from.
type Origin struct {
	// Starter is the run that starts it, or zero. For a flow, it is the first run of its chain.
	Starter uid.Workflow
	// Key is what the idempotency keys of its jobs are derived from. If it is nil, they follow from its id.
	Key *idempotency.Key
}

// Chunk is a part of a graph: a piece of a streamed submission, or the nodes that are added to a workflow.
type Chunk struct {
	Nodes []NewNode
	Edges []dag.Edge
	// Parts names further jobs of a large addition, or is nil.
	Parts *Parts
}

// Parts names the stored parts of a large addition. They are numbered from 0.
type Parts struct {
	Upload [16]byte
	Count  int32
}

// Part is some jobs of a large addition. They have no edges, and their containers are numbered as in its Chunk.
type Part struct {
	Workflow uid.Workflow
	Upload   [16]byte
	Number   int32
	Jobs     []NewNode
}

// Submitted is the result of writing one Submission.
type Submitted struct {
	ID      uid.Workflow
	Created bool  // this request has created the run, and not an earlier one
	Nodes   int32 // the number of its nodes
	Err     error // why this submission has failed, such as ErrInvalid or ErrAlreadyExists
	// Ready has the jobs that can start, up to ReadyLimit. Lanes names the streams that have got further ones.
	Ready []dispatch.Row
	Lanes []dispatch.LanePriority
	// Cascades is true if the submission has started a cascade, such as through an empty batch that ended at once.
	Cascades bool
	// Open is true if the run was created and has not ended at once.
	Open bool
	// How and Run are set for a submission with a unique key. Run is the run that does the work, which may be an
	// earlier one. How says how that came about, such as HowJoined.
	How string
	Run uid.Workflow
}
