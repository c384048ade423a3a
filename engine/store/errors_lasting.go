package store

import (
	"errors"
	"fmt"

	"github.com/heddle-io/heddle/engine/pg"
	"github.com/heddle-io/heddle/engine/takeover"
	"github.com/heddle-io/heddle/internal/sqlstate"
)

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
