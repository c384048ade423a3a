// Package sdkpgx submits work to Heddle inside the caller's own PostgreSQL
// transaction: the workflow starts, usually within 10 ms, if and only if the
// transaction commits. With [Done], a handler finishes its job in the same way. The
// database must be the one the engines use, and the caller's role needs USAGE on the
// schema of Heddle's tables and INSERT on its table submissions.
//
// The package starts no goroutine and keeps no connection.
package sdkpgx

import (
	"context"

	"github.com/jackc/pgx/v5"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/inbox"
)

// Tx is a pgx transaction, such as pool.Begin returns.
type Tx = pgx.Tx

// Options of Submit, SubmitAll and Done. The zero value is right for most callers.
type Options struct {
	// Client that the returned Run uses, and whose propagators add headers. If
	// nil, only the ID of the Run is of use.
	//
	// Its codecs encode the arguments. Without a client they are stored in clear, except
	// inside a handler, where the codecs of the worker apply.
	Client *heddle.Client
	// Schema that holds the engine's tables. Default "heddle".
	Schema string
}

// Submit writes w in the transaction tx. An engine picks it up after the
// commit; after a rollback nothing remains. What the engine would refuse, such as
// a mistake in the graph or arguments over its limit, is returned as
// [heddle.ErrInvalid] before anything is written, and the transaction can
// continue. All other errors come from the database. If there are several
// options, the last one counts.
//
// Transactions that submit do not wait for each other, unless they make all constraints
// immediate. If a COMMIT fails, work that others committed in the same moment may start up
// to 10 seconds late.
//
// A workflow with its own id (WorkflowOptions.ID) can be submitted again once
// an engine has picked up the first submission. Until then, a second one
// violates a unique constraint, which aborts its transaction.
//
// Work with a unique key (WorkflowOptions.Unique) gets it after the commit. If another
// run holds the key then, the returned Run leads to that one. With
// [heddle.ConflictRefuse], the workflow has failed instead, and names the holder.
// Work that a handler submits with its context, under the key of its own run, starts
// after that run.
//
// If an engine has to refuse a submission after the commit all the same, for
// example because it was restarted with lower limits, the workflow has failed:
// the admin page shows the reason, and [heddle.Run.Wait] returns it.
//
// The whole graph is encoded in memory, which takes about 100 bytes per job
// plus its arguments. For very large graphs use Client.Submit, which streams
// them.
func Submit(ctx context.Context, tx Tx, w heddle.Work, opts ...Options) (*heddle.Run, error) {
	return inbox.Submit(ctx, queries(tx), w, chosen(opts))
}

// SubmitAll is [Submit] for many jobs or workflows, each with its own unique key if it has
// one. They are written in one round trip, or in one for each 4 MiB. The runs are in the
// order of the works. If one of the works is refused, none is written, and the error names
// its index.
func SubmitAll[W heddle.Work](ctx context.Context, tx Tx, works []W, opts ...Options) ([]*heddle.Run, error) {
	return inbox.SubmitAll(ctx, queries(tx), len(works), func(i int) heddle.Work { return works[i] }, chosen(opts))
}

// chosen are the options that count.
func chosen(opts []Options) inbox.Options {
	if len(opts) == 0 {
		return inbox.Options{}
	}
	return inbox.Options(opts[len(opts)-1])
}

func queries(tx Tx) inbox.Tx {
	if tx == nil {
		return inbox.NoTx("nil")
	}
	return func(ctx context.Context, sql string, args []any, row ...any) error {
		return tx.QueryRow(ctx, sql, args...).Scan(row...)
	}
}
