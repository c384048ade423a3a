package model

import (
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/uid"
)

// PublishedState is what those who follow a flow see of it.
type PublishedState struct {
	Run   uid.Workflow
	Value []byte // nil if the flow has not published anything
	// Outcome and EndedAt are zero while the flow is open.
	Outcome dag.Outcome
	EndedAt time.Time
}

// ReadToken is what a read token allows: to read the progress of one workflow, and perhaps the state of one flow.
type ReadToken struct {
	Workflow uid.Workflow
	// PublishedPath is the path of that flow, or nil.
	PublishedPath *string
	// If ExpiresAt is zero, the API derives the expiry from the end of the workflow.
	ExpiresAt time.Time
}
