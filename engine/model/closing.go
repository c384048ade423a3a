package model

import "time"

// Closing describes a closed resource. No job that uses it starts before Until.
type Closing struct {
	Resource     string
	Since, Until time.Time
	// Cause names the person who has closed the resource, or has the error with which it turned a job away. It is
	// empty if that is no longer known, or if the caller is restricted.
	Cause    string
	ByPerson bool // a person has closed it, and not a job's report
	// ByProvider is true if the last attempt was throttled by the provider, and not held by its worker. It is false if that job
	// is no longer waiting.
	ByProvider bool
}
