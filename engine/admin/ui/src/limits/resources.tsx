import type { JSX } from "preact";
import { isOperator } from "../access.ts";
import { perform, type Action } from "../perform.ts";
import { ActionBar } from "../components/actions.tsx";
import { Loading } from "../components/notice.tsx";
import { Table, type Column } from "../components/table.tsx";
import { Ago } from "../components/time.tsx";
import { duration, durationMillis, number } from "../format.ts";
import type { Closed, Limit, Resource } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { param, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import type { FormRequest } from "./form.tsx";

/** Resources shown at first, and the most that the engine tells. */
const [INITIAL_ROWS, MAX_ROWS] = [50, 500];

/** What waiting and running jobs use, the full first, and what is closed. */
export function Resources({ limits, closed, prefix, ask }: { limits: Limit[]; closed: Closed[]; prefix: string; ask: (a: FormRequest) => void }): JSX.Element {
  const rowLimit = param("all") ? MAX_ROWS : INITIAL_ROWS;
  const read = useLoad(`resources ${rowLimit} ${prefix}`, async (signal) => (await call("LimitService/Resources", { prefix, limit: rowLimit }, signal)).resources ?? [], 2000);
  const canOperate = isOperator.value;
  return (
    <section class="stack" aria-labelledby="resources">
      <div class="heading">
        <h2 id="resources">Resources in use</h2>
        {canOperate ? <div class="aside"><button type="button" onClick={() => ask({ resource: "" })}>Close a resource</button></div> : null}
      </div>
      <Loading of={read}>
        {(used) => {
          const rows = withClosed(used, closed, prefix).slice(0, rowLimit);
          if (rows.length === 0) return <p class="muted">{prefix ? <>No job uses a resource that begins with {prefix}. <a href={withQuery({ prefix: null })}>Show all</a></> : "No resources are in use. Jobs that have no worker are not counted here."}</p>;
          return (
            <>
              <div class="panel">
                <Table label="Resources" columns={columns(limits, ask)} rows={rows} id={(r) => r.name ?? ""} holds />
                {rows.length === rowLimit ? <p class="pager muted"><span>The first {number(rowLimit)}. {rowLimit < MAX_ROWS ? <a href={withQuery({ all: true })}>Show up to {MAX_ROWS}</a> : "Search to see others."}</span></p> : null}
              </div>
            </>
          );
        }}
      </Loading>
    </section>
  );
}

/** The resources in use, after the closed ones that are not among them. The engine has no counts for those. */
function withClosed(used: Resource[], closed: Closed[], prefix: string): Resource[] {
  const until = new Map(closed.map((c) => [c.resource, c.until]));
  const rows = used.map((r): Resource => {
    const closedUntil = until.get(r.name);
    until.delete(r.name);
    return closedUntil ? { ...r, closedUntil } : r;
  });
  const others = [...until].filter(([name]) => name?.startsWith(prefix)).map(([name, closedUntil]) => ({ name, closedUntil }) as Resource);
  return [...others, ...rows];
}

function columns(limits: Limit[], ask: (a: FormRequest) => void): Column<Resource>[] {
  return [
    { head: "Resource", class: "bare whole", cell: (r) => <b>{r.name}</b> },
    { head: "Running", class: "num", cell: (r) => (r.limit ? number(r.running) + ((r.limit.running ?? 0) > 0 ? ` of ${number(r.limit.running)}` : "") : "") },
    { head: "Started", class: "num", cell: (r) => ((r.limit?.rate ?? 0) > 0 ? `${number(r.started)} of ${number(r.limit?.rate)} in ${duration(durationMillis(r.limit?.per))}` : "") },
    { head: "Waiting", class: "num", cell: (r) => (r.limit ? number(r.waitingJobs) + (r.moreWaiting ? "+" : "") : "") },
    { head: "Next start", cell: (r) => <Next of={r} /> },
    ...(isOperator.value ? [{ head: "-Actions", class: "bare fit", cell: (r: Resource) => <ActionBar actions={resourceActions(r, limits, ask)} small label={`Actions on ${r.name}`} /> }] : []),
  ];
}

/** When the next job that uses it can start. */
function Next({ of }: { of: Resource }): JSX.Element {
  if (of.closedUntil) return <><span class="tag warn">closed</span> opens <Ago at={of.closedUntil} /></>;
  if (!of.full) return <span class="muted">not delayed by a limit</span>;
  return <><span class="tag warn">full</span> {of.opensAt ? <Ago at={of.opensAt} /> : "when a job ends"}</>;
}

function resourceActions(r: Resource, limits: Limit[], ask: (a: FormRequest) => void): Action[] {
  const name = r.name ?? "";
  const was = limits.find((l) => l.match === name);
  return [
    { label: was ? "Edit limit" : "New limit", run: () => ask({ match: name, was }) },
    r.closedUntil
      ? { label: "Open now", run: () => void perform(() => call("LimitService/Open", { resource: name }), () => `${name} is open`) }
      : { label: "Close", run: () => ask({ resource: name }) },
  ];
}
