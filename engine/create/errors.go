package create

import (
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/model"
)

// classifiedError is what the rules refuse, under the word of the model for it. The text
// is the rules' own, which begins with that word.
type classifiedError struct{ class, err error }

// WithClass gives what the rules refuse under a word of the model.
func WithClass(class, err error) error { return classifiedError{class, err} }

func (e classifiedError) Error() string   { return e.err.Error() }
func (e classifiedError) Unwrap() []error { return []error{e.class, e.err} }

// AsInvalid marks what package dag says of a graph as the submitter's fault. But
// for cycles the text of dag begins with that word.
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
