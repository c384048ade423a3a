package schema

import (
	"context"
	"errors"
	"regexp"

	"github.com/jackc/pgx/v5"
)

// index is an index that a migration adds to a table that exists before it.
type index struct {
	create     string // "CREATE INDEX" or "CREATE UNIQUE INDEX"
	name       string
	table      string
	definition string // what follows the table
}

var createIndexPattern = regexp.MustCompile(`(?m)^(CREATE (?:UNIQUE )?INDEX) (\w+)\s+ON (\w+)([^;]*);`)

// splitIndexes takes the indexes on existing tables out of a migration, since building them reads those tables.
func splitIndexes(sql string) (statements string, indexes []index) {
	statements = createIndexPattern.ReplaceAllStringFunc(sql, func(statement string) string {
		match := createIndexPattern.FindStringSubmatch(statement)
		x := index{create: match[1], name: match[2], table: match[3], definition: match[4]}
		if createsTable(sql, x.table) {
			return statement
		}
		indexes = append(indexes, x)
		return ""
	})
	return statements, indexes
}

// buildIndex builds an index while others read and write its table. It continues what an earlier call has left unfinished.
// Postgres lets it wait for the transactions that began before it, which holds up nobody else.
func (s *session) buildIndex(ctx context.Context, x index) error {
	var partitioned, exists, valid bool
	err := s.conn.QueryRow(ctx, `SELECT t.relkind = 'p', i.indexrelid IS NOT NULL, coalesce(i.indisvalid, false)
		FROM pg_class t LEFT JOIN pg_index i ON i.indexrelid = to_regclass($2) AND i.indrelid = t.oid
		WHERE t.oid = $1::text::regclass`, x.table, x.name).Scan(&partitioned, &exists, &valid)
	if err != nil || valid {
		return err
	}
	if partitioned {
		return s.buildPartitionedIndex(ctx, x)
	}
	if exists {
		if _, err := s.conn.Exec(ctx, `DROP INDEX CONCURRENTLY `+x.name); err != nil {
			return err
		}
	}
	_, err = s.conn.Exec(ctx, x.create+` CONCURRENTLY `+x.name+` ON `+x.table+x.definition)
	return err
}

// nextPartition returns a partition of the table $1 that lacks a valid index with the definition $2, and an invalid
// such index if it has one. Indexes that belong to another index of the table do not count.
const nextPartition = `
WITH alike AS (
    SELECT i.indrelid, i.indexrelid, i.indisvalid FROM pg_inherits p JOIN pg_index i ON i.indrelid = p.inhrelid
     WHERE p.inhparent = $1::text::regclass AND i.indisunique = $3 AND substring(pg_get_indexdef(i.indexrelid) FROM ' USING .*') = $2
       AND NOT EXISTS (SELECT FROM pg_inherits taken WHERE taken.inhrelid = i.indexrelid)
)
SELECT p.inhrelid::regclass::text, coalesce((SELECT min(a.indexrelid::regclass::text) FROM alike a WHERE a.indrelid = p.inhrelid), '')
  FROM pg_inherits p
 WHERE p.inhparent = $1::text::regclass AND NOT EXISTS (SELECT FROM alike a WHERE a.indrelid = p.inhrelid AND a.indisvalid)
 ORDER BY 1 LIMIT 1`

// buildPartitionedIndex builds the index on one partition after the other. The index of the table then adopts those, and
// reads nothing. The leader may add, merge and drop partitions meanwhile, so each step looks at them anew.
func (s *session) buildPartitionedIndex(ctx context.Context, x index) error {
	definition, unique, err := s.describeIndex(ctx, x)
	if err != nil {
		return err
	}
	for {
		var partition, invalid string
		err := s.conn.QueryRow(ctx, nextPartition, x.table, definition, unique).Scan(&partition, &invalid)
		if errors.Is(err, pgx.ErrNoRows) {
			break
		}
		if err != nil {
			return err
		}
		statement := x.create + ` CONCURRENTLY ON ` + partition + definition
		if invalid != "" {
			statement = `DROP INDEX CONCURRENTLY IF EXISTS ` + invalid
		}
		if _, err := s.conn.Exec(ctx, statement); err != nil && !hasCode(err, undefinedTable) {
			return err
		}
	}
	return s.briefly(ctx, []string{x.table}, func(tx pgx.Tx) error {
		return run(ctx, tx, x.create+` `+x.name+` ON `+x.table+x.definition)
	})
}

// describeIndex returns the definition of an index as Postgres words it. It tries the index on an empty table, and rolls that back.
func (s *session) describeIndex(ctx context.Context, x index) (definition string, unique bool, err error) {
	tx, err := s.conn.Begin(ctx)
	if err != nil {
		return "", false, err
	}
	defer func() { err = errors.Join(err, tx.Rollback(ctx)) }()
	if err := run(ctx, tx, `CREATE TABLE schema_trial (LIKE `+x.table+`); `+x.create+` ON schema_trial`+x.definition); err != nil {
		return "", false, err
	}
	err = tx.QueryRow(ctx, `SELECT substring(pg_get_indexdef(indexrelid) FROM ' USING .*'), indisunique
		FROM pg_index WHERE indrelid = to_regclass('schema_trial')`).Scan(&definition, &unique)
	return definition, unique, err
}
