package db

// The statements of flows that travel in pipelines.
const (
	DropRepeatedFailuresSQL = dropRepeatedFailures
	SetFlowDetailsSQL       = setFlowDetails
	SetUndosAtFailureSQL    = setUndosAtFailure
	AddUnreadFailuresSQL    = addUnreadFailures
	EndedFlowsSQL           = endedFlows
	SetMarksSQL             = setMarks
	ClearMarksSQL           = clearMarks
	PutCallsSQL             = putCalls
	AbandonBatchesSQL       = abandonBatches
	ForgetCallsSQL          = forgetCalls
	PutPayloadsSQL          = putPayloads
	MoveScheduledRunsSQL    = moveScheduledRuns
	MoveKeysSQL             = moveKeys
	MarkOverdueSQL          = markOverdue
	UseGenericPlansSQL      = useGenericPlans
	FlowHeadSQL             = flowHead
	MapMembersSQL           = mapMembers
	NodeNameSQL             = nodeName
	PutMessagesSQL          = putMessages
	WakeFlowsAtSQL          = wakeFlowsAt
	TakeMessagesSQL         = takeMessages
	DropStartsSQL           = dropStarts
	SetFlowJobsSQL          = setFlowJobs
	HandOverMailboxesSQL    = handOverMailboxes
	SpendStartsSQL          = spendStarts
	RejectUnreadSQL         = rejectUnread
	SetLockTimeoutSQL       = setLockTimeout
	RewindOpenFlowsSQL      = rewindOpenFlows
)
