package model

import (
	"time"

	"github.com/heddle-io/heddle/internal/uid"
)

// Step is the result of one step of a handler. It is stored so that later attempts do not repeat the step.
type Step struct {
	Job    uid.Job
	Lease  uint64
	Name   string
	Result []byte
	Ran    time.Duration // how long the step took
}

// StoredStep is the engine's response to one Step.
type StoredStep struct {
	Reported
	// Earlier is set if a different result was already stored under the step's name. The handler must use that one.
	Earlier []byte
}

// EarlierSteps is one page of the steps that earlier attempts of a job have stored.
type EarlierSteps struct {
	Steps []Step // with Job, Name and Result, in the order of the names
	More  bool   // further steps may follow the last one
	Life  int32  // the present life of the job
	// FillsTolerantBatch is as in ReadStepsResponse.
	FillsTolerantBatch bool
}
