package create

import (
	"errors"
	"fmt"
	"strings"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
)

// classifiedError is an error of package dag that also matches an error of package model, its class.
// Package dag has a line for each fault, which this error joins into one.
type classifiedError struct{ class, err error }

// WithClass returns an error that has the text of err, and that errors.Is also finds to be class, such as
// model.ErrInvalid. It is for errors whose text already begins with that of the class.
func WithClass(class, err error) error { return classifiedError{class, err} }

func (e classifiedError) Error() string {
	return strings.ReplaceAll(e.err.Error(), "\n"+dag.ErrInvalid.Error()+": ", "; ")
}

func (e classifiedError) Unwrap() []error { return []error{e.class, e.err} }

// AsInvalid returns an error that matches model.ErrInvalid, and whose text begins with that of model.ErrInvalid once.
// The errors of package dag already begin so, except those about cycles.
func AsInvalid(err error) error {
	var cycle *dag.CycleError
	switch {
	case errors.Is(err, model.ErrInvalid):
		return err
	case errors.Is(err, dag.ErrInvalid) && !errors.As(err, &cycle):
		return WithClass(model.ErrInvalid, err)
	}
	return fmt.Errorf("%w: %w", model.ErrInvalid, err)
}

// DescribeNode returns the words by which an error refers to a node.
func DescribeNode(number int32, name string) string {
	if name == "" {
		return fmt.Sprintf("node %d", number)
	}
	return fmt.Sprintf("node %d (%s)", number, name)
}
