package schedule

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/access"
	"github.com/heddle-io/heddle/engine/api/wire"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/kinds"
)

// namesPerRead bounds the schedules whose work is read at once, since each may be a large graph.
const namesPerRead = 100

// isInScope reports whether the caller may see and change a schedule with this encoded work. As for a run, the work must have
// a job, and all of its jobs must be in the caller's scope.
func (k *Keeper) isInScope(ctx context.Context, encodedWork []byte) bool {
	scope := access.From(ctx).Scope
	if scope.IsZero() {
		return true
	}
	var work heddlev1.Submission
	if proto.Unmarshal(encodedWork, &work) != nil {
		return false
	}
	parts := []kinds.Work{&work}
	for _, node := range work.GetGraph().GetNodes() {
		parts = append(parts, node)
	}
	parts = slices.DeleteFunc(parts, func(part kinds.Work) bool { return flow.Spec(part) == nil })
	isOutside := func(part kinds.Work) bool {
		job := kinds.Apply(k.limits.Kinds.Of(part), flow.Spec(part))
		return !scope.HasQueue(cmp.Or(job.GetQueue(), wire.DefaultQueue)) || (scope.Tenant() != "" && cmp.Or(job.GetTenant(), work.GetTenant()) != scope.Tenant())
	}
	return len(parts) > 0 && !slices.ContainsFunc(parts, isOutside)
}

// checkScope refuses the caller unless isInScope reports true.
func (k *Keeper) checkScope(ctx context.Context, name string, encodedWork []byte) error {
	if k.isInScope(ctx, encodedWork) {
		return nil
	}
	caller := access.From(ctx)
	return fmt.Errorf("%w: %s is limited to %s, and the work of schedule %q is not entirely within that scope; choose another schedule, or use a token with a wider scope",
		model.ErrDenied, caller.Name, caller.Scope, name)
}

// OutOfScope returns those of the named schedules that the caller may not see.
func (k *Keeper) OutOfScope(ctx context.Context, names []string) (map[string]bool, error) {
	if access.From(ctx).Scope.IsZero() {
		return nil, nil
	}
	isOutside := make(map[string]bool, len(names))
	for _, name := range names {
		isOutside[name] = true // it may be deleted meanwhile
	}
	for part := range slices.Chunk(names, namesPerRead) {
		rows, err := k.queries.WorkOfSchedules(ctx, part)
		if err != nil {
			return nil, fmt.Errorf("read the jobs and workflows that schedules start: %w", err)
		}
		for _, r := range rows {
			isOutside[r.Name] = !k.isInScope(ctx, r.Work)
		}
	}
	return isOutside, nil
}

// keepInScope removes the rows of the schedules that the caller may not see.
func keepInScope[Row any](ctx context.Context, k *Keeper, rows []Row, nameOf func(Row) string) ([]Row, error) {
	names := make([]string, len(rows))
	for i, row := range rows {
		names[i] = nameOf(row)
	}
	isOutside, err := k.OutOfScope(ctx, names)
	return slices.DeleteFunc(rows, func(row Row) bool { return isOutside[nameOf(row)] }), err
}

// listInScope is ListSchedules without the schedules that the caller may not see. It reads on until it has enough rows.
func (k *Keeper) listInScope(ctx context.Context, params db.ListSchedulesParams) (found []db.ListSchedulesRow, err error) {
	for {
		rows, err := k.queries.ListSchedules(ctx, params)
		if err != nil {
			return nil, err
		}
		isLast := len(rows) < int(params.MaxRows)
		if !isLast {
			params.After = rows[len(rows)-1].Name
		}
		rows, err = keepInScope(ctx, k, rows, func(r db.ListSchedulesRow) string { return r.Name })
		found = append(found, rows...)
		if err != nil || isLast || len(found) >= int(params.MaxRows) {
			return found, err
		}
	}
}
