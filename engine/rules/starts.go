package rules

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// startsBatchSize is for how many resources one statement writes the starts.
const startsBatchSize = 10_000

// SaveStarts saves the recent starts of resources in the database. If the Raft log is lost, the next leader reads
// them from there, so that a long rate does not begin again at zero.
func (r *Limits) SaveStarts(ctx context.Context, reign model.Reign, all []dispatch.Kept) error {
	for chunk := range slices.Chunk(all, startsBatchSize) {
		params := db.KeepStartsParams{}
		for _, starts := range chunk {
			params.Resources = append(params.Resources, starts.Resource)
			params.OverAts = append(params.OverAts, tables.TimeParam(time.UnixMicro(starts.Last+starts.Per)))
			params.PersUs = append(params.PersUs, starts.Per)
			params.Runs = append(params.Runs, arrayLiteral(starts.Runs))
		}
		if err := r.store.InFencedTx(ctx, reign, func(tx pgx.Tx) error { return db.New(tx).KeepStarts(ctx, params) }); err != nil {
			return fmt.Errorf("save the rate limiter state: %w", err)
		}
	}
	return nil
}

// arrayLiteral returns numbers as the text of a Postgres array, such as {1,2}. Arrays of different lengths
// cannot be sent as one array of arrays.
func arrayLiteral(numbers []int64) string {
	withCommas := strings.ReplaceAll(fmt.Sprint(numbers), " ", ",")
	return "{" + strings.Trim(withCommas, "[]") + "}"
}

// DeleteOldStarts deletes the saved starts that are too old for their rates to count.
func (r *Limits) DeleteOldStarts(ctx context.Context) error {
	return r.queries.ForgetStarts(ctx, tables.TimeParam(time.Now()))
}

// LostStarts reads the saved starts from before this cluster adopted the database, whose log is lost. Later starts are
// left out, since the current log has them. The result is empty if there was no adoption, or if it is too long ago
// for any rate.
func (r *Limits) LostStarts(ctx context.Context) (lost dispatch.Lost, err error) {
	adopted, err := r.queries.AdoptedAt(ctx)
	if err != nil || !adopted.Valid || time.Since(adopted.Time) > 2*resource.MaxPer {
		return lost, err
	}
	rows, err := r.queries.ListStarts(ctx)
	if err != nil {
		return lost, err
	}
	lost = dispatch.Lost{At: adopted.Time.UnixMicro(), Windows: make(map[string]fsm.Window, len(rows))}
	for _, row := range rows {
		runs := row.Runs
		// runs has pairs of a time and a count, the oldest first.
		for len(runs) > 1 && runs[len(runs)-2] > lost.At {
			runs = runs[:len(runs)-2]
		}
		lost.Windows[row.Resource] = fsm.NewWindow(row.PerUs, runs)
	}
	return lost, nil
}
