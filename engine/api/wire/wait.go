package wire

import (
	"encoding/json"
	"errors"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
	"github.com/heddle-io/heddle/internal/rules/approval"
)

// immediateDeadline is the shortest possible deadline. It makes a wait expire as soon as it is due.
const immediateDeadline = time.Microsecond

// convertWait checks a node that waits for a signal, a decision, another run or a time, and writes it to out.
//
// A wait is stored as a job in a queue that no worker polls. The job becomes due when the time of
// the wait is over, and then its deadline ends it at once. A wait without a time never becomes due.
func convertWait(spec *heddlev1.WaitSpec, defaults *jobDefaults, out *model.Job) error {
	if err := CheckKnownFields(spec); err != nil {
		return err
	}
	if err := checkText("signal", spec.GetSignal(), maxTextBytes); err != nil {
		return err
	}
	length, err := Duration("for", spec.GetFor(), maxDuration)
	if err != nil {
		return err
	}
	until, err := Timestamp("until", spec.GetUntil())
	if err != nil {
		return err
	}
	target, err := convertTarget(spec.GetEnded())
	if err != nil {
		return Within("ended", err)
	}
	awaitsSignal := spec.GetSignal() != "" || spec.GetQuestion() != nil
	awaitsEvent := awaitsSignal || target != nil
	hasTime := length != 0 || !until.IsZero()
	switch {
	case spec.GetSignal() != "" && spec.GetQuestion() != nil:
		return Invalid("question", "cannot be combined with the signal %q; set only one of them", spec.GetSignal())
	case awaitsSignal && target != nil:
		return Invalid("ended", "is set, but so is signal or question; set only one of them")
	case !awaitsEvent && !hasTime:
		return Invalid("", "waits for nothing; set signal, question, ended, for or until")
	case awaitsEvent && spec.GetFor() != nil && length == 0:
		return Invalid("for", "0s would time out immediately; omit it to wait without a timeout")
	}

	*out = model.Job{Queue: model.WaitQueue, Priority: model.WaitPriority, RunAt: until, MaxAttempts: 1, Target: target}
	out.Kind, out.Args, err = waitKindAndArgs(spec)
	if err != nil {
		return err
	}
	if !hasTime {
		out.RunAt = model.Never
		return nil
	}
	// If the workflow starts later, the length of the wait counts from then at the earliest.
	if earliestEnd := defaults.runAt.Add(length); length > 0 && !defaults.runAt.IsZero() && earliestEnd.After(until) {
		out.RunAt = earliestEnd
	}
	out.Delay = length
	out.Deadline = immediateDeadline
	options := &heddlev1.JobOptions{Deadline: durationpb.New(immediateDeadline)}
	if length > 0 {
		options.Delay = durationpb.New(length)
	}
	out.Opts, err = optionsEncoding.Marshal(options)
	if err != nil {
		return wrapAsFieldError("", err)
	}
	return nil
}

// waitKindAndArgs returns the kind of the job that stands for a wait. Its arguments are the name of
// the signal, the question of the approval, or the target.
func waitKindAndArgs(spec *heddlev1.WaitSpec) (kind string, args []byte, err error) {
	switch {
	case spec.GetSignal() != "":
		args, err = json.Marshal(spec.GetSignal())
		return model.KindSignal, args, Within("signal", err)
	case spec.GetQuestion() != nil:
		args, err = encodeQuestion(spec.GetQuestion())
		return model.KindApproval, args, err
	case spec.GetEnded() != nil:
		args, err = encodeTarget(spec.GetEnded())
		return model.KindEnded, args, Within("ended", err)
	}
	return model.KindSleep, nil, nil
}

// encodeQuestion checks and encodes the question of an approval.
func encodeQuestion(q *heddlev1.Question) ([]byte, error) {
	if err := CheckKnownFields(q); err != nil {
		return nil, Within("question", err)
	}
	args, err := approval.Encode(q)
	return args, ApprovalError("question", err)
}

// ApprovalError converts an *approval.Fault in a question or a decision to a *FieldError within field.
// It returns any other error, and nil, as it is.
func ApprovalError(field string, err error) error {
	var fault *approval.Fault
	if errors.As(err, &fault) {
		return Within(field, Invalid(fault.Field, "%s", fault.Problem))
	}
	return err
}
