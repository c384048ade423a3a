package db

// The statements about idempotency keys that travel in pipelines.
const (
	CountForgottenCallsSQL = countForgottenCalls
)
