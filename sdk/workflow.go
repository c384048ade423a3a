package heddle

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/heddle-io/heddle/internal/rules/overlay"
	"github.com/heddle-io/heddle/internal/rules/resource"
)

// Work is what can be submitted: a [Job] on its own, or a [*Workflow].
type Work interface{ work() }

func (Job) work()       {}
func (*Workflow) work() {}

// Workflow is a graph of jobs and batches that you build and then submit. It is the root group of its nodes.
type Workflow struct {
	Group
	name string
	opts WorkflowOptions
}

// NewWorkflow returns an empty workflow. The name is used for display and filtering. It must be at most 200 bytes long
// and must not contain "/". Options are merged from left to right.
func NewWorkflow(name string, opts ...WorkflowOptions) *Workflow {
	w := &Workflow{name: name}
	w.builder = &builder{}
	w.Group.isWorkflow = true
	w.opts = overlay.Merged(opts)
	w.builder.addError(&w.Group, checkName("name", name))
	w.builder.addError(&w.Group, w.opts.Tolerance.check())
	w.builder.addError(&w.Group, checkPriority(w.opts.Priority))
	w.builder.addError(&w.Group, checkHeaders(w.opts.Headers))
	w.builder.addError(&w.Group, checkTags(w.opts.Tags))
	w.builder.addError(&w.Group, (&resource.Lane{Tenant: w.opts.Tenant}).Check())
	w.builder.addError(&w.Group, checkRunAt(w.opts.RunAt))
	w.builder.runAt = w.opts.RunAt
	return w
}

// Name returns the name that [NewWorkflow] was given.
func (w *Workflow) Name() string { return w.name }

// Group is a container to which you add nodes while building a graph. It represents a workflow, a batch, or an addition
// to an existing workflow or batch ([Then], [AddNow], [Run.Append]).
//
// Several goroutines may add to a group. Wait for them before you submit the workflow, or return from the handler or
// callback.
type Group struct {
	builder    *builder
	node       *Node // the batch whose members these are; nil at the top
	isWorkflow bool
	items      []groupItem
	names      map[string]*Node
}

// groupItem is one thing that was added to a group: a node, or a sequence of jobs.
type groupItem struct {
	node *Node
	jobs *sequence
}

// withLocation puts a location before an error. If the error joins several, each of them gets it,
// because each is printed on a line of its own.
func withLocation(where string, err error) error {
	if several, ok := any(err).(interface{ Unwrap() []error }); ok {
		all := several.Unwrap()
		if err.Error() == errors.Join(all...).Error() {
			each := make([]error, len(all))
			for i, e := range all {
				each[i] = withLocation(where, e)
			}
			return errors.Join(each...)
		}
	}
	return fmt.Errorf("%s: %w", where, err)
}

// Node is a job or a batch of a graph under construction.
type Node struct {
	builder   *builder
	container *Group
	members   *Group // nil unless the node is a batch
	name      string
	index     int // in builder.nodes

	job   Job
	batch BatchOptions

	join          joinRule
	joinCount     int
	parents       []Condition
	children      int
	hold, cleanup bool
	producer      bool
}

// joinRule says how many of its parents a node waits for: all, any one, or Node.joinCount of them.
type joinRule uint8

const (
	joinNone joinRule = iota
	joinAll
	joinAny
	joinAtLeast
)

// Parent is a dependency of a node. Pass a [*Node] or [*Batch] to wait for its success, or a [Condition] to wait for
// other outcomes.
type Parent interface{ condition() Condition }

// Condition is a set of outcomes of a node; see [Node.On].
type Condition struct {
	node *Node
	path string
	on   Outcome
}

func (n *Node) condition() Condition     { return Condition{node: n, on: Succeeded} }
func (b *Batch) condition() Condition    { return Condition{node: b.batchNode, on: Succeeded} }
func (c Condition) condition() Condition { return c }

// Existing refers to a node that is already in the workflow, by its path from the root. Use it as a parent of nodes
// added with [Then], [AddNow] or [Run.Append]. The existing node must be inside the batch that receives the new nodes.
// If no outcomes are given, the new nodes wait for its success.
func Existing(path string, on ...Outcome) Condition {
	c := Condition{path: path}
	for _, o := range on {
		c.on |= o
	}
	if c.on == 0 {
		c.on = Succeeded
	}
	return c
}

// Batch is a node that groups other nodes, called its members. The members can start once the batch's own dependencies
// are met. The batch finishes when all members have finished.
type Batch struct {
	Group
	batchNode *Node
}

// Add adds a job to the group.
func (g *Group) Add(job Job) *Node {
	g = g.lockForAdd()
	defer g.builder.mu.Unlock()
	return g.addJob(job)
}

func (g *Group) addJob(job Job) *Node {
	n := g.newNode("")
	n.job = job
	if job.opts != nil {
		n.name = job.opts.Name
	}
	if err := job.check(); err != nil {
		g.builder.addError(n, err)
		return n
	}
	g.claimName(n)
	g.builder.addError(n, errors.Join(job.opts.check(), job.opts.uniqueOptions().checkInGraph()))
	return n
}

// AddFrom adds a producer: a job whose purpose is to add the batch's other jobs with [Then] or [AddNow]. The batch
// never tolerates a failed or cancelled producer, because jobs would be missing. Producers are excluded from
// [Tolerance] percentages, result lists and BatchOptions.Concurrency.
//
// To read a source page by page, let the producer add one page's jobs, and then the next page's producer with
// Then(ctx).AddFrom. To use all the results, add a job outside the batch that runs After the batch.
//
// If a producer adds its own kind with [Group.Add] to a batch that tolerates failures, it fails permanently.
//
// The producer must be a plain job, not a flow or wait node. It cannot have parents; to start it later, add the
// dependency to its batch. For a job that both does regular work and adds more jobs, as in a crawler, use [Group.Add].
func (g *Group) AddFrom(producer Job) {
	g = g.lockForAdd()
	defer g.builder.mu.Unlock()
	n := g.addJob(producer)
	switch {
	case producer.isFlow:
		g.builder.addError(n, errors.New("AddFrom needs a plain job, but this is a flow; use a job that fills the batch with Then or AddNow, or add the flow with Add"))
	case producer.wait != nil:
		g.builder.addError(n, errors.New("AddFrom needs a plain job, but this is a wait node, which has no handler that could add jobs to the batch; add it with Add"))
	default:
		n.producer = true
	}
}

// AddAll adds a sequence of jobs to the group, in order. If one of the jobs is invalid, Submit fails and nothing is stored.
//
// AddAll reads the iterator before it returns, like [slices.AppendSeq], and keeps the jobs in memory. A long list is
// compressed, so a million small jobs need about 120 MB. Fill a batch that would not fit in memory page by page,
// with [Group.AddFrom].
//
// Because the list is fixed, such a workflow can start only one run. Submitting it again after a success, or after
// a submission in a transaction, returns [ErrInvalid], unless WorkflowOptions.ID makes it the same run.
//
// If the iterator can fail, use [Group.AddSeq].
func (g *Group) AddAll(jobs iter.Seq[Job]) {
	if jobs == nil {
		g.addSequence(nil)
		return
	}
	g.addSequence(func(yield func(Job, error) bool) {
		jobs(func(job Job) bool { return yield(job, nil) })
	})
}

// AddSeq is like [Group.AddAll], but accepts a sequence that can fail, such as one that reads a file. If the sequence
// yields an error, Submit, [AddNow] and [Run.Append] return it and store nothing. With [Then] or [Flow.Batch], the
// error fails the attempt.
func (g *Group) AddSeq(jobs iter.Seq2[Job, error]) { g.addSequence(jobs) }

func (g *Group) addSequence(jobs iter.Seq2[Job, error]) {
	var s *sequence
	err := errors.New("nil sequence of jobs")
	if jobs != nil {
		s, err = readSequence(jobs) // before the lock, because the iterator may add to the graph too
	}
	g = g.lockForAdd()
	defer g.builder.mu.Unlock()
	if _, isFromIterator := errors.AsType[*sequenceError](err); isFromIterator {
		g.builder.iteratorErr = cmp.Or(g.builder.iteratorErr, fmt.Errorf("%s: %w", g.location(), err))
		return
	}
	if err != nil {
		g.builder.addError(g, err)
		return
	}
	g.builder.sequences = append(g.builder.sequences, s)
	g.items = append(g.items, groupItem{jobs: s})
}

// Batch adds a batch to the group. The name must be unique in the group, or empty. Options are merged from left to right.
func (g *Group) Batch(name string, opts ...BatchOptions) *Batch {
	g = g.lockForAdd()
	defer g.builder.mu.Unlock()
	b := &Batch{batchNode: g.newNode(name)}
	b.batchNode.members = &b.Group
	b.Group.builder = g.builder
	b.Group.node = b.batchNode
	b.batchNode.batch = overlay.Merged(opts)
	g.claimName(b.batchNode)
	g.builder.addError(b.batchNode, checkName("name", name))
	g.builder.addError(b.batchNode, b.batchNode.batch.check())
	return b
}

func (g *Group) newNode(name string) *Node {
	n := &Node{builder: g.builder, container: g, name: name, index: len(g.builder.nodes)}
	g.builder.nodes = append(g.builder.nodes, n)
	g.items = append(g.items, groupItem{node: n})
	return n
}

// claimName reserves the node's name in the group, or records a mistake if it is taken.
func (g *Group) claimName(n *Node) {
	if n.name == "" {
		return
	}
	if _, taken := g.names[n.name]; taken {
		g.builder.addError(g, fmt.Errorf("two nodes are named %q; names must be unique within a batch", n.name))
		return
	}
	if g.names == nil {
		g.names = make(map[string]*Node)
	}
	g.names[n.name] = n
}

// location names the group in errors.
func (g *Group) location() string {
	switch {
	case g.node != nil:
		return g.node.location()
	case g.isWorkflow:
		return "workflow"
	}
	return "added graph"
}

// location names the node in errors, by its path. A node without a name appears
// there with its kind and its number in the order of creation.
func (n *Node) location() string {
	var parts []string
	for at := n; at != nil; at = at.container.node {
		part := at.name
		switch {
		case part != "":
		case at.members != nil:
			part = fmt.Sprintf("batch #%d", at.index+1)
		case at.job.kind != "":
			part = fmt.Sprintf("%s #%d", at.job.kind, at.index+1)
		default:
			part = fmt.Sprintf("job #%d", at.index+1)
		}
		parts = append(parts, part)
	}
	slices.Reverse(parts)
	return strings.Join(parts, "/")
}

// After makes the node wait for all of the parents. Further calls add parents.
func (n *Node) After(parents ...Parent) *Node {
	n.addParents(joinAll, 0, parents)
	return n
}

// AfterAny makes the node wait for any one of the parents. Further calls add
// parents.
func (n *Node) AfterAny(parents ...Parent) *Node {
	n.addParents(joinAny, 1, parents)
	return n
}

// AfterAtLeast makes the node wait for at least k of the parents.
func (n *Node) AfterAtLeast(k int, parents ...Parent) *Node {
	n.addParents(joinAtLeast, k, parents)
	return n
}

func (n *Node) addParents(j joinRule, count int, parents []Parent) {
	if !n.builder.lockForChange() {
		return
	}
	defer n.builder.mu.Unlock()
	switch {
	case len(parents) == 0 && j != joinAll:
		n.builder.addError(n, errors.New("AfterAny and AfterAtLeast need at least one parent"))
		return
	case n.join != joinNone && (n.join != j || j == joinAtLeast):
		n.builder.addError(n, errors.New("a node cannot mix After, AfterAny and AfterAtLeast, or use AfterAtLeast twice; "+
			"to combine two conditions, add an empty batch that waits for the first condition, and make the node depend on that batch"))
		return
	case j == joinAtLeast && (count < 1 || count > len(parents)):
		n.builder.addError(n, fmt.Errorf("AfterAtLeast(%d) of %d parents: must be 1 to %d", count, len(parents), len(parents)))
		return
	}
	n.join = j
	n.joinCount = count
	for _, p := range parents {
		n.addParent(p)
	}
}

func (n *Node) addParent(p Parent) {
	if p == nil {
		n.builder.addError(n, errors.New("nil parent"))
		return
	}
	if b, ok := p.(*Batch); ok && b == nil {
		p = Condition{}
	}
	c := p.condition()
	switch {
	case c.node == nil && c.path == "":
		n.builder.addError(n, errors.New("one of the parents is empty; pass a node, a batch, or a condition from On or Existing"))
	case c.on == 0 || c.on&^Always != 0:
		n.builder.addError(n, fmt.Errorf("set of outcomes %d: must be 1 to %d; combine constants such as Succeeded and Failed", c.on, Always))
	case c.node == nil && !n.builder.allowsExisting:
		n.builder.addError(n, fmt.Errorf("parent %q: Existing only works for nodes that are appended to a submitted workflow; in a new workflow, pass the parent node itself", c.path))
	case c.node != nil && c.node.builder != n.builder:
		n.builder.addError(n, fmt.Errorf("parent %s belongs to another graph; to depend on a node of a submitted workflow, use Run.Append with Existing, or wait for the node with Ended", c.node.location()))
	default:
		n.parents = append(n.parents, c)
		if c.node != nil {
			c.node.children++
		}
	}
}

// On returns the condition that the node ends with one of the outcomes, such as
// On(heddle.Failed|heddle.Cancelled).
func (n *Node) On(outcomes Outcome) Condition { return Condition{node: n, on: outcomes} }

// Cleanup lets the node run when its dependencies are met, even if the enclosing batches were cancelled. Nodes that the
// job adds with [Then] or [AddNow] inherit this setting.
//
// The node also waits for jobs further upstream that are running, or that will run without a timer, signal or approval.
func (n *Node) Cleanup() *Node {
	n.builder.change(func() { n.cleanup = true })
	return n
}

// HoldOnFailure keeps dependent nodes waiting if this node fails, instead of skipping them. They wait until someone
// retries this node, cancels them, or calls [Run.GiveUp].
func (n *Node) HoldOnFailure() *Node {
	n.builder.change(func() { n.hold = true })
	return n
}

// After makes the batch wait for all of the parents. Further calls add parents.
func (b *Batch) After(parents ...Parent) *Batch {
	b.batchNode.After(parents...)
	return b
}

// AfterAny makes the batch wait for any one of the parents. Further calls add
// parents.
func (b *Batch) AfterAny(parents ...Parent) *Batch {
	b.batchNode.AfterAny(parents...)
	return b
}

// AfterAtLeast makes the batch wait for at least k of the parents.
func (b *Batch) AfterAtLeast(k int, parents ...Parent) *Batch {
	b.batchNode.AfterAtLeast(k, parents...)
	return b
}

// On returns the condition that the batch ends with one of the outcomes.
func (b *Batch) On(outcomes Outcome) Condition { return b.batchNode.On(outcomes) }

// Cleanup lets the batch run when its dependencies are met, even if the enclosing batches were cancelled. Its members
// do not inherit this setting. Like [Node.Cleanup], it also makes the batch wait for jobs further upstream.
func (b *Batch) Cleanup() *Batch {
	b.batchNode.Cleanup()
	return b
}

// HoldOnFailure keeps dependent nodes waiting if this batch fails, instead of skipping them. They wait until someone
// retries this batch, cancels them, or calls [Run.GiveUp].
func (b *Batch) HoldOnFailure() *Batch {
	b.batchNode.HoldOnFailure()
	return b
}
