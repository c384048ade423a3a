package schema

import (
	"context"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// missingRights finds the schema of the search_path and answers with the role and
// the statements that give it what it lacks. An engine makes and drops partitions
// every day and vacuums: it needs the rights of the tables' owner. Other tables may
// stand beside them. A schema that is not there yet is created only by who migrates
// ($1).
const missingRights = `
WITH s AS (
    SELECT p.name, n.oid, n.nspowner FROM (SELECT (parse_ident(current_setting('search_path'), false))[1] AS name) p
      LEFT JOIN pg_catalog.pg_namespace n ON n.nspname = p.name
), foreign_owner AS (
    SELECT DISTINCT c.relowner AS oid FROM s JOIN pg_catalog.pg_class c ON c.relnamespace = s.oid
     WHERE (c.relname IN ('schema_migrations', 'jobs', 'finished_jobs', 'payloads', 'attempts', 'edges') AND c.relkind IN ('r', 'p')
            OR c.relispartition AND c.relkind = 'r') AND NOT pg_has_role(c.relowner, 'USAGE')
)
SELECT current_user::text, s.name, ARRAY(
    SELECT format('GRANT CREATE ON DATABASE %I TO %I', current_database(), current_user)
     WHERE $1::bool AND s.oid IS NULL AND NOT has_database_privilege(current_database(), 'CREATE')
    UNION ALL
    SELECT format(CASE WHEN pg_has_role(f.oid, 'MEMBER') AND current_setting('server_version_num')::int4 < 160000 THEN 'ALTER ROLE %2$I INHERIT'
                       WHEN pg_has_role(f.oid, 'MEMBER') THEN 'GRANT %1$I TO %2$I WITH INHERIT TRUE'
                       ELSE 'GRANT %1$I TO %2$I' END, pg_get_userbyid(f.oid), current_user)
      FROM foreign_owner f
    UNION ALL
    SELECT format('GRANT USAGE, CREATE ON SCHEMA %I TO %I', s.name, current_user)
     WHERE NOT (has_schema_privilege(s.oid, 'USAGE') AND has_schema_privilege(s.oid, 'CREATE'))
       AND s.nspowner NOT IN (SELECT oid FROM foreign_owner)) FROM s`

// checkRights says what the role lacks, before it is missed: some of it would be
// only after days.
func checkRights(ctx context.Context, q Querier, create bool) error {
	var role, schema string
	var grants []string
	if err := q.QueryRow(ctx, missingRights, create).Scan(&role, &schema, &grants); err != nil {
		return err
	}
	if len(grants) == 0 {
		return nil
	}
	return fmt.Errorf("the Postgres role %q lacks privileges that an engine needs for schema %q; run this as an administrator of the database: %s;", role, schema, strings.Join(grants, "; "))
}

// checkEncoding refuses to begin in a database that does not hold all text.
func checkEncoding(conn *pgconn.PgConn) error {
	if encoding := conn.ParameterStatus("server_encoding"); encoding != "UTF8" {
		return fmt.Errorf("the database stores text as %s, but Heddle needs UTF8; create another database for it: CREATE DATABASE heddle ENCODING 'UTF8' LOCALE 'C' TEMPLATE template0;", encoding)
	}
	return nil
}
