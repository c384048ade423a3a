package db

// The SQL text of queries that travel in pipelines with others. The queries
// themselves live in queries/. Those whose rows are read through a view
// have their constants in row_views.go.
const (
	FenceSQL             = fence
	WriteCommitRecordSQL = writeCommitRecord
	WalPositionSQL       = walPosition

	LockLoneJobsSQL  = lockLoneJobs
	FinishLoneSQL    = finishLone
	FinishNodesSQL   = finishNodes
	PutResultsSQL    = putResults
	LockWorkflowsSQL = lockWorkflows

	SetBatchPrioritiesSQL  = setBatchPriorities
	SetWorkflowPrioritySQL = setWorkflowPriority

	SetJobsSQL        = setJobs
	EndJobsSQL        = endJobs
	KeepEndsSQL       = keepEnds
	KeepRunEndsSQL    = keepRunEnds
	BackdateRunEndSQL = backdateRunEnd
	SetFinishedSQL    = setFinished
	SetNextNodesSQL   = setNextNodes
	KeepSignalsSQL    = keepSignals
	AuditSignalsSQL   = auditSignals
	SetBatchesSQL     = setBatches
	SetWorkflowsSQL   = setWorkflows
	AddAuditSQL       = addAudit
	AddAuditsSQL      = addAudits
	ChangeArgsSQL     = changeArgs
	NoteTriedSQL      = noteTried
	PutCascadesSQL    = putCascades
	DropCascadesSQL   = dropCascades
	MoveCascadeSQL    = moveCascade

	AdoptWorkflowsSQL    = adoptWorkflows
	AdoptJobsSQL         = adoptJobs
	AdoptFinishedJobsSQL = adoptFinishedJobs
	PutAppendKeySQL      = putAppendKey
	SetWaitsSQL          = setWaits
	SetWorkflowFlagsSQL  = setWorkflowFlags

	PauseQueueSQL  = pauseQueue
	ResumeQueueSQL = resumeQueue

	AdvanceOperationSQL = advanceOperation
)
