package heddle

import (
	"context"
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/sdk/internal/round"
)

// callChunk is how many jobs of a sequence a flow sends at once. The idempotency keys of those jobs depend on it.
const callChunk = 2000

// Batch starts a graph of up to 10,000 nodes, and sequences ([Group.AddSeq]) of any length. Nothing in it
// starts before all of it is stored. Until then, fill may be called again, and need not add the same
// jobs. If a sequence yields an error, the flow's retry policy applies as for a step.
//
// Get returns the counts of the direct members, also with an error. To sum up their results, read
// [Kind.Results] at the future's Path inside a step.
func (f *Flow) Batch(name string, fill func(ctx context.Context, g *Group), opts ...BatchOptions) *Future[Counts] {
	if fill == nil {
		f.r.ExitStuck("batch %q: the function is nil", name)
	}
	c := f.r.Batch(round.CallKey{Name: name, Type: heddlev1.CallType_CALL_TYPE_BATCH}, filler(f, fill, opts))
	return &Future[Counts]{c: c, read: func(c *round.Call) (Counts, error) {
		counts := countsOf(c.GetCounts())
		if c.GetOutcome() == heddlev1.Outcome_OUTCOME_SUCCEEDED {
			return counts, nil
		}
		why := c.GetError()
		if why == "" {
			why = fmt.Sprintf("of its %d members, %d failed, %d were cancelled and %d were skipped", counts.Total, counts.Failed, counts.Cancelled, counts.Skipped)
		}
		return counts, errorOf(c, c.GetName(), c.GetOutcome(), why)
	}}
}

// filler returns what makes the nodes of a batch: first those that fill has added one by one, with
// their edges, and then the jobs of its sequences.
func filler(f *Flow, fill func(context.Context, *Group), opts []BatchOptions) round.Fill {
	return func(ctx context.Context, name string, cleanup bool, add func(*heddlev1.Graph, *int32) error) error {
		top := &Group{b: &builder{headers: handedOn(ctx)}}
		batch := top.Batch(name, opts...)
		batch.n.cleanup = cleanup
		fill(ctx, &batch.Group)
		if n := len(top.b.nodes) - 1; n > flow.Calls {
			return NoRetry(invalid(fmt.Errorf("the batch has %d nodes, but at most %d are allowed outside sequences; add jobs without edges with AddAll or AddSeq", n, flow.Calls)))
		}
		checked := func(graph *heddlev1.Graph, into *int32) error {
			for _, n := range graph.GetNodes() {
				if spec := flow.Spec(n); len(spec.GetArgs()) > f.r.MaxBodyBytes() {
					return invalid(fmt.Errorf("a job of kind %q has %d bytes of arguments, but at most %d are allowed; keep them elsewhere and pass a key", spec.GetKind(), len(spec.GetArgs()), f.r.MaxBodyBytes()))
				}
			}
			return add(graph, into)
		}
		err := sendBatch(top, checked)
		if own := (*sequenceError)(nil); errors.Is(err, ErrInvalid) && !errors.As(err, &own) {
			return NoRetry(err) // the next attempt would make the same mistake
		}
		return err
	}
}

func sendBatch(top *Group, add func(*heddlev1.Graph, *int32) error) error {
	sequences := map[*Node]*Group{}
	for _, n := range top.b.nodes {
		if g := n.group; g != nil {
			later := &Group{b: g.b, node: n, names: g.names}
			var now []item
			for _, it := range g.items {
				if it.node != nil {
					now = append(now, it)
				} else {
					later.items = append(later.items, it)
				}
			}
			g.items, sequences[n] = now, later
		}
	}
	graph, err := top.whole()
	if err == nil {
		err = add(graph, nil)
	}
	place := int32(-1) // in the order of the graph, which is depth first
	var walk func(g *Group)
	walk = func(g *Group) {
		for _, it := range g.items {
			place++
			if err != nil || it.node.group == nil {
				continue
			}
			into := place
			e := &encoder{chunk: &heddlev1.Graph{}, sign: -1, headers: top.b.headers, most: callChunk, emit: func(chunk *heddlev1.Graph, _ bool) error { return add(chunk, &into) }}
			err = e.group(sequences[it.node], 0)
			if err == nil && len(e.chunk.Nodes) > 0 {
				err = add(e.chunk, &into)
			}
			walk(it.node.group)
		}
	}
	walk(top)
	return err
}

// Map runs a job for each argument from a flow, as one batch, and waits for all of them. It returns the
// results in order, or the error of the first that did not succeed. The call is named as in [Kind.Start].
// With a Name, the same arguments may come in another order in a later round, and the results follow them.
// If each job needs an Undo, use Start in a loop. For more than 10,000, use [Flow.Batch].
func (k Kind[A, R]) Map(f *Flow, args []A, opts ...JobOptions) ([]R, error) {
	return mapAll[A, R](f, k.Job, args, opts)
}

func mapAll[A, R any](f *Flow, job func(A, ...JobOptions) Job, args []A, opts []JobOptions) ([]R, error) {
	if len(args) == 0 {
		return []R{}, nil
	}
	first := job(args[0], opts...)
	named := namedAs(f, &first, heddlev1.CallType_CALL_TYPE_MAP)
	if len(args) > flow.Calls {
		f.r.ExitTooLarge("the call %q has %d arguments, but Map takes at most %d; use Flow.Batch", named.Name, len(args), flow.Calls)
	}
	nameless := *first.opts
	nameless.Name = ""
	c := f.r.Batch(named, filler(f, func(_ context.Context, g *Group) {
		g.AddAll(func(yield func(Job) bool) {
			for _, a := range args {
				j := job(a)
				j.opts, j.named = &nameless, false
				if !yield(j) {
					return
				}
			}
		})
	}, nil))
	c.Await()
	if c.Guessed() {
		return make([]R, len(args)), nil
	}
	members := c.GetMembers()
	switch total := int(c.GetCounts().GetTotal()); {
	case c.GetCounts() == nil || total < len(args) && c.GetOutcome() == heddlev1.Outcome_OUTCOME_CANCELLED:
		return nil, errorOf(c, c.GetName(), c.GetOutcome(), c.GetError())
	case total != len(args):
		f.r.ExitStuck("the call %q was started with %d arguments, but now has %d; take what changes from a step", c.GetName(), total, len(args))
	case len(members) < total:
		f.r.ExitTooLarge("the arguments and results of the call %q have more than %d MiB; use Flow.Batch, and read the results inside a step", c.GetName(), flow.Bytes>>20)
	}
	encoded := make([][]byte, len(args))
	for i, a := range args {
		encoded[i] = job(a).args
	}
	i, difference := firstOtherArgs[A](members, encoded)
	if difference != "" && !named.IsExact {
		f.r.ExitStuck("job %d of the call %q was started with other arguments than it has now: %s; restore the old code, take clocks and random numbers from a step, and sort the keys of a map",
			i+1, c.GetName(), difference)
	}
	if difference != "" {
		members = inOrderOf[A](encoded, members)
	}
	results := make([]R, len(args))
	for i, m := range members {
		if m.GetOutcome() != heddlev1.Outcome_OUTCOME_SUCCEEDED {
			return nil, errorOf(c, fmt.Sprintf("job %d of %s", i+1, c.GetName()), m.GetOutcome(), m.GetError())
		}
		results[i] = fitting[R](c, m.GetResult())
	}
	return results, nil
}
