package finish

import (
	"context"
	"slices"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/raftsched"
)

// WithoutStopped returns the grants that may go to a worker, and ends the jobs of the others as cancelled. Those
// jobs were cancelled, stopped or replaced while they ran, and their lease was then given back without a report, so the dispatcher has
// granted them again. Flows are exempt, since they still have to run their undo functions.
//
// If such an end cannot be written now, the worker's heartbeats do not name the lease. So it is given back once
// more, and the job comes here again.
func (c *Completer) WithoutStopped(ctx context.Context, grants []raftsched.Grant) []raftsched.Grant {
	return slices.DeleteFunc(grants, func(g raftsched.Grant) bool {
		if g.Row.Flags&tables.FlagNoFurtherAttempt == 0 || g.Row.Flags&tables.FlagFlow != 0 {
			return false
		}
		c.Report(ctx, g.Lease.Session, []model.Report{{
			Job: g.Lease.Job, Lease: g.Lease.ID, Ending: model.EndCancelled, Ran: -1, CutOff: true, ErrorCodes: errcode.Lost,
			Error: errtext.LostAttempt + " after it had been told to stop",
		}})
		return true
	})
}
