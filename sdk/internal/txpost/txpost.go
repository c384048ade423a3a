// Package txpost lets package inbox have a message prepared by package heddle, which keeps that out of its API.
// It starts no goroutine.
package txpost

import (
	"context"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Message is what a user posts in a transaction. One of RunID, Key and Start names its flow.
type Message struct {
	Signal     string
	Value      any
	ID         string
	RunID, Key string
	Path       string
	Start      any // a heddle.Job
}

// Send checks a message, passes it through the middleware and the codecs of a *heddle.Client, which may be nil, and
// calls write with it. Package heddle sets it.
var Send func(ctx context.Context, client any, m Message, write func(context.Context, *heddlev1.PostRequest) error) error
