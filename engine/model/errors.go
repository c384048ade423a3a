package model

import (
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/internal/protocol/errtext"
	"github.com/heddle-io/heddle/internal/uid"
)

// Callers branch on these errors. They are wrapped in errors that name the object or value at fault.
var (
	ErrNotFound      = errors.New("not found")
	ErrAlreadyExists = errors.New(errtext.AlreadyExists)
	// ErrKeyTaken means that another run holds the unique key. It is also an ErrAlreadyExists.
	ErrKeyTaken = fmt.Errorf("%w", ErrAlreadyExists)
	// ErrInvalid means that the input is wrong, whatever is stored.
	ErrInvalid = errors.New("invalid")
	// ErrRefused means that the present state, such as that of the graph, does not allow the request.
	ErrRefused = errors.New("refused")
	// ErrDenied means that the request is about a run, a queue or a tenant that its caller may not use.
	ErrDenied = errors.New("not allowed")
	// ErrChanged means that somebody has changed the object since the caller read it.
	ErrChanged = errors.New("changed meanwhile")
	// ErrStale means that the request was made under a lease that no longer exists.
	ErrStale = errors.New("stale lease")
	// ErrOutdated means that the write relied on data that the database has lost, such as by a failover. Nothing was
	// written, and the request can be repeated.
	ErrOutdated = errors.New("the database has gone back to an earlier state")
	// ErrKeyBusy means that a unique key is passing from one run to the next. The request can be repeated in a moment.
	ErrKeyBusy = errors.New("the run that holds the unique key is just ending; try again")
	// ErrBeingUpdated means that the engine has yet to write some chunks of an earlier change to a run. Nothing was
	// written, and the request can be repeated.
	ErrBeingUpdated = errors.New("the engine is still applying an earlier change to a large run, so this request has changed nothing; try again in a moment")
	// ErrDoubt means that a COMMIT was not confirmed, so the transaction may or may not be durable (C11).
	ErrDoubt = errors.New("commit in doubt")
)

// BlockedByRunError is the refusal to retry or rerun a run while another one is open, which belongs to the same schedule or
// holds the unique key.
type BlockedByRunError struct {
	Run uid.Workflow
	Err error
}

func (e *BlockedByRunError) Error() string { return e.Err.Error() }
func (e *BlockedByRunError) Unwrap() error { return e.Err }

// KeyTakenBy returns the refusal to retry or rerun a run whose unique key another run has taken.
func KeyTakenBy(holder uid.Workflow, key string) error {
	err := fmt.Errorf("%w: cannot restart this run, because workflow %s holds its unique key %q now; cancel that workflow, or wait until it finishes", ErrRefused, holder, key)
	return &BlockedByRunError{Run: holder, Err: err}
}
