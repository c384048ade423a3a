package model

import "time"

// Closing is a resource that is closed.
type Closing struct {
	Resource     string
	Since, Until time.Time
	// Cause says who has closed it, or what it has answered. It is empty if that is no longer known.
	Cause    string
	ByPerson bool
	// Refusal is the error of the last attempt that it has turned away, if that job is still waiting.
	Refusal string
}
