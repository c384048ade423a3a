package views

import (
	"context"
	"fmt"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// Excludes reports whether a run keeps others from starting: it holds a unique key, or its schedule allows no overlap.
func (v *Views) Excludes(ctx context.Context, run uid.Workflow) (bool, error) {
	row, err := v.mainDB.PlacesOfRun(ctx, run)
	if err != nil {
		return false, fmt.Errorf("check whether run %s is mutually exclusive with other runs: %w", run, err)
	}
	if row.Keyed || row.Schedule == nil {
		return row.Keyed, nil
	}
	var schedule heddlev1.Schedule
	return proto.Unmarshal(row.Schedule, &schedule) == nil && schedule.GetOverlap() != heddlev1.Overlap_OVERLAP_ALLOW, nil
}
