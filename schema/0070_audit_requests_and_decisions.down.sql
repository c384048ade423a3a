-- Takes ACCESS EXCLUSIVE on audit, for a moment.
ALTER TABLE audit DROP COLUMN request_id;

CREATE OR REPLACE FUNCTION heddle_keep_audit() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF NOT EXISTS (SELECT FROM removed) THEN
        RETURN NULL;
    END IF;
    EXECUTE format($insert$
        INSERT INTO %I.audit_trail (at, id, node, nodes, type, author, action, note, runs_prefix, runs)
        SELECT r.at, max(r.id), CASE WHEN count(*) = 1 THEN coalesce(max(r.node), 0) ELSE 0 END, count(*), 'change',
               coalesce(r.author, ''), r.action, kept.note, substr(uuid_send(kept.run), 1, 5), CASE WHEN kept.run IS NOT NULL THEN ARRAY[kept.run] END
          FROM removed r CROSS JOIN LATERAL (
               SELECT CASE WHEN r.workflow_id <> $1 THEN r.workflow_id
                           WHEN r.action IN ('delete', 'delete marked flow') THEN substring(r.note FROM '^[0-9a-f-]{36}')::uuid END AS run,
                      CASE WHEN r.workflow_id <> $1 OR r.action = 'delete' THEN ''
                           WHEN r.action = 'delete marked flow' THEN split_part(coalesce(r.note, ''), ':', 1)
                           ELSE coalesce(r.note, '') END AS note) kept
         WHERE r.action NOT IN ('append', 'signal', 'signal not taken', 'signal dropped', 'reject')
         GROUP BY r.at, r.author, r.action, kept.note, kept.run
        ON CONFLICT DO NOTHING$insert$, TG_TABLE_SCHEMA) USING '00000000-0000-0000-0000-000000000000'::uuid;
    RETURN NULL;
END $$;
