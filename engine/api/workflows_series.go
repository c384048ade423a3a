package api

import (
	"context"
	"fmt"

	"connectrpc.com/connect"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/campaign/series"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Series has the keys by which series remember their rows. *unique.Keys implements it.
type Series interface {
	FindRows(ctx context.Context, req *heddlev1.FindRowsRequest) (*heddlev1.FindRowsResponse, error)
	// HoldRows and FreeRows return how many of the rows they have changed.
	HoldRows(ctx context.Context, name string, rows []string) (int64, error)
	FreeRows(ctx context.Context, name string, rows []string) (int64, error)
}

// FindRows says which rows are new to a series. Series share their names between teams, as unique keys do. So a restricted
// caller can learn that a row is taken, and how many have started on the busiest day.
func (s *workflowService) FindRows(ctx context.Context, req *connect.Request[heddlev1.FindRowsRequest]) (*connect.Response[heddlev1.FindRowsResponse], error) {
	if err := checkSeriesRows(req.Msg.GetName(), req.Msg.GetRows()); err != nil {
		return nil, err
	}
	return respondFrom(ctx, req, s.series.FindRows)
}

// HoldRows takes or frees the keys of rows. Whoever may submit could take them with runs as well. But a key outlives
// its run, and then nothing says in whose scope it lies, so a restricted caller may free none.
func (s *workflowService) HoldRows(ctx context.Context, req *connect.Request[heddlev1.HoldRowsRequest]) (*connect.Response[heddlev1.HoldRowsResponse], error) {
	if err := checkSeriesRows(req.Msg.GetName(), req.Msg.GetRows()); err != nil {
		return nil, err
	}
	change := s.series.HoldRows
	if req.Msg.GetFree() {
		if caller := access.From(ctx); caller.IsRestricted() {
			return nil, fmt.Errorf("%w: %s may not free the rows of a series, because they could then run again; use a token with the role operator and no scope", model.ErrDenied, caller.Name)
		}
		change = s.series.FreeRows
	}
	changed, err := change(ctx, req.Msg.GetName(), req.Msg.GetRows())
	return respond(&heddlev1.HoldRowsResponse{Changed: int32(changed)}, err)
}

func checkSeriesRows(name string, rows []string) error {
	if err := wire.RequiredText("name", name); err != nil {
		return err
	}
	if len(rows) > series.MaxRows {
		return wire.Invalid("rows", "has %d rows, but at most %d are allowed; make several calls", len(rows), series.MaxRows)
	}
	for _, row := range rows {
		if !series.IsRow(row) {
			return wire.Invalid("rows", "has %.80q; a row hash has 24 lowercase hexadecimal digits", row)
		}
	}
	return nil
}
