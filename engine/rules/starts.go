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
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// startsBatchSize is how many windows are written in one statement.
const startsBatchSize = 10_000

// KeepStarts writes the windows of rates, in case the log is lost.
func (r *Rules) KeepStarts(ctx context.Context, reign model.Reign, all []dispatch.Kept) error {
	for chunk := range slices.Chunk(all, startsBatchSize) {
		params := db.KeepStartsParams{}
		for _, starts := range chunk {
			params.Resources = append(params.Resources, starts.Resource)
			params.OverAts = append(params.OverAts, tables.TimeParam(time.UnixMicro(starts.Last+starts.Per)))
			params.PersUs = append(params.PersUs, starts.Per)
			params.Runs = append(params.Runs, "{"+strings.Trim(strings.ReplaceAll(fmt.Sprint(starts.Runs), " ", ","), "[]")+"}")
		}
		if err := r.store.Within(ctx, reign, func(tx pgx.Tx) error { return db.New(tx).KeepStarts(ctx, params) }); err != nil {
			return fmt.Errorf("keep the starts that rates count: %w", err)
		}
	}
	return nil
}

// ForgetStarts removes what no rate counts any more.
func (r *Rules) ForgetStarts(ctx context.Context) error { return r.queries.ForgetStarts(ctx) }

// Lost reads what is left of the starts that a lost log knew. What was written since then is
// in the log of today.
func (r *Rules) Lost(ctx context.Context) (lost dispatch.Lost, err error) {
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
		for len(runs) > 1 && runs[len(runs)-2] > lost.At {
			runs = runs[:len(runs)-2]
		}
		lost.Windows[row.Resource] = fsm.NewWindow(row.PerUs, runs)
	}
	return lost, nil
}
