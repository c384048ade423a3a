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

// Error gives "field: problem".
func (e *FieldError) Error() string {
	if e.Field == "" {
		return e.Problem
	}
	return e.Field + ": " + e.Problem
}

// Unwrap gives model.ErrInvalid and the cause.
func (e *FieldError) Unwrap() []error {
	if e.Cause == nil {
		return []error{model.ErrInvalid}
	}
	return []error{model.ErrInvalid, e.Cause}
}

// Invalid makes a FieldError.
func Invalid(field, format string, args ...any) error { return invalid(field, format, args...) }

// wrapAsFieldError makes a FieldError of an error of another package.
func wrapAsFieldError(field string, err error) error {
	return &FieldError{Field: field, Problem: err.Error(), Cause: err}
}

// Within puts the name of the enclosing message before the field of err.
func Within(field string, err error) error {
	var fe *FieldError
	if !errors.As(err, &fe) || field == "" {
		return err
	}
	if fe.Field != "" {
		field += "." + fe.Field
	}
	return &FieldError{Field: field, Problem: fe.Problem, Cause: fe.Cause}
}

// withinItem is Within for an item of a repeated field.
func withinItem(field string, index int, err error) error {
	return Within(fmt.Sprintf("%s[%d]", field, index), err)
}

// withinNode is withinItem for a node; it adds the name people gave it.
func withinNode(index int, spec *heddlev1.NodeSpec, err error) error {
	err = withinItem("nodes", index, err)
	var fe *FieldError
	if errors.As(err, &fe) && spec.GetName() != "" && len(spec.GetName()) <= maxTextBytes {
		fe.Problem += fmt.Sprintf(" (node %q)", spec.GetName())
	}
	return err
}

// clipForError bounds a value that is repeated in an error.
func clipForError(s string) string {
	if len(s) > maxTextBytes {
		return sanitizeText(s, maxTextBytes) + "..."
	}
	return s
}
