package schema_test

import (
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/pgtest"
	"github.com/heddle-io/heddle/schema"
)

// These are the statements by which released engines take over. They do not tell their level.
const (
	takeoverBeforeLevel2 = `UPDATE fence SET cluster_id = gen_random_uuid(), epoch = $1`
	takeoverAtLevel3     = `WITH indexed AS (UPDATE tag_index t SET epoch = $1 FROM fence f) UPDATE fence SET cluster_id = gen_random_uuid(), epoch = $1`
)

// A released engine leads as long as no higher level than its own is in use.
func TestReleasedEnginesAndTheLevelInUse(t *testing.T) {
	dsn := pgtest.DSN(t)
	if err := schema.Migrate(t.Context(), dsn, ""); err != nil {
		t.Fatal(err)
	}
	conn := connect(t, dsn, "heddle")
	exec := func(sql string, args ...any) {
		t.Helper()
		if _, err := conn.Exec(t.Context(), sql, args...); err != nil {
			t.Fatal(err)
		}
	}
	exec(`INSERT INTO replicas (name, version, api, addresses, key, features) VALUES ('old', '', '', '{}', '', '{}')`)
	epoch := 0
	for level, takeover := range map[int]string{1: takeoverBeforeLevel2, 3: takeoverAtLevel3} {
		exec(`UPDATE replicas SET features = jsonb_build_object('abilities', $1::int8)`, level)
		for inUse := range 6 {
			exec(`UPDATE seat SET features = jsonb_build_object('abilities', $1::int8)`, inUse)
			mayLead := level >= inUse
			keeps := value[bool](t, conn, `SELECT holder IS NOT NULL FROM seat`)
			if keeps && !mayLead {
				t.Errorf("level %d keeps the seat when %d comes into use", level, inUse)
			}
			if given := value[bool](t, conn, `UPDATE seat SET holder = 'old' RETURNING holder IS NOT NULL`); given != mayLead {
				t.Errorf("level %d with %d in use is given the seat: %v", level, inUse, given)
			}
			if taken := value[bool](t, conn, `SELECT heddle_take_seat('old', term, beat) > 0 FROM seat`); taken != mayLead {
				t.Errorf("level %d with %d in use takes the seat: %v", level, inUse, taken)
			}
			epoch++
			_, err := conn.Exec(t.Context(), takeover, epoch)
			if (err == nil) != mayLead || err != nil && !strings.Contains(err.Error(), "upgrade it") {
				t.Errorf("level %d with %d in use takes over: %v", level, inUse, err)
			}
		}
	}
}
