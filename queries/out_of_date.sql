-- Results from before a repair.

-- name: OutOfDateNodes :many
-- The continuations that have succeeded, and whose parent has been reset since they started. One that needs only some of its parents
-- depends on the parent that has released it. The times of jobs are estimates, so a second of overlap does not count.
-- It reads nothing unless somebody has reset a node of the workflow. If there are more than max_edges edges, it reads the first
-- ones, plus up to max_edges whose parents were reset. A failure branch reads no results, so it is never out of date.
-- Neither is a node in a batch that its flow has discarded.
WITH RECURSIVE first_edges AS (
    SELECT i.parent, i.child, i.on_set FROM edges i
     WHERE i.workflow_id = @id AND i.child BETWEEN @low::int4 AND @high::int4
       AND EXISTS (SELECT FROM audit a WHERE a.workflow_id = @id AND a.action IN ('retry', 'rerun', 'dismiss'))
     LIMIT @max_edges::int4
), reset_nodes AS (
    (SELECT b.node FROM batches b WHERE b.workflow_id = @id AND b.life > 0 ORDER BY b.life DESC, b.node LIMIT @max_edges::int4)
    UNION ALL
    (SELECT a.node FROM attempts a WHERE a.workflow_id = @id AND a.undone_at IS NOT NULL LIMIT @max_edges::int4)
), stale AS (
    SELECT DISTINCT e.child AS node, c.batch
      FROM (SELECT f.parent, f.child, f.on_set FROM first_edges f
            UNION ALL
            (SELECT o.parent, o.child, o.on_set FROM reset_nodes r
              CROSS JOIN LATERAL (SELECT i.parent, i.child, i.on_set FROM edges i
                                   WHERE i.workflow_id = @id AND i.parent = r.node AND i.child + 0 BETWEEN @low::int4 AND @high::int4 OFFSET 0) o
              WHERE (SELECT count(*) FROM first_edges) = @max_edges::int4
              LIMIT @max_edges::int4)) e
     CROSS JOIN LATERAL (
        SELECT j.life, NULL::timestamptz AS finished_at FROM jobs j WHERE j.workflow_id = @id AND j.node = e.parent
        UNION ALL
        SELECT f.life, f.finished_at FROM finished_jobs f WHERE f.workflow_id = @id AND f.node = e.parent
        UNION ALL
        SELECT b.life, b.finished_at FROM batches b WHERE b.workflow_id = @id AND b.node = e.parent
        LIMIT 1) p
     CROSS JOIN LATERAL (
        SELECT f.batch, f.join_k, f.released_by, least(f.finished_at, f.started_at + interval '1 second') AS started_at FROM finished_jobs f
         WHERE p.life > 0 AND f.workflow_id = @id AND f.node = e.child AND f.outcome + 0 = 1 AND coalesce(f.flags, 0) & FlagReplaced() = 0
        UNION ALL
        SELECT b.parent, b.join_k, b.released_by, b.started_at FROM batches b
         WHERE p.life > 0 AND b.workflow_id = @id AND b.node = e.child AND b.outcome = 1 AND b.flags & FlagBatchReplaced() = 0
        LIMIT 1) c
     WHERE e.on_set & 1 <> 0 AND (coalesce(c.join_k, 0) = 0 OR c.released_by = e.parent) AND (p.finished_at IS NULL OR p.finished_at > c.started_at)
), enclosing AS (
    SELECT s.batch AS start, s.batch AS next, false AS discarded FROM stale s
    UNION
    SELECT u.start, b.parent,
           b.flags & FlagCall() <> 0 AND NOT EXISTS (SELECT FROM calls c WHERE c.workflow_id = @id AND c.node = b.parent AND c.child = u.next OFFSET 0)
      FROM enclosing u CROSS JOIN LATERAL (SELECT i.parent, i.flags FROM batches i WHERE i.workflow_id = @id AND i.node = u.next LIMIT 1) b
)
SELECT s.node FROM stale s WHERE s.batch NOT IN (SELECT u.start FROM enclosing u WHERE u.discarded)
UNION
-- A wait is out of date if it has succeeded before its other run was retried. Calls of flows and replaced waits cannot be rerun.
SELECT w.node
  FROM (SELECT i.node, i.target FROM run_waits i WHERE i.workflow_id = @id AND i.node BETWEEN @low::int4 AND @high::int4 LIMIT @max_edges::int4) w
 CROSS JOIN LATERAL (SELECT f.finished_at FROM finished_jobs f
                      WHERE f.workflow_id = @id AND f.node = w.node AND f.outcome + 0 = 1 AND coalesce(f.flags, 0) & (FlagReplaced() | FlagCall()) = 0 LIMIT 1) ended
 WHERE EXISTS (SELECT FROM audit a WHERE a.workflow_id = w.target AND a.action IN ('retry', 'rerun') AND a.at > ended.finished_at OFFSET 0)
 ORDER BY 1 LIMIT @max_rows;
