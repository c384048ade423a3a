package oracle

// callNodes are the nodes that flows have started. 268435456 marks them, and 33554432 those that are used or forgotten.
const callNodes = `
call_nodes AS (
    SELECT workflow_id, node, batch AS flow, name, flags, true AS open FROM jobs WHERE flags & 268435456 <> 0
    UNION ALL
    SELECT workflow_id, node, batch, name, flags, false FROM finished_jobs
     WHERE flags & 268435456 <> 0 AND ($1::bool IS FALSE OR workflow_id IN (SELECT id FROM workflows WHERE state = 1))
    UNION ALL
    SELECT workflow_id, node, parent, name, flags, state <> 2 FROM batches WHERE flags & 268435456 <> 0
)`

// flowRules are what holds for flows at every commit. 4096 marks a flow, and 8192 one that is parked.
var flowRules = []tableRule{
	{"flows", Twice, false, `
WITH ` + callNodes + `
SELECT workflow_id, flow, format('has %s nodes named %s', count(*), name) FROM call_nodes GROUP BY workflow_id, flow, name HAVING count(*) > 1
UNION ALL
SELECT n.workflow_id, n.node, 'is not the node of any call of its flow' FROM call_nodes n
 WHERE n.flags & 33554432 = 0 AND NOT EXISTS (SELECT FROM calls c WHERE c.workflow_id = n.workflow_id AND c.node = n.flow AND c.child = n.node)`},
	{"flows", Tables, false, `
WITH ` + callNodes + `
SELECT workflow_id, node, format('counts %s open calls, and has %s', coalesce(j.members::text, 'no'), coalesce(n.open, 0))
  FROM (SELECT workflow_id, node, members FROM jobs WHERE flags & 4096 <> 0) j
  FULL JOIN (SELECT workflow_id, flow AS node, count(*) AS open FROM call_nodes WHERE open GROUP BY 1, 2) n USING (workflow_id, node)
 WHERE coalesce(j.members, 0) <> coalesce(n.open, 0)`},
	{"flows", Lost, false, `
WITH ` + callNodes + `
SELECT j.workflow_id, j.node, format('is parked for node %s, which is not open', j.need) FROM jobs j
 WHERE j.flags & 8192 <> 0 AND j.need > 0 AND NOT EXISTS (SELECT FROM call_nodes n WHERE n.workflow_id = j.workflow_id AND n.node = j.need AND n.open)
UNION ALL
SELECT j.workflow_id, j.node, 'is parked, and nothing can wake it' FROM jobs j
 WHERE j.flags & 8192 <> 0 AND j.members IS NULL AND j.expires_at IS NULL AND coalesce(length(j.listens), 0) = 0
   AND NOT EXISTS (SELECT FROM outbox o WHERE o.workflow_id = j.workflow_id AND o.node = j.node)
UNION ALL
SELECT j.workflow_id, j.node, format('is parked for the signal %s, which is in its mailbox', m.signal)
  FROM jobs j JOIN messages m ON m.workflow_id = heddle_mailbox(j.workflow_id, j.node) AND m.node = j.node AND m.taken_by IS NULL
 WHERE j.flags & 8192 <> 0 AND position('\x00'::bytea || convert_to(m.signal, 'UTF8') || '\x00'::bytea IN '\x00'::bytea || j.listens) > 0`},
	{"flows", Tables, false, `
SELECT workflow_id, node, format('counts %s unread messages of the signal %s, and has %s', coalesce(b.messages, 0), signal, coalesce(m.messages, 0))
  FROM (SELECT workflow_id, node, signal, count(*) AS messages, sum(size) AS bytes, count(start) AS starts, min(number) AS oldest
          FROM messages WHERE taken_by IS NULL GROUP BY 1, 2, 3) m
  FULL JOIN mailboxes b USING (workflow_id, node, signal)
 WHERE (b.messages, b.bytes, b.starts, b.oldest) IS DISTINCT FROM (m.messages, m.bytes, m.starts, m.oldest)
UNION ALL
SELECT m.workflow_id, m.node, format('is a mailbox with message %s, which is not unread or not of one run', m.number) FROM messages m
 WHERE m.workflow_id >= 'ff000000-0000-0000-0000-000000000000' AND $1::bool IS NOT NULL
   AND (m.taken_by IS NOT NULL OR (SELECT count(*) FROM flows x WHERE x.mailbox = m.workflow_id) <> 1)`},
	{"flows", Order, false, `
SELECT workflow_id, node, format('has received message %s out of its order', number)
  FROM (SELECT workflow_id, node, number, taken_by, lag(coalesce(taken_by, 2147483647)) OVER (PARTITION BY workflow_id, node, signal ORDER BY number) AS before FROM messages) m
 WHERE taken_by >= 0 AND before >= taken_by AND $1::bool IS NOT NULL`},
}
