package unique

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/internal/campaign/series"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// historyDays is how far back a series' busiest day is sought. It reaches the last time of a monthly schedule.
const historyDays = 35

// FindRows says which rows are new to a series. It writes nothing.
func (k *Keys) FindRows(ctx context.Context, req *heddlev1.FindRowsRequest) (res *heddlev1.FindRowsResponse, err error) {
	prefix := series.Prefix(req.GetName())
	res = &heddlev1.FindRowsResponse{}
	res.NewRows, err = k.queries.MissingRows(ctx, db.MissingRowsParams{Prefix: prefix, Hashes: req.GetRows()})
	if err == nil {
		res.HasBegun, err = k.queries.SeriesHasKeys(ctx, prefix)
	}
	if err == nil {
		res.FreedGroups, err = k.queries.FreedGroups(ctx, prefix)
	}
	if err == nil && req.GetWithHistory() {
		res.BusiestDay, err = k.queries.BusiestDayOfSeries(ctx, db.BusiestDayOfSeriesParams{Prefix: prefix, Days: historyDays})
	}
	if err != nil {
		return nil, fmt.Errorf("find the rows of the series %q: %w", req.GetName(), err)
	}
	return res, nil
}

// HoldRows takes the keys of rows for ever, without a run. It returns how many of them were free.
func (k *Keys) HoldRows(ctx context.Context, name string, rows []string) (int64, error) {
	return k.queries.HoldRows(ctx, db.HoldRowsParams{ID: uid.New(), Prefix: series.Prefix(name), Hashes: rows})
}

// FreeRows frees the keys of the rows that have no open run, and returns how many those are.
func (k *Keys) FreeRows(ctx context.Context, name string, rows []string) (int64, error) {
	params := db.FreeRowsParams{Prefix: series.Prefix(name), GroupDigits: series.GroupDigits}
	for _, row := range rows {
		params.Keys = append(params.Keys, params.Prefix+row)
	}
	return k.queries.FreeRows(ctx, params)
}
