package sdkpgx

import (
	"context"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/inbox"
	"github.com/heddle-io/heddle/sdk/internal/txpost"
)

// PostOptions are the settings of Post, PostTo and PostOrStart. If there are several, the last one counts.
type PostOptions struct {
	// Client and Schema are as in [Options]. The message also passes the client's middleware.
	Client *heddle.Client
	Schema string
	// ID and Path are as in [heddle.PostOptions]. Only Post takes a Path.
	ID   string
	Path string
}

// Post writes a message for the flow of a run in the transaction tx. The flow gets it once after the commit, and not at
// all after a rollback. A full mailbox delays it. If the flow does not exist then or has ended, the engine drops the message and logs an error.
//
// A mistake is returned as [heddle.ErrInvalid], and the transaction can continue. The caller's role needs INSERT on the table outbox.
func Post[T any](ctx context.Context, tx Tx, s heddle.Signal[T], runID string, value T, opts ...PostOptions) error {
	return post(ctx, tx, txpost.Message{Signal: s.Name(), Value: value, RunID: runID}, opts)
}

// PostTo is [Post] for the run that holds a unique key after the commit.
func PostTo[T any](ctx context.Context, tx Tx, s heddle.Signal[T], key string, value T, opts ...PostOptions) error {
	return post(ctx, tx, txpost.Message{Signal: s.Name(), Value: value, Key: key}, opts)
}

// PostOrStart is [PostTo] for the unique key of a flow, and starts the flow if no run holds it, as [heddle.Signal.PostOrStart] does.
func PostOrStart[T any](ctx context.Context, tx Tx, s heddle.Signal[T], flow heddle.Job, value T, opts ...PostOptions) error {
	return post(ctx, tx, txpost.Message{Signal: s.Name(), Value: value, Start: flow}, opts)
}

func post(ctx context.Context, tx Tx, m txpost.Message, opts []PostOptions) error {
	var last PostOptions
	if len(opts) > 0 {
		last = opts[len(opts)-1]
	}
	return inbox.Post(ctx, queries(tx), m, inbox.PostOptions(last))
}
