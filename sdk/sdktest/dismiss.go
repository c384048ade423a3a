package sdktest

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/internal/flow"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/rules/approval"
	"github.com/heddle-io/heddle/internal/rules/conflict"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/attempt"
	"github.com/heddle-io/heddle/sdk/internal/jsonvalue"
)

// Dismiss simulates [heddle.Run.Dismiss]. Depending on what the path names, it does one of the following:
//
//   - Marks a failed or cancelled job as succeeded.
//   - Replaces the result of a flow's child, step or Map job.
//   - Lets a flow that is stuck on missing undo functions continue with the ones that are registered.
//
// The result may be nil. Call Drain afterwards to run the work that follows. If the dismissal is refused, the test
// fails immediately. To pass options or to expect a refusal, use [Run.TryDismiss].
func (r *Run) Dismiss(path string, result any) {
	r.e.t.Helper()
	if err := r.TryDismiss(path, result, heddle.DismissOptions{}); err != nil {
		r.e.t.Fatalf("sdktest: dismiss %q: %v", path, err)
	}
}

// TryDismiss is like Dismiss, but takes the options of [heddle.Run.Dismiss]. If the dismissal is refused, it changes
// nothing and returns an error that wraps [heddle.ErrRefused].
func (r *Run) TryDismiss(path string, result any, opts heddle.DismissOptions) error {
	r.e.t.Helper()
	var body []byte
	if _, none := result.(heddle.None); result != nil && !none {
		var err error
		body, err = jsonvalue.Marshal(result)
		if err != nil {
			r.e.t.Fatalf("sdktest: dismiss %q: the result: %v", path, err)
		}
	}
	defer r.e.lock()()
	return asRefusal(r.dismiss(path, body, despite{names: opts.Despite}))
}

func (r *Run) dismiss(path string, result []byte, accepted despite) error {
	r.e.t.Helper()
	wasOver := r.over()
	if err := r.dismissAt(path, result, accepted); err != nil {
		return err
	}
	r.keep()
	r.checkScheduleAllows(wasOver)
	return nil
}

func (r *Run) dismissAt(path string, result []byte, accepted despite) error {
	r.e.t.Helper()
	if id, step := r.callAt(path); step != nil && step.GetNode() == 0 {
		return r.replaceStep(id, step, result)
	}
	id, isMember := r.numberedMember(path)
	if !isMember {
		id = r.find(cmp.Or(path, attempt.LoneJobPath))
	}
	switch n := r.sim.Node(id); {
	case n.Flow && n.State == dag.Released:
		return r.waive(id, result)
	case n.Outcome == dag.Succeeded && !n.IsBatch:
		return r.replaceResult(id, result)
	case n.Wait && n.Outcome == dag.Failed && r.jobs[id].wait.GetQuestion() != nil && r.jobs[id].err != errtext.Undecided:
		return fmt.Errorf("%w: %w", dag.ErrRefused, approval.ErrRejectionIsFinal)
	}
	if err := r.applyDismissals([]dag.Event{{Kind: dag.Dismiss, Node: id}}, accepted); err != nil {
		return err
	}
	r.jobs[id].result, r.jobs[id].err, r.jobs[id].codes = result, "", ""
	return nil
}

// applyDismissals applies all of some Dismiss events, or returns their refusal.
func (r *Run) applyDismissals(events []dag.Event, accepted despite) error {
	for i := range events {
		id := events[i].Node
		switch n := r.sim.Node(id); {
		case n.Flow && r.jobs[id].flow.owed.waived:
			return flow.ErrWaived
		case isFailure(n) && slices.ContainsFunc(r.flowsRestartedBy(id), r.isInDoubt):
			return fmt.Errorf("%w: %s", dag.ErrRefused, conflict.RestartsStepInDoubt)
		}
		r.omit(&events[i], r.omittedNodes(id))
	}
	d, err := r.sim.Decide(events...)
	if err != nil {
		return err
	}
	for _, event := range events {
		if err := r.checkConflicts(event, &d, accepted); err != nil {
			return err
		}
	}
	_, err = r.apply(events...)
	return err
}

// Skip simulates [heddle.Run.Skip]. Call Drain afterwards to run the work that follows. If the skip is refused, the test
// fails immediately. To pass options or to expect a refusal, use [Run.TrySkip].
func (r *Run) Skip(path string) {
	r.e.t.Helper()
	if err := r.TrySkip(path, heddle.DismissOptions{}); err != nil {
		r.e.t.Fatalf("sdktest: skip %q: %v", path, err)
	}
}

// TrySkip is like Skip, but takes the options of [heddle.Run.Skip]. If the skip is refused, it changes nothing and
// returns an error that wraps [heddle.ErrRefused].
func (r *Run) TrySkip(path string, opts heddle.DismissOptions) error {
	r.e.t.Helper()
	defer r.e.lock()()
	return asRefusal(r.skip(path, despite{names: opts.Despite}))
}

func (r *Run) skip(path string, accepted despite) error {
	r.e.t.Helper()
	wasOver, target := r.over(), r.sim.Node(r.find(path))
	if target.ID == dag.Root && (r.lone || r.isSingle(1)) {
		target = r.sim.Node(1)
	}
	jobs := []dag.ID{target.ID}
	if target.IsBatch {
		failures, err := r.sim.Decide(dag.Event{Kind: dag.SelectFailures, Node: target.ID})
		if err != nil {
			return err
		}
		jobs = failures.Selected
	}
	var events []dag.Event
	for _, id := range jobs {
		events = append(events, dag.Event{Kind: dag.Dismiss, Node: id, Outcome: dag.Skipped, Recheck: target.IsBatch})
	}
	if err := r.applyDismissals(events, accepted); err != nil {
		return err
	}
	for _, id := range jobs {
		r.jobs[id].err = errtext.SkippedManually
	}
	r.keep()
	r.checkScheduleAllows(wasOver)
	return nil
}

// numberedMember finds a job of a Map by a path that ends with its number, such as "resize/3".
func (r *Run) numberedMember(at string) (dag.ID, bool) {
	cut := strings.LastIndexByte(at, '/')
	if cut < 0 {
		return 0, false
	}
	_, call := r.callAt(at[:cut])
	n, err := strconv.Atoi(at[cut+1:])
	if err != nil || call.GetType() != heddlev1.CallType_CALL_TYPE_MAP || call.GetNode() == 0 {
		return 0, false
	}
	members := r.sim.Members(dag.ID(call.GetNode()))
	if n < 1 || n > len(members) {
		return 0, false
	}
	return members[n-1], true
}

func (r *Run) replaceStep(id dag.ID, step *heddlev1.Call, result []byte) error {
	if err := flow.CheckStepAnswer(step); err != nil {
		return err
	}
	if err := r.readAgain(id, step.GetPlace()); err != nil {
		return err
	}
	step = proto.CloneOf(step)
	step.Result = result
	r.jobs[id].flow.calls[step.GetPlace()] = step
	return nil
}

// replaceResult replaces the result of a child, or of a job of a Map, that has succeeded.
func (r *Run) replaceResult(id dag.ID, result []byte) error {
	call := r.sim.Node(id)
	if !call.Call {
		call = r.sim.Node(call.Batch)
	}
	place := -1
	if call.Call {
		place = flow.PlaceOfResult(r.jobs[call.Batch].flow.calls, int32(call.ID), call.IsBatch)
	}
	if place < 0 {
		return errors.New("the job has succeeded, so there is nothing to dismiss; you can replace a successful job's result only if a flow reads that result")
	}
	if err := r.readAgain(call.Batch, int32(place)); err != nil {
		return err
	}
	r.jobs[id].result = result
	return nil
}

// readAgain wakes a flow so that it reads the answer of one of its calls anew. It refuses if that answer may not change.
func (r *Run) readAgain(id dag.ID, place int32) error {
	n := r.sim.Node(id)
	reader := flow.Reader{Calls: r.jobs[id].flow.calls, IsOpen: n.State == dag.Released, IsRunning: n.Running}
	if err := reader.CheckReplace(place); err != nil {
		return err
	}
	_, err := r.apply(dag.Event{Kind: dag.Wake, Node: id, Force: true})
	return err
}

func (r *Run) waive(id dag.ID, result []byte) error {
	f := r.jobs[id].flow
	if err := flow.CheckDismissal(r.jobs[id].whyStuck(), result); err != nil {
		return err
	}
	f.owed.waived = true
	_, err := r.apply(dag.Event{Kind: dag.Wake, Node: id, Force: true})
	return err
}

// whyStuck returns nil if the flow is not stuck.
func (j *job) whyStuck() *flow.Stuck {
	f := j.flow
	if f.stuck == "" {
		return nil
	}
	s := &flow.Stuck{
		Error: f.stuck, Codes: f.stuckCodes, Owed: f.owed.undos.GetCount(), Registered: new(f.owed.atFailure), Waived: f.owed.waived, Stopping: f.stopping, Overdue: f.overdue,
	}
	for _, c := range f.calls {
		if begun := c.GetNotes().GetUndoing(); begun != nil {
			s.Undoing, s.Owed = true, begun.GetFunctions()
		}
	}
	return s
}
