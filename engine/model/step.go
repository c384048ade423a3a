package model

import (
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

// Step is a part of a handler's work, whose result its next attempt shall find.
type Step struct {
	Job    uid.Job
	Lease  uint64
	Name   string
	Result []byte
	Ran    time.Duration
}

// StoredStep is the answer to one Step.
type StoredStep struct {
	Reported
	// Earlier is the result that counts, if it is another than that of the step.
	Earlier []byte
}

// EarlierSteps are what a handler finds at its first step.
type EarlierSteps struct {
	Steps []Step // Name and Result, in the order of the names
	More  bool   // behind the last one
	Life  int32  // of the job
}
