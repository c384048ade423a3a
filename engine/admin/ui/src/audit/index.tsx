import type { JSX } from "preact";
import { NameFilter } from "../components/namefilter.tsx";
import { Loading } from "../components/notice.tsx";
import { NewRowsButton, Pager } from "../components/pager.tsx";
import { Table } from "../components/table.tsx";
import { Tabs } from "../components/tabs.tsx";
import { At } from "../components/time.tsx";
import { plural } from "../format.ts";
import type { Deed } from "../gen/api.ts";
import { findIds } from "../ids.ts";
import { useList } from "../page.ts";
import { href, param, setQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { SectionHeading } from "../sections.tsx";

const typeTabs = [
  { value: "", label: "Changes" }, { value: "submission", label: "Submissions" }, { value: "read", label: "Reads" },
  { value: "refusal", label: "Refusals" }, { value: "login", label: "Logins" },
];
const filterLabels = { by: "Name of the caller", action: "Part of the action", run: "Id of the run" };

/** Who did what, newest first. */
export function Page(): JSX.Element {
  const type = param("type");
  const types = type === "all" ? typeTabs.map((tab) => tab.value || "change") : [type].filter(Boolean);
  const conditions = { types, author: param("by"), action: param("action"), workflowId: param("run") };
  const list = useList<Deed>(`audit ${JSON.stringify(conditions)}`, async (page, signal) => {
    const workflowId = await wholeId(conditions.workflowId, signal);
    if (workflowId === undefined) return { rows: [], next: "" };
    const answer = await call("AuditService/List", { ...page, ...conditions, workflowId }, signal);
    return { rows: answer.deeds ?? [], next: answer.nextPageToken ?? "", searchedBackTo: answer.searchedBackTo };
  }, (d) => d.id ?? "");
  return (
    <>
      <SectionHeading><NewRowsButton list={list} word="entry" words="entries" /></SectionHeading>
      <Tabs name="type" label="Entries by type" now={type} tabs={[...typeTabs, { value: "all", label: "All" }]} />
      <div class="row">
        {Object.entries(filterLabels).map(([name, label]) => (
          <NameFilter key={name} name={`Filter: ${name}`} value={param(name)} label={label} set={(value) => setQuery({ [name]: value, page: null })} />
        ))}
      </div>
      <Loading of={list.read}>
        {() => (list.rows.length === 0 && !list.next ? (
          <Nothing filtered={Object.values(conditions).some((value) => value.length > 0)} />
        ) : (
          <div class="panel">
            <Table
              label="Audit" rows={list.rows} id={(d) => d.id ?? ""}
              columns={[
                { head: "When", class: "bare nowrap", cell: (d) => <At at={d.at} /> },
                { head: "By", class: "", cell: (d) => d.author || (d.action === "marked" ? <span class="muted">the engine</span> : null) },
                { head: "Action", class: "bare nowrap", cell: (d) => <><b>{d.action}</b>{Number(d.times) > 1 ? ` (${plural(Number(d.times), "time")})` : ""}</> },
                { head: "On", class: "bare whole", cell: (d) => <Subject of={d} /> },
                { head: "Note", class: "bare whole", cell: (d) => <span class="muted">{d.nodes ? d.note : ""}</span> },
                { head: "From", class: "", cell: (d) => d.address || null },
              ]}
            />
            <Pager list={list} csv="audit" />
          </div>
        ))}
      </Loading>
    </>
  );
}

/** Completes the short ID that lists show. The result is undefined for a text that is not the ID of one run. */
async function wholeId(text: string, signal: AbortSignal): Promise<string | undefined> {
  if (/^([0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12})?$/i.test(text)) return text; // the run may have been deleted
  const ids = await findIds(text, signal);
  return ids.length === 1 ? ids[0]!.split("/")[0]! : undefined;
}

function Nothing({ filtered }: { filtered: boolean }): JSX.Element {
  return (
    <div class="panel empty">
      <h2>{filtered ? "No entry matches" : "No changes yet"}</h2>
      <p>{filtered ? "Try another tab, or clear a filter." : "When somebody cancels or retries work, pauses a queue, or changes a limit or a schedule, it is listed here."}</p>
      {param("run") ? <p class="muted">A run is found here only by its ID. To get the ID for a name or a unique key, <a href={href("/find", { q: param("run") })}>search for the run</a>.</p> : null}
    </div>
  );
}

/** The runs of an entry that is about several. The engine sends only the first ones. */
function Runs({ ids, total }: { ids: string[]; total: number }): JSX.Element {
  return (
    <details>
      <summary>{plural(total, "run")}</summary>
      {ids.map((id) => <div key={id}><a class="mono" href={href(`/workflows/${id}`)}>{id}</a></div>)}
      {total > ids.length ? <div class="muted">and {total - ids.length} more</div> : null}
    </details>
  );
}

function Subject({ of }: { of: Deed }): JSX.Element {
  if (!of.nodes) return <>{of.note}</>;
  const aboutWholeRuns = of.type === "submission" || of.type === "read" || of.action === "delete";
  if (aboutWholeRuns && !of.workflowId) return <Runs ids={of.runs ?? []} total={of.nodes} />;
  const jobs = plural(of.nodes, "job");
  if (!of.workflowId) return <>{jobs} of several workflows</>;
  // Node 1 of a run with a key is mostly its only job or its flow, so the key says more.
  const part = of.nodes > 1 ? `${jobs} of ` : of.node && of.workflow && !(of.unique && of.node === 1) ? `node ${of.node} of ` : "";
  const run = of.unique && of.workflow ? `${of.unique} (${of.workflow})` : of.unique || of.workflow || of.workflowId;
  return <a href={href(`/workflows/${of.workflowId}`, of.node ? { sel: of.node } : {})}>{part}{run}</a>;
}
