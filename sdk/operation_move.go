package heddle

import (
	"context"
	"errors"
	"fmt"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Move is the destination of [Client.MoveJobs]. Set Queue, Priority or both; the jobs keep their value of the other.
type Move struct {
	Queue string
	// Priority is 1 (first) to 4 (last), as in [JobOptions].
	Priority int
	// WithoutWorker allows a Queue from which no connected worker takes the jobs' kinds. Otherwise, such a move returns
	// ErrRefused, because the name may be misspelled.
	WithoutWorker bool
	// Note records the reason for the operation, in at most 8 KiB.
	Note string
}

// MoveJobs moves the unfinished jobs that match the filter to another queue or priority. They keep their start times,
// attempts and keys, and their retries use the new values. Running jobs, waits, and jobs that are already at the destination
// are counted in PassedOver.
//
// If the filter has only a WorkflowID, jobs that are added to that run later inherit the new priority, but not the queue.
//
// The operation runs in the background; use [Operation.Wait] to wait for it and get its counts. The caller needs the
// operator role. An empty filter returns ErrInvalid, unless its All field is set.
func (c *Client) MoveJobs(ctx context.Context, f JobFilter, to Move) (*Operation, error) {
	const op = "move jobs"
	switch {
	case to.Priority < 0 || to.Priority > 4:
		return nil, fmt.Errorf("%s: %w", op, invalid(fmt.Errorf("priority %d: must be 1 to 4, or 0 to keep it", to.Priority)))
	case to.Queue == "" && to.Priority == 0:
		return nil, fmt.Errorf("%s: %w", op, invalid(errors.New("the move has no destination; set Queue, Priority or both")))
	}
	req := &heddlev1.OperationServiceStartRequest{
		Action: heddlev1.Action_ACTION_MOVE, Note: to.Note,
		Move: &heddlev1.Move{Queue: to.Queue, Priority: int32(to.Priority), WithoutWorker: to.WithoutWorker},
	}
	return c.startOperation(ctx, op, &f, req, StateBlocked, StateScheduled, StateAvailable, StateRetryable)
}
