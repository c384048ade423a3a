package wire

import (
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/engine/model"
	heddlev1 "github.com/heddle-io/heddle/internal/gen/heddle/v1"
)

// FieldError says what is wrong with one field of a message. It wraps
// model.ErrInvalid, and Cause if there is one.
type FieldError struct {
	// Field is the path of the field, as in "graph.nodes[5].job.priority".
	Field string
	// Problem names the value and what is expected.
	Problem string
	Cause   error
}

// Error returns "<field>: <problem>".
func (e *FieldError) Error() string {
	if e.Field == "" {
		return e.Problem
	}
	return e.Field + ": " + e.Problem
}

// Unwrap returns model.ErrInvalid, and the cause if there is one.
func (e *FieldError) Unwrap() []error {
	if e.Cause == nil {
		return []error{model.ErrInvalid}
	}
	return []error{model.ErrInvalid, e.Cause}
}

// Invalid returns a *FieldError for a field, with the formatted text as its problem. An empty field
// stands for the message as a whole.
func Invalid(field, format string, args ...any) error {
	return &FieldError{Field: field, Problem: fmt.Sprintf(format, args...)}
}

// wrapAsFieldError returns a *FieldError whose problem and cause is an error of another package.
func wrapAsFieldError(field string, err error) error {
	return &FieldError{Field: field, Problem: err.Error(), Cause: err}
}

// Within puts the name of an enclosing field before the field of a *FieldError, so that "kind"
// becomes "job.kind". It returns any other error, and nil, as it is.
func Within(field string, err error) error {
	var inner *FieldError
	if !errors.As(err, &inner) || field == "" {
		return err
	}
	if inner.Field != "" {
		field += "." + inner.Field
	}
	return &FieldError{Field: field, Problem: inner.Problem, Cause: inner.Cause}
}

// withinItem is like Within, for an item of a repeated field, such as "nodes[5]".
func withinItem(field string, index int, err error) error {
	return Within(fmt.Sprintf("%s[%d]", field, index), err)
}

// withinNode is like withinItem for a node. It also adds the node's name to the problem, since people
// know their nodes by name and not by index.
func withinNode(index int, spec *heddlev1.NodeSpec, err error) error {
	err = withinItem("nodes", index, err)
	var fieldErr *FieldError
	if errors.As(err, &fieldErr) && spec.GetName() != "" && len(spec.GetName()) <= maxTextBytes {
		fieldErr.Problem += fmt.Sprintf(" (node %q)", spec.GetName())
	}
	return err
}

// clipForError shortens a value that an error message quotes.
func clipForError(s string) string {
	if len(s) > maxTextBytes {
		return sanitizeText(s, maxTextBytes) + "..."
	}
	return s
}
