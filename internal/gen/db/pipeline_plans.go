package db

// The SQL text of the queries in plans.sql that travel in pipelines.
const (
	SetStatementTimeoutSQL = setStatementTimeout
)
