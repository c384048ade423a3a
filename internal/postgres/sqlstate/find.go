package sqlstate

import (
	"slices"
	"strings"
)

// Error is an error of Postgres, from any driver.
type Error interface {
	error
	SQLState() string
}

// Find returns the error of Postgres that explains err, or nil if err wraps none.
//
// A failed connection has an error for each host. A standby is always read-only, so what another host has said comes first.
func Find(err error) Error {
	all := wrappedErrors(err)
	if len(all) == 0 {
		return nil
	}
	if all[0].SQLState() != ReadOnlyTransaction {
		return all[0]
	}
	other := slices.IndexFunc(all, func(e Error) bool {
		// The read-only host itself names that file if it demands TLS, and the driver tries it again without.
		return e.SQLState() != ReadOnlyTransaction && !strings.Contains(e.Error(), "pg_hba.conf")
	})
	return all[max(other, 0)]
}

func wrappedErrors(err error) (all []Error) {
	switch e := err.(type) { //nolint:errorlint // errors.As finds only the first host's error, and Find needs those of all hosts
	case Error:
		return []Error{e}
	case interface{ Unwrap() error }:
		return wrappedErrors(e.Unwrap())
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			all = append(all, wrappedErrors(inner)...)
		}
	}
	return all
}
