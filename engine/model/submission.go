package model

import (
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// Job is a job to write.
type Job struct {
	Kind, Queue string
	// Key is that of the row, with the job's tenant and resources: see
	// resource.Lane.
	Key         string
	Priority    int16     // 0: inherit
	RunAt       time.Time // zero: the database's now
	MaxAttempts int16
	Args        []byte
	Opts        []byte // encoded heddle.v1.JobOptions; nil: none
	WaitTimeout time.Duration
	Deadline    time.Duration
	Delay       time.Duration
	Flow        bool
}

// NewNode is a node to write. Of Job and Batch one is set.
type NewNode struct {
	Name          string
	Container     dag.ID
	Join          int32
	Parents       int32
	Children      int32
	Hold, Cleanup bool
	Job           *Job
	Batch         *NewBatch
}

// NewBatch is a batch to write.
type NewBatch struct {
	Tolerance dag.Tolerance
	Open      bool
	Priority  int16
}

// Submission is a workflow to write. Nodes are numbered from 1 in their order,
// which is depth first; Lone submissions have exactly one job and no row in
// workflows.
type Submission struct {
	ID      uid.Workflow
	Name    string
	Root    NewBatch
	Lone    bool
	Repeat  bool   // sent before: skip the optimistic path
	Tagged  bool   // the submission has tags of its own
	Headers []byte // encoded heddle.v1.JobOptions, with the headers and tags of a graph
	Nodes   []NewNode
	Edges   []dag.Edge
	Unique  *Unique // nil: it is one of many
}

// Chunk is a part of a streamed submission.
type Chunk struct {
	Nodes []NewNode
	Edges []dag.Edge
}

// Submitted is the answer to one Submission.
type Submitted struct {
	ID      uid.Workflow
	Created bool
	Nodes   int32
	Err     error // of this submission alone: ErrInvalid, ErrAlreadyExists
	// Ready rows, at most ReadyLimit; Lanes are streams that got rows beyond
	// those.
	Ready []dispatch.Row
	Lanes []dispatch.LanePriority
	// Cascades were started by it (an empty batch that ended at once).
	Cascades bool
	// Open: it was created, and has not ended at once.
	Open bool
	// How and Run, with a unique key: the run that does the work, which may be an
	// earlier one.
	How string
	Run uid.Workflow
}
