package model

import (
	"errors"
	"fmt"
)

// The errors on which callers branch. They are wrapped with the names and
// values at fault.
var (
	ErrNotFound      = errors.New("not found")
	ErrAlreadyExists = errors.New("already exists")
	// ErrKeyTaken: another run holds the unique key.
	ErrKeyTaken = fmt.Errorf("%w", ErrAlreadyExists)
	// ErrInvalid: the input is at fault, whatever the state.
	ErrInvalid = errors.New("invalid")
	// ErrRefused: the state of the graph does not allow it.
	ErrRefused = errors.New("refused")
	// ErrChanged: somebody has changed it since the caller read it.
	ErrChanged = errors.New("changed meanwhile")
	// ErrStale: the lease under which something was to be done is gone.
	ErrStale = errors.New("stale lease")
	// ErrOutdated: what was to be written rests on facts that the database has
	// lost. Nothing was written; sent again, it rests on what there is.
	ErrOutdated = errors.New("the database has gone back to an earlier state")
	// ErrKeyBusy: the submission is to be sent again when its unique key has changed hands.
	ErrKeyBusy = errors.New("the run that holds the unique key is just ending; try again")
	// ErrDoubt: the COMMIT of a transaction is in doubt; it may or may not be
	// durable.
	ErrDoubt = errors.New("commit in doubt")
)
