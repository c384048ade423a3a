package sdksql_test

import (
	"context"
	"database/sql"
	"log"

	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/sdksql"
)

var (
	db   *sql.DB
	ship = heddle.NewKind[int, heddle.None]("ship")
)

// The order is shipped if and only if it is stored.
func ExampleSubmit() {
	order := func(ctx context.Context, id int) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if _, err := tx.ExecContext(ctx, "insert into orders (id) values ($1)", id); err != nil {
			return err
		}
		if _, err := sdksql.Submit(ctx, tx, ship.Job(id)); err != nil {
			return err
		}
		return tx.Commit()
	}
	if err := order(context.Background(), 4711); err != nil {
		log.Print(err)
	}
}

// The handler's row is written exactly once, even if its worker dies after the commit.
func ExampleDone() {
	var worker *heddle.Worker
	ship.Do(worker, func(ctx context.Context, id int) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer tx.Rollback()
		if _, err := tx.ExecContext(ctx, "insert into parcels (order_id) values ($1)", id); err != nil {
			return err
		}
		if err := sdksql.Done(ctx, tx, nil); err != nil {
			return err
		}
		return tx.Commit()
	})
}
