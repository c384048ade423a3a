package store

import (
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/dag"
	"github.com/heddle-io/heddle/engine/create"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/sqlstate"
	"github.com/heddle-io/heddle/internal/uid"
)

// errRowsKeepChanging ends a flush whose rows are never as they were found a moment ago.
var errRowsKeepChanging = errors.New("rows keep changing")

// Transient reports whether an error of a transaction says nothing about its
// content: the database is away, busy, full, or ended the transaction. What is
// not transient is the fault of something that was written or of a row that
// was met, damaged ones among them, and comes again with it.
func Transient(err error) bool {
	return pg.Transient(err) || errors.Is(err, errRowsKeepChanging) || errors.Is(err, model.ErrOutdated) || errors.Is(err, model.ErrKeyBusy) ||
		errors.Is(err, model.ErrFlowLocked)
}

// Away reports whether an error at start may pass without anyone's doing: the
// server is down or starting. Refusals (password, no such database) do not.
func Away(err error) bool {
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

// Advised adds what to do about an error of Postgres.
func Advised(err error) error {
	if cure := sqlstate.Of(pg.Code(err)).Cure; cure != "" {
		return fmt.Errorf("%w; %s", err, cure)
	}
	return err
}

// OfData tells the errors of the database that a submission may cause by what it
// holds.
func OfData(err error) bool {
	code := pg.Code(err)
	return code != "" && ofData(code)
}

// ofData tells their SQLSTATEs.
func ofData(code string) bool {
	switch code[:2] {
	case "22", "23", "42", "54":
		return true
	}
	return false
}

// isCallersFault tells errors that are the caller's fault from the database's.
func isCallersFault(err error) bool {
	return errors.Is(err, model.ErrInvalid) || errors.Is(err, model.ErrRefused) || errors.Is(err, model.ErrNotFound)
}

// toModelError gives what the rules refuse the words of the model.
func toModelError(id uid.Workflow, err error) error {
	var cycle *dag.CycleError
	switch {
	case errors.Is(err, dag.ErrInvalid), errors.As(err, &cycle):
		return create.InWords(model.ErrInvalid, err)
	case errors.Is(err, dag.ErrRefused):
		return create.InWords(model.ErrRefused, err)
	}
	return fmt.Errorf("workflow %s: %w", id, err)
}

// wrapIfFenced makes the fence's error one to branch on.
func wrapIfFenced(err error) error {
	if pg.Code(err) == takeover.CodeFenced {
		return fmt.Errorf("%w: %w", takeover.ErrFenced, err)
	}
	return err
}
