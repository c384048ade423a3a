package create

import (
	"errors"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/rules/resource"
	"github.com/heddle-io/heddle/internal/rules/retry"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxRunAt is the last second of the year 9999, in microseconds.
const maxRunAt = 253_402_300_799_000_000

// Config is what a Planner needs from the store.
type Config struct {
	RouteID func(Route) (int32, bool) // returns the number of a route, if it is known
	MaxBody int                       // the largest size of a job's arguments, in bytes
	Limits  dag.Limits
}

// Planner turns the jobs of one workflow into rows. Their routes must already have numbers; see RoutesOf.
type Planner struct {
	Config Config
	ID     uid.Workflow
	Now    time.Time
	// IsAccepted says that the jobs were checked when the engine accepted them, so no limit may refuse them now.
	IsAccepted bool
}

// PlanJob checks a job, and returns its row. released says that the job waits for no other node. Its delay and its time
// limits then count from now. Otherwise the row is blocked, and they count from its release.
func (p *Planner) PlanJob(number int32, n *model.NewNode, batch int32, inheritedPriority int16, released bool) (JobRow, error) {
	j := n.Job
	queue := j.Queue
	if queue == "" {
		queue = DefaultQueue
	}
	fail := func(err error) (JobRow, error) {
		return JobRow{}, fmt.Errorf("%s: %w", DescribeNode(number, n.Name), err)
	}
	if err := p.checkJob(n); err != nil && !p.IsAccepted {
		return fail(err)
	}
	route, ok := p.Config.RouteID(Route{Queue: queue, Kind: j.Kind})
	if !ok {
		return fail(model.ErrOutdated) // the dictionary has dropped the route since the caller added it
	}
	row := JobRow{
		node: number, Route: route, batch: batch, State: tables.StateBlocked,
		priority: FirstPriority(j.Priority, inheritedPriority, tables.DefaultPriority), maxAttempts: j.MaxAttempts,
		key: j.Key, name: n.Name, Args: j.Args, opts: j.Opts, target: j.Target,
	}
	if row.maxAttempts == 0 {
		row.maxAttempts = retry.DefaultAttempts
	}
	if j.Flow {
		row.Flags = tables.FlagFlow
	}
	if len(j.Args) > tables.PayloadThreshold {
		row.Args = nil
		row.Payload = j.Args
		row.Flags |= tables.ArgsFlags(len(j.Args))
	}
	if len(row.Args) == 0 {
		row.Args = nil
	}
	if len(row.opts) == 0 {
		row.opts = nil
	}
	now := p.Now.UnixMicro()
	row.RunAt = now
	if !j.RunAt.IsZero() || j.Delay > 0 {
		row.Flags |= tables.FlagTimed
	}
	if !j.RunAt.IsZero() {
		row.RunAt = j.RunAt.UnixMicro()
		if row.RunAt <= 0 || row.RunAt > maxRunAt {
			return fail(tables.Invalid("run_at %s is out of range", j.RunAt.Format(time.RFC3339)))
		}
	}
	if released {
		row.Release(j, p.Now)
	}
	return row, nil
}

// Release makes the row of a new job ready. The job's delay and time limits count from now.
func (j *JobRow) Release(job *model.Job, now time.Time) {
	j.State = tables.StateReleased
	j.RunAt = max(j.RunAt, now.UnixMicro()+job.Delay.Microseconds())
	j.DeadlineAt, j.ExpiresAt = Deadlines(j.RunAt, now.UnixMicro(), job.WaitTimeout, job.Deadline)
}

// checkJob checks the sizes and ranges of a job's values.
func (p *Planner) checkJob(n *model.NewNode) error {
	j := n.Job
	if err := errors.Join(tables.CheckText("name", n.Name, tables.MaxNameBytes), tables.CheckText("key", j.Key, resource.MaxRow)); err != nil {
		return err
	}
	switch {
	case len(j.Args) > p.Config.MaxBody:
		return tables.Invalid("args have %d bytes, the limit is %d", len(j.Args), p.Config.MaxBody)
	case len(j.Opts) > bounds.Options:
		return tables.Invalid("options have %d bytes, the limit is %d", len(j.Opts), bounds.Options)
	case j.Priority < 0 || j.Priority > 4:
		return tables.Invalid("priority is %d, must be 1 to 4", j.Priority)
	case j.MaxAttempts < 0:
		return tables.Invalid("attempts is %d, must be at least 1", j.MaxAttempts)
	}
	return nil
}

// Deadlines returns the deadline over all attempts of a job, and the time at which the job fails if it is still waiting
// in its queue. Both limits count from the later of released and runAt (T3). Times are microseconds since the Unix
// epoch, and 0 means that there is no limit.
func Deadlines(runAt, releasedAt int64, waitTimeout, deadline time.Duration) (deadlineAt, expiresAt int64) {
	if deadline > 0 {
		deadlineAt = max(releasedAt, runAt) + deadline.Microseconds()
		expiresAt = deadlineAt
	}
	if waitTimeout > 0 {
		if at := max(releasedAt, runAt) + waitTimeout.Microseconds(); expiresAt == 0 || at < expiresAt {
			expiresAt = at
		}
	}
	return deadlineAt, expiresAt
}

// FirstPriority returns the first of the priorities that is set, or 0 if none is.
func FirstPriority(priorities ...int16) int16 {
	for _, p := range priorities {
		if p != 0 {
			return p
		}
	}
	return 0
}
