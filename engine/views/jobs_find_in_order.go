package views

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// rankedNode is the position of a job in an ordered list of one workflow. The query RankedJobs defines the ranks.
type rankedNode db.RankedJobsRow

// These are the ranks in a list that has the failed jobs first.
const (
	rankOfFailed = 0
	rankOfOthers = 1
)

const rankTokenFormat = "%d_%d"

func (n rankedNode) token() string { return fmt.Sprintf(rankTokenFormat, n.Rank, n.Node) }

func readRankToken(token string) (n rankedNode, err error) {
	if token == "" {
		return rankedNode{Rank: math.MinInt64}, nil
	}
	if _, err := fmt.Sscanf(token, rankTokenFormat, &n.Rank, &n.Node); err != nil || n.token() != token || n.Node < 0 {
		return n, tables.Invalid("page_token %q does not belong to a list in this order; omit it to start from the first page", token)
	}
	return n, nil
}

func (f *jobFilter) setOrder(order heddlev1.JobOrder) error {
	switch _, isKnown := heddlev1.JobOrder_name[int32(order)]; {
	case order == heddlev1.JobOrder_JOB_ORDER_UNSPECIFIED:
		return nil
	case !isKnown:
		return tables.Invalid("order %d is unknown", order)
	case f.workflow == nil || f.uniqueKey != "":
		return tables.Invalid("order is %v, which can only sort the jobs of one workflow; set workflow_id, and omit the unique key", order)
	}
	f.order, f.ranks = order, map[int32]int64{}
	return nil
}

// findInOrder returns the next jobs of one workflow in the filter's order.
func (v *Views) findInOrder(ctx context.Context, f *jobFilter, token string, size int) (*foundJobs, error) {
	after, err := readRankToken(token)
	if err != nil {
		return nil, err
	}
	found := &foundJobs{searchedBackTo: uid.Time(*f.workflow)}
	limit := maxKeysPerRead
	if f.order == heddlev1.JobOrder_JOB_ORDER_FAILED_FIRST { // few candidates may end the scan early
		limit = min(2*size, maxKeysPerRead)
	}
	for ; ; limit = maxKeysPerRead {
		candidates, err := v.nextRanked(ctx, f, after, limit)
		if err != nil {
			return nil, err
		}
		isLast := len(candidates) < limit
		if !isLast {
			after = candidates[limit-1]
		}
		candidates = slices.DeleteFunc(candidates, func(n rankedNode) bool { return !f.isOnCard(n.Node) })
		for chunk := range slices.Chunk(candidates, max(size+1, argsBatchSize)) {
			if err := v.addMatching(ctx, f, chunk, found); err != nil {
				return nil, err
			}
			if len(found.rows) > size {
				found.truncate(f, size)
				return found, nil
			}
		}
		if isLast {
			return found, nil
		}
		if !time.Now().Before(f.deadline) {
			found.token = after.token()
			return found, nil
		}
	}
}

// addMatching reads the rows of candidates, and adds those that match to found.
func (v *Views) addMatching(ctx context.Context, f *jobFilter, candidates []rankedNode, found *foundJobs) error {
	keys := make([]paging.Key, len(candidates))
	for i, n := range candidates {
		keys[i] = paging.Key{ID: *f.workflow, Node: n.Node}
	}
	rows, err := f.readAndPrefilter(ctx, v.readDB, keys)
	for i, n := range candidates {
		if row := rows[keys[i]]; row != nil && f.matches(v, row) {
			found.rows = append(found.rows, *row)
			f.ranks[n.Node] = n.Rank
		}
	}
	return err
}

// nextRanked returns the positions of the next jobs that may match. No index has these orders, so it reads the workflow
// in windows of nodes, which keeps each statement short. It skips the windows that cannot change the result.
func (v *Views) nextRanked(ctx context.Context, f *jobFilter, after rankedNode, limit int) ([]rankedNode, error) {
	nodes, err := v.nodeCount(ctx, *f.workflow)
	if errors.Is(err, model.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	params := f.rankedJobsParams(after, limit)
	if f.states.Running {
		params.Leased = v.leasedNodes(*f.workflow)
	}
	lowest, highest := f.rankBounds()
	first, last := int64(f.floor.Node), int64(min(f.top.Node-1, nodes))
	if after.Rank >= highest {
		first = max(first, int64(after.Node)+1)
	}
	var best []rankedNode
	for lo := first; lo <= last; lo += windowNodes {
		params.Lo, params.Hi = int32(lo), int32(min(lo+windowNodes-1, last))
		rows, err := v.readDB.RankedJobs(ctx, params)
		if err != nil {
			return nil, err
		}
		for _, r := range rows {
			best = append(best, rankedNode(r))
		}
		slices.SortFunc(best, func(a, b rankedNode) int { return cmp.Or(cmp.Compare(a.Rank, b.Rank), cmp.Compare(a.Node, b.Node)) })
		best = best[:min(len(best), limit)]
		if len(best) == limit && best[limit-1].Rank <= max(lowest, after.Rank) {
			break
		}
	}
	return best, nil
}

// rankBounds returns the lowest and the highest rank that a matching job can have.
func (f *jobFilter) rankBounds() (lowest, highest int64) {
	switch failed := int32(dag.Failed); {
	case f.order == heddlev1.JobOrder_JOB_ORDER_SLOWEST_FIRST:
		return math.MinInt64, math.MaxInt64
	case f.states == tables.StateSet{Outcomes: failed}:
		return rankOfFailed, rankOfFailed
	case f.states.Outcomes&failed == 0:
		return rankOfOthers, rankOfOthers
	}
	return rankOfFailed, rankOfOthers
}

func (f *jobFilter) rankedJobsParams(after rankedNode, limit int) db.RankedJobsParams {
	return db.RankedJobsParams{
		WorkflowID:    *f.workflow,
		ByDuration:    f.order == heddlev1.JobOrder_JOB_ORDER_SLOWEST_FIRST,
		AfterRank:     after.Rank,
		AfterNode:     after.Node,
		MaxRows:       int32(limit),
		Outcomes:      f.states.Outcomes,
		Blocked:       f.states.Blocked,
		Available:     f.states.Available,
		Scheduled:     f.states.Scheduled,
		Retryable:     f.states.Retryable,
		Now:           tables.TimeParam(f.now),
		AnyBatch:      f.batchesWithin == nil,
		Batches:       slices.Collect(maps.Keys(f.batchesWithin)),
		AnyRoute:      f.anyRoute,
		Routes:        f.routes,
		Args:          f.argsHint,
		Errors:        f.errorPatterns,
		FlowFlag:      tables.FlagFlow,
		LargeArgsFlag: tables.FlagArgsInPayloads,
	}
}
