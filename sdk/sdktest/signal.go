package sdktest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/dag"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/protocol/errcode"
	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/rules/approval"
	"github.com/heddle-io/heddle/internal/rules/retry"
	heddle "github.com/heddle-io/heddle/sdk"
	"github.com/heddle-io/heddle/sdk/internal/jsonvalue"
)

// sent is the first signal, decision or rejection for a node.
type sent struct {
	approval.Answer
	life int32 // of the node, when it was sent
}

// Send sends a signal to the node at the path, like [heddle.Signal.Send]. The test fails immediately if the node does
// not wait for this signal, if the node finished without a signal, or if the run finished after receiving a different
// value.
func Send[T any](r *Run, s heddle.Signal[T], path string, value T) {
	r.e.t.Helper()
	r.sendValue(s.Name(), path, value)
}

func (r *Run) sendValue(signal, path string, value any) {
	r.e.t.Helper()
	body := r.e.value(signal, value)
	if err := r.e.passHooks(&message{signal: signal, value: body}, heddle.OutgoingMessage{Method: "Send", RunID: r.ID(), Path: path}); err != nil {
		r.e.t.Fatalf("sdktest: send %s: %v", signal, err)
	}
	defer r.e.lock()()
	r.signal(path, approval.Signal{Name: signal, Value: body}, dag.Succeeded)
}

// value encodes what is sent with a signal.
func (e *Engine) value(signal string, v any) []byte {
	e.t.Helper()
	if _, none := v.(heddle.None); none {
		return nil
	}
	body, err := jsonvalue.Marshal(v)
	if err != nil {
		e.t.Fatalf("sdktest: signal %q: %v", signal, err)
	}
	return body
}

// Reject fails the signal wait or approval at the path with the given reason.
func (r *Run) Reject(path, reason string) {
	r.e.t.Helper()
	if reason == "" {
		r.e.t.Fatalf("sdktest: reject %q: the reason is empty", path)
	}
	defer r.e.lock()()
	r.signal(path, approval.Signal{Reject: reason}, dag.Failed)
}

// Approve grants the approval at the path, like [heddle.Run.Approve]. The test fails immediately if the values are not
// valid for the approval's form.
func (r *Run) Approve(path string, d heddle.Decision) {
	r.e.t.Helper()
	defer r.e.lock()()
	q := r.jobs[r.find(path)].wait.GetQuestion()
	if q == nil {
		r.e.t.Fatalf("sdktest: %s is not waiting for a decision, so it cannot be approved or rejected", r.called(r.find(path)))
	}
	given, err := json.Marshal(d.Values)
	if err != nil {
		r.e.t.Fatalf("sdktest: approve %q: %v", path, err)
	}
	body, err := r.e.encodeApproval(q, &heddlev1.Decision{By: d.By, Note: d.Note, ValuesJson: string(given)})
	if err != nil {
		r.e.t.Fatalf("sdktest: approve %q: %v", path, err)
	}
	r.signal(path, approval.Signal{Value: body, IsYes: true}, dag.Succeeded)
}

// encodeApproval checks a yes against its question, and returns the result of the node.
func (e *Engine) encodeApproval(q *heddlev1.Question, d *heddlev1.Decision) ([]byte, error) {
	values, err := approval.Values(q, d.GetValuesJson())
	if err != nil {
		return nil, err
	}
	return json.Marshal(approval.Decision{By: cmp.Or(d.GetBy(), "anonymous"), At: e.now, Note: d.GetNote(), Values: values})
}

// signal ends the test if the node refuses a signal, or has ended in another way than want.
func (r *Run) signal(path string, s approval.Signal, want dag.Outcome) {
	r.e.t.Helper()
	id := r.find(path)
	if err := r.e.refuseIfQueued(r.ID()); err != nil {
		r.e.t.Fatalf("sdktest: %v", err)
	}
	if _, err := r.offer(id, s); err != nil {
		r.e.t.Fatalf("sdktest: %v", err)
	}
	if n := r.sim.Node(id); n.State == dag.Ended && n.Outcome != want {
		r.e.t.Fatalf("sdktest: %s has already finished: %s %s", r.called(id), n.Outcome, r.jobs[id].err)
	}
}

// offer gives a signal or a decision to a node, and reports whether it is the one that counts.
func (r *Run) offer(id dag.ID, s approval.Signal) (counts bool, err error) {
	j, n := r.jobs[id], r.sim.Node(id)
	switch {
	case j.flow != nil:
		return false, fmt.Errorf("%s is a flow, not a wait node; use sdktest.Post to send it a message", r.called(id))
	case !forSomebody(j.wait):
		return false, fmt.Errorf("%s does not wait for a signal", r.called(id))
	}
	wait := approval.Wait{IsApproval: j.wait.GetQuestion() != nil, Signal: j.wait.GetSignal()}
	answer, err := wait.Accept(s)
	if err == nil && n.State == dag.Ended {
		counts, err = wait.AcceptLate(approval.End{Succeeded: n.Outcome == dag.Succeeded, Result: j.result, Error: j.err, RunHasEnded: r.over()}, answer)
	}
	switch {
	case err != nil:
		return false, fmt.Errorf("%s: %w", r.called(id), err)
	case n.State == dag.Ended:
		return counts, nil
	case j.sent == nil:
		j.sent = &sent{Answer: answer, life: n.Life}
	}
	counts = wait.IsRepeat(j.sent.Answer, answer)
	if n.State == dag.Released && !n.Queued {
		r.wake(id)
	}
	return counts, nil
}

// respondToSignal offers a signal to a node, and says what has become of that node.
func (r *Run) respondToSignal(id dag.ID, s approval.Signal) (*heddlev1.SignalResponse, error) {
	counts, err := r.offer(id, s)
	if err != nil {
		return nil, err
	}
	return &heddlev1.SignalResponse{State: r.stateOf(r.sim.Node(id)), Error: r.jobs[id].err, NotTaken: !counts}, nil
}

// due is when a node that waits ends by itself.
func (r *Run) due(w *heddlev1.WaitSpec) time.Time {
	due := r.e.now.Add(w.GetFor().AsDuration())
	if at := w.GetUntil().AsTime(); w.GetUntil() != nil && at.After(due) {
		due = at
	}
	if (forSomebody(w) || w.GetEnded() != nil) && w.GetFor() == nil && w.GetUntil() == nil {
		return time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC)
	}
	return due
}

// forSomebody: the node waits for a signal or a decision.
func forSomebody(w *heddlev1.WaitSpec) bool { return w.GetSignal() != "" || w.GetQuestion() != nil }

// wake ends a node that waits: its signal is there, or its time is over.
func (r *Run) wake(id dag.ID) {
	r.e.t.Helper()
	j := r.jobs[id]
	s := j.sent
	j.sent = nil
	switch {
	case s == nil && j.wait.GetSignal() != "":
		j.err, j.codes = retry.NoSignal, errcode.Timeout
	case s == nil && j.wait.GetQuestion() != nil:
		j.err, j.codes = errtext.Undecided, errcode.Timeout
	case s != nil && s.IsRejection:
		j.err = string(s.Body)
	default:
		if s != nil {
			j.result = s.Body
		}
		r.end(id, dag.Succeeded)
		return
	}
	r.end(id, dag.Failed)
}
