package engine

import (
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/postgres/searchpath"
)

// foreignTablesCheckDelay is how long after its start the engine checks for foreign tables. The check needs a
// connection and a large query, and is not urgent.
const foreignTablesCheckDelay = 5 * time.Second

// warnOfForeignTables logs a warning if other programs have tables in the engine's schema, or would create them
// there through the search_path of the shared role. The warning has the statements that separate them.
func (e *Engine) warnOfForeignTables() {
	if !pace.Wait(e.backgroundCtx, nil, foreignTablesCheckDelay) {
		return
	}
	found, err := searchpath.Look(e.backgroundCtx, e.cfg.Postgres, e.cfg.BeforeConnect, e.cfg.Schema)
	if err != nil {
		e.log.Debug("cannot check whether the engine's schema contains other programs' tables", "error", err)
		return
	}
	var statements, duplicates []string
	for _, s := range found.Strangers {
		if s.Twice {
			duplicates = append(duplicates, s.Name)
		} else {
			statements = append(statements, s.Move)
		}
	}
	if found.Mixed {
		statements = append(statements, "ALTER ROLE "+pgx.Identifier{found.Role}.Sanitize()+" SET search_path = public")
	}
	if len(statements)+len(duplicates) == 0 {
		return
	}
	attrs := []any{"role", found.Role, "schema", e.cfg.Schema}
	if len(duplicates) > 0 {
		attrs = append(attrs, "first merge with the tables of the same name in public", strings.Join(duplicates, ", "))
	}
	attrs = append(attrs, "run", strings.Join(statements, "; "))
	e.log.Warn("other programs that use the engine's Postgres role look up and create "+
		"their tables in the engine's schema; separate the tables, then restart those programs", attrs...)
}
