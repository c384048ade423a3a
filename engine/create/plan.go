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

// Plan is a submission that has been checked and turned into rows. It has nothing to do with the plan of a dry run.
type Plan struct {
	ID      uid.Workflow
	Lone    bool  // it is a lone job, and gets no row of workflows
	Repeat  bool  // the submitter says that it may have been submitted before
	Now     int64 // the database's time when it was planned, in microseconds since the Unix epoch
	Name    string
	Headers []byte        // encoded JobOptions with the headers and tags of the workflow
	Unique  *model.Unique // nil if it has no unique key
	Digest  []byte        // nil for a lone job
	Nodes   int32         // the number of nodes, without the root

	Batches  []BatchRow // the root comes first; a lone job has none
	Jobs     []JobRow
	Edges    []dag.Edge
	Cards    *cards // nil if they are computed only when somebody looks at the graph
	RowCount int    // about how many rows it inserts; this limits the size of a group of submissions
	// Settle has an event for each batch that is released without members. The rules must end those after the insert.
	Settle []dag.Event
	// Edition is that of the dictionary of routes when the plan was made. If the database has lost routes since, the
	// numbers of the routes in the rows may be wrong.
	Edition uint64

	// Ready has the first model.ReadyLimit jobs that can start at once, and Lanes has the streams of the others.
	Ready []dispatch.Row
	Lanes Lanes

	Doubt bool            // an earlier try to write it has ended with a doubtful COMMIT (C11)
	Out   model.Submitted // the result for the submitter
	Done  func()          // the committer calls it when Out is set
}

// maxLanes is how many streams Lanes holds at most. The scheduler finds the others by itself.
const maxLanes = 10_000

// LaneOf returns the stream of a ready job: its lane and priority.
func LaneOf(row *dispatch.Row) dispatch.LanePriority {
	return dispatch.LanePriority{Lane: row.Lane, Priority: row.Priority}
}

// Lanes is a set of streams with new ready jobs, which the dispatcher has to read from the table. The zero value is an
// empty set, so the many transactions that need none allocate nothing.
type Lanes map[dispatch.LanePriority]struct{}

// Add adds the stream of a job, unless the set is full.
func (l *Lanes) Add(row *dispatch.Row) {
	if *l == nil {
		*l = Lanes{}
	}
	if len(*l) < maxLanes {
		(*l)[LaneOf(row)] = struct{}{}
	}
}

// List returns the streams in no particular order.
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

// DescribeNode returns the words by which an error refers to a node.
func DescribeNode(number int32, name string) string {
	if name == "" {
		return fmt.Sprintf("node %d", number)
	}
	return fmt.Sprintf("node %d (%s)", number, name)
}

// Config is what a Planner needs from the store.
type Config struct {
	RouteID func(Route) (int32, bool) // returns the number of a route, if it is known
	MaxBody int                       // the largest size of a job's arguments, in bytes
	Limits  dag.Limits
}

// Route is a queue and a kind. Rows refer to it by a number.
type Route struct{ Queue, Kind string }

// Planner turns the jobs of one workflow into rows. Their routes must already have numbers; see RoutesOf.
type Planner struct {
	Config Config
	ID     uid.Workflow
	Now    time.Time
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
		return tables.Invalid("attempts are %d, must be at least 1", j.MaxAttempts)
	}
	return nil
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
	if err := p.checkJob(n); err != nil {
		return fail(err)
	}
	route, ok := p.Config.RouteID(Route{Queue: queue, Kind: j.Kind})
	if !ok {
		return fail(model.ErrOutdated) // the dictionary has dropped the route since the caller added it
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
		row.State = tables.StateReleased
		row.RunAt = max(row.RunAt, now+j.Delay.Microseconds())
		row.DeadlineAt, row.ExpiresAt = Deadlines(row.RunAt, now, j.WaitTimeout, j.Deadline)
	}
	return row, nil
}

// Deadlines returns the deadline over all attempts of a job, and the time at which the job fails if it is still waiting
// in its queue. Both limits count from the later of released and runAt (T3). Times are microseconds since the Unix
// epoch, and 0 means that there is no limit.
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

// FirstPriority returns the first of the priorities that is set, or 0 if none is.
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

// RoutesOf appends the routes of the jobs among nodes to routes, where a route may then occur more than once. It refuses
// invalid queues and kinds, and nodes that are not either a job or a batch. first is the number of nodes[0] in errors.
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

// AddReady notes a job that can start at once, for the dispatcher. Beyond model.ReadyLimit jobs, it notes only the
// job's stream.
func (p *Plan) AddReady(row *JobRow) {
	ready := row.DispatchRow(p.ID)
	if len(p.Ready) < model.ReadyLimit {
		p.Ready = append(p.Ready, ready)
		return
	}
	p.Lanes.Add(&ready)
}

// MarkCreated sets the result of a plan whose rows have been committed.
func (p *Plan) MarkCreated() {
	p.Out = model.Submitted{ID: p.ID, Created: true, Open: len(p.Settle) == 0, Nodes: p.Nodes, Ready: p.Ready, Lanes: p.Lanes.List()}
	if p.Unique != nil {
		p.Out.How = model.HowCreated
		p.Out.Run = p.ID
	}
}

// RunFlags returns the flags that belong to a submission as a whole. They go into its row of workflows, or its lone job's row.
func RunFlags(sub *model.Submission) int32 {
	if sub.Unique == nil {
		return 0
	}
	return tables.FlagUnique
}
