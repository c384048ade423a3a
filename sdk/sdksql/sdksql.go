// Package sdksql submits work to Heddle inside the caller's own transaction of
// [database/sql]: the workflow starts, usually within 10 ms, if and only if the transaction
// commits. With [Done], a handler finishes its job in the same way.
//
// It is package sdkpgx for programs that use database/sql, with any driver for PostgreSQL, or
// GORM, ent, bun or sqlx. The database must be the one the engines use, and the caller's
// role needs USAGE on the schema of Heddle's tables and INSERT on its table submissions.
//
// The package imports no driver, starts no goroutine and keeps no connection.
package sdksql

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"
	"reflect"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/inbox"
)

// Tx is a [*sql.Tx], or what a library has in its place:
//
//	sqlx, bun   the transaction itself
//	GORM        tx.Statement.ConnPool
//	ent         the transaction itself, if the code was generated with the feature sql/execquery
//
// It must also have the methods Commit and Rollback. A [*sql.DB] is refused with
// [heddle.ErrInvalid], because it would commit at once.
type Tx interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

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

// Submit writes w in the transaction tx. An engine picks it up after the commit; after a
// rollback nothing remains. What the engine would refuse, such as a mistake in the graph or
// arguments over its limit, is returned as [heddle.ErrInvalid] before anything is written,
// and the transaction can continue. If there are several options, the last one counts.
//
// Work with a unique key gets it after the commit. If another run holds the key then, the
// returned Run leads to that one. With [heddle.ConflictRefuse], the workflow has failed
// instead, and names the holder. So has a workflow that an engine must refuse for another
// reason, for example because it was restarted with lower limits.
//
// A workflow with its own id (WorkflowOptions.ID) can be submitted again once an engine has
// picked up the first submission. Until then, a second one violates a unique constraint,
// which aborts its transaction.
func Submit(ctx context.Context, tx Tx, w heddle.Work, opts ...Options) (*heddle.Run, error) {
	return inbox.Submit(ctx, queries(tx), w, chosen(opts))
}

// SubmitAll is [Submit] for many jobs or workflows, each with its own unique key if it has
// one. They are written by one statement, or by one for each 4 MiB. The runs are in the
// order of the works. If one of the works is refused, none is written, and the error names
// its index.
func SubmitAll[W heddle.Work](ctx context.Context, tx Tx, works []W, opts ...Options) ([]*heddle.Run, error) {
	return inbox.SubmitAll(ctx, queries(tx), len(works), func(i int) heddle.Work { return works[i] }, chosen(opts))
}

// Done finishes the running job in the transaction tx of its handler: the job has succeeded
// with this result if and only if the transaction commits. So what the handler writes to the
// database takes effect exactly once. Call it last, then commit, then return. The caller's
// role needs INSERT on the table done_jobs.
//
// If an earlier attempt has finished the job, Done returns an error, and the transaction can
// only be rolled back. Return the error: the job has succeeded with the first result.
//
// The result is encoded as JSON; nil or [heddle.None] means no result. What follows the job
// is submitted with [Submit] in the same transaction, not with [heddle.Then]. Under sdktest
// Done writes nothing, and its result counts if the handler returns nil.
func Done(ctx context.Context, tx Tx, result any, opts ...Options) error {
	return inbox.Done(ctx, queries(tx), result, chosen(opts))
}

// chosen are the options that count.
func chosen(opts []Options) inbox.Options {
	if len(opts) == 0 {
		return inbox.Options{}
	}
	return inbox.Options(opts[len(opts)-1])
}

func queries(tx Tx) inbox.Tx {
	tx = unwrapped(tx)
	if v := reflect.ValueOf(tx); tx == nil || v.Kind() == reflect.Pointer && v.IsNil() {
		return inbox.NoTx("nil")
	}
	if _, is := tx.(driver.Tx); !is {
		return inbox.NoTx(fmt.Sprintf("%T is not a transaction; begin one, and pass that", tx))
	}
	return func(ctx context.Context, query string, args []any, row ...any) error {
		rows, err := tx.QueryContext(ctx, query, args...)
		if err != nil {
			return err
		}
		defer rows.Close()
		if !rows.Next() {
			return cmp.Or(rows.Err(), sql.ErrNoRows)
		}
		return cmp.Or(rows.Scan(row...), rows.Close())
	}
}

// unwrapped returns the *sql.Tx that tx embeds, if it does. bun's own QueryContext does not know $1.
func unwrapped(tx Tx) Tx {
	v := reflect.Indirect(reflect.ValueOf(tx))
	if v.Kind() != reflect.Struct {
		return tx
	}
	if f, has := v.Type().FieldByName("Tx"); has && f.Anonymous && len(f.Index) == 1 && f.Type == reflect.TypeFor[*sql.Tx]() {
		return v.Field(f.Index[0]).Interface().(*sql.Tx)
	}
	return tx
}
