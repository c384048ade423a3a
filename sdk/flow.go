package heddle

import (
	"context"
	"encoding/json"
	"errors"
	"iter"
	"log/slog"
	"time"

	"github.com/heddle-io/heddle/internal/errtext"
	"github.com/heddle-io/heddle/internal/flow"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/round"
)

// Errors of flows, to test for with [errors.Is].
var (
	// ErrRejected: somebody said no to an approval, or a flow replied with an error.
	ErrRejected = errors.New("rejected")
	// ErrUndecided: the limit of an approval is over.
	ErrUndecided = errors.New(errtext.Undecided)
)

// FlowKind is a type of flow: a workflow that is written as one function, which holds no
// worker while it waits. Create it with [NewFlowKind]. A flow goes wherever a job goes, and
// a FlowKind has the methods of a [Kind].
//
// There is one rule. The function runs again from its first line each time the flow wakes,
// so everything that changes the world or reads it belongs in a call: [Kind.Start], [RunStep],
// [Flow.Sleep], [Signal.Receive] and the like. A call finds its stored answer by its name.
// Repeated names are numbered, as in "charge#2", so calls of the same name must keep their order.
//
// Make every kind [FlowKind.Versioned]. Wrap each change of its calls in [Flow.Since], and run
// [Worker.Preview] before you deploy it.
type FlowKind[A, R any] struct {
	_     [0]*A // these two prevent conversions between kinds with different types
	_     [0]*R
	kind  untypedKind
	rules round.Rules
}

// asFlow returns the kind as that of a flow. FlowKind does not store the flag, so that its zero value is a flow too.
func (k untypedKind) asFlow() untypedKind {
	k.isFlow = true
	return k
}

// NewFlowKind returns a kind of flow. The name has 1 to 195 bytes. Of the options, Retry,
// Timeout and HeartbeatTimeout apply to each step, and Deadline to the whole flow. Uses is
// refused: give it to the jobs that the flow starts. Those inherit its priority, key, tenant
// and headers, but not its queue.
//
//go:noinline
func NewFlowKind[A, R any](name string, defaults ...JobOptions) FlowKind[A, R] {
	return FlowKind[A, R]{kind: newUntypedKind(name, defaults)}
}

// Strict returns the kind with a rule that protects open flows from releases. A flow that is
// past a line makes no new call there, and does not succeed. If it has an undo function, it does not fail above stored work either. It is stuck
// until the code is restored, or the change is wrapped in [Flow.Since]. So a renamed step does not run twice.
// The rule holds where the function is registered with the kind that Strict returns.
//
// Prefer [FlowKind.Versioned], which includes this rule and also keeps old workers from acting on what newer code has written.
func (k FlowKind[A, R]) Strict() FlowKind[A, R] {
	k.rules.Strict = true
	return k
}

// Resident returns the kind with an option for flows that make hundreds of calls or more. The worker may keep the function
// in memory where it waits, so that the next round continues there and costs no more than an early one. It holds no slot meanwhile.
//
// The one rule still applies. The function runs again from its first line whenever its calls have doubled, after a
// cancel, a retry or a failed attempt, on another worker, and if it was idle for long or memory was short. Deferred functions run
// when the worker lets go of it, and not at every wait. So do not hold a mutex or a span across a call, and do not expect the function
// to read a global variable again. The option holds where the function is registered with the kind that Resident returns.
func (k FlowKind[A, R]) Resident() FlowKind[A, R] {
	k.rules.Resident = true
	return k
}

// Name returns the name of the kind. The flow's job has the kind "flow:" and this name.
func (k FlowKind[A, R]) Name() string { return k.kind.name }

// Job returns the flow as work: to submit, to schedule, or to add to a graph.
//
//go:noinline
func (k FlowKind[A, R]) Job(args A, opts ...JobOptions) Job {
	return k.kind.asFlow().job(args, opts)
}

// Handle registers the function. Unlike the error of a job's handler, an error that it returns
// is final: steps and children have had their attempts by then. The flow then cancels its
// children and runs its [Flow.Undo] functions. After a success, it waits for its children.
//
// A panic or a lost worker never ends a flow. Its round is tried again, with the delays of its retry
// policy. A flow whose code fails is stuck until the code is corrected. A cancel ends it too, if the
// function has registered all the undo functions that the flow owes by the time it fails.
//
//go:noinline
func (k FlowKind[A, R]) Handle(w Registry, fn func(f *Flow, args A) (R, error)) {
	if fn == nil {
		k.kind.registerFlow(w, k.rules, nil)
		return
	}
	k.kind.registerFlow(w, k.rules, func(f *Flow, raw []byte) ([]byte, error) {
		var args A
		k.kind.decodeFlowArgs(f, raw, &args)
		result, err := fn(f, args)
		if err != nil {
			return nil, err
		}
		return encodeResult(f.round.Context(), result), nil
	})
}

// Do registers a function that has no result.
//
//go:noinline
func (k FlowKind[A, R]) Do(w Registry, fn func(f *Flow, args A) error) {
	if fn == nil {
		k.kind.registerFlow(w, k.rules, nil)
		return
	}
	k.kind.registerFlow(w, k.rules, func(f *Flow, raw []byte) ([]byte, error) {
		var args A
		k.kind.decodeFlowArgs(f, raw, &args)
		return nil, fn(f, args)
	})
}

// registerFlow registers a handler that runs one round of fn. If fn is nil, the registry reports the mistake.
func (k untypedKind) registerFlow(w Registry, rules round.Rules, fn func(f *Flow, args []byte) ([]byte, error)) {
	if fn == nil {
		w.Register(flow.Prefix+k.name, nil)
		return
	}
	rules.Known = k.known
	w.Register(flow.Prefix+k.name, func(ctx context.Context, raw []byte) ([]byte, error) {
		return round.Run(ctx, rules, func(r *round.Round) ([]byte, error) {
			return fn(&Flow{round: r}, r.Args(raw))
		})
	})
}

// decodeFlowArgs decodes the arguments of a flow. If they do not fit the type, the flow is stuck.
func (k untypedKind) decodeFlowArgs(f *Flow, raw []byte, into any) {
	err := decode(raw, into)
	f.round.DeclineIf(findUnknown(k.known, raw, pointeeType(into), err, inArguments("")))
	if err != nil {
		f.round.ExitStuck("%v", k.argsError(withoutValues(err)))
	}
	f.round.CheckArgs(gapsUnlessListed(k.known, raw, pointeeType(into)))
}

// Again returns an error that lets the flow begin anew with these arguments, once its children
// have ended. No Undo runs. A loop has to return Again before the flow has made 10,000 calls. Unless the kind is
// [FlowKind.Resident], each round repeats all earlier calls in memory, so a busy flow should do so after about a thousand.
//
// A flow that was submitted alone continues as a new run. That has its unique key, unread messages,
// published state, deadline and schedule. Calls on the old [Run] follow to the new one for as long as the
// engine keeps the old one; after that, use [Client.Find]. In a graph, a flow begins anew in its place.
//
//go:noinline
func (k FlowKind[A, R]) Again(args A) error {
	return k.kind.again(args)
}

//go:noinline
func (k untypedKind) again(args any) error {
	body, err := encode(args)
	return &round.AgainError{Kind: k.name, Args: body, ArgsErr: err}
}

// AgainWith is [FlowKind.Again] with other options. Again keeps those of the flow. AgainWith replaces them by the
// defaults that the kind has today, and by opts. What neither sets stays, headers are replaced one by one, and tags are added.
//
// It can change Queue, Priority, Key, Tenant, Timeout, HeartbeatTimeout, Retry, Tags and Headers. The name, the times and the
// unique key belong to the whole flow, so the flow is stuck if opts set one of them.
//
//go:noinline
func (k FlowKind[A, R]) AgainWith(args A, opts ...JobOptions) error {
	return k.kind.asFlow().againWith(args, opts)
}

func (k untypedKind) againWith(args any, opts []JobOptions) error {
	job := k.job(args, opts)
	again := &round.AgainError{Kind: k.name, Args: job.args, OptionsErr: errors.Join(job.err, job.opts.check())}
	for _, o := range opts {
		if o.Name != "" || !o.RunAt.IsZero() || o.Delay != 0 || o.WaitTimeout != 0 || o.Deadline != 0 || o.uniqueOptions() != (uniqueOptions{}) {
			again.OptionsErr = errors.New("Name, RunAt, Delay, WaitTimeout, Deadline and the unique key stay as they were submitted; leave them out")
		}
	}
	again.Options = job.spec(job.opts.proto())
	again.Options.Args = nil
	return again
}

// Call submits the flow and waits for its result, as [Kind.Call] does. Inside a flow, use Run.
//
//go:noinline
func (k FlowKind[A, R]) Call(ctx context.Context, c *Client, args A, opts ...JobOptions) (R, error) {
	var result R
	err := k.kind.asFlow().call(ctx, c, args, opts, &result)
	return result, err
}

// Result is [Kind.Result] for a flow.
//
//go:noinline
func (k FlowKind[A, R]) Result(ctx context.Context, path string) (R, error) {
	var result R
	err := readResult(ctx, handlerSource(ctx), path, k.kind.known, &result)
	return result, err
}

// Results is [Kind.Results] for a batch of flows.
//
//go:noinline
func (k FlowKind[A, R]) Results(ctx context.Context, path string) iter.Seq2[Member[R], error] {
	return readMembers[R](ctx, memberQuery{from: handlerSource(ctx), path: path, kind: k.kind.asFlow()})
}

// ResultOf is [Kind.ResultOf] for a flow. After Again, it returns the result of the last run.
//
//go:noinline
func (k FlowKind[A, R]) ResultOf(ctx context.Context, run *Run, path string) (R, error) {
	var result R
	err := readFlowResult(ctx, run, path, k.kind.known, &result)
	return result, err
}

// readFlowResult is readResult for a flow, which it follows through Again.
func readFlowResult(ctx context.Context, run *Run, path string, known *attempt.Known, into any) error {
	if path != "" {
		return readResult(ctx, run, path, known, into)
	}
	var body json.RawMessage
	err := readResult(ctx, run, "", nil, &body)
	_, continued := flow.ContinuedBy(body)
	mayBeDropped := errors.Is(err, ErrNotFound) && run.c != nil // the flow can outlive retention
	if continued || mayBeDropped {
		live, err := run.liveRun(ctx)
		if err != nil {
			return err
		}
		return readResult(ctx, live, "", known, into)
	}
	if err != nil {
		return err
	}
	if decodeOrDecline(ctx, versionedReader(ctx, known), known, decode, body, into, inResult("")) != nil { // readResult fails in the same way, with a better error
		setZero(into)
		return readResult(ctx, run, "", known, into)
	}
	return nil
}

// ResultsOf is [Kind.ResultsOf] for a batch of flows.
//
//go:noinline
func (k FlowKind[A, R]) ResultsOf(ctx context.Context, run *Run, path string) iter.Seq2[Member[R], error] {
	return readMembers[R](ctx, memberQuery{from: run, path: path, kind: k.kind.asFlow()})
}

// ArgsOf is [Kind.ArgsOf] for a flow.
//
//go:noinline
func (k FlowKind[A, R]) ArgsOf(m Member[R]) (A, error) {
	var args A
	err := k.kind.decodeMemberArgs(m.reader, m.Node, m.args, &args)
	return args, err
}

// Start is [Kind.Start] for a flow inside another.
//
//go:noinline
func (k FlowKind[A, R]) Start(f *Flow, args A, opts ...JobOptions) *Future[R] {
	return &Future[R]{future: k.kind.asFlow().start(f, args, pointeeType((*A)(nil)), opts)}
}

// Run is Start and Get. Outside a flow, use Call.
//
//go:noinline
func (k FlowKind[A, R]) Run(f *Flow, args A, opts ...JobOptions) (R, error) {
	var result R
	err := k.kind.asFlow().run(f, args, pointeeType((*A)(nil)), opts, &result)
	return result, err
}

// Map is [Kind.Map] for flows inside another.
//
//go:noinline
func (k FlowKind[A, R]) Map(f *Flow, args []A, opts ...JobOptions) ([]R, error) {
	var results []R
	err := k.kind.asFlow().mapAll(f, 0, args, opts, &results)
	return results, err
}

// MapN is [Kind.MapN] for flows: at most concurrency of them are under way at once, including those that are waiting.
//
//go:noinline
func (k FlowKind[A, R]) MapN(f *Flow, concurrency int, args []A, opts ...JobOptions) ([]R, error) {
	var results []R
	err := k.kind.asFlow().mapAll(f, concurrency, args, opts, &results)
	return results, err
}

// Flow is what the function of a flow makes its calls with. Only the function's own goroutine
// may use it, and not inside a step. It is not a context: what needs one belongs in a step, and so
// do the clock and random numbers.
//
// A call that has to wait ends the goroutine with [runtime.Goexit]. So deferred functions run
// at every wait and at a cancel, but calls in them count only after the function has returned. To clean up
// after a cancel, use [Flow.Undo]. With [FlowKind.Resident], the goroutine may block instead.
type Flow struct {
	round *round.Round
	log   *slog.Logger
}

func init() { round.Of = func(f any) *round.Round { return f.(*Flow).round } }

// Undo registers a function that runs if the flow fails or is cancelled: the last one first, until
// one returns an error. All children have ended by then, so Get tells it what they have done.
// Register it before the call that it undoes, which may do its work although it fails.
// Undo functions make calls as the flow's function does, and a cancel without force spares those unless it names them.
//
// A flow owes the undo functions that it has registered. If a release makes it stop or fail before it has
// registered as many again, or before it gets back to its stored work, it is stuck instead.
func (f *Flow) Undo(fn func() error) { f.round.Undo(fn) }

// Since reports whether the flow takes the new branch of a change that has this name. It is false in flows
// that an earlier release has brought past this line, and true in all others, and it stays so in later
// rounds. In a loop, it is false for past turns and true for new ones. List the name in [FlowKind.Versioned]; otherwise
// a versioned flow is stuck here.
//
// Call it once for a change, and keep the answer in a variable. In a later line, the same name has an answer of its own.
// Once no flow needs the old branch, remove it. Remove the call of Since in a later release, and leave its name in the list.
//
// If the kind is not versioned, the answer turns false if a worker whose code lacks this line has made a call of the old branch.
// Give the steps in which the branches differ names of their own then, because a stored step does not show which body it has run.
// A flow in which Since has been true is strict from then on: see [FlowKind.Strict].
func (f *Flow) Since(name string) bool { return f.round.Since(name) }

// Publish sets what [Run.Published] reads. The value is encoded whenever the flow stores
// something, so pass a pointer once.
func (f *Flow) Publish(state any) { f.round.Publish(state) }

// Tag gives the flow the tag "name=value", in place of an earlier value of that name. An empty value removes the
// tag. [JobFilter.Tag] and the search find the flow by it. It is stored before the next step, or when the flow waits
// or ends, and it stays through Again. Tag is not a call, so a release may add it anywhere.
//
// The name must not contain "=", and the bounds of [JobOptions.Tags] apply; otherwise the flow is stuck. Codecs do
// not encode tags, and every viewer sees them.
func (f *Flow) Tag(name, value string) { f.round.Tag(name, value) }

// Reply answers the message that was received last: with v, or with err if that is not nil. Only the
// first reply counts. It is sent before the next step, or when the flow waits or ends.
// A flow whose code later accepts a message that it has rejected, or rejects one that it has accepted, is stuck.
// To keep several messages open, use [Signal.Take].
func (f *Flow) Reply(v any, err error) {
	f.round.Reply(func() ([]byte, error) { return encode(v) }, err)
}

// Now returns the time of the newest answer that the function has read or, before the first
// one, the start of the flow. It is the same in every round, so it may lag behind the clock.
// A step or child that a release has added above the flow's place does not move it.
func (f *Flow) Now() time.Time { return time.UnixMicro(f.round.NowUs()).UTC() }

// ID returns that of the flow's run.
func (f *Flow) ID() string { return attempt.From(f.round.Context()).WorkflowID() }

// Path returns where the flow is in its run. It is empty for a flow that was submitted alone.
// If the flow or a batch around it has no name, Path fails the attempt.
func (f *Flow) Path() string { return f.round.Path() }

// Logger returns the logger of the flow's job. It is silent while the function repeats what an earlier
// round has done.
func (f *Flow) Logger() *slog.Logger {
	if f.log == nil {
		f.log = slog.New(&flowLogHandler{round: f.round, derive: func(base slog.Handler) slog.Handler { return base }})
	}
	return f.log
}
