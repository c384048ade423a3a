package store

import (
	"errors"

	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/engine/pg"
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
