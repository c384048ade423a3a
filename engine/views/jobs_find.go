package views

import (
	"context"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxReadyKeys is the number of released jobs up to which a list reads and sorts all their keys.
// If there are more, it finds them by scanning the open jobs.
const maxReadyKeys = 20_000

// maxNotDueKeys is like maxReadyKeys, for the released jobs whose time has not come.
const maxNotDueKeys = 50_000

// foundJobs is a page that a search has found.
type foundJobs struct {
	rows           []jobRow
	token          string    // where the search continues; empty at the end of the list
	searchedBackTo time.Time // how far back the search has looked, if there is a token
}

// truncate keeps the first size rows, and sets the token so that the next page begins after them.
func (found *foundJobs) truncate(f *jobFilter, size int) {
	if len(found.rows) <= size {
		return
	}
	found.rows = found.rows[:size]
	last := &found.rows[size-1]
	if f.ranks != nil {
		found.token = rankedNode{Rank: f.ranks[last.Node], Node: last.Node}.token()
	} else if f.isOrderedByEnd() {
		found.token = paging.EndToken(rowEndKey(last))
		found.searchedBackTo = last.FinishedAt.Time
	} else {
		found.token = paging.Token(rowKey(last))
		found.searchedBackTo = uid.Time(last.WorkflowID)
	}
}

// findJobs returns the next jobs that match a filter. A search by tag, by arguments, by resolution or under a scope may yield
// fewer rows than it was asked for, so it is repeated until the page is full or the time is over.
func (v *Views) findJobs(ctx context.Context, f *jobFilter, token string, size int) (*foundJobs, error) {
	if f.matchesNothing || f.tag == "" && f.args == "" && f.resolved == nil && scopeOf(ctx).IsZero() {
		return v.findRows(ctx, f, token, size)
	}
	found := &foundJobs{token: token}
	for {
		want := size - len(found.rows)
		if f.args != "" || f.resolved != nil {
			want = max(want, argsBatchSize)
		}
		var part *foundJobs
		var err error
		if f.ranks == nil {
			part, err = v.findTagged(ctx, f, found.token, want)
		}
		if err == nil && part == nil {
			part, err = v.findRows(ctx, f, found.token, want)
		}
		if err == nil {
			part.rows, err = withoutForeignWaits(ctx, v, part.rows, placeOfJobRow)
		}
		if err == nil {
			part.rows, err = f.filterByResolved(ctx, v.readDB, part.rows)
		}
		if err == nil && f.args != "" {
			part.rows, err = v.filterByArgs(ctx, f, part.rows)
		}
		if err != nil {
			return nil, err
		}
		found.rows = append(found.rows, part.rows...)
		found.token = part.token
		found.searchedBackTo = part.searchedBackTo
		if len(found.rows) >= size || found.token == "" || !time.Now().Before(f.deadline) {
			found.truncate(f, size)
			return found, nil
		}
	}
}

// findRows finds the next page by the fastest way that the filter allows: through an index that
// fits one of its conditions, through the leases, or by scanning all jobs.
func (v *Views) findRows(ctx context.Context, f *jobFilter, token string, size int) (*foundJobs, error) {
	if f.matchesNothing {
		return &foundJobs{}, nil
	}
	if f.ranks != nil {
		return v.findInOrder(ctx, f, token, size)
	}
	if f.isOrderedByEnd() {
		return v.findByEnd(ctx, f, token, size)
	}
	at, err := paging.ReadToken(token, paging.LastKey)
	if err != nil {
		return nil, err
	}
	if at.Compare(f.top) > 0 {
		at = f.top
	}
	findAmongKeys := func(keys []paging.Key) (*foundJobs, error) {
		return v.findAmong(ctx, f, at, size, func(from paging.Key, n int) []paging.Key {
			i, _ := slices.BinarySearchFunc(keys, from, func(k, from paging.Key) int { return from.Compare(k) })
			for i < len(keys) && keys[i].Compare(from) >= 0 {
				i++
			}
			return keys[i:min(i+n, len(keys))]
		})
	}
	if f.uniqueKey != "" {
		keys, err := runsWithUniqueKey(ctx, v.readDB, f.uniqueKey)
		if err != nil {
			return nil, err
		}
		return findAmongKeys(keys)
	}
	if f.asksForTrouble() {
		return v.findTroubledFlows(ctx, f, at, size)
	}
	if f.openFlowsOnly {
		return v.findStanding(ctx, f, at, size)
	}
	if f.cutOff {
		return v.findCutOff(ctx, f, at, size)
	}
	onlyReleased := f.states.Outcomes == 0 && !f.states.Blocked
	if onlyReleased && f.workflow == nil && !f.onlyRetryable() {
		onlyRunning := !f.states.Scheduled && !f.states.Available && !f.states.Retryable
		if onlyRunning {
			return v.findAmong(ctx, f, at, size, func(from paging.Key, n int) []paging.Key {
				leases := v.leases().LeasedBefore(uid.Job{Workflow: from.ID, Node: from.Node}, n)
				keys := make([]paging.Key, len(leases))
				for i, l := range leases {
					keys[i] = paging.Key{ID: l.Job.Workflow, Node: l.Job.Node}
				}
				return keys
			})
		}
		keys, ok, err := v.readyKeys(ctx, f)
		if err != nil {
			return nil, err
		}
		if ok {
			return findAmongKeys(keys)
		}
	}
	return v.findByAge(ctx, f, at, size)
}

// readyKeys returns the keys of the released jobs that have the filter's states and routes,
// newest first. If there are too many to sort, ok is false.
func (v *Views) readyKeys(ctx context.Context, f *jobFilter) (keys []paging.Key, ok bool, err error) {
	add := func(r db.ReadyKeysRow) {
		if !f.allowsRoute(r.Route) {
			return
		}
		state := jobState(&jobRow{State: tables.StateReleased, RunAt: r.RunAt, Attempt: r.Attempt}, f.now)
		if f.states.Has(state) || f.states.Running {
			keys = append(keys, paging.Key{ID: r.WorkflowID, Node: r.Node})
		}
	}
	if !f.states.Available && !f.states.Running {
		rows, err := v.readDB.LaterKeys(ctx, db.LaterKeysParams{
			Now:         tables.TimeParam(f.now),
			AnyRoute:    f.anyRoute,
			Routes:      f.routes,
			MostStreams: maxStreamsRead + 1,
			MaxRows:     maxNotDueKeys + 1,
		})
		if err != nil || len(rows) > maxNotDueKeys || rows[0].Streams > maxStreamsRead {
			return nil, false, err
		}
		for _, r := range rows {
			if r.Node == 0 { // without any jobs, the query returns one row that has only the count of streams
				break
			}
			add(db.ReadyKeysRow{WorkflowID: r.WorkflowID, Node: r.Node, RunAt: r.RunAt, Attempt: r.Attempt, Route: r.Route})
		}
	} else {
		rows, err := v.readDB.ReadyKeys(ctx, maxReadyKeys+1)
		if err != nil || len(rows) > maxReadyKeys {
			return nil, false, err
		}
		for _, r := range rows {
			add(r)
		}
	}
	slices.SortFunc(keys, func(a, b paging.Key) int { return b.Compare(a) })
	return keys, true, nil
}
