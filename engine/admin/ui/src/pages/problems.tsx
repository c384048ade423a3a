import type { JSX } from "preact";
import { isOperator } from "../access.ts";
import { Table, type Column } from "../components/table.tsx";
import { Ago } from "../components/time.tsx";
import { count, kindLabel, number, plural } from "../format.ts";
import type { FailureGroup, JobFilter, Overview, Problem } from "../gen/api.ts";
import { isFlow } from "../jobrow.tsx";
import { extentOf, startBulk, verb, type Bulk } from "../operations.ts";
import { failedOf, outages } from "../outages.ts";
import { href, param, withQuery } from "../router.ts";

/** Problems that are shown before somebody asks for all. */
const FEW = 6;

/** What is wrong, in the engine's order. */
export function Problems({ o }: { o: Overview }): JSX.Element {
  const all = o.problems ?? [];
  const open = param("problems") === "all";
  const more = o.moreProblems ?? 0;
  return (
    <section class="panel" aria-labelledby="failing">
      <header><h2 id="failing">Failing now</h2><a href={href("/jobs", { state: "failed,retryable,available,running", by: "error" })}>All failures</a></header>
      {all.length === 0
        ? <p class="body muted">Nothing is failing, closed or waiting for a worker.</p>
        : <Table label="Problems" columns={columns} rows={open ? all : all.slice(0, FEW)} id={idOf} link={(p) => href(p.path ?? "/")} holds />}
      {isOperator.value ? outages(all.filter((p) => p.type === "PROBLEM_TYPE_FAILURES")).map((out) => (
        <div key={out.uses} class="pager">
          <p class="row">
            <span class="grow">{plural(out.jobs, "job")} that use <b>{out.uses}</b> failed, with {out.causes} different errors.</span>
            <button type="button" class="small" aria-label={`Retry all of ${out.uses}`} onClick={() => void startBulk("ACTION_RETRY", { filter: out.filter })}>Retry all</button>
          </p>
        </div>
      )) : null}
      {all.length > FEW || more > 0 ? (
        <p class="pager muted">
          {all.length > FEW ? <a href={withQuery({ problems: open ? null : "all" })}>{open ? "Show fewer" : `Show all ${all.length}`}</a> : null}
          {more > 0 ? <span>{number(more)} more are not listed; see All failures.</span> : null}
        </p>
      ) : null}
    </section>
  );
}

function idOf(p: Problem): string {
  return `${p.type} ${p.subject} ${p.failures?.error} ${p.mark}`;
}

const columns: Column<Problem>[] = [
  { head: "Problem", class: "bare whole quarter", cell: (p) => <b>{p.ongoing ? p.title : `${kindLabel(p.subject)} failed`}</b> },
  {
    head: "Cause", class: "bare whole wide",
    cell: (p) => (p.failures ? <span class="error-line mono" title={p.cause}>{p.cause || "(no text)"}</span> : p.until ? <>{p.cause ? `${p.cause}; ` : ""}opens <Ago at={p.until} /></> : p.cause),
  },
  { head: "Count", class: "num bare", cell: (p) => <Counted p={p} /> },
  { head: "First", class: "fit", cell: (p) => <Ago at={p.first} /> },
  { head: "Last", class: "fit", cell: (p) => (p.last ? <Ago at={p.last} /> : null) },
  { head: "-Actions", class: "fit bare", cell: (p) => (isOperator.value ? <Remedy p={p} /> : null) },
];

function Counted({ p }: { p: Problem }): JSX.Element | null {
  if (!p.count) return null;
  const noun = p.type?.includes("SCHEDULE") ? "time" : p.type === "PROBLEM_TYPE_STUCK" || p.type === "PROBLEM_TYPE_MAILBOX" || p.type === "PROBLEM_TYPE_UNREAD_FAILURE" || p.mark || isFlow(p.failures?.kind) ? "flow" : "job";
  const retrying = Number(p.failures?.retrying ?? 0);
  return (
    <>
      {count(p.count)} {p.count.n === "1" ? noun : `${noun}s`}
      {retrying > 0 ? <span class="muted">, {failedOf(p.failures!) > 0 ? `${number(retrying)} ` : ""}retrying</span> : null}
    </>
  );
}

/** A button that asks about an action on all jobs that a filter finds. */
function bulkButton(action: Bulk, filter: JobFilter): JSX.Element {
  return <button type="button" class="small" onClick={() => void startBulk(action, { filter })}>{verb(action)}</button>;
}

/** What somebody can do about all jobs of a problem. */
function Remedy({ p }: { p: Problem }): JSX.Element | null {
  const kind = p.subject ?? "";
  if (p.mark) {
    const filter: JobFilter = { kind, mark: p.mark, markOpen: true };
    return <div class="row">{p.mark === "MARK_UNDO_FAILED" ? bulkButton("ACTION_RETRY", filter) : null}{bulkButton("ACTION_DISMISS_MARK", filter)}</div>;
  }
  if (p.type === "PROBLEM_TYPE_STUCK") return bulkButton("ACTION_RUN_NOW", { kind, stuck: true, ...(p.failures?.error?.trim() ? { errorGroup: p.failures.error } : {}) });
  return p.failures ? <Again g={p.failures} /> : null;
}

/**
 * Jobs that have failed for good are retried; those with attempts left need only stop waiting, unless they are due.
 * Flows can also be dismissed, since a retry does nothing for one that has undone its work.
 */
function Again({ g }: { g: FailureGroup }): JSX.Element | null {
  if (!g.error?.trim()) return null; // no filter selects just these
  const filter: JobFilter = { kind: g.kind ?? "", errorGroup: g.error };
  const failed: JobFilter = { ...filter, states: ["STATE_FAILED"] };
  return (
    <div class="row">
      {Number(g.retrying ?? 0) > Number(g.due ?? 0) ? bulkButton("ACTION_RUN_NOW", filter) : null}
      {failedOf(g) > 0 ? bulkButton("ACTION_RETRY", failed) : null}
      {failedOf(g) > 0 && isFlow(g.kind) ? <button type="button" class="small" onClick={() => void dismissFlows(failed)}>Dismiss</button> : null}
    </div>
  );
}

/**
 * Asks about dismissing failed flows. One with an open mark may have the same error, and could not finish its undoing once
 * it is dismissed. No filter leaves just those out, so while there are any, only the undone flows are taken.
 */
async function dismissFlows(failed: JobFilter): Promise<void> {
  const marked = await extentOf("ACTION_DISMISS_MARK", { filter: failed }).catch(() => undefined);
  await startBulk("ACTION_DISMISS", { filter: marked?.jobs === 0 ? failed : { ...failed, mark: "MARK_UNDONE" } });
}
