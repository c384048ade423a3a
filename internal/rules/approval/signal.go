package approval

import (
	"errors"
	"fmt"
)

// Wait is a node that waits for a signal or a decision.
type Wait struct {
	IsApproval bool
	// Signal is the name of the signal, unless the node is an approval.
	Signal string
}

// Signal is what somebody sends to a Wait: a value, a yes or a rejection.
type Signal struct {
	// Name is empty if the sender does not say which signal it is.
	Name  string
	Value []byte
	// IsYes is true if Value is a Decision that fits the question.
	IsYes bool
	// Reject is the reason of a rejection, and otherwise empty.
	Reject string
	// By is the name of the sender.
	By string
}

// Answer is a Signal in the form in which its node stores it.
type Answer struct {
	IsRejection bool
	// Body is the result of the node or, for a rejection, its error.
	Body []byte
}

// Accept returns what a signal would end the node with, or an error if the signal is not for this node.
func (w Wait) Accept(s Signal) (Answer, error) {
	switch {
	case w.IsApproval && (s.Name != "" || !s.IsYes && s.Reject == ""):
		return Answer{}, errors.New("the node is an approval, so it waits for a decision, not for a signal; approve or reject it instead")
	case !w.IsApproval && s.IsYes:
		return Answer{}, fmt.Errorf("the node waits for the signal %q, not for a decision; send the signal instead", w.Signal)
	case s.Name != "" && s.Name != w.Signal:
		return Answer{}, fmt.Errorf("the node waits for the signal %q, not for %q", w.Signal, s.Name)
	case s.Reject == "":
		return Answer{Body: s.Value}, nil
	case w.IsApproval:
		return Answer{IsRejection: true, Body: []byte(Rejected(s.By, s.Reject))}, nil
	}
	return Answer{IsRejection: true, Body: []byte(s.Reject)}, nil
}

// IsRepeat reports whether the second answer for the node is the first one again. Only then does its sender learn that it counts.
func (w Wait) IsRepeat(first, second Answer) bool { return w.compare(first, second) == Repeated }

func (w Wait) compare(first, second Answer) Likeness {
	switch {
	case first.IsRejection != second.IsRejection, first.IsRejection && string(first.Body) != string(second.Body):
		return Different
	case first.IsRejection:
		return Repeated
	}
	return Compare(first.Body, second.Body, w.IsApproval)
}

// End is how a Wait has ended.
type End struct {
	Succeeded bool
	// Result matters only if the node has succeeded, and the late answer is not a rejection.
	Result      []byte
	Error       string
	RunHasEnded bool
}

// AcceptLate is IsRepeat for a node that has ended. It refuses another value after the end of the run, because that is
// probably meant for a later run, and would be lost without a trace.
func (w Wait) AcceptLate(end End, late Answer) (isRepeat bool, err error) {
	if !end.Succeeded || late.IsRejection {
		return late.IsRejection && string(late.Body) == end.Error, nil
	}
	likeness := w.compare(Answer{Body: end.Result}, late)
	if likeness == Different && end.RunHasEnded {
		return false, errors.New("the workflow has finished, and the node already received a different value; " +
			"if your signal is meant for a later run, send it again after that run is submitted")
	}
	return likeness == Repeated, nil
}
