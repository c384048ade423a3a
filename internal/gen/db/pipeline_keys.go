package db

// The statements about idempotency keys that travel in pipelines.
const (
	EarlierGraphsSQL       = earlierGraphs
	FlowHistoriesSQL       = flowHistories
	CountForgottenCallsSQL = countForgottenCalls
)
