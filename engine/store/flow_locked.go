package store

import (
	"context"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// postLockWait is how long the messages of a transaction wait for the lock of one of their flows.
const postLockWait = 250 * time.Millisecond

// lockedRuns are the runs whose rows somebody may be keeping locked. All messages share one writer, so it does not wait
// for those: it tries their locks, and leaves their messages to be posted again.
type lockedRuns map[uid.Workflow]bool

// leaveOut answers the messages to runs that are still locked with model.ErrFlowLocked, and returns the other ones of todo.
func (l lockedRuns) leaveOut(ctx context.Context, tx *pipelinedTx, out []model.Posted, todo []int) ([]int, error) {
	var suspects []uid.Workflow
	for _, i := range todo {
		if l[out[i].Run] {
			suspects = append(suspects, out[i].Run)
			delete(l, out[i].Run)
		}
	}
	if len(suspects) == 0 {
		return todo, nil
	}
	queueQuery(tx, db.LockedRunsQuery, suspects).forEach(func(r db.LockedRunsView) { l[r.ID()] = true })
	if err := tx.send(ctx); err != nil {
		return nil, err
	}
	return slices.DeleteFunc(todo, func(i int) bool {
		if l[out[i].Run] {
			out[i].Err = model.ErrFlowLocked
		}
		return l[out[i].Run]
	}), nil
}

// suspect notes that the wait for the locks of these runs was in vain. Earlier suspects make room if there are many.
func (l lockedRuns) suspect(runs []uid.Workflow) {
	const most = 10_000
	if len(l) > most {
		clear(l)
	}
	for _, run := range runs {
		l[run] = true
	}
}
