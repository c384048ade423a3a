package inbox

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/heddle-io/heddle/internal/bounds"
)

const (
	// PartBytes is the size of the rows that a submission is cut into.
	PartBytes = 512 << 10
	// statementBytes is about how much travels in one statement.
	statementBytes = 4 << 20

	// Channel wakes the engines; they look by themselves too.
	Channel = "heddle_submissions"

	// UndefinedTable is what Postgres answers to a table that is missing.
	UndefinedTable = "42P01"
)

// published has, by the name of the table, what its engines said of their limits when this
// process last asked. It saves a round trip, and may be wrong, or be that of another database.
var published sync.Map

// write checks the works against the limits of the engines, and inserts them.
func write(ctx context.Context, tx Tx, table string, works []work) error {
	if said, known := published.Load(table); known {
		if b := newBounds(said.(string), time.Now()); b.checkAll(works) == nil {
			if done, err := insert(ctx, tx, table, works, b, true); done || err != nil {
				return err
			}
		}
	}
	b, err := readBounds(ctx, tx, table)
	if err != nil {
		return fmt.Errorf("submit in a transaction: %w", err)
	}
	published.Store(table, b.said)
	if err := b.checkAll(works); err != nil {
		return err
	}
	_, err = insert(ctx, tx, table, works, b, false)
	return err
}

// insertRows writes rows, unless the bounds were guessed ($8) and are not those of this database. Drivers
// do not agree on arrays, so those travel as text, and the bodies as one value.
const insertRows = `with fit as (
  select not $8::bool or coalesce(obj_description(to_regclass($9::text), 'pg_class'), '') = $10::text
         and extract(epoch from now()) between $11::int8 and $12::int8 as ok
), put as (
  insert into %s (workflow_id, part, parts, body)
  select r.id, r.part, r.parts, substring($6::bytea from r.first for r.size)
    from fit, unnest($1::text::uuid[], $2::text::int4[], $3::text::int4[], $4::text::int4[], $5::text::int4[]) r (id, part, parts, first, size)
   where fit.ok
)
select ok, case when ok and $7::bool then pg_notify('` + Channel + `', '')::text else '' end from fit`

// insert reports false, and writes nothing, if the bounds were guessed wrong.
func insert(ctx context.Context, tx Tx, table string, works []work, b *engineBounds, guessed bool) (done bool, err error) {
	byTime := func(x, y work) int { return x.made.Compare(y.made) }
	from, until := slices.MaxFunc(works, byTime).made.Add(-bounds.IDWindow).Unix()+1, slices.MinFunc(works, byTime).made.Add(bounds.IDWindow).Unix()
	sql := fmt.Sprintf(insertRows, table)
	for r := range statements(works) {
		args := append(r.args(), b.notify(), guessed, table, b.said, from, until)
		if err := tx(ctx, sql, args, &done, new(string)); err != nil {
			if HasSQLState(err, UndefinedTable) {
				published.Delete(table)
				err = NoTable(table)
			}
			return false, fmt.Errorf("submit in a transaction: %w", err)
		}
		if !done {
			return false, nil
		}
		guessed = false
	}
	return true, nil
}

// rows are what one statement inserts.
type rows struct {
	ids, part, parts, first, size list
	bodies                        []byte
}

// statements cuts the works into rows, and groups the rows.
func statements(works []work) func(yield func(*rows) bool) {
	return func(yield func(*rows) bool) {
		r := &rows{}
		for _, w := range works {
			parts := slices.Collect(slices.Chunk(w.body, PartBytes))
			for i, part := range parts {
				if len(r.bodies) >= statementBytes {
					if !yield(r) {
						return
					}
					r = &rows{}
				}
				r.ids.add(w.id)
				r.part.add(strconv.Itoa(i))
				r.parts.add(strconv.Itoa(len(parts)))
				r.first.add(strconv.Itoa(len(r.bodies) + 1))
				r.size.add(strconv.Itoa(len(part)))
				r.bodies = append(r.bodies, part...)
			}
		}
		yield(r)
	}
}

func (r *rows) args() []any {
	return []any{r.ids.array(), r.part.array(), r.parts.array(), r.first.array(), r.size.array(), r.bodies}
}

// list collects values that need no quotes in an array.
type list []byte

func (l *list) add(value string) { *l = append(append(*l, ','), value...) }

func (l list) array() string { return "{" + string(l[1:]) + "}" }
