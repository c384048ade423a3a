package dsn

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/heddle-io/heddle/internal/postgres/sqlstate"
)

// A primary that boots again after a failover can be written too, but lacks all that has happened since. The promoted server
// has the same system identifier and a later timeline. So has a standby that was promoted for a drill, which is why only the
// servers that a Source has really used count, and it does not look for the latest timeline among its hosts.

// whichTimeline returns the system identifier and eight hexadecimal digits, which sort as their numbers do. It returns no
// text if the server hides its log. It cannot call heddle_timeline, because the schema may not exist yet.
const whichTimeline = `SET LOCAL transaction_isolation = 'read committed'; SET LOCAL statement_timeout = 0;
DO $$ BEGIN
    PERFORM set_config('heddle.timeline', system_identifier || ' ' || substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8), true)
       FROM pg_control_system();
EXCEPTION WHEN object_not_in_prerequisite_state OR feature_not_supported OR insufficient_privilege OR undefined_function THEN
END $$;
SELECT current_setting('heddle.timeline', true)`

// timelines remembers the latest timeline to which a Source has connected.
type timelines struct {
	mu     sync.Mutex
	latest map[string]string // by system identifier
}

// check refuses a server whose successor the Source has already used. It asks only if the address has several hosts.
func (t *timelines) check(ctx context.Context, conn *pgconn.PgConn, config *pgconn.Config) error {
	isOtherHost := func(f *pgconn.FallbackConfig) bool { return f.Host != config.Host || f.Port != config.Port }
	if !slices.ContainsFunc(config.Fallbacks, isOtherHost) {
		return nil
	}
	results, err := conn.Exec(ctx, whichTimeline).ReadAll()
	if err != nil {
		return err
	}
	answer := results[len(results)-1].Rows[0][0]
	system, own, _ := strings.Cut(string(answer), " ")
	if latest := t.note(system, own); own < latest {
		return refusal(sqlstate.ReadOnlyTransaction, fmt.Sprintf(
			"the server is a former primary, with the timeline %s instead of %s, so its data may be out of date after a failover; "+
				"to use it anyway, stop the promoted server and restart the engines", own, latest))
	}
	return nil
}

// note remembers a timeline of a system, and returns its latest one.
func (t *timelines) note(system, timeline string) (latest string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.latest == nil {
		t.latest = map[string]string{}
	}
	t.latest[system] = max(t.latest[system], timeline)
	return t.latest[system]
}
