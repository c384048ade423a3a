package sdktest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/rules/idempotency"
	"github.com/heddle-io/heddle/internal/rules/retry"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
)

// execute runs a job whose time has come.
func (r *Run) execute(id dag.ID) {
	e, j := r.e, r.jobs[id]
	e.t.Helper()
	if j.wait.GetEnded() != nil {
		r.endRunWait(id)
		return
	}
	if j.wait != nil {
		r.wake(id)
		return
	}
	if j.flow != nil && r.alarm(id) || r.expired(id) || r.heldBack(id) {
		return
	}
	if e.server != nil {
		e.server.runOnWorker(r, id)
		return
	}
	h := e.hookedHandler(j.spec.GetKind())
	if name, is := strings.CutPrefix(j.spec.GetKind(), flow.Prefix); h == nil && is {
		e.t.Fatalf("sdktest: no function for the flow %q; register one with FlowKind.Handle or sdktest.Stub", name)
	} else if h == nil {
		e.t.Fatalf("sdktest: no handler for kind %q; register one with Kind.Handle or sdktest.Stub", j.spec.GetKind())
	}
	r.beginAttempt(id)
	a := &attempt.Attempt{Lease: r.lease(id), Backend: backend{r, id}, BaseLogger: e.log, Codecs: e.codecChain(), MeasureStored: e.storedBytes}
	limit, over := attempt.TimeLimit(a.Lease)
	if j.flow != nil { // the round applies the limit to each step
		limit = 0
	}
	run := begin(attempt.With(e.t.Context(), a), limit, over, e.now)
	defer run.stop()
	j.running = run
	e.mu.Unlock()
	a.Run(run, h, func(answer attempt.Output) {
		cause, forgot := run.ended(answer.Err)
		e.mu.Lock()
		j.running = nil
		r.count(id, -1)
		if j.flow != nil {
			e.dropResidentsAfterTest()
			r.roundEnded(id, a, answer, cause)
			return
		}
		if over := run.start.Add(run.limit); errors.Is(cause, heddle.ErrTimeout) && over.After(e.now) {
			e.now = over
		}
		if forgot {
			e.t.Errorf("sdktest: the handler of kind %q returned nil when its context ended, so the job counts as succeeded; return the error of the context instead (%v)", j.spec.GetKind(), cause)
		}
		r.ended(id, a, answer, cause)
	})
}

// beginAttempt marks a job as running, and counts its start.
func (r *Run) beginAttempt(id dag.ID) {
	e, j := r.e, r.jobs[id]
	e.t.Helper()
	if err := r.sim.Start(id); err != nil {
		e.t.Fatalf("sdktest: %v", err)
	}
	r.count(id, 1)
	j.declined = false
	if j.flow != nil {
		j.flow.leasedStopping = j.flow.stopping
	}
	if args, first := j.called(); first {
		e.calls[j.spec.GetKind()] = append(e.calls[j.spec.GetKind()], slices.Clone(args))
	}
}

// lease describes the job to its handler.
func (r *Run) lease(id dag.ID) *heddlev1.Lease {
	j, n := r.jobs[id], r.sim.Node(id)
	opts := &heddlev1.JobOptions{}
	if o := j.spec.GetOptions(); o != nil {
		opts = proto.Clone(o).(*heddlev1.JobOptions)
	}
	headers := maps.Clone(r.headers)
	if headers == nil {
		headers = make(map[string]string)
	}
	if r.lone { // what it adds inherits all of its headers
		maps.Copy(headers, r.jobs[1].spec.GetOptions().GetHeaders())
	}
	maps.Copy(headers, opts.GetHeaders())
	opts.Headers, opts.KeyStamp = headers, j.stamp
	queue := j.spec.GetQueue()
	if queue == "" {
		queue = "default"
	}
	var left *durationpb.Duration
	if !j.deadline.IsZero() && j.flow == nil {
		left = durationpb.New(j.deadline.Sub(r.e.now))
	}
	return &heddlev1.Lease{
		DeadlineIn: left, Flow: j.flow != nil,
		WorkflowId: r.id[:], Node: int32(id), Lease: uint64(j.turn), Kind: j.spec.GetKind(), Queue: queue, Name: j.name,
		Attempt: int32(j.attempt + 1), MaxAttempts: int32(j.attempt - j.tries + retry.Attempts(j.spec.GetOptions().GetRetry())),
		Args: j.spec.GetArgs(), Options: opts, Batch: int32(n.Batch), Lone: r.alone(), Priority: r.priority(id),
		CreatedUs: r.created.UnixMicro(), RunAtUs: r.e.now.UnixMicro(), Uses: j.spec.GetUses(),
	}
}

// ended decides what becomes of a job after an attempt.
func (r *Run) ended(id dag.ID, a *attempt.Attempt, answer attempt.Output, cause error) {
	answer.Err = a.SnoozeIfCodecFailed(answer.Err)
	end, _ := a.EndOf(&answer, cause)
	if a.TriedToFinishInTx() {
		answer.Result = r.jobs[id].done
	}
	if end.Ending == heddlev1.Ending_ENDING_SKIPPED || end.Codes.Has(errcode.NotSent) {
		r.refundEmail(id)
	}
	r.storeAttemptEnd(id, end, answer)
}

// storeAttemptEnd stores how an attempt has ended, and ends the job or queues its next attempt.
func (r *Run) storeAttemptEnd(id dag.ID, end attempt.End, answer attempt.Output) {
	j := r.jobs[id]
	switch {
	case attempt.Is(answer.Err, ErrWorkerLost):
		j.cutOff, j.mayHaveSent = true, j.mayHaveSent || j.isEmail()
		end = attempt.End{Ending: heddlev1.Ending_ENDING_FAILED, Error: end.Error, Delay: time.Microsecond} // the job is not to blame
	case end.Ending == heddlev1.Ending_ENDING_TIMEOUT:
		j.cutOff = true
	}
	if end.Ending == heddlev1.Ending_ENDING_SUCCEEDED {
		j.attempt++
		j.tries++
		if n := r.e.storedBytes(answer.Result); n > attempt.DefaultMaxResultBytes {
			answer.Result = attempt.LostResult(fmt.Sprintf("result: %d bytes are over the limit of %d", n, attempt.DefaultMaxResultBytes))
		}
		j.result, j.err = answer.Result, ""
		err := r.succeeded(id, answer.Then)
		if err == nil {
			j.steps = nil
			return
		}
		// The engine refuses the returned graph: the job has failed for good.
		j.attempt--
		j.tries--
		j.result = nil
		end = attempt.Classify(attempt.NoRetry(err), nil)
	}
	r.unfinished(id, end)
}

// succeeded ends a job well, together with the graph it returned. That of a replaced job is dropped.
func (r *Run) succeeded(id dag.ID, then *heddlev1.Graph) error {
	report := dag.Event{Kind: dag.Report, Node: id, Outcome: dag.Succeeded}
	if then == nil || r.sim.Node(id).Replaced {
		_, err := r.apply(report)
		return err
	}
	if r.sim.Node(id).Call {
		return fmt.Errorf("%w: %w", heddle.ErrRefused, flow.ErrThenInChild)
	}
	if err := r.grow(id, then, r.keyOf(id).Then(r.jobs[id].earlier), report); err != nil {
		return err
	}
	r.jobs[id].earlier++
	return nil
}

// grow puts a graph into the batch of a job, with the job's end if it has returned the graph.
func (r *Run) grow(by dag.ID, wire *heddlev1.Graph, scope idempotency.Scope, end ...dag.Event) error {
	job := r.sim.Node(by)
	batch := job.Batch
	uploaded, err := r.takeParts(wire)
	if err != nil {
		return err
	}
	graph, err := r.graph(wire, batch)
	if err != nil {
		return err
	}
	first := dag.ID(len(r.sim.Nodes()))
	taken := func(name string) bool { _, ok := r.names[batch][name]; return ok }
	nodes, edges, err := graph.Grow(dag.Into{Batch: batch, First: first, Taken: taken}, dag.Limits{})
	if err != nil {
		return err
	}
	addition := dag.AddedBy(job, len(end) > 0, nodes, edges)
	if err := r.announce(&addition, wire, uploaded); err != nil {
		return err
	}
	events := append([]dag.Event{addition}, end...)
	if r.alone() && job.Cancelled && !job.RetryOwed { // that was meant for the whole run
		events = slices.Insert(events, 0, dag.Event{Kind: dag.Cancel, Node: dag.Root})
	}
	whole := &heddlev1.Graph{Nodes: slices.Concat(wire.GetNodes(), uploaded)}
	r.e.kinds.FillGraph(whole)
	keys := scope.Nodes(keyNodes(whole))
	r.recordAdded(wire, graph, keys, job.ID) // apply queues the new jobs
	if _, err := r.apply(events...); err != nil {
		r.unrecord(graph, batch, first)
		return err
	}
	return r.joinUploaded(&addition, uploaded, keys[len(nodes):], job)
}

// recordAdded is record for the nodes that a job adds, with their idempotency keys.
func (r *Run) recordAdded(wire *heddlev1.Graph, graph *dag.Graph, keys []idempotency.Key, adder dag.ID) {
	first := dag.ID(len(r.jobs))
	r.record(wire, graph, first)
	r.stampKeys(first, keys)
	for _, j := range r.jobs[first:] {
		j.addedBy = adder
		if r.tenant != "" {
			j.inherit(&heddlev1.JobSpec{Tenant: r.tenant})
		}
	}
}

// unrecord forgets new nodes that the rules have not taken.
func (r *Run) unrecord(g *dag.Graph, batch, first dag.ID) {
	for i, def := range g.Nodes {
		delete(r.names, first+dag.ID(i))
		if def.Batch == batch {
			delete(r.names[batch], def.Name)
		}
	}
	r.jobs = r.jobs[:first]
}

// end writes an outcome to which no handler came.
func (r *Run) end(id dag.ID, o dag.Outcome) {
	r.e.t.Helper()
	r.jobs[id].turn++
	isRetryOwed := r.sim.Node(id).RetryOwed && o != dag.Succeeded
	isInDoubt := isRetryOwed && r.mayResendEmail(id)
	if runsAgain := isRetryOwed && !isInDoubt; r.isSingle(id) && !runsAgain {
		r.startNext(o)
	}
	if _, err := r.apply(dag.Event{Kind: dag.Report, Node: id, Outcome: o, InDoubt: isInDoubt}); err != nil {
		r.e.t.Fatalf("sdktest: cannot finish workflow node %d: %v", id, err)
	}
}

// backend answers what a running handler asks.
type backend struct {
	r  *Run
	id dag.ID
}

// Append adds nodes to the job's batch, once per key.
func (b backend) Append(_ context.Context, key string, wire *heddlev1.Graph) error {
	defer b.r.e.lock()()
	return b.appendOnce(key, wire)
}

func (b backend) appendOnce(key string, wire *heddlev1.Graph) error {
	own := fmt.Sprintf("%d/%s", b.id, key)
	if b.r.keys[own] {
		_, _ = b.r.takeParts(wire) // a repeat only discards its parts, which may be gone already
		return nil
	}
	scope := b.r.keyOf(b.id).AddNow(b.r.jobs[b.id].earlier, key)
	if err := b.r.grow(b.id, wire, scope); err != nil {
		return fmt.Errorf("append under key %q: %w", key, err)
	}
	b.r.keys[own] = true
	return nil
}
