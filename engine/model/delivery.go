package model

import "errors"

// Delivery is what a call of a round puts into the outbox: a message, or a detached child.
type Delivery struct {
	Place    int32  // of the call
	Undo     bool   // an undo function has made the call
	ToParent bool   // the message is for the flow around the sender
	Lane     string // as flow.Lane returns it
	Body     []byte // an encoded heddle.v1.Delivery

	Author string // the name of the worker's token
	// Restriction is nil if that token may reach all runs, or if the message stays in the sender's run.
	Restriction *Restriction
}

// ErrWithdrawn is the answer to a delivery that would have to wait, although its sender has been cancelled.
var ErrWithdrawn = errors.New("withdrawn")
