package model

// ExplainedError is a sentinel error with a sentence that is written for the caller of the API.
//
// Of a temporary error, the API sends only the text of the sentinel, because whatever is wrapped
// around it may contain SQL or addresses. The text of an ExplainedError is sent whole.
type ExplainedError struct {
	sentinel    error
	explanation string
}

// Explain returns an *ExplainedError. The explanation must not contain the text of another error;
// to keep a cause for the log, wrap both with fmt.Errorf.
func Explain(sentinel error, explanation string) error {
	return &ExplainedError{sentinel: sentinel, explanation: explanation}
}

// Error implements error.
func (e *ExplainedError) Error() string { return e.sentinel.Error() + ": " + e.explanation }

// Unwrap returns the sentinel.
func (e *ExplainedError) Unwrap() error { return e.sentinel }
