package db

// The statements about waits for other runs that are queued in pipelines.
const (
	ReopenRunWaitsSQL     = reopenRunWaits
	UpdateRunWaitsSQL     = updateRunWaits
	SetErrorsWithCodesSQL = setErrorsWithCodes
)
