package views

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/engine/views/paging"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

const (
	// maxMosaicNodes bounds the members whose states one response has.
	maxMosaicNodes = 200_000
	// windowNodes is the width of the range of nodes that one query for a card's members reads.
	windowNodes = 50_000
)

// nextWindow divides spans into those within windowNodes of the first node, and the rest.
func nextWindow(spans []cardSpan) (in, rest []cardSpan) {
	lo := spans[0].lo
	for i, span := range spans {
		if int64(span.hi)-int64(lo) < windowNodes {
			continue
		}
		if i == 0 || int64(span.lo)-int64(lo) < windowNodes {
			// The span is cut in two.
			cut := lo + windowNodes - 1
			in = append(slices.Clone(spans[:i]), cardSpan{span.lo, cut})
			return in, append([]cardSpan{{cut + 1, span.hi}}, spans[i+1:]...)
		}
		return spans[:i], spans[i:]
	}
	return spans, nil
}

// spansContain reports whether a number is in one of the spans, which are in order.
func spansContain(spans []cardSpan, node int32) bool {
	i, found := slices.BinarySearchFunc(spans, node, func(s cardSpan, n int32) int { return int(s.lo) - int(n) })
	return found || i > 0 && node <= spans[i-1].hi
}

// Mosaic returns the state of every node on a card, in the order of their numbers.
func (v *Views) Mosaic(ctx context.Context, id uid.Workflow, req *heddlev1.MosaicRequest) (*heddlev1.MosaicResponse, error) {
	w, err := v.loadShownCards(ctx, id, req)
	if err != nil {
		return nil, err
	}
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	if _, err := w.cardSet.card(req.GetGroup()); err != nil {
		return nil, err
	}
	resp := &heddlev1.MosaicResponse{}
	leased := v.leasedNodes(id)
	var last int32
	withoutGaps := true
	for rest := w.cardSet.spansOfCard(req.GetGroup(), 1); len(rest) > 0; {
		if len(resp.States) >= maxMosaicNodes {
			for _, span := range rest {
				resp.LeftOut += span.hi - span.lo + 1
			}
			break
		}
		var in []cardSpan
		in, rest = nextWindow(rest)
		rows, err := v.readDB.NodeStates(ctx, db.NodeStatesParams{
			WorkflowID: id,
			Lo:         in[0].lo,
			Hi:         in[len(in)-1].hi,
			Leased:     leased,
			Now:        tables.TimeParam(w.now),
		})
		if err != nil {
			return nil, fmt.Errorf("mosaic of workflow %s: %w", id, err)
		}
		for _, r := range rows {
			if !spansContain(in, r.Node) {
				continue
			}
			if len(resp.States) == maxMosaicNodes {
				resp.LeftOut++
				continue
			}
			if len(resp.States) == 0 {
				resp.First = r.Node
			} else {
				resp.Gaps = append(resp.Gaps, r.Node-last)
				withoutGaps = withoutGaps && r.Node == last+1
			}
			resp.States = append(resp.States, byte(tables.DecodeNodeState(r.State)))
			last = r.Node
		}
	}
	if withoutGaps {
		resp.Gaps = nil
	}
	return resp, nil
}

// Members returns a page of the nodes on a card, in the order of their numbers.
func (v *Views) Members(ctx context.Context, id uid.Workflow, req *heddlev1.MembersRequest) (*heddlev1.MembersResponse, error) {
	size, err := paging.Size(req.GetPageSize())
	if err != nil {
		return nil, err
	}
	after, err := paging.ReadToken(req.GetPageToken(), paging.Key{ID: id})
	if err != nil {
		return nil, err
	}
	if after.ID != id {
		return nil, tables.Invalid("page_token %q belongs to another workflow", req.GetPageToken())
	}
	w, err := v.loadShownCards(ctx, id, req)
	if err != nil {
		return nil, err
	}
	v, done, err := v.beginSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	nodes, next, err := v.readCardMembers(ctx, w, req.GetGroup(), tables.NewStateSet(req.GetStates()), after.Node, int(size))
	if err != nil {
		return nil, err
	}
	resp := &heddlev1.MembersResponse{}
	if next != 0 {
		resp.NextPageToken = paging.Token(paging.Key{ID: id, Node: next})
	}
	for _, n := range nodes {
		if n.batch != nil {
			resp.Batches = append(resp.Batches, batchFromRow(n.batch))
			continue
		}
		job, err := v.jobFromRow(ctx, n.job, w.now)
		if err != nil {
			return nil, err
		}
		resp.Jobs = append(resp.Jobs, job)
	}
	return resp, errors.Join(v.showTroubles(ctx, resp.Jobs...), v.showOrigins(ctx, resp.Jobs...))
}

// readCardMembers reads up to size nodes of a card that come after the given one. next is the node after
// which to continue, or 0 at the end.
func (v *Views) readCardMembers(ctx context.Context, w *shownWorkflow, group int32, states tables.StateSet, after int32, size int) (found []nodeRow, next int32, err error) {
	if _, err := w.cardSet.card(group); err != nil {
		return nil, 0, err
	}
	if after == math.MaxInt32 {
		return nil, 0, nil
	}
	began := time.Now()
	scanned := 0
	timeIsOver := func() bool { return scanned >= paging.MinScanRows && time.Since(began) > paging.Budget }
	for rest := w.cardSet.spansOfCard(group, after+1); len(rest) > 0; {
		var in []cardSpan
		in, rest = nextWindow(rest)
		at := in[0].lo - 1
		until := in[len(in)-1].hi
		for more := true; more; {
			var rows []nodeRow
			rows, more, err = v.nodesBetween(ctx, w.id, AllNodes, states, at, until, max(size-len(found), paging.DefaultSize), w.now)
			if err != nil {
				return nil, 0, fmt.Errorf("members of workflow %s: %w", w.id, err)
			}
			for i := range rows {
				at = rows[i].number
				if !spansContain(in, at) {
					continue
				}
				if len(found) == size {
					return found, found[size-1].number, nil
				}
				found = append(found, rows[i])
			}
			scanned += len(rows)
			if more && timeIsOver() {
				return found, at, nil
			}
		}
		if len(rest) > 0 && timeIsOver() {
			return found, until, nil
		}
	}
	return found, 0, nil
}
