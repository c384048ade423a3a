package db

// The SQL text of what becomes of the steps of jobs that succeed or begin anew.
const (
	DropStepResultsSQL   = dropStepResults
	ForgetStepsSQL       = forgetSteps
	ForgetFailedStepsSQL = forgetFailedSteps
	RenewAttemptsSQL     = renewAttempts
)
