package round

import (
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// Fill makes the nodes of a batch. It passes the batch itself to add first, with what is inside it, and then
// any number of jobs for the batch that comes into nodes after it. It must stop at an error from add.
type Fill func(ctx context.Context, name string, cleanup bool, add func(graph *heddlev1.Graph, into *int32) error) error

// errLeft ends a Fill whose round is over.
var errLeft = errors.New("the round of the flow is over")

// Batch makes a call whose node is a batch. Large ones are stored in parts, and start after the last.
// If an earlier round has left one unfinished, it is cancelled and filled anew. An error of fill counts as that of a step.
func (r *Round) Batch(n CallKey, fill Fill) *Call {
	name, c := r.find(n)
	refill := c != nil && (c.GetFilling() || c.GetUnfilled() && c.forgiven())
	if c == nil {
		r.room()
	}
	switch {
	case c != nil && !refill:
		return c
	case r.halted():
		return r.unmade(name)
	case c == nil:
		c = r.make(name, n)
	case c.Running():
		r.leaveIf(r.cancel(c))
	}
	if r.preview != nil {
		r.guess(c)
		return c
	}
	r.goOn()
	old := c.GetNode()
	m := c.edit()
	m.Filling, m.Unfilled, m.Outcome, m.Error, m.Counts, m.CancelRequested = true, false, 0, "", nil, false

	var left *exit
	var held []*heddlev1.CallNodes // until it is known that they are not for nothing
	size, parts := 0, false
	hand := func() {
		if old != 0 {
			r.out.abandoned, old = append(r.out.abandoned, old), 0
		}
		for _, nodes := range held {
			r.addNodes(c, nodes)
		}
		held, size = nil, 0
	}
	err := r.filling(func(ctx context.Context) error {
		return fill(ctx, name, r.undoing, func(graph *heddlev1.Graph, into *int32) error {
			held = append(held, &heddlev1.CallNodes{Graph: graph, Into: into})
			size += proto.Size(graph) + writeBytes/writeNodes*len(graph.GetNodes())
			if size+r.out.bytes < writeBytes {
				return nil
			}
			hand()
			left, parts = r.write(), true
			if left != nil {
				return errLeft
			}
			return nil
		})
	})
	r.leaveIf(left)
	if err != nil {
		r.unfilled(c, err)
		return c
	}
	if parts {
		held = append(held, &heddlev1.CallNodes{Into: new(int32)})
	}
	hand()
	m = c.edit()
	m.Filling, m.Life = false, r.state.GetLife()
	return c
}

// filling runs the user's code that makes the nodes of a batch.
func (r *Round) filling(fill func(context.Context) error) error {
	r.inStep.Store(true)
	defer r.inStep.Store(false)
	return fill(r.ctx)
}

// unfilled counts the error of a Fill. If that is final, the call has failed, and what was stored of its batch is cancelled.
func (r *Round) unfilled(c *Call, err error) {
	r.failedWork(c, err)
	outcome := c.GetOutcome()
	c.Outcome = 0
	if c.Running() {
		r.leaveIf(r.cancel(c))
	}
	m := c.edit()
	m.Filling, m.Unfilled, m.Outcome = false, true, outcome
}
