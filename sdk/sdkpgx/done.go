package sdkpgx

import (
	"context"

	"github.com/heddle-io/heddle/sdk/internal/inbox"
)

// Done completes the running job inside the handler's transaction tx. If the transaction commits, the job succeeds with
// this result, even if the handler then returns an error or its worker dies. So the handler's database writes take
// effect exactly once. Call Done last, then commit, and return the commit's error: a handler that returns nil succeeds
// even after a rollback.
//
// The database must be the one the engines use, and the caller's role needs USAGE on the
// schema of Heddle's tables and INSERT on its table done_jobs.
//
// If an earlier attempt already completed the job, Done returns an error, and the transaction can only be rolled back.
// Return that error from the handler; the job still succeeds with the earlier result. If the earlier attempt's
// transaction is still open, Done waits for it.
//
// The result is encoded as JSON; nil or [heddle.None] means no result. To enqueue follow-up work, call [Submit] in the
// same transaction instead of [heddle.Then]. Under sdktest, Done writes nothing, and its result is used if the handler
// returns nil.
func Done(ctx context.Context, tx Tx, result any, opts ...Options) error {
	return inbox.Done(ctx, queries(tx), result, chosen(opts))
}
