package lead

import (
	"context"
	"fmt"
	"time"

	"github.com/heddle-io/heddle/engine/api"
	"github.com/heddle-io/heddle/engine/model"
	"github.com/heddle-io/heddle/internal/concurrency/pace"
	"github.com/heddle-io/heddle/internal/protocol/ability"
)

// levelTimeout is how long a call waits for a level to come into use once all members have it.
const levelTimeout = 2 * time.Second

// Level returns the level that every engine which may lead has. It does no I/O.
func (l *Leader) Level() ability.Level { return l.cfg.Abilities.InUse() }

// HasLevel reports whether every engine that may lead has a level. Unlike Level, it asks Postgres before it says no,
// because an engine that has just started may not have read the level yet.
func (l *Leader) HasLevel(ctx context.Context, level ability.Level) bool {
	if l.Level() < level {
		ctx, cancel := context.WithTimeout(ctx, levelTimeout)
		defer cancel()
		_ = l.cfg.Abilities.Refresh(ctx) // the last reading counts then
	}
	return l.Level() >= level || l.cfg.Abilities.IsUnset()
}

// awaitLevel returns true once a level is in use, and false if ctx ends first.
func (l *Leader) awaitLevel(ctx context.Context, level ability.Level) bool {
	for l.Level() < level {
		if !pace.Wait(ctx, nil, time.Second) {
			return false
		}
	}
	return true
}

// RequireLevel returns nil once the database refuses leaders below a level, and waits up to levelTimeout for that. It
// fails at once if a member is known to be below the level. what names the work in errors.
// Only stored work that a leader below that level would mishandle needs it.
func (l *Leader) RequireLevel(ctx context.Context, level ability.Level, what string) error {
	for until := time.Now().Add(levelTimeout); l.Level() < level; {
		if err := l.cfg.Abilities.Refresh(ctx); err != nil {
			return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
		}
		if l.Level() >= level {
			break
		}
		if err := l.checkMembersAtLevel(level, what); err != nil {
			return err
		}
		if time.Now().After(until) || !pace.Wait(ctx, nil, 50*time.Millisecond) {
			return model.Explain(api.ErrUnavailable, "the engines have not enabled "+what+" yet; try again in a moment")
		}
	}
	return nil
}

// checkMembersAtLevel returns an error if a member is known to be below a level. Such a member may still join later, so
// work that depends on the level has to call RequireLevel.
func (l *Leader) checkMembersAtLevel(level ability.Level, what string) error {
	for _, m := range l.node.Status().Members {
		if m.Below(level) {
			return fmt.Errorf("%w: engine %s (version %s) does not support %s; upgrade it", model.ErrRefused, m.ID, m.Version, what)
		}
	}
	return nil
}
