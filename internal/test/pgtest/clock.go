package pgtest

import (
	"fmt"
	"time"
)

// TurnableClock replaces the functions that tell the time in a database by ones that add a step, which TurnClock
// sets. The true ones get the prefix "true_". Call it before any table is created.
func TurnableClock(dsn string) error {
	sql := "CREATE SCHEMA turned; CREATE TABLE turned.clock (step interval NOT NULL); INSERT INTO turned.clock VALUES ('0');"
	for f, volatility := range map[string]string{"now": "STABLE", "statement_timestamp": "STABLE", "transaction_timestamp": "STABLE", "clock_timestamp": "VOLATILE"} {
		sql += fmt.Sprintf(`ALTER FUNCTION pg_catalog.%[1]s() RENAME TO true_%[1]s;
			CREATE FUNCTION pg_catalog.%[1]s() RETURNS timestamptz LANGUAGE sql %[2]s AS 'SELECT pg_catalog.true_%[1]s() + step FROM turned.clock';`, f, volatility)
	}
	return exec(dsn, sql)
}

// TurnClock sets by how much the clock of such a database is ahead of the true time.
func TurnClock(dsn string, step time.Duration) error {
	return exec(dsn, "UPDATE turned.clock SET step = make_interval(secs => $1)", step.Seconds())
}
