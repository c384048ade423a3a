package finish

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/raftsched"
)

// WithoutStopped returns the grants that may go to a worker, and ends the others. Those are of jobs that were told to
// stop, and whose lease was then given back without a report. If their end cannot be written now, the lease is given
// back once more, since its worker never names it.
func (c *Completer) WithoutStopped(ctx context.Context, grants []raftsched.Grant) []raftsched.Grant {
	return slices.DeleteFunc(grants, func(g raftsched.Grant) bool {
		if g.Row.Flags&(tables.FlagCancelled|tables.FlagFlow) != tables.FlagCancelled {
			return false
		}
		c.Report(ctx, g.Lease.Session, []model.Report{{
			Job: g.Lease.Job, Lease: g.Lease.ID, Ending: model.EndCancelled, Ran: -1, CutOff: true,
			Error: "the attempt was lost after it had been told to stop",
		}})
		return true
	})
}
