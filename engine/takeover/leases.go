package takeover

import (
	"context"
	"fmt"

	"github.com/heddle-io/heddle/internal/gen/db"
	"github.com/heddle-io/heddle/raftsched/dispatch"
	"github.com/heddle-io/heddle/raftsched/fsm"
)

// LeaseFact is what Postgres says of a leased job.
type LeaseFact struct {
	Lease fsm.Lease
	// Held: the row is there and its turn is the lease's: the lease stands.
	Held bool
	// Row of the job, when it is still among the open jobs and available.
	Row *dispatch.Row
}

// Leases reads the rows of leased jobs, in the order given.
func (s *Reader) Leases(ctx context.Context, leases []fsm.Lease) ([]LeaseFact, error) {
	facts := make([]LeaseFact, len(leases))
	for start := 0; start < len(leases); start += leaseChunk {
		p := db.LeasedRowsParams{}
		for i, l := range leases[start:min(start+leaseChunk, len(leases))] {
			p.Ords = append(p.Ords, int32(start+i))
			p.Ids = append(p.Ids, l.Job.Workflow)
			p.Nodes = append(p.Nodes, l.Job.Node)
			facts[start+i].Lease = l
		}
		rows, err := s.flush.Query(ctx, string(db.LeasedRowsQuery), p.Ords, p.Ids, p.Nodes)
		if err == nil {
			err = db.LeasedRowsQuery.ReadRows(rows, func(r db.ReadyView) {
				row := ReadyRow(r)
				f := &facts[r.Ord()]
				f.Row = &row
				f.Held = row.Turn == f.Lease.Turn
			})
		}
		if err != nil {
			return nil, fmt.Errorf("read the rows of leases: %w", err)
		}
	}
	return facts, nil
}
