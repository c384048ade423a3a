-- Work that may have been done twice, or half. See engine/model for "how".

-- name: CutOffCandidates :many
-- The jobs between two positions that have had more than one attempt, have not succeeded, or are flows.
SELECT j.workflow_id, j.node FROM jobs j
 WHERE (j.workflow_id, j.node) < (@workflow_id, @node::int4) AND (j.workflow_id, j.node) >= (@low_workflow_id, @low_node::int4)
   AND (j.turn > 0 OR j.flags & FlagFlow() <> 0)
UNION ALL
SELECT f.workflow_id, f.node FROM finished_jobs f
 WHERE (f.workflow_id, f.node) < (@workflow_id, @node::int4) AND (f.workflow_id, f.node) >= (@low_workflow_id, @low_node::int4)
   AND f.workflow_id BETWEEN @low_workflow_id AND @workflow_id
   AND (f.turn > 1 OR f.outcome <> OutcomeSucceeded() OR f.flags & FlagFlow() <> 0);

-- name: CutOffAttempts :many
-- The attempts of some jobs that were cut off. ord counts from 1. A flow keeps no flag, so it also counts a round that
-- a stop has interrupted and a step that has timed out. Release 4255b40 set no flag for a lost attempt that has ended a job.
-- The last two parts are for attempts that have no row, so nobody knows when they ended. x1001 is CallNotes.cut_off.
WITH r AS (
    SELECT u.ord, u.id, u.node, n.flags, n.error, n.error_codes
      FROM (SELECT generate_subscripts(@nodes::int4[], 1) AS ord, unnest(@ids::uuid[]) AS id, unnest(@nodes::int4[]) AS node) u
     CROSS JOIN LATERAL (SELECT coalesce(j.flags, 0) AS flags, NULL::text AS error, NULL::text AS error_codes FROM jobs j WHERE j.workflow_id = u.id AND j.node = u.node
                         UNION ALL
                         SELECT coalesce(f.flags, 0), f.error, f.error_codes FROM finished_jobs f WHERE f.workflow_id = u.id AND f.node = u.node
                            AND f.workflow_id BETWEEN @first::uuid AND @last::uuid
                         LIMIT 1) n
)
SELECT r.ord::int4 AS ord, a.finished_at::timestamptz AS finished_at
  FROM r CROSS JOIN LATERAL (
       SELECT i.finished_at FROM attempts i
        WHERE i.workflow_id = r.id AND i.node = r.node AND i.workflow_id BETWEEN @first::uuid AND @last::uuid
          AND (i.how IN (2, 5) OR i.how = 4 AND (HasFlagCutOff(r.flags) OR r.flags & FlagFlow() <> 0) OR heddle_has_code(i.error_codes, i.error, 'heddle.lost')
               OR r.flags & FlagFlow() <> 0 AND i.how < 10 AND heddle_has_code(i.error_codes, i.error, 'heddle.timeout'))
        ORDER BY i.turn LIMIT 1000) a
UNION ALL
SELECT r.ord::int4, NULL::timestamptz FROM r WHERE HasFlagCutOff(r.flags) OR heddle_has_code(r.error_codes, r.error, 'heddle.lost')
UNION ALL
SELECT r.ord::int4, NULL::timestamptz FROM r
 WHERE r.flags & FlagFlow() <> 0 AND EXISTS (SELECT FROM calls c WHERE c.workflow_id = r.id AND c.node = r.node AND c.child IS NULL
                                          AND (substr(c.notes, 1, 2) = '\x1001'::bytea OR substr(c.notes, 1, 4) = '\x08011001'::bytea) OFFSET 0);

-- name: StepTimes :many
SELECT name, stored_at, ran_us FROM steps WHERE workflow_id = @id AND node = @node;

-- name: CallsWithNotes :many
SELECT coalesce(child, 0)::int4 AS child, body, notes FROM calls WHERE workflow_id = @id AND node = @node ORDER BY place;
