package wire

import (
	"encoding/json"
	"errors"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/approval"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// immediateDeadline is the shortest deadline: a wait ends as soon as it is due.
const immediateDeadline = time.Microsecond

// convertWait converts a node that waits for a signal, a decision or a time. Such a job is due when its
// time is over, and its deadline ends it there.
func convertWait(spec *heddlev1.WaitSpec, d *jobDefaults, out *model.Job) error {
	if err := known(spec); err != nil {
		return err
	}
	if err := checkText("signal", spec.GetSignal(), maxTextBytes); err != nil {
		return err
	}
	length, err := Duration("for", spec.GetFor(), maxDuration)
	if err != nil {
		return err
	}
	until, err := moment("until", spec.GetUntil())
	somebody := spec.GetSignal() != "" || spec.GetQuestion() != nil
	switch {
	case err != nil:
		return err
	case spec.GetSignal() != "" && spec.GetQuestion() != nil:
		return invalid("question", "is set, but so is signal, %q; set only one of them", spec.GetSignal())
	case !somebody && length == 0 && until.IsZero():
		return invalid("", "waits for nothing; set signal, question, for or until")
	case somebody && spec.GetFor() != nil && length == 0:
		return invalid("for", "0s leaves no time for it; leave it out to wait without a limit")
	}
	*out = model.Job{Kind: model.KindSleep, Queue: model.WaitQueue, Priority: model.WaitPriority, RunAt: until, MaxAttempts: 1}
	switch {
	case spec.GetSignal() != "":
		out.Kind = model.KindSignal
		out.Args, err = json.Marshal(spec.GetSignal())
		err = Within("signal", err)
	case spec.GetQuestion() != nil:
		out.Kind = model.KindApproval
		out.Args, err = encodeQuestion(spec.GetQuestion())
	}
	if err != nil {
		return err
	}
	if somebody && length == 0 && until.IsZero() {
		out.RunAt = model.Never
		return nil
	}
	if begin := d.runAt.Add(length); length > 0 && !d.runAt.IsZero() && begin.After(until) {
		out.RunAt = begin
	}
	out.Delay, out.Deadline = length, immediateDeadline
	o := &heddlev1.JobOptions{Deadline: durationpb.New(immediateDeadline)}
	if length > 0 {
		o.Delay = durationpb.New(length)
	}
	out.Opts, err = optionsEncoding.Marshal(o)
	if err != nil {
		return wrapAsFieldError("", err)
	}
	return nil
}

// encodeQuestion checks and encodes a question.
func encodeQuestion(q *heddlev1.Question) ([]byte, error) {
	if err := known(q); err != nil {
		return nil, Within("question", err)
	}
	args, err := approval.Encode(q)
	return args, ApprovalError("question", err)
}

// ApprovalError words what is wrong with a question or an answer.
func ApprovalError(field string, err error) error {
	var f *approval.Fault
	if errors.As(err, &f) {
		return Within(field, invalid(f.Field, "%s", f.Problem))
	}
	return err
}
