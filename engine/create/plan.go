package create

import (
	"errors"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/tables"
	"github.com/heddle-io/heddle/internal/bounds"
	"github.com/heddle-io/heddle/internal/resource"
	"github.com/heddle-io/heddle/internal/retry"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/raftsched/dispatch"
)

// maxRunAt is the last second of the year 9999, in microseconds.
const maxRunAt = 253_402_300_799_000_000

// Plan is a submission as rows to write.
type Plan struct {
	ID           uid.Workflow
	Lone, Repeat bool
	Now          int64 // the database's clock when it was planned, microseconds
	Name         string
	Headers      []byte
	Digest       []byte
	Nodes        int32
	Batches      []BatchRow // the root first; none for a lone job
	Jobs         []JobRow
	Edges        []dag.Edge
	Settle       []dag.Event
	Cards        *cards
	Ready        []dispatch.Row
	Lanes        Lanes
	RowCount     int
	Doubt        bool   // a COMMIT of it was lost sight of
	Edition      uint64 // of the dictionary that has its routes
	Unique       *model.Unique

	Out  model.Submitted
	Done func()
}

// maxLanes bounds the streams an answer names; the scheduler finds the
// others by itself.
const maxLanes = 10_000

func LaneOf(row *dispatch.Row) dispatch.LanePriority {
	return dispatch.LanePriority{Lane: row.Lane, Priority: row.Priority}
}

// Lanes collects the streams that got rows. Most answers need none.
type Lanes map[dispatch.LanePriority]struct{}

func (l *Lanes) Add(row *dispatch.Row) {
	if *l == nil {
		*l = Lanes{}
	}
	if len(*l) < maxLanes {
		(*l)[LaneOf(row)] = struct{}{}
	}
}

func (l Lanes) List() []dispatch.LanePriority {
	if len(l) == 0 {
		return nil
	}
	lanes := make([]dispatch.LanePriority, 0, len(l))
	for lane := range l {
		lanes = append(lanes, lane)
	}
	return lanes
}

// DescribeNode names a node in messages.
func DescribeNode(number int32, name string) string {
	if name == "" {
		return fmt.Sprintf("node %d", number)
	}
	return fmt.Sprintf("node %d (%s)", number, name)
}

// Config are what a store knows and allows.
type Config struct {
	RouteID func(Route) (int32, bool)
	MaxBody int
	Limits  dag.Limits
}

// Route is a pair of the dictionary.
type Route struct{ Queue, Kind string }

// Planner turns the nodes of one submission into rows, in their order. The
// routes must be known.
type Planner struct {
	Config Config
	ID     uid.Workflow
	Now    time.Time
}

// PlanJob makes the row of one job. released jobs get their times; released says
// that the job waits for nothing.
func (p *Planner) PlanJob(number int32, n *model.NewNode, batch int32, inheritedPriority int16, released bool) (JobRow, error) {
	j := n.Job
	queue := j.Queue
	if queue == "" {
		queue = DefaultQueue
	}
	fail := func(err error) (JobRow, error) {
		return JobRow{}, fmt.Errorf("%s: %w", DescribeNode(number, n.Name), err)
	}
	if err := errors.Join(tables.CheckText("name", n.Name, tables.MaxNameBytes), tables.CheckText("key", j.Key, resource.MaxRow)); err != nil {
		return fail(err)
	}
	if len(j.Args) > p.Config.MaxBody {
		return fail(tables.Invalid("args have %d bytes, the limit is %d", len(j.Args), p.Config.MaxBody))
	}
	if len(j.Opts) > bounds.Options {
		return fail(tables.Invalid("options have %d bytes, the limit is %d", len(j.Opts), bounds.Options))
	}
	if j.Priority < 0 || j.Priority > 4 {
		return fail(tables.Invalid("priority is %d, must be 1 to 4", j.Priority))
	}
	if j.MaxAttempts < 0 {
		return fail(tables.Invalid("attempts are %d, must be at least 1", j.MaxAttempts))
	}
	route, ok := p.Config.RouteID(Route{Queue: queue, Kind: j.Kind})
	if !ok {
		return fail(model.ErrOutdated) // it was known a moment ago
	}
	row := JobRow{
		node: number, Route: route, batch: batch, State: tables.StateBlocked,
		priority: FirstPriority(j.Priority, inheritedPriority, tables.DefaultPriority), maxAttempts: j.MaxAttempts,
		key: j.Key, name: n.Name, Args: j.Args, opts: j.Opts,
	}
	if row.maxAttempts == 0 {
		row.maxAttempts = retry.DefaultAttempts
	}
	if j.Flow {
		row.Flags = tables.FlagFlow
	}
	if len(j.Args) > tables.PayloadThreshold {
		row.Args, row.Payload = nil, j.Args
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
		row.State = tables.StateReleased
		row.RunAt = max(row.RunAt, now+j.Delay.Microseconds())
		row.DeadlineAt, row.ExpiresAt = Deadlines(row.RunAt, now, j.WaitTimeout, j.Deadline)
	}
	return row, nil
}

// Deadlines gives the deadline over all attempts and the time at which a waiting
// job fails (T3), in microseconds; 0 is none. The wait in the queue
// counts from runAt, the deadline from the later of release and runAt.
func Deadlines(runAt, released int64, wait, deadline time.Duration) (deadlineAt, expiresAt int64) {
	if deadline > 0 {
		deadlineAt = max(released, runAt) + deadline.Microseconds()
		expiresAt = deadlineAt
	}
	if wait > 0 {
		if at := max(released, runAt) + wait.Microseconds(); expiresAt == 0 || at < expiresAt {
			expiresAt = at
		}
	}
	return deadlineAt, expiresAt
}

func FirstPriority(priorities ...int16) int16 {
	for _, p := range priorities {
		if p != 0 {
			return p
		}
	}
	return 0
}

// DefaultQueue is the queue of jobs that name none.
const DefaultQueue = "default"

// RoutesOf lists the (queue, kind) pairs of nodes and refuses malformed ones.
func RoutesOf(routes []Route, first int32, nodes []model.NewNode) ([]Route, error) {
	for i := range nodes {
		n := &nodes[i]
		if (n.Job == nil) == (n.Batch == nil) {
			return nil, fmt.Errorf("%s: %w", DescribeNode(first+int32(i), n.Name), tables.Invalid("must be either a job or a batch"))
		}
		if n.Job == nil {
			continue
		}
		route := Route{Queue: n.Job.Queue, Kind: n.Job.Kind}
		if route.Queue == "" {
			route.Queue = DefaultQueue
		}
		if len(routes) > 0 && routes[len(routes)-1] == route {
			continue
		}
		err := errors.Join(tables.CheckText("kind", route.Kind, tables.MaxNameBytes), tables.CheckText("queue", route.Queue, tables.MaxNameBytes))
		if route.Kind == "" {
			err = tables.Invalid("kind is empty")
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", DescribeNode(first+int32(i), n.Name), err)
		}
		routes = append(routes, route)
	}
	return routes, nil
}

// AddReady notes an available row for the answer: the row itself or, when there
// are too many, its stream.
func (p *Plan) AddReady(row *JobRow) {
	ready := row.DispatchRow(p.ID)
	if len(p.Ready) < model.ReadyLimit {
		p.Ready = append(p.Ready, ready)
		return
	}
	p.Lanes.Add(&ready)
}

// MarkCreated fills in the answer of a plan that was written.
func (p *Plan) MarkCreated() {
	p.Out = model.Submitted{ID: p.ID, Created: true, Open: len(p.Settle) == 0, Nodes: p.Nodes, Ready: p.Ready, Lanes: p.Lanes.List()}
	if p.Unique != nil {
		p.Out.How, p.Out.Run = model.HowCreated, p.ID
	}
}

// RunFlags are the flags of a submission's workflow or lone job.
func RunFlags(sub *model.Submission) int32 {
	if sub.Unique == nil {
		return 0
	}
	return tables.FlagUnique
}
