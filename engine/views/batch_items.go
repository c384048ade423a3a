package views

import (
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/gen/db"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// itemsAmong returns the members of a batch without replaced members and producers. It does not know the states of
// unfinished producers, and subtracts those only from the total.
func itemsAmong(members *heddlev1.Counts, details *dag.Node) *heddlev1.Counts {
	items := proto.CloneOf(members)
	subtractReplaced(items, details)
	producers := details.Producers
	subtract(producers.Total, &items.Total)
	subtract(producers.Failed, &items.Failed)
	subtract(producers.Cancelled, &items.Cancelled)
	subtract(producers.Ended-producers.Failed-producers.Cancelled, &items.Succeeded, &items.Skipped)
	return items
}

// subtractReplaced subtracts the replaced members of a batch. Such a member has succeeded or was skipped, unless it was
// running when it was replaced.
func subtractReplaced(c *heddlev1.Counts, details *dag.Node) {
	subtract(details.NumReplaced, &c.Total)
	subtract(details.NumReplacedSkipped, &c.Skipped)
	subtract(details.NumReplaced-details.NumReplacedSkipped, &c.Succeeded, &c.Running, &c.Cancelled)
}

// subtract takes n from the first count, and whatever that lacks from the next ones.
func subtract(n int32, counts ...*int64) {
	left := int64(n)
	for _, count := range counts {
		taken := min(left, *count)
		*count -= taken
		left -= taken
	}
}

// countItems updates Items of batches after their unfinished members have been counted. rows[i] is the row of batches[i].
func (v *Views) countItems(ctx context.Context, rows []db.Batch, batches []*heddlev1.Batch, now time.Time) error {
	params := db.OpenProducersParams{Now: tables.TimeParam(now)}
	for i, b := range batches {
		details := decodeDetails(rows[i].Details)
		b.Items = itemsAmong(b.GetMembers(), &details)
		if open := details.Producers.Total - details.Producers.Ended; open > 0 {
			params.Ords = append(params.Ords, int32(i))
			params.Ids = append(params.Ids, rows[i].WorkflowID)
			params.Nodes = append(params.Nodes, rows[i].Node)
			params.Producers = append(params.Producers, open)
		}
	}
	if len(params.Ords) == 0 {
		return nil
	}
	producers, err := v.readDB.OpenProducers(ctx, params)
	for _, p := range producers {
		items := batches[p.Ord].GetItems()
		_, _, isLeased := v.leases().LeaseOf(uid.Job{Workflow: rows[p.Ord].WorkflowID, Node: p.Node})
		switch state := heddlev1.State(p.State); {
		case state == heddlev1.State_STATE_BLOCKED:
			subtract(1, &items.Blocked)
		case isLeased:
			subtract(1, &items.Running, &items.Available) // it may have started after the members were counted
		case state == heddlev1.State_STATE_AVAILABLE:
			subtract(1, &items.Available)
		case state == heddlev1.State_STATE_SCHEDULED:
			subtract(1, &items.Scheduled)
		default:
			subtract(1, &items.Retryable)
		}
	}
	return err
}
