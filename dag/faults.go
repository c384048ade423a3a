package dag

// fault names a way to break one rule on purpose. The mutation test plants one fault at a time,
// to prove that the other tests notice each. Outside that test, none is planted.
type fault uint8

const (
	faultNone fault = iota
	faultBatchReleaseIgnored
	faultNegativeSlackIgnored
	faultAllSkippedSucceeds
	faultFailedBeatsCancel
	faultToleranceFailedOnly
	faultToleranceStrict
	faultCleanupCancelled
	faultCancelledFails
	faultHoldIgnored
	faultOpenIgnored
	faultNoUnskip
	faultBatchNotReopened
	faultNoRecount
	faultMembersNotReopened
	faultDownstreamNotReset
	faultOutsideParentAllowed
	faultSettleDuringReopen
	faultJoinAllIsAny
	faultCyclesIgnored
	faultDeadEdgeIntoBatchIgnored
	faultInheritedOutcomeIgnored
	faultLoserNotWithdrawn
	faultLoserNotReopened
	faultProducerHasParents
	faultProducerTolerated
	faultCancelledProducerTolerated
	faultProducerInPercentage
	faultPercentageCountsEarly
	faultStopIsCancel
	faultStoppedStay
	faultStopEntersInnerBatches
	faultStopBarsRetries
	faultResumeIgnoresEdges
	faultEdgeIntoPlace
	faultRetryTakesNoPlace
	faultRetryLosesRelease
	faultPlaceInQueuedBatch
	faultSelfSkipSucceeds
	faultSelfSkipSkipsBatch
	faultSelfSkipStays
	faultEndsBeforeReset
	faultRerunBesideAdded
	faultRerunKeepsKeys
	faultReplacedInPercentage
	faultRepairReopensFlow
	faultRepairOutlivesCall
	faultAnswerChanges
	faultRetryIgnoresUpstream
	faultIdleJobsContinue
	faultObsoleteRuns
	faultCleanupIgnoresUpstream
	faultStopCancelsHandlers
	faultRetryMissesStopping
	faultRunningNotReplaced
	numFaults
)

var plantedFault fault

// faulty reports whether the mutation test has planted f.
func faulty(f fault) bool { return plantedFault == f }
