package sdktest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/dag/dagtest"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// Run is a submitted workflow. Its methods identify a node by its path from the root, such as "emails/render". The
// empty path refers to the workflow itself, or to the job or flow if it was submitted on its own.
//
// The path of a flow's call is the flow's path followed by the call's name, such as "orders/sell/charge", or just
// "charge" if the flow was submitted on its own. If such a top-level flow continues as new (returns Again), the Run
// follows it, and reports the ID and calls of the new run.
type Run struct {
	*state
	submitted string
}

// state is a run as all see it that were led to it.
type state struct {
	e       *Engine
	id      uuid.UUID
	origin  uuid.UUID // of the first of the runs that Again has led to this one
	lone    bool
	name    string
	tags    []string
	tenant  string // of a workflow
	headers map[string]string
	sim     *dagtest.Sim
	jobs    []*job // by number; batches have a name and a priority only
	names   map[dag.ID]map[string]dag.ID
	keys    map[string]bool                 // of AddNow, each behind the number of its job
	parts   map[partID][]*heddlev1.NodeSpec // the uploaded jobs that no graph has named yet
	created time.Time
	unique  *heddlev1.Submission // its key, and for how long
	until   time.Time            // with FreeOnFailure: until when it holds its key unless it fails
	work    string               // what may join it

	commands []auditEntry // the audit entries of all nodes
}

// job is what the engine knows of a node beyond the rules.
type job struct {
	node        dag.Node // as of the last decision that has changed it
	name        string
	priority    int32              // own one; 0: inherits
	spec        *heddlev1.JobSpec  // nil: it waits
	wait        *heddlev1.WaitSpec // nil: it runs
	flow        *flowState         // nil: it is not a flow
	sent        *sent              // before it began to wait
	runWait     runWait            // of a wait for another run
	turn        int                // outcomes written and lives begun
	attempt     int                // counted, over all lives
	tries       int                // counted, in this life
	deadline    time.Time
	expires     time.Time // when it fails unless it has started: the deadline, or the end of its WaitTimeout
	notBefore   time.Time // the end of its Delay, backoff or snooze, which also holds after a wait for upstream work
	due         time.Time // when it runs next
	again       bool      // because an attempt failed
	endedAt     time.Time
	endNumber   int // orders the ends, also while the clock stands still
	result      []byte
	err         string
	codes       errcode.Set       // of err, once the job has ended
	steps       map[string][]byte // results of its handler's steps
	failures    []string          // of those, the failed ones that no later step rests on
	addedBy     dag.ID            // the job that has added it; 0: none
	outdated    bool              // that job has got other inputs since
	answer      *heddlev1.Call    // of a repaired batch: what its flow reads; see dag.Node.Answer
	stamp       []byte            // for its idempotency key; nil: it was submitted
	earlier     int32             // graphs that it has returned, or has added and a retry has replaced
	toldIn      int               // attempt
	told        heddle.JobProgress
	lines       []heddle.LogLine
	done        []byte   // result with which its handler finishes it itself
	running     *running // nil: no handler is
	full        string   // why it has no room
	refused     int      // times that it was throttled since its last attempt that counted
	since       time.Time
	cutOff      bool // an attempt was lost or has timed out; a flow forgets that when it gets further
	interrupted bool // a cancel has come during its last attempt
	endedEarly  bool // some attempt has ended as cancelled, which attempt does not count
	declined    bool // its last attempt has left it to newer code
	mayHaveSent bool // an attempt may have delivered an email
	audit       []auditEntry

	// dueAt is when its latest attempt became due, and endsWhenQueued is Engine.ends after the event that queued it.
	dueAt          time.Time
	endsWhenQueued int
}

// begin reads a submission.
func (e *Engine) begin(s *heddlev1.Submission) (*Run, error) {
	id, err := uuid.Parse(s.GetId())
	if err != nil {
		return nil, err
	}
	r := &Run{submitted: "created", state: &state{
		e: e, id: id, headers: s.GetHeaders(), created: e.now, names: make(map[dag.ID]map[string]dag.ID), keys: make(map[string]bool),
		name: s.GetName(), tags: s.GetTags(), origin: id, jobs: []*job{{priority: s.GetRoot().GetPriority()}},
		unique: &heddlev1.Submission{Unique: s.GetUnique(), UniqueFor: s.GetUniqueFor(), FreeOnFailure: s.GetFreeOnFailure()},
	}}
	wire := s.GetGraph()
	r.lone = flow.Spec(s) != nil
	if r.lone {
		wire = &heddlev1.Graph{Nodes: nodesOf(s)}
	} else {
		r.tenant = s.GetTenant()
	}
	graph, err := r.graph(wire, dag.Root)
	if err != nil {
		return nil, err
	}
	graph.Tolerance = dag.Tolerance{Count: s.GetRoot().GetToleranceCount(), Percent: s.GetRoot().GetTolerancePercent()}
	graph.Open = s.GetRoot().GetOpen()
	// The size of a batch starts no cascade. Only FailFast does, and apply finishes those at once.
	r.sim, err = dagtest.New(graph, math.MaxInt32)
	if err != nil {
		return nil, err
	}
	r.sim.IsDelayed, r.sim.HadAttempt = r.isDelayed, r.hadAttempt
	r.sim.PathOf = func(id dag.ID) string {
		if int(id) >= len(r.sim.Nodes()) { // it was about to be added
			return ""
		}
		return r.path(id)
	}
	r.record(wire, graph, 1)
	for _, n := range r.sim.Nodes() {
		r.jobs[n.ID].node = n
	}
	return r, nil
}

// start queues the jobs that wait for nothing.
func (r *Run) start() {
	r.e.started = append(r.e.started, r)
	r.becomeTarget()
	for _, n := range r.sim.Nodes() {
		if !n.IsBatch && n.State == dag.Released {
			r.startDelay(n.ID)
			r.release(n.ID)
		}
	}
}

// graph gives a graph as the rules take it. Nodes right at the top lie in batch.
func (r *Run) graph(wire *heddlev1.Graph, batch dag.ID) (*dag.Graph, error) {
	g := &dag.Graph{}
	for i, spec := range wire.GetNodes() {
		if n := r.e.storedBytes(flow.Spec(spec).GetArgs()); n > attempt.DefaultMaxResultBytes {
			return nil, fmt.Errorf("%w: args: %d bytes are over the limit of %d", heddle.ErrInvalid, n, attempt.DefaultMaxResultBytes)
		}
		def := dag.Def{
			Name: spec.GetName(), Kind: flow.Spec(spec).GetKind(), Flow: spec.GetFlow() != nil, Batch: dag.ID(spec.GetContainer()), IsBatch: spec.GetBatch() != nil,
			Join: spec.GetJoin(), Hold: spec.GetHold(), Cleanup: spec.GetCleanup(), Wait: spec.GetWait() != nil, Open: spec.GetBatch().GetOpen(),
			Tolerance: dag.Tolerance{Count: spec.GetBatch().GetToleranceCount(), Percent: spec.GetBatch().GetTolerancePercent()},
			Producer:  spec.GetProducer(), FailFast: spec.GetBatch().GetFailFast(), Concurrency: spec.GetBatch().GetConcurrency(),
		}
		if def.Batch == dag.Root {
			def.Batch = batch
		}
		g.Nodes = append(g.Nodes, def)
		for _, p := range spec.GetAfter() {
			parent, err := r.resolve(dag.Root, p.GetPath())
			if err != nil {
				return nil, err
			}
			var on dag.Outcome
			for _, o := range p.GetOn() {
				on |= dag.Outcome(o)
			}
			g.Edges = append(g.Edges, dag.Edge{Parent: parent, Child: dag.ID(-i - 1), On: on})
		}
	}
	for _, e := range wire.GetEdges() {
		g.Edges = append(g.Edges, dag.Edge{Parent: dag.ID(e.GetParent()), Child: dag.ID(e.GetChild()), On: dag.Outcome(e.GetOn())})
	}
	return g, nil
}

// record keeps what the rules do not know of new nodes, the first of which has
// the number first.
func (r *Run) record(wire *heddlev1.Graph, g *dag.Graph, first dag.ID) {
	for i, spec := range wire.GetNodes() {
		id := first + dag.ID(i)
		j := &job{name: spec.GetName(), spec: spec.GetJob(), wait: spec.GetWait(), priority: flow.Spec(spec).GetPriority()}
		if spec.GetFlow() != nil {
			j.spec, j.flow = proto.CloneOf(spec.GetFlow()), &flowState{}
			j.spec.Kind = flow.Prefix + j.spec.GetKind()
		}
		if spec.GetBatch() != nil {
			j.priority = spec.GetBatch().GetPriority()
		}
		r.jobs = append(r.jobs, j)
		if j.name == "" {
			continue
		}
		batch := g.Nodes[i].Batch
		if batch < 0 { // a new one of an appended graph
			batch = first - batch - 1
		}
		if r.names[batch] == nil {
			r.names[batch] = make(map[string]dag.ID)
		}
		r.names[batch][j.name] = id
	}
}

// resolve finds a node by its path, from a batch outwards.
func (r *Run) resolve(scope dag.ID, path string) (dag.ID, error) {
	if path == "" {
		if r.alone() || r.isSingle(1) {
			return 1, nil
		}
		return dag.Root, nil
	}
	if path == attempt.LoneJobPath {
		if r.lone || r.isShortForm() {
			return 1, nil
		}
		return dag.Root, nil
	}
	for at := scope; ; at = r.sim.Node(at).Batch {
		if id, ok := r.below(at, path); ok {
			return id, nil
		}
		if at == dag.Root {
			return 0, fmt.Errorf("no node has the path %q: %w", path, heddle.ErrNotFound)
		}
	}
}

func (r *Run) below(batch dag.ID, path string) (dag.ID, bool) {
	if batch == dag.Root && r.isSingle(1) {
		batch = 1
	}
	for part := range strings.SplitSeq(path, "/") {
		id, ok := r.names[batch][part]
		if !ok {
			return 0, false
		}
		batch = id
	}
	return batch, true
}

// ID returns the workflow's ID.
func (r *Run) ID() string { return r.id.String() }

// Outcome returns the outcome of the node at the path, or zero if the node has not finished. The path may also name a
// stored step or wait of a flow.
func (r *Run) Outcome(path string) heddle.Outcome {
	r.e.t.Helper()
	defer r.e.lock()()
	return r.outcome(path)
}

func (r *Run) outcome(path string) heddle.Outcome {
	r.e.t.Helper()
	if c := r.nodeless(path); c != nil {
		return heddle.Outcome(c.GetOutcome())
	}
	if path == "" && r.standsForSkippedJob() {
		return heddle.Skipped
	}
	n := r.sim.Node(r.find(path))
	if n.State != dag.Ended {
		return 0
	}
	return n.Outcome
}

// Error returns the last error of the job, flow or step at the path.
func (r *Run) Error(path string) string {
	r.e.t.Helper()
	defer r.e.lock()()
	if c := r.nodeless(path); c != nil {
		return c.GetError()
	}
	return r.jobs[r.findJob(path)].err
}

// find ends the test if there is no such node.
func (r *Run) find(path string) dag.ID {
	r.e.t.Helper()
	id, err := r.resolve(dag.Root, path)
	if err != nil && r.nodeless(path) != nil {
		r.e.t.Fatalf("sdktest: %q is a step or a wait of a flow, and has no node of its own in the workflow; pass the path of the flow instead", path)
	} else if err != nil {
		r.e.t.Fatalf("sdktest: %v%s", err, r.callsNear(path))
	}
	return id
}

// findJob is find for what only jobs have: a single job stays the empty path when nodes are added to it.
func (r *Run) findJob(path string) dag.ID {
	r.e.t.Helper()
	return r.find(cmp.Or(path, attempt.LoneJobPath))
}

// alone reports whether the run is a single job, to which nothing was added.
func (r *Run) alone() bool { return r.lone && len(r.jobs) == 2 }

// Want compares the outcomes of the nodes at the given paths with the expected outcomes, and reports every difference.
// Use zero for a node that should not have finished.
func (r *Run) Want(outcomes map[string]heddle.Outcome) {
	r.e.t.Helper()
	defer r.e.lock()()
	for _, path := range slices.Sorted(maps.Keys(outcomes)) {
		want := outcomes[path]
		if got := r.outcome(path); got != want {
			text := fmt.Sprintf("%q: %s, want %s", path, word(got), word(want))
			if why := r.why(path); why != "" {
				text += ": " + why
			}
			r.e.t.Error(text)
		}
	}
}

// why returns the last error at a path, or else what the flows there are waiting for.
func (r *Run) why(path string) string {
	r.e.t.Helper()
	if c := r.nodeless(path); c != nil {
		return c.GetError()
	}
	id := r.find(path)
	return cmp.Or(r.jobs[id].err, r.parkedIn(id))
}

func word(o heddle.Outcome) string {
	if o == 0 {
		return "has not finished"
	}
	return o.String()
}

// Cancel cancels the nodes at the given paths, or the whole workflow if there are no paths. A running handler's
// context is cancelled with ErrCancelled.
func (r *Run) Cancel(paths ...string) { r.each(dag.Event{Kind: dag.Cancel}, paths) }

// ForceCancel is like Cancel, but also cancels cleanup jobs, and finishes flows without running their undo functions.
func (r *Run) ForceCancel(paths ...string) {
	r.each(dag.Event{Kind: dag.Cancel, Force: true}, paths)
}

// Seal closes the open batches at the given paths to new members, so that they can finish. Without paths, it seals the
// workflow.
func (r *Run) Seal(paths ...string) { r.each(dag.Event{Kind: dag.Seal}, paths) }

// GiveUp accepts the failures of the nodes at the given paths, so that they are no longer held for repair. Without
// paths, it applies to the whole run. See [heddle.Run.GiveUp].
func (r *Run) GiveUp(paths ...string) { r.each(dag.Event{Kind: dag.GiveUp}, paths) }

// each applies an event to the nodes at the paths or, without paths, to the run.
func (r *Run) each(event dag.Event, paths []string) {
	r.e.t.Helper()
	defer r.e.lock()()
	r.commandAt(event, paths...)
}

func (r *Run) commandAt(event dag.Event, paths ...string) {
	r.e.t.Helper()
	wasOver := r.over()
	if len(paths) == 0 {
		paths = []string{""}
	}
	for _, path := range paths {
		event.Node = r.find(path)
		if event.Kind == dag.GiveUp && r.sim.Node(event.Node).HasFailuresWithoutHold() {
			r.audit(event.Kind, event.Node, r.e.ends) // it only resolves them
		} else if err := r.command(event); err != nil {
			r.e.t.Fatalf("sdktest: %q: %v", path, err)
		}
	}
	r.keep()
	r.checkScheduleAllows(wasOver)
}

// command carries out what somebody asks for. After a retry, jobs and flows forget what no longer holds.
func (r *Run) command(event dag.Event) error {
	if event.Kind == dag.Cancel && r.isQueued() && (event.Node == dag.Root || r.lone) {
		return r.cancelQueued()
	}
	if err := r.e.refuseIfQueued(r.ID()); err != nil {
		return err
	}
	was, marks, endsBefore := slices.Clone(r.sim.Nodes()), r.marks(), r.e.ends
	if event.Repair || event.Kind == dag.Rerun {
		if err := r.prepareRepairs(event); err != nil {
			return err
		}
	}
	d, err := r.apply(event)
	if err != nil {
		return err
	}
	r.audit(event.Kind, event.Node, endsBefore)
	if event.Kind != dag.Retry && event.Kind != dag.Rerun {
		return nil
	}
	for _, c := range d.Changes {
		n, j := c.Node, r.jobs[c.Node.ID]
		if !c.Reset || was[n.ID].SkippedWithoutRunning() {
			continue
		}
		if event.Fresh {
			clear(j.steps)
		}
		rewound := event.Force && event.Node == n.ID
		if n.Begun && n.Total == 0 && (event.Fresh || c.OtherInputs(&was[n.ID]) && !rewound) {
			j.flow.mark = marks[n.ID] // the retry has cleared it
			if err := r.startOver(n.ID); err != nil {
				return err
			}
		}
	}
	if event.Downstream || event.Kind == dag.Rerun {
		return r.forgetInputs(was, d)
	}
	return nil
}

// startOver makes a retried flow forget all its calls, and return to its first arguments.
func (r *Run) startOver(id dag.ID) error {
	if err := r.forget(id, 0, false); err != nil {
		return err
	}
	f := r.jobs[id].flow
	if f.again != nil {
		f.beginLap()
	}
	f.again = nil
	return nil
}

// Result returns the result of the job or flow at the path. The test fails immediately if the job or flow has not
// succeeded.
func Result[A, R any](r *Run, k AnyKind[A, R], path string) R {
	r.e.t.Helper()
	var result R
	r.decodeResult(k, path, &result)
	return result
}

func (r *Run) decodeResult(k namedKind, path string, into any) {
	r.e.t.Helper()
	defer r.e.lock()()
	if o := r.outcome(cmp.Or(path, attempt.LoneJobPath)); o != heddle.Succeeded {
		r.e.t.Fatalf("sdktest: result of %q: it %s", path, strings.TrimSuffix(word(o)+": "+r.why(cmp.Or(path, attempt.LoneJobPath)), ": "))
	}
	if raw := r.jobs[r.findJob(path)].result; len(raw) > 0 {
		if why, lost := attempt.WhyLost(raw); lost {
			r.e.t.Fatalf("sdktest: result of %q: the job succeeded, but its result was lost: %s", path, why)
		}
		if err := json.Unmarshal(raw, into); err != nil {
			r.e.t.Fatalf("sdktest: cannot decode the result of %q as the result type of kind %q: %v", path, k.Name(), err)
		}
	}
}
