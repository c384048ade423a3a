package views

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/engine/internal/flows"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/builtin"
	"github.com/heddle-io/heddle/internal/uid"
)

// A response has up to maxInnerFlows flows. They are searched among the first maxInnerFlowSearchJobs open jobs after the outer flow.
const (
	maxInnerFlows          = 100
	maxInnerFlowSearchJobs = 10_000
)

// AwaitedAt returns the first flow inside another that is waiting for a signal, or nil if there is none.
func (v *Views) AwaitedAt(ctx context.Context, outer uid.Job, signal string) (*heddlev1.InnerFlow, error) {
	inner, err := v.innerFlows(ctx, outer, []byte("\x00"+signal+"\x00"))
	if err != nil || len(inner) == 0 {
		return nil, err
	}
	return inner[0], nil
}

// innerFlows returns the flows inside another, at any depth, that are waiting for a message.
// listened is a signal between two zero bytes, or empty for any.
func (v *Views) innerFlows(ctx context.Context, outer uid.Job, listened []byte) ([]*heddlev1.InnerFlow, error) {
	listening, err := v.readDB.ListeningFlows(ctx, db.ListeningFlowsParams{
		ID:      outer.Workflow,
		Node:    outer.Node,
		Signal:  listened,
		MaxRead: maxInnerFlowSearchJobs,
		MaxRows: maxInnerFlowSearchJobs,
	})
	if err != nil {
		return nil, fmt.Errorf("flows inside flow %s: %w", outer, err)
	}
	var inner []*heddlev1.InnerFlow
	for part := range slices.Chunk(listening, 2*maxInnerFlows) {
		found, err := v.describeFlowsInside(ctx, outer, part)
		if err != nil {
			return nil, fmt.Errorf("flows inside flow %s: %w", outer, err)
		}
		inner = append(inner, found...)
		if len(inner) >= maxInnerFlows {
			return inner[:maxInnerFlows], nil
		}
	}
	return inner, nil
}

// describeFlowsInside describes those of the listening flows that are inside the outer one, apart from the claims of locks.
func (v *Views) describeFlowsInside(ctx context.Context, outer uid.Job, listening []db.ListeningFlowsRow) ([]*heddlev1.InnerFlow, error) {
	var params db.BatchesAroundParams
	for _, f := range listening {
		params.Ids = append(params.Ids, outer.Workflow)
		params.Nodes = append(params.Nodes, f.Node)
	}
	params.First, params.Last = tables.BoundsOf(params.Ids)
	rows, err := v.readDB.BatchesAround(ctx, params)
	if err != nil {
		return nil, err
	}
	around := make(map[int32]db.BatchesAroundRow, len(rows))
	for _, r := range rows {
		around[r.Node] = r
	}
	var inner []*heddlev1.InnerFlow
	for _, f := range listening {
		path, inside := pathFromRoot(around, f.Node, outer.Node)
		if !inside {
			continue
		}
		route, err := v.writer.Route(ctx, f.Route)
		if err != nil {
			return nil, err
		}
		if !builtin.IsLockKind(route.Kind) {
			inner = append(inner, &heddlev1.InnerFlow{Node: f.Node, Path: path, Kind: route.Kind, Signals: flows.Signals(f.Listens)})
		}
	}
	return inner, nil
}

// pathFromRoot returns the path of a node, or "" if a name on it is missing. It also reports whether the node lies inside outer.
func pathFromRoot(around map[int32]db.BatchesAroundRow, node, outer int32) (path string, inside bool) {
	var names []string
	for at := node; at != 0; at = around[at].Parent {
		inside = inside || at == outer
		if !around[at].Single {
			names = append(names, around[at].Name)
		}
	}
	if slices.Contains(names, "") {
		return "", inside
	}
	slices.Reverse(names)
	return strings.Join(names, "/"), inside
}
