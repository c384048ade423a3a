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
	"fmt"

	"github.com/jackc/pgx/v5"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/header"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// Tx is a pgx transaction, such as pool.Begin returns.
type Tx = pgx.Tx

// Options of Submit and Done. The zero value is right for most callers.
type Options struct {
	// Client that the returned Run uses, and whose propagators add headers. If
	// nil, only the ID of the Run is of use.
	Client *heddle.Client
	// Schema that holds the engine's tables. Default "heddle".
	Schema string
}

const (
	// partBytes is the size of the rows a submission is cut into, and partsAtOnce
	// how many of them travel in one statement.
	partBytes   = 512 << 10
	partsAtOnce = 8

	// channel wakes the engines; they look by themselves too.
	channel = "heddle_submissions"
)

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
	o := chosen(opts)
	if tx == nil {
		return nil, fmt.Errorf("submit in a transaction: %w: tx: nil", heddle.ErrInvalid)
	}
	id, body, err := heddle.Encode(ctx, o.Client, w)
	if err != nil {
		return nil, err
	}
	if body, err = fromHandler(ctx, body); err != nil {
		return nil, fmt.Errorf("submit in a transaction: %w", err)
	}
	bounds, err := readBounds(ctx, tx, o.Schema)
	if err != nil {
		return nil, fmt.Errorf("submit in a transaction: %w", err)
	}
	if err := bounds.check(id, body); err != nil {
		return nil, err
	}
	if err := write(ctx, tx, o.Schema, id, cut(body), bounds.notify); err != nil {
		return nil, fmt.Errorf("submit in a transaction: %w", err)
	}
	return heddle.NewRun(o.Client, id), nil
}

// fromHandler notes in an encoded submission which run has sent it, if ctx is that of a handler.
func fromHandler(ctx context.Context, body []byte) ([]byte, error) {
	a := attempt.From(ctx)
	if a == nil {
		return body, nil
	}
	var s heddlev1.Submission
	if err := proto.Unmarshal(body, &s); err != nil || s.GetUnique() == "" {
		return body, err
	}
	header.PutOrigin(&s, a.WorkflowID())
	return proto.Marshal(&s)
}

// chosen are the options that count.
func chosen(opts []Options) Options {
	var o Options
	if len(opts) > 0 {
		o = opts[len(opts)-1]
	}
	if o.Schema == "" {
		o.Schema = "heddle"
	}
	return o
}

// cut divides the encoded submission; there is always one part.
func cut(body []byte) [][]byte {
	parts := [][]byte{}
	for len(body) > partBytes {
		parts = append(parts, body[:partBytes:partBytes])
		body = body[partBytes:]
	}
	return append(parts, body)
}

// write inserts the parts. The name of the schema is the only thing that is put
// into the SQL: the caller's search_path is not ours to change.
func write(ctx context.Context, tx Tx, schema string, id string, parts [][]byte, notify bool) error {
	insert := `insert into ` + pgx.Identifier{schema, "submissions"}.Sanitize() + ` (workflow_id, part, parts, body) values ($1::uuid, $2::int4, $3::int4, $4::bytea)`
	for first := 0; first < len(parts); first += partsAtOnce {
		some := parts[first:min(first+partsAtOnce, len(parts))]
		batch := &pgx.Batch{}
		for i, part := range some {
			batch.Queue(insert, id, int32(first+i), int32(len(parts)), part)
		}
		if notify && first+len(some) == len(parts) {
			batch.Queue(`select pg_notify($1, '')`, channel)
		}
		if err := tx.SendBatch(ctx, batch).Close(); err != nil {
			return err
		}
	}
	return nil
}
