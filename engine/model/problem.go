package model

import (
	"time"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// ProblemSearch says how to look for problems.
type ProblemSearch struct {
	// Serves reports whether a connected worker polls a queue, and whether one of those handles a kind.
	Serves func(queue, kind string) (polled, handled bool)
	// WithoutKey leaves out the jobs with this key. If empty, all jobs count.
	WithoutKey string
}

// Problems are what is wrong at one moment.
type Problems struct {
	At time.Time
	// All has every problem, in the order of heddle.v1.Overview.
	All []*heddlev1.Problem
	// Failures are all groups of failures, the most frequent first.
	Failures []*heddlev1.FailureGroup
	// Partial means that there were too many recent failures, stuck flows or open marks to read them all.
	Partial bool
}
