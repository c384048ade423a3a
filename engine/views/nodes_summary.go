package views

import (
	"context"
	"time"

	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// fact is what there is to say of a node among others.
type fact struct {
	db.NodeFactsRow
	kind  string // of a job
	state heddlev1.State
}

// outcome is 0 while the node has not ended.
func (f *fact) outcome() int32 { return max(f.State-10, 0) }

// facts reads nodes of a workflow by their numbers; those that are not there are
// left out.
func (v *Views) facts(ctx context.Context, id uid.Workflow, nodes []int32, now time.Time) (map[int32]*fact, error) {
	facts := make(map[int32]*fact, len(nodes))
	if len(nodes) == 0 {
		return facts, nil
	}
	rows, err := v.rdb.NodeFacts(ctx, db.NodeFactsParams{WorkflowID: id, Nodes: nodes, Leased: v.leasedNodes(id), Now: tables.TimeParam(now)})
	if err != nil {
		return nil, err
	}
	for _, r := range rows {
		f := &fact{NodeFactsRow: r, state: tables.DecodeNodeState(r.State)}
		if !r.IsBatch {
			route, err := v.writer.Route(ctx, r.Route)
			if err != nil {
				return nil, err
			}
			f.kind = route.Kind
			if f.state == heddlev1.State_STATE_RUNNING {
				if lease, _, ok := v.leases().LeaseOf(uid.Job{Workflow: id, Node: r.Node}); ok {
					f.StartedAt = tables.TimeParam(time.UnixMicro(lease.GrantedAt))
				}
			}
		}
		facts[r.Node] = f
	}
	return facts, nil
}
