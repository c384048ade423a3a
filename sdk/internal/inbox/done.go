package inbox

import (
	"context"
	"fmt"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/jsonvalue"
)

// uniqueViolation is the SQLSTATE of a duplicate key.
const uniqueViolation = "23505"

// Done finishes the job whose handler was given ctx.
func Done(ctx context.Context, tx Tx, result any, o Options) error {
	a := attempt.From(ctx)
	if a == nil || a.Backend == nil {
		return fmt.Errorf("finish the job in a transaction: %w; pass the context that the handler was given", heddle.ErrNotInHandler)
	}
	var body []byte
	if _, none := result.(heddle.None); result != nil && !none {
		var err error
		body, err = jsonvalue.Marshal(result)
		if err != nil {
			return fmt.Errorf("finish the job in a transaction: %w: result: %w", heddle.ErrInvalid, err)
		}
	}
	err := a.FinishInTx(ctx, body, func(life int32) error { return insertDone(ctx, tx, o.Schema, a, life, body) })
	if err != nil {
		return fmt.Errorf("finish the job in a transaction: %w", err)
	}
	return nil
}

// insertDone inserts the row that finishes the job. It returns attempt.ErrDone if an earlier attempt has done so.
func insertDone(ctx context.Context, tx Tx, schema string, a *attempt.Attempt, life int32, result []byte) error {
	bounds, err := readBounds(ctx, tx, Table(schema, "submissions"))
	if err != nil {
		return err
	}
	result, err = a.Codecs.Encode(ctx, result)
	if err != nil {
		return err
	}
	if len(result) > bounds.MaxBody {
		return fmt.Errorf("%w: the result has %d bytes, but at most %d are allowed; store it elsewhere and return a reference, or start the engine with a larger --max-body",
			heddle.ErrInvalid, len(result), bounds.MaxBody)
	}
	insert := `insert into ` + Table(schema, "done_jobs") + ` (workflow_id, node, life, result) values ($1::uuid, $2::int4, $3::int4, nullif($4::bytea, '')) returning 1`
	err = tx(ctx, insert, []any{a.WorkflowID(), int64(a.Lease.GetNode()), int64(life), result}, new(int))
	if HasSQLState(err, uniqueViolation) {
		return attempt.ErrDone
	}
	return err
}
