package heddle

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/google/uuid"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/payload"
	"github.com/heddle-io/heddle/internal/protocol/bounds"
	"github.com/heddle-io/heddle/internal/uid"
	"github.com/heddle-io/heddle/sdk/internal/round"
)

// A chunk is a part of a graph that is sent as one message. These bound its size, and its nodes and edges together.
const (
	maxChunkBytes   = 1 << 20
	maxChunkEntries = 8192
)

// These estimate the encoded size of a node without its texts, of an edge, and of a parent without its path.
const (
	nodeBytes      = 48
	edgeBytes      = 12
	parentRefBytes = 8
)

// Encode serializes w as a heddle.v1.Submission message, the format in which engines store it. The ID comes from
// WorkflowOptions.ID, or is generated. Use Encode to deliver work to an engine without calling Submit, as sdkpgx does.
//
// The propagators of c add headers, and its codecs encode the arguments. The client may be nil; inside a handler, the
// worker's codecs are then used.
func Encode(ctx context.Context, c *Client, w Work) (id string, body []byte, err error) {
	if err := checkListsAreNew(w); err != nil {
		return "", nil, err
	}
	codecs := codecsFor(ctx, c)
	s, err := newSubmissionWithGraph(ctx, c, w, codecs)
	if err == nil && codecs != nil {
		s, err = payload.TransformCopy(ctx, s, codecs.Encode)
	}
	if err != nil {
		return "", nil, err
	}
	body, err = proto.MarshalOptions{Deterministic: true}.Marshal(s)
	if err != nil {
		return "", nil, fmt.Errorf("encode the work: %w", err)
	}
	noteSubmitted(w)
	return s.GetId(), body, nil
}

// newSubmissionWithGraph is newSubmission, but adds the whole graph of a workflow.
func newSubmissionWithGraph(ctx context.Context, c *Client, w Work, codecs payload.Chain) (*heddlev1.Submission, error) {
	s, err := newSubmission(ctx, c, w, codecs)
	if err != nil {
		return nil, err
	}
	if wf, ok := w.(*Workflow); ok {
		graph, err := wf.Group.joinChunks(ctx, codecs)
		if err != nil {
			return nil, err
		}
		s.Work = &heddlev1.Submission_Graph{Graph: graph}
	}
	return s, nil
}

// newSubmission checks a work, and returns its message. That of a workflow still lacks the graph. c may be nil.
// The codecs hash the key of UniqueByArgs. The arguments are still plain.
func newSubmission(ctx context.Context, c *Client, w Work, codecs payload.Chain) (*heddlev1.Submission, error) {
	round.NoticeClientCall()
	s := &heddlev1.Submission{}
	switch w := w.(type) {
	case Job:
		if err := w.check(); err != nil {
			return nil, invalid(err)
		}
		if err := errors.Join(w.opts.check(), w.checkLone(), w.addUniqueKey(s, codecs)); err != nil {
			return nil, invalid(withLocation(fmt.Sprintf("job of kind %q", w.kind), err))
		}
		spec := w.spec(w.optionsProto())
		if w.isFlow {
			s.Work = &heddlev1.Submission_Flow{Flow: spec}
		} else {
			s.Work = &heddlev1.Submission_Job{Job: spec}
		}
	case *Workflow:
		if w == nil || w.builder == nil {
			return nil, invalid(errors.New("workflow: empty; create it with NewWorkflow"))
		}
		if err := w.Group.check(); err != nil {
			return nil, invalid(err)
		}
		s.Name = w.name
		s.Id = w.opts.ID
		s.Root = BatchOptions{Tolerance: w.opts.Tolerance, Open: w.opts.Open, Priority: w.opts.Priority}.proto()
		s.Headers = maps.Clone(w.opts.Headers)
		s.Tags = slices.Clone(w.opts.Tags)
		s.Tenant = w.opts.Tenant
		if err := w.opts.uniqueOptions().addTo(s); err != nil {
			return nil, invalid(withLocation("workflow", err))
		}
	default:
		return nil, invalid(errors.New("work: nil; pass a Job or a *Workflow"))
	}
	if s.Id == "" {
		s.Id = uid.New().String()
	} else {
		id, err := uuid.Parse(s.Id)
		if err != nil || id.Version() != 7 || id.Variant() != uuid.RFC4122 {
			return nil, invalid(fmt.Errorf("id %q: must be a UUIDv7", s.Id))
		}
		s.Id = id.String() // Parse accepts several forms, but engines only this one
	}
	s.Headers = c.inject(ctx, s.Headers)
	if err := checkHeaders(s.Headers); err != nil { // propagators may have added some
		return nil, invalid(err)
	}
	return s, nil
}

// invalid wraps an error so that errors.Is finds ErrInvalid in it.
func invalid(err error) error {
	if errors.Is(err, ErrInvalid) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrInvalid, err)
}

// sequenceError says that a sequence of jobs has yielded an error, or may have been cut short. It comes from the user's
// code, so no call is repeated for it, whatever it wraps.
type sequenceError struct{ error }

func (e *sequenceError) Unwrap() error { return e.error }

// isFaultOfWork reports whether an error comes from the work itself, so that no engine would accept it.
func isFaultOfWork(err error) bool {
	var s *sequenceError
	return errors.Is(err, ErrInvalid) || errors.As(err, &s)
}

// noRetryIfInvalid makes the error of a graph final if it is a mistake that the next attempt would make again.
// It leaves the error of a sequence as it is, whatever that wraps.
func noRetryIfInvalid(err error) error {
	var fromSequence *sequenceError
	if errors.Is(err, ErrInvalid) && !errors.As(err, &fromSequence) {
		return NoRetry(err)
	}
	return err
}

// checkLone returns an error if the job only makes sense in a graph.
func (j *Job) checkLone() error {
	if j.wait != nil {
		return errors.New("a wait (such as a timer or signal wait) submitted on its own would do nothing; add it to a workflow")
	}
	if j.hasOwnName {
		return fmt.Errorf("name %q: a job submitted on its own cannot have a name; leave it empty", j.opts.Name)
	}
	return nil
}

// encode numbers the nodes in the group depth first, and passes the graph to emit
// in chunks: first all nodes, then all edges. last is true for the last chunk.
// The codecs hash the keys of EndedKey. The arguments are still plain.
func (g *Group) encode(ctx context.Context, codecs payload.Chain, emit func(chunk *heddlev1.Graph, last bool) error) error {
	e := &encoder{emit: emit, chunk: &heddlev1.Graph{}, sign: 1, headers: g.builder.headers, codecs: codecs}
	if !g.isWorkflow {
		e.sign = -1
	}
	if !g.builder.runAt.IsZero() {
		e.runAt = timestamppb.New(g.builder.runAt)
	}
	if err := g.builder.whileFrozen(func() error { return e.encodeGraph(ctx, g) }); err != nil {
		return err
	}
	return emit(e.chunk, true)
}

// encoder turns the groups of one graph into chunks.
type encoder struct {
	emit       func(chunk *heddlev1.Graph, last bool) error
	chunk      *heddlev1.Graph // the one that is being filled
	chunkBytes int             // an estimate of its size
	maxEntries int             // if not zero, it replaces maxChunkEntries
	numbers    []int32         // the number that each node has got, by Node.index
	nodeCount  int32
	// sign is -1 for a graph that is added to a workflow. Its nodes have negative numbers until the engine gives them real ones.
	sign    int32
	runAt   *timestamppb.Timestamp // WorkflowOptions.RunAt, or nil
	headers map[string]string      // for all jobs
	codecs  payload.Chain

	options optionsCache
}

// reserve counts the bytes of a node or edge that is about to be added. If the chunk is full, it emits that first and begins another.
func (e *encoder) reserve(bytes int) error {
	count := len(e.chunk.Nodes) + len(e.chunk.Edges)
	if count > 0 && (e.chunkBytes+bytes > maxChunkBytes || count >= cmp.Or(e.maxEntries, maxChunkEntries)) {
		if err := e.emit(e.chunk, false); err != nil {
			return err
		}
		e.chunk = &heddlev1.Graph{}
		e.chunkBytes = 0
	}
	e.chunkBytes += bytes
	return nil
}

// encodeGraph encodes the nodes and then the edges of the graph whose outermost group is g. It does not emit the last chunk.
func (e *encoder) encodeGraph(ctx context.Context, g *Group) error {
	switch {
	case g.builder.iteratorErr != nil:
		return g.builder.iteratorErr
	case len(g.builder.sequences) > 0 && ctx.Err() != nil:
		return cutShortError(ctx)
	}
	e.numbers = make([]int32, len(g.builder.nodes))
	if err := e.encodeGroup(g, 0); err != nil {
		return err
	}
	for _, n := range g.builder.nodes {
		for _, p := range n.parents {
			if p.node == nil {
				continue // a parent from Existing is in the child's NodeSpec
			}
			edge := &heddlev1.Edge{Parent: e.numbers[p.node.index], Child: e.numbers[n.index], On: uint32(p.on)}
			if err := e.reserve(edgeBytes); err != nil {
				return err
			}
			e.chunk.Edges = append(e.chunk.Edges, edge)
		}
	}
	return nil
}

// encodeGroup encodes the members of a group. container is the number of its batch, or 0 at the top.
func (e *encoder) encodeGroup(g *Group, container int32) error {
	var names map[string]struct{} // those of the jobs from sequences, which g.names does not have
	encodeJob := func(spec *heddlev1.NodeSpec) error {
		name := spec.GetName()
		if name != "" {
			_, taken := g.names[name]
			if _, isRepeated := names[name]; taken || isRepeated {
				return invalid(fmt.Errorf("%s: two nodes are named %q; names must be unique within a batch", g.location(), name))
			}
			if names == nil {
				names = make(map[string]struct{})
			}
			names[name] = struct{}{}
		}
		spec.Container = container
		_, err := e.addNode(spec, nodeBytes+len(name)+e.completeWork(spec))
		return err
	}
	for _, it := range g.items {
		var err error
		if it.node != nil {
			err = e.encodeNode(it.node, container)
		} else {
			err = it.jobs.each(encodeJob)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// optionsCache has the checked and encoded options of the last job, because consecutive jobs usually share theirs.
type optionsCache struct {
	opts    *JobOptions
	isTyped bool
	encoded *heddlev1.JobOptions // several messages share it
}

// load checks and encodes the options of a job in a graph, unless the last job had the same.
func (c *optionsCache) load(job *Job) error {
	if job.opts == c.opts && job.isTyped == c.isTyped {
		return nil
	}
	if err := errors.Join(job.opts.check(), job.opts.uniqueOptions().checkInGraph()); err != nil {
		return err
	}
	*c = optionsCache{opts: job.opts, isTyped: job.isTyped, encoded: job.optionsProto()}
	return nil
}

// setWork puts a job, flow or wait into the spec of its node. options is j.optionsProto().
func (j *Job) setWork(spec *heddlev1.NodeSpec, options *heddlev1.JobOptions) {
	switch {
	case j.isFlow:
		spec.Node = &heddlev1.NodeSpec_Flow{Flow: j.spec(options)}
	case j.wait != nil:
		spec.Node = &heddlev1.NodeSpec_Wait{Wait: j.wait}
	default:
		spec.Node = &heddlev1.NodeSpec_Job{Job: j.spec(options)}
	}
}

// completeWork applies the settings of the graph to the job, flow or wait of a node, and estimates its encoded size.
// Every job gets the RunAt of the workflow, not only those without parents. Otherwise a job after an empty batch would
// start at once.
func (e *encoder) completeWork(spec *heddlev1.NodeSpec) (size int) {
	if w := spec.GetWait(); w != nil {
		spec.Node = &heddlev1.NodeSpec_Wait{Wait: e.completeWait(w)}
		return proto.Size(w)
	}
	job := flow.Spec(spec)
	if e.runAt != nil && (job.RunAt == nil || job.RunAt.AsTime().Before(e.runAt.AsTime())) {
		job.RunAt = e.runAt
	}
	if len(e.headers) > 0 {
		job.Options = withGraphHeaders(job.Options, e.headers)
	}
	return proto.Size(job)
}

// withGraphHeaders returns a copy of a job's options with the headers of its graph. The job's own headers win.
func withGraphHeaders(options *heddlev1.JobOptions, headers map[string]string) *heddlev1.JobOptions {
	completed := cmp.Or(proto.CloneOf(options), &heddlev1.JobOptions{})
	completed.Headers = headers
	if own := options.GetHeaders(); len(own) > 0 {
		completed.Headers = maps.Clone(headers)
		maps.Copy(completed.Headers, own)
	}
	return completed
}

// completeWait returns a wait with the settings of the graph. It does not change w.
func (e *encoder) completeWait(w *heddlev1.WaitSpec) *heddlev1.WaitSpec {
	if key := w.GetEnded().GetUnique(); key != "" && e.codecs != nil {
		w = proto.CloneOf(w)
		w.Ended.Unique = e.codecs.UniqueKey(key)
	}
	if e.runAt != nil && w.GetFor() != nil { // the wait must not end before it has lasted that long after RunAt
		w = proto.CloneOf(w)
		w.Until = timestamppb.New(e.runAt.AsTime().Add(w.GetFor().AsDuration()))
	}
	return w
}

// encodeNode encodes a node and, if it is a batch, its members.
func (e *encoder) encodeNode(n *Node, container int32) error {
	spec := &heddlev1.NodeSpec{
		Name:      n.name,
		Container: container,
		Parents:   int32(len(n.parents)),
		Children:  int32(n.children),
		Hold:      n.hold,
		Cleanup:   n.cleanup,
		Producer:  n.producer,
	}
	if n.join == joinAny || n.join == joinAtLeast {
		spec.Join = int32(n.joinCount)
	}
	size := nodeBytes + len(n.name)
	for _, p := range n.parents {
		if p.node == nil {
			ref := &heddlev1.ParentRef{Path: p.path, On: outcomeList(p.on)}
			spec.After = append(spec.After, ref)
			size += len(p.path) + parentRefBytes
		}
	}
	if n.members == nil {
		if err := e.options.load(&n.job); err != nil {
			return err
		}
		n.job.setWork(spec, e.options.encoded)
		size += e.completeWork(spec)
	} else {
		spec.Node = &heddlev1.NodeSpec_Batch{Batch: n.batch.proto()}
	}
	number, err := e.addNode(spec, size)
	if err != nil {
		return err
	}
	e.numbers[n.index] = number
	if n.members != nil {
		return e.encodeGroup(n.members, number)
	}
	return nil
}

// addNode adds a node to the chunk, and returns its number.
func (e *encoder) addNode(spec *heddlev1.NodeSpec, size int) (int32, error) {
	if err := e.reserve(size); err != nil {
		return 0, err
	}
	e.chunk.Nodes = append(e.chunk.Nodes, spec)
	e.nodeCount++
	return e.sign * e.nodeCount, nil
}

func outcomeList(set Outcome) []heddlev1.Outcome {
	var list []heddlev1.Outcome
	for _, o := range []Outcome{Succeeded, Failed, Cancelled, Skipped} {
		if set&o != 0 {
			list = append(list, heddlev1.Outcome(o))
		}
	}
	return list
}

// joinChunks encodes the group's graph, and joins the chunks into one message.
func (g *Group) joinChunks(ctx context.Context, codecs payload.Chain) (*heddlev1.Graph, error) {
	graph := &heddlev1.Graph{}
	err := g.encode(ctx, codecs, func(chunk *heddlev1.Graph, _ bool) error {
		appendChunk(graph, chunk)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return graph, nil
}

func appendChunk(graph, chunk *heddlev1.Graph) {
	graph.Nodes = append(graph.Nodes, chunk.Nodes...)
	graph.Edges = append(graph.Edges, chunk.Edges...)
}

// checkText returns an error for a text that is too long, or that protobuf or Postgres would refuse. what names it in the error.
func checkText(what, text string) error {
	if len(text) > bounds.Text {
		return fmt.Errorf("%s: %d bytes, but at most %d are allowed", what, len(text), bounds.Text)
	}
	if !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
		return fmt.Errorf("%s %q: must be UTF-8 without zero bytes", what, text)
	}
	return nil
}

// checkName is checkText for the name of a node, which also becomes a part of paths.
func checkName(what, name string) error {
	if strings.Contains(name, "/") {
		return fmt.Errorf(`%s %q: must not contain "/"`, what, name)
	}
	return checkText(what, name)
}

func checkHeaders(headers map[string]string) error {
	if len(headers) == 0 {
		return nil
	}
	var errs []error
	if len(headers) > bounds.Headers {
		errs = append(errs, fmt.Errorf("%d headers, but at most %d are allowed", len(headers), bounds.Headers))
	}
	for _, k := range slices.Sorted(maps.Keys(headers)) {
		v := headers[k]
		switch {
		case k == "":
			errs = append(errs, errors.New("headers: one of the keys is empty"))
		case len(v) > bounds.HeaderValue:
			errs = append(errs, fmt.Errorf("header %q: the value has %d bytes, but at most %d are allowed", k, len(v), bounds.HeaderValue))
		case !utf8.ValidString(v) || strings.ContainsRune(v, 0):
			errs = append(errs, fmt.Errorf("header %q: the value must be UTF-8 without zero bytes", k))
		}
		errs = append(errs, checkText("header", k))
	}
	return errors.Join(errs...)
}

func checkTags(tags []string) error {
	var errs []error
	if len(tags) > bounds.Tags {
		errs = append(errs, fmt.Errorf("%d tags, but at most %d are allowed", len(tags), bounds.Tags))
	}
	for _, tag := range tags {
		if tag == "" {
			errs = append(errs, errors.New("tag: empty"))
		}
		errs = append(errs, checkText("tag", tag))
	}
	return errors.Join(errs...)
}
