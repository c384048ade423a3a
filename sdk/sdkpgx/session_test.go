package sdkpgx

import (
	"strings"
	"testing"

	"github.com/heddle-io/heddle/internal/test/enginetest"
	"github.com/heddle-io/heddle/internal/test/pgtest"
)

// The manual's grants suffice where PUBLIC may execute nothing, and no setting of the caller's session is in the way.
func TestSubmitFromAnySession(t *testing.T) {
	dsn := enginetest.Database(t)
	role, address := pgtest.Role(t, dsn)
	pgtest.Exec(t, dsn, "revoke execute on all functions in schema heddle from public")
	for _, grants := range pgtest.Manual(t, "../../docs/transactions.md", "## Rights") {
		pgtest.Exec(t, dsn, strings.ReplaceAll(grants, "shop", role))
	}
	for _, setting := range []string{
		"standard_conforming_strings = off", "search_path = ''", "datestyle = 'German'", "timezone = 'Asia/Kathmandu'",
		"bytea_output = escape", "array_nulls = off", "transform_null_equals = on", "extra_float_digits = -15", "quote_all_identifiers = on",
	} {
		tx := begin(t, connect(t, address.String()))
		_, err := tx.Exec(t.Context(), "set "+setting+`; select heddle.heddle_submit(jsonb_build_object(
			'runAt', now(), 'job', '{"kind": "k", "options": {"timeout": "60s"}}'::jsonb))`)
		if err == nil {
			_, err = Submit(t.Context(), tx, echo.Job("x"))
		}
		if err == nil {
			err = tx.Commit(t.Context())
		}
		if err != nil {
			t.Errorf("%s: %v", setting, err)
		}
	}
}
