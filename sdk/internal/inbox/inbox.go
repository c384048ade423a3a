// Package inbox writes into the tables submissions and done_jobs, inside a transaction of the
// user. sdkpgx and sdksql call it, each with its own sort of transaction. It knows no driver and
// starts no goroutine.
package inbox

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/header"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// Tx runs a statement that returns one row, and scans the row. The arguments are of the few
// types that every driver takes.
type Tx func(ctx context.Context, sql string, args []any, row ...any) error

// NoTx stands for something that is not a transaction.
func NoTx(problem string) Tx {
	return func(context.Context, string, []any, ...any) error {
		return fmt.Errorf("%w: tx: %s", heddle.ErrInvalid, problem)
	}
}

// Options are those of sdkpgx and sdksql.
type Options struct {
	Client *heddle.Client
	Schema string
}

// Table returns the name of one of Heddle's tables, quoted. It is the only thing that is put into
// the SQL: the caller's search_path is not ours to change.
func Table(schema, name string) string {
	return `"` + strings.NewReplacer(`"`, `""`, "\x00", "").Replace(cmp.Or(schema, "heddle")) + `"."` + name + `"`
}

// work is an encoded submission.
type work struct {
	id   string
	made time.Time // of the id
	body []byte
}

// Submit writes one job or workflow.
func Submit(ctx context.Context, tx Tx, w heddle.Work, o Options) (*heddle.Run, error) {
	runs, err := SubmitAll(ctx, tx, []heddle.Work{w}, o)
	if err != nil {
		return nil, err
	}
	return runs[0], nil
}

// SubmitAll writes all works, or none if one of them is at fault.
func SubmitAll[W heddle.Work](ctx context.Context, tx Tx, all []W, o Options) ([]*heddle.Run, error) {
	if len(all) == 0 {
		return nil, nil
	}
	works, runs := make([]work, len(all)), make([]*heddle.Run, len(all))
	first := make(map[string]int, len(all))
	err := numbered(len(all), func(i int) (err error) {
		works[i], err = encode(ctx, o.Client, all[i])
		if err != nil {
			return err
		}
		id := works[i].id
		if other, twice := first[id]; twice {
			return invalid("id %s is also that of work %d; give each workflow an id of its own", id, other)
		}
		first[id], runs[i] = i, heddle.NewRun(o.Client, id)
		return nil
	})
	if err == nil {
		err = write(ctx, tx, Table(o.Schema, "submissions"), works)
	}
	if err != nil {
		return nil, err
	}
	return runs, nil
}

// mostFaults is how many works an error names.
const mostFaults = 10

// numbered calls try for n works. If there are several, the errors say which are meant.
func numbered(n int, try func(i int) error) error {
	if n == 1 {
		return try(0)
	}
	var errs []error
	for i := 0; i < n && len(errs) < mostFaults; i++ {
		if err := try(i); err != nil {
			errs = append(errs, fmt.Errorf("work %d: %w", i, err))
		}
	}
	return errors.Join(errs...)
}

func encode(ctx context.Context, c *heddle.Client, w heddle.Work) (work, error) {
	id, body, err := heddle.Encode(ctx, c, w)
	if err != nil {
		return work{}, err
	}
	body, err = fromHandler(ctx, body)
	if err != nil {
		return work{}, fmt.Errorf("submit in a transaction: %w", err)
	}
	parsed, err := uuid.Parse(id)
	if err != nil {
		return work{}, invalid("id %q: %w", id, err)
	}
	return work{id: id, made: time.Unix(parsed.Time().UnixTime()), body: body}, nil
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

// HasSQLState reports whether Postgres has answered with an SQLSTATE. The errors of pgx and lib/pq
// have the first of these methods, and those of bun's driver the second.
func HasSQLState(err error, state string) bool {
	var coded interface{ SQLState() string }
	var fields interface{ Field(byte) string }
	return errors.As(err, &coded) && coded.SQLState() == state || errors.As(err, &fields) && fields.Field('C') == state
}
