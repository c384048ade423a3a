package takeover

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// leasesPerQuery is how many jobs Leases reads with one query.
const leasesPerQuery = 5_000

// LeaseFact is what Postgres says of a leased job.
type LeaseFact struct {
	Lease fsm.Lease
	// Held is true if the lease is still valid: the job's row exists, and has the turn of the lease.
	Held bool
	// Row is the job's row. It is nil if the job has ended or is blocked.
	Row *dispatch.Row
}

// Leases reads the rows of leased jobs. It returns a fact for each lease, in the same order.
func (r *Reader) Leases(ctx context.Context, leases []fsm.Lease) ([]LeaseFact, error) {
	facts := make([]LeaseFact, len(leases))
	for start := 0; start < len(leases); start += leasesPerQuery {
		params := db.LeasedRowsParams{}
		for i, l := range leases[start:min(start+leasesPerQuery, len(leases))] {
			params.Ords = append(params.Ords, int32(start+i))
			params.Ids = append(params.Ids, l.Job.Workflow)
			params.Nodes = append(params.Nodes, l.Job.Node)
			facts[start+i].Lease = l
		}
		rows, err := r.pool.Query(ctx, string(db.LeasedRowsQuery), params.Ords, params.Ids, params.Nodes)
		if err == nil {
			err = db.LeasedRowsQuery.ReadRows(rows, func(view db.ReadyView) {
				row := ReadyRow(view)
				f := &facts[view.Ord()]
				f.Row = &row
				f.Held = row.Turn == f.Lease.Turn
			})
		}
		if err != nil {
			return nil, fmt.Errorf("read the leased jobs: %w", err)
		}
	}
	return facts, nil
}
