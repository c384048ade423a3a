package engine

import (
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/pace"
	"github.com/heddle-io/heddle/internal/searchpath"
)

// neighbourTime is how long after its start the engine looks at its neighbours: that takes a
// connection and a large query, and is not urgent.
const neighbourTime = 5 * time.Second

// warnNeighbours says so where the tables of other programs get mixed with the
// engine's, and how to part them.
func (e *Engine) warnNeighbours() {
	if !pace.Wait(e.life, nil, neighbourTime) {
		return
	}
	place, err := searchpath.Look(e.life, e.cfg.Postgres, e.cfg.BeforeConnect, e.cfg.Schema)
	if err != nil {
		e.log.Debug("did not find out whose tables lie beside the engine's", "error", err)
		return
	}
	var run, twice []string
	for _, s := range place.Strangers {
		if s.Twice {
			twice = append(twice, s.Name)
		} else {
			run = append(run, s.Move)
		}
	}
	if place.Mixed {
		run = append(run, "ALTER ROLE "+pgx.Identifier{place.Role}.Sanitize()+" SET search_path = public")
	}
	if len(run)+len(twice) == 0 {
		return
	}
	says := []any{"role", place.Role, "schema", e.cfg.Schema}
	if len(twice) > 0 {
		says = append(says, "first merge with the tables of the same name in public", strings.Join(twice, ", "))
	}
	says = append(says, "run", strings.Join(run, "; "))
	e.log.Warn("other programs that use the engine's role find and create their tables among the engine's; part them, then restart those programs", says...)
}
