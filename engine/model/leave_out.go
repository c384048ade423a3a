package model

import "github.com/heddle-io/heddle/dag"

// LeaveOut names jobs of a workflow that must not start any more.
type LeaveOut struct {
	Jobs []dag.ID
	// Keys stand for jobs that are added later: see package leftout.
	Keys []string
	// Reason goes into the headers of the jobs. It may be empty.
	Reason string
}

// LeftOut names the jobs of a LeaveOut that have done their work, or may still do it.
type LeftOut struct {
	Succeeded, Running []int32
}
