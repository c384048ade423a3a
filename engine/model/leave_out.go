package model

import "github.com/heddle-io/heddle/dag"

// LeaveOut names jobs of a workflow that must never start again.
type LeaveOut struct {
	Jobs []dag.ID
	// Keys identify jobs that are left out if they are added later. See package leftout.
	Keys []string
	// Reason goes into the headers of the jobs. It may be empty.
	Reason string
}

// LeftOut is the result of a LeaveOut. It names the nodes for which the request came too late: they have done their
// work, or may still do it.
type LeftOut struct {
	Succeeded, Running []int32
}
