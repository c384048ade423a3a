package db

// The statements of flows that travel in pipelines.
const (
	FlowRowsSQL             = flowRows
	CallNodesSQL            = callNodes
	SetFlowsSQL             = setFlows
	CallsInTheWaySQL        = callsInTheWay
	CallsToStandAtSQL       = callsToStandAt
	DropRepeatedFailuresSQL = dropRepeatedFailures
	SetFlowDetailsSQL       = setFlowDetails
	SetUndosAtFailureSQL    = setUndosAtFailure
	AddUnreadFailuresSQL    = addUnreadFailures
	EndedFlowsSQL           = endedFlows
	CallsOfEndedFlowsSQL    = callsOfEndedFlows
	SetMarksSQL             = setMarks
	ClearMarksSQL           = clearMarks
	PutCallsSQL             = putCalls
	StoreStepCallsSQL       = storeStepCalls
	AbandonBatchesSQL       = abandonBatches
	ForgetCallsSQL          = forgetCalls
	PutPayloadsSQL          = putPayloads
	StartNextRunsSQL        = startNextRuns
	MoveScheduledRunsSQL    = moveScheduledRuns
	MoveKeysSQL             = moveKeys
	MarkOverdueSQL          = markOverdue
	UseGenericPlansSQL      = useGenericPlans
	FlowHeadSQL             = flowHead
	ReadVerdictsSQL         = readVerdicts
	ReadCallsSQL            = readCalls
	MapMembersSQL           = mapMembers
	NodeNameSQL             = nodeName
	FindAddresseesSQL       = findAddressees
	MailboxSizesSQL         = mailboxSizes
	PutMessagesSQL          = putMessages
	WakeFlowsAtSQL          = wakeFlowsAt
	TakeMessagesSQL         = takeMessages
	PutRepliesSQL           = putReplies
	DropStartsSQL           = dropStarts
	HaveMailSQL             = haveMail
	FirstStartsSQL          = firstStarts
	SetFlowJobsSQL          = setFlowJobs
	HandOverMailboxesSQL    = handOverMailboxes
	SpendStartsSQL          = spendStarts
	RejectUnreadSQL         = rejectUnread
	SetLockTimeoutSQL       = setLockTimeout
	RewindOpenFlowsSQL      = rewindOpenFlows
	ReadMailSQL             = readMail
)
