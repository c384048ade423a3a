package sdktest

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/uid"
)

// maxLaps is how often a flow may begin anew while the clock stands still and it receives no message.
const maxLaps = 10_000

// beginAgain lets a flow that has returned Again begin anew: as a new run, or in its place in a graph.
// with has the options that change, or is nil.
func (r *Run) beginAgain(id dag.ID, args []byte, with *heddlev1.JobSpec) {
	e, old := r.e, r.jobs[id]
	e.t.Helper()
	f := old.flow
	if !f.lapsAt.Equal(e.now) || slices.ContainsFunc(f.calls, func(c *heddlev1.Call) bool { return c.GetMessage() != 0 }) {
		f.laps, f.lapsAt = 0, e.now
	}
	f.laps++
	if f.laps >= maxLaps {
		e.t.Fatalf("sdktest: %s has returned Again %d times without waiting for a time or a message; add a sleep or an exit condition", r.calledFlow(id), f.laps)
	}
	r.stopRepairs(id)
	if with != nil {
		old.changeOptions(with)
		old.setTags(f.tags)
	}
	if !r.isSingle(id) {
		f.again = args
		if err := r.forget(id, 0, true); err != nil {
			e.t.Fatalf("sdktest: %s: %v", r.called(id), err)
		}
		r.park(id, true)
		return
	}
	for _, j := range r.jobs {
		j.turn++
	}
	spec := proto.CloneOf(old.spec)
	spec.Kind, spec.Args, spec.RunAt = strings.TrimPrefix(spec.GetKind(), flow.Prefix), args, nil
	next := r.successor(spec, r.headers)
	r.handOver(next, flow.HandOverAtAgain)
	next.origin = r.origin
	next.jobs[1].stamp = r.keyOf(1).NextRun().Stamp(next.id)
	next.sim.Begin(1) // the run that Again starts counts as begun, even before its first round
	r.keepAsEarlier()
	*r.state = *next.state // so the key, the schedule and every Run have the new run
	j := r.jobs[1]
	j.flow.published, j.flow.laps, j.flow.lapsAt = f.published, f.laps, f.lapsAt
	j.flow.owed = f.owed.anew()
	j.flow.tags = f.tags
	j.flow.mark, j.flow.earlierMark = f.earlierMark, f.earlierMark
	for _, m := range j.flow.mail {
		m.run = r
	}
	j.deadline, j.expires = old.deadline, old.deadline
	r.queue(&e.waiting, 1, e.now)
	r.becomeTarget()
}

// changeOptions replaces the options of a flow by those that are set.
func (j *job) changeOptions(with *heddlev1.JobSpec) {
	spec := proto.CloneOf(j.spec)
	spec.Queue, spec.Priority = cmp.Or(with.GetQueue(), spec.GetQueue()), cmp.Or(with.GetPriority(), spec.GetPriority())
	spec.Key, spec.Tenant = cmp.Or(with.GetKey(), spec.GetKey()), cmp.Or(with.GetTenant(), spec.GetTenant())
	spec.Options = flow.OptionsAfterAgain(spec.GetOptions(), with.GetOptions())
	j.spec, j.priority = spec, cmp.Or(with.GetPriority(), j.priority)
}

// startNext starts another run of a flow that was submitted alone and is about to end, if it has left
// messages from PostOrStart unread. The first of them has then had its start.
func (r *Run) startNext(o dag.Outcome) {
	e, f := r.e, r.jobs[1].flow
	e.t.Helper()
	i := slices.IndexFunc(f.mail, func(m *message) bool { return m.start != nil })
	h := e.holders[r.unique.GetUnique()]
	if i < 0 || h == nil || r.sim.Node(1).Cancelled {
		return
	}
	if h.next != nil && h.next.work == r.work {
		return // that run gets the messages
	}
	if h.hold().OutlastsRun(o == dag.Succeeded) {
		return
	}
	first := f.mail[i]
	next := r.successor(first.start.GetFlow(), first.start.GetHeaders())
	r.handOver(next, flow.HandOverToStartedRun(o == dag.Succeeded))
	first.start = nil
	h.run, e.latest[r.unique.GetUnique()] = next, next
	for _, s := range e.schedules {
		if i := slices.IndexFunc(s.runs, func(own *Run) bool { return own.state == r.state }); i >= 0 {
			s.runs[i] = next
		}
	}
	next.start()
}

// successor returns the run that follows a flow which was submitted alone, under its unique key.
func (r *Run) successor(spec *heddlev1.JobSpec, headers map[string]string) *Run {
	r.e.t.Helper()
	s := proto.CloneOf(r.unique)
	s.Id, s.Headers, s.Work = uid.New().String(), headers, &heddlev1.Submission_Flow{Flow: spec}
	next, err := r.e.begin(s)
	if err != nil {
		r.e.t.Fatalf("sdktest: cannot start the next run of %s: %v", r.calledFlow(1), err)
	}
	next.work = r.work
	return next
}

// rewind lets a flow that has ended run again from one of its calls.
func (r *Run) rewind(id dag.ID, from *heddlev1.Call, accepted despite) error {
	switch {
	case r.sim.Node(id).State != dag.Ended:
		return errors.New("the flow has not finished; to run it again from this call, wait until it has, or force-cancel it, which skips its undo functions")
	case !flow.CanRewind(r.jobs[id].flow.calls, int(from.GetPlace())):
		wayOut := "use RetryFresh to run the whole flow again"
		if child := r.jobs[dag.ID(from.GetNode())]; child != nil && child.flow != nil && child.flow.mark.Problem {
			wayOut = "that call is a child flow with incomplete compensation, so " + flow.UndoByHand
		}
		return flow.ExplainNoRewind(from.GetName(), wayOut)
	}
	retry := dag.Event{Kind: dag.Retry, Node: id, Force: true, Downstream: true}
	if d, err := r.sim.Decide(retry); err == nil { // otherwise, the rules decide again after the changes below
		if err := r.checkConflicts(retry, &d, accepted); err != nil {
			return err
		}
	}
	f := r.jobs[id].flow
	for _, c := range f.calls[from.GetPlace():] {
		if c.GetNode() != 0 && r.sim.Node(dag.Root).NumRepairs > 0 { // a cancel reaches the repairs in it
			r.must(dag.Event{Kind: dag.Cancel, Node: dag.ID(c.GetNode())})
		}
	}
	if err := r.forget(id, from.GetPlace(), false); err != nil {
		return err
	}
	if err := r.command(retry); err != nil {
		return err
	}
	attach := dag.Event{Kind: dag.Attach, Node: id}
	for _, c := range flow.UnreadBatches(f.calls) {
		attach.Members = append(attach.Members, dag.ID(c.GetNode()))
	}
	_, err := r.apply(attach)
	return err
}

// forget lets a flow forget its calls from a place on. Their messages return to the mailbox, unless keep is set.
func (r *Run) forget(id dag.ID, from int32, keep bool) error {
	f := r.jobs[id].flow
	r.dropDeliveries(id, from)
	use := dag.Event{Kind: dag.Use, Node: id}
	for _, c := range f.calls[from:] {
		if node := dag.ID(c.GetNode()); node != 0 {
			r.freeName(node)
			use.Members = append(use.Members, node)
		}
	}
	for _, m := range f.mail {
		switch {
		case !m.taken:
		case m.takenBy < from:
			m.unbound = m.unbound || m.reply.GetCalls() > from
		case keep:
			m.takenBy = -1
		default:
			m.taken, m.reply, m.unbound = false, nil, false
		}
	}
	if keep {
		f.beginLap()
	} else {
		f.countForgotten(f.calls[from:])
	}
	f.calls, f.era, f.unreached, f.called = f.calls[:from], f.era+1, nil, f.called && from > 0
	f.owed = f.owed.anew()
	f.keepOpenMark()
	_, err := r.apply(use)
	return err
}
