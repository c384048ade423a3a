package store

import (
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
	"github.com/heddle-io/heddle/internal/uid"
)

// errRowsKeepChanging ends a flush whose rows change again and again between its transactions. It is transient.
var errRowsKeepChanging = errors.New("rows keep changing")

// Transient reports whether a transaction that has failed may succeed if it is repeated as it is. That is so if Postgres
// is unreachable, busy or full, if it has ended the transaction, or if the transaction has lost a race. Other errors are
// caused by what was written or by a row that was read, such as a damaged one, and will come again.
func Transient(err error) bool {
	return pg.Transient(err) ||
		errors.Is(err, errRowsKeepChanging) ||
		errors.Is(err, model.ErrOutdated) ||
		errors.Is(err, model.ErrKeyBusy) ||
		errors.Is(err, model.ErrBeingUpdated) ||
		errors.Is(err, model.ErrFlowLocked)
}

// WorthWaitingAtStart reports whether an error during the start of an engine is worth waiting for, as when Postgres is down or still
// starting. A wrong password or a missing database is not.
func WorthWaitingAtStart(err error) bool {
	if state := pg.Code(err); state != "" {
		return sqlstate.Of(state).Passes()
	}
	return Transient(err)
}

// Lasting reports whether Postgres has refused something that it will refuse again,
// until somebody changes a right, a setting or the like.
func Lasting(err error) bool {
	state := pg.Code(err)
	return state != "" && !errors.Is(err, takeover.ErrFenced) && !sqlstate.Of(state).Passes()
}

// WithAdvice returns an error of Postgres with advice on what to do, if there is any for its code.
func WithAdvice(err error) error {
	if advice := sqlstate.Of(pg.Code(err)).Cure; advice != "" {
		return fmt.Errorf("%w; %s", err, advice)
	}
	return err
}

// isCallersFault reports whether an error says that a request is invalid, is refused, or names something that does not exist.
func isCallersFault(err error) bool {
	return errors.Is(err, model.ErrInvalid) || errors.Is(err, model.ErrRefused) || errors.Is(err, model.ErrNotFound)
}

// toModelError converts an error of package dag into the error of package model that the API knows how to answer.
func toModelError(id uid.Workflow, err error) error {
	var cycle *dag.CycleError
	switch {
	case errors.Is(err, dag.ErrInvalid), errors.As(err, &cycle):
		return create.WithClass(model.ErrInvalid, err)
	case errors.Is(err, dag.ErrRefused):
		return create.WithClass(model.ErrRefused, err)
	}
	return fmt.Errorf("workflow %s: %w", id, err)
}

// wrapIfFenced adds takeover.ErrFenced to the error that the fence raises. It returns any other error, and nil, as they are.
func wrapIfFenced(err error) error {
	if pg.Code(err) == takeover.CodeFenced {
		return fmt.Errorf("%w: %w", takeover.ErrFenced, err)
	}
	return err
}

// Refused reports whether an error refuses a submission for good, so that repeating it cannot help.
func Refused(err error) bool {
	return errors.Is(err, model.ErrInvalid) || errors.Is(err, model.ErrAlreadyExists) || errors.Is(err, model.ErrDenied)
}
