package views

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// asksByDue reports whether a list is to be ordered by when its jobs are due. That is possible
// only for jobs whose time has not come, and with no conditions other than kind and queue.
func asksByDue(req *heddlev1.JobServiceListRequest, f *jobFilter) bool {
	rest := proto.CloneOf(req.GetFilter())
	if rest != nil {
		rest.States = nil
		rest.Kind = nil
		rest.Queue = nil
	}
	onlyNotDue := f.states.Outcomes == 0 && !f.states.Blocked && !f.states.Available && !f.states.Running
	hasNoOtherConditions := req.WorkflowId == nil && req.GetBeforeWorkflowId() == "" && proto.Size(rest) == 0
	return req.GetByDue() && !req.GetWithArgs() && hasNoOtherConditions && onlyNotDue && !f.matchesNothing
}

// findByDue returns the next jobs whose time has not come, the one that is due first at the top.
// It returns nil if there are too many to sort, or if the token belongs to a list in another order.
func (v *Views) findByDue(ctx context.Context, f *jobFilter, token string, size int) (*foundJobs, error) {
	var after paging.EndKey
	if token != "" {
		if _, err := paging.ReadToken(token, paging.LastKey); err == nil {
			return nil, nil
		}
		var err error
		after, err = paging.ReadEndToken(token)
		if err != nil {
			return nil, err
		}
	}
	notDue, err := v.readDB.LaterKeys(ctx, db.LaterKeysParams{
		Now:         tables.TimeParam(f.now),
		AnyRoute:    f.anyRoute,
		Routes:      f.routes,
		MostStreams: maxStreamsRead + 1,
		MaxRows:     maxNotDueKeys + 1,
	})
	if err != nil || len(notDue) > maxNotDueKeys || notDue[0].Streams > maxStreamsRead {
		return nil, err
	}
	var due []paging.EndKey
	for _, r := range notDue {
		k := paging.EndKey{At: r.RunAt.Time, Key: paging.Key{ID: r.WorkflowID, Node: r.Node}}
		state := jobState(&jobRow{State: tables.StateReleased, RunAt: r.RunAt, Attempt: r.Attempt}, f.now)
		if r.Node != 0 && k.Compare(after) > 0 && f.states.Has(state) {
			due = append(due, k)
		}
	}
	slices.SortFunc(due, paging.EndKey.Compare)
	found := &foundJobs{}
	if len(due) > size {
		due = due[:size]
		found.token = paging.EndToken(due[size-1])
	}
	keys := make([]paging.Key, len(due))
	for i, k := range due {
		keys[i] = k.Key
	}
	rows, err := f.readAndPrefilter(ctx, v.readDB, keys)
	if err != nil {
		return nil, err
	}
	for _, k := range keys {
		if row := rows[k]; row != nil && f.matches(v, row) {
			found.rows = append(found.rows, *row)
		}
	}
	found.rows, err = withoutForeignWaits(ctx, v, found.rows, placeOfJobRow)
	return found, err
}
