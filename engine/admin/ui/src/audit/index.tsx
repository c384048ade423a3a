import type { JSX } from "preact";
import { Loading } from "../components/notice.tsx";
import { Fresh, Pager } from "../components/pager.tsx";
import { Table } from "../components/table.tsx";
import { At } from "../components/time.tsx";
import { plural } from "../format.ts";
import type { Deed } from "../gen/api.ts";
import { useList } from "../page.ts";
import { href } from "../router.ts";
import { call } from "../rpc.ts";

/** Who did what, newest first. */
export function Page(): JSX.Element {
  const list = useList<Deed>("audit", async (page, signal) => {
    const answer = await call("AuditService/List", page, signal);
    return { rows: answer.deeds ?? [], next: answer.nextPageToken ?? "" };
  }, (d) => d.id ?? "");
  return (
    <>
      <div class="heading"><h1>Audit</h1><Fresh list={list} word="change" /></div>
      <Loading of={list.read}>
        {() => (list.rows.length === 0 ? (
          <div class="panel empty">
            <h2>No changes yet</h2>
            <p>When somebody cancels or retries work, pauses a queue, or changes a limit or a schedule, it is listed here.</p>
          </div>
        ) : (
          <div class="panel">
            <Table
              label="Audit" rows={list.rows} id={(d) => d.id ?? ""}
              columns={[
                { head: "When", class: "bare nowrap", cell: (d) => <At at={d.at} /> },
                { head: "By", class: "", cell: (d) => d.author || (d.action === "marked" ? <span class="muted">the engine</span> : null) },
                { head: "Action", class: "bare nowrap", cell: (d) => <b>{d.action}</b> },
                { head: "On", class: "bare whole", cell: (d) => <Subject of={d} /> },
                { head: "Note", class: "bare whole", cell: (d) => <span class="muted">{d.nodes ? d.note : ""}</span> },
              ]}
            />
            <Pager list={list} csv="audit" />
          </div>
        ))}
      </Loading>
    </>
  );
}

function Subject({ of }: { of: Deed }): JSX.Element {
  if (!of.nodes) return <>{of.note}</>;
  const jobs = plural(of.nodes, "job");
  if (!of.workflowId) return <>{jobs} of several workflows</>;
  // Node 1 of a run with a key is mostly its only job or its flow, so the key says more.
  const part = of.nodes > 1 ? `${jobs} of ` : of.node && of.workflow && !(of.unique && of.node === 1) ? `node ${of.node} of ` : "";
  const run = of.unique && of.workflow ? `${of.unique} (${of.workflow})` : of.unique || of.workflow || of.workflowId;
  return <a href={href(`/workflows/${of.workflowId}`, of.node ? { sel: of.node } : {})}>{part}{run}</a>;
}
