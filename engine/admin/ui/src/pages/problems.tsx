import type { JSX } from "preact";
import { isOperator } from "../access.ts";
import type { Action } from "../perform.ts";
import { More } from "../components/actions.tsx";
import { errorOfGroup, firstLine, shownError } from "../components/failure.tsx";
import { Fold } from "../components/fold.tsx";
import { Table, type Column } from "../components/table.tsx";
import { Ago } from "../components/time.tsx";
import { count, kindLabel, number, plural } from "../format.ts";
import type { FailedRuns, JobFilter, Overview, Problem } from "../gen/api.ts";
import { isFlow } from "../jobrow.tsx";
import { useLoad } from "../load.ts";
import { explicitBulkRetry, extentDespiteAll, startBulk, verb, type Bulk } from "../operations.ts";
import { failedOf, isTolerated, outages, type Outage } from "../outages.ts";
import { href, param, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { workflowHref, WorkflowName } from "../workflowrow.tsx";

/** Problems that are shown before somebody asks for all. */
const INITIAL_PROBLEMS = 6;

/** Whether something is failing, or may be. Tolerated failures do not count. */
export function hasProblems(o: Overview): boolean {
  return Boolean(o.failedRuns?.length || o.problemsIncomplete) || (o.problems ?? []).some((p) => !isTolerated(p.failures));
}

/** What is wrong, in the engine's order. The failed runs come first. */
export function Problems({ o }: { o: Overview }): JSX.Element {
  const runs = o.failedRuns ?? [];
  const serious = (o.problems ?? []).filter((p) => !isTolerated(p.failures));
  const [ofRuns, all] = [serious.filter((p) => p.inFailedRuns), serious.filter((p) => !p.inFailedRuns)];
  const table = (label: string, rows: Problem[]): JSX.Element => <Table label={label} columns={columns} rows={rows} id={idOf} link={(p) => href(p.path ?? "/")} holds />;
  const tolerated = (o.problems ?? []).filter((p) => isTolerated(p.failures));
  const open = param("problems") === "all";
  const more = o.moreProblems ?? 0;
  return (
    <section class="panel" aria-labelledby="failing">
      <header><h2 id="failing">Failing now</h2><a href={href("/jobs", { state: "failed,retryable,available,running", by: "error" })}>All failures</a></header>
      {runs.length > 0 ? <Table label="Failed runs" columns={runColumns} rows={runs} id={(r) => r.latest?.name ?? ""} link={(r) => workflowHref(r.latest!)} holds /> : null}
      {o.moreFailedRuns ? <p class="pager"><a href={href("/workflows", { state: "failed" })}>Failed runs with {plural(o.moreFailedRuns, "other name")}</a></p> : null}
      {ofRuns.length > 0 ? <Fold class="fold tolerated" name="causes" summary="The failures of these runs, by cause">{table("Problems of failed runs", ofRuns)}</Fold> : null}
      {all.length > 0 ? table("Problems", open ? all : all.slice(0, INITIAL_PROBLEMS)) : null}
      {o.problemsIncomplete ? <p class="body" role="status">The search for problems reached a limit, so other problems and failed runs may be missing. See All failures.</p> : null}
      {hasProblems(o) ? null : <p class="body muted">Nothing is failing, closed or waiting for a worker.</p>}
      {isOperator.value ? outages(serious.filter((p) => p.type === "PROBLEM_TYPE_FAILURES")).map((out) => <OutageRetry key={out.uses} of={out} />) : null}
      {tolerated.length > 0 ? (
        <Fold class="fold tolerated harmless" name="tolerated" summary={toleratedSummary(tolerated)}>
          {table("Tolerated failures", tolerated)}
        </Fold>
      ) : null}
      {all.length > INITIAL_PROBLEMS || more > 0 ? (
        <p class="pager muted">
          {all.length > INITIAL_PROBLEMS ? <a href={withQuery({ problems: open ? null : "all" })}>{open ? "Show fewer" : `Show all ${all.length}`}</a> : null}
          {more > 0 ? <span>{number(more)} more are not listed; see All failures.</span> : null}
        </p>
      ) : null}
    </section>
  );
}

/** A capped number is omitted, because it would contradict the exact counts of the runs. */
function toleratedSummary(groups: Problem[]): string {
  if (groups.some((p) => p.count?.more)) return "Tolerated failures";
  return plural(groups.reduce((n, p) => n + Number(p.count?.n ?? 0), 0), "tolerated failure");
}

function idOf(p: Problem): string {
  return `${p.type} ${p.subject} ${p.failures?.error} ${p.mark}`;
}

/** The engine's title begins with the stored kind, which programs read. */
function titleOf({ title = "", subject = "" }: Problem): string {
  return title.startsWith(`${subject} `) ? kindLabel(subject) + title.slice(subject.length) : title;
}

function errorOf(p: Problem): string {
  return errorOfGroup(p.failures ?? {}) || shownError(p.cause ?? "");
}

/** Offers one retry for all causes with a resource in common. It shows the engine's count of what that would take. */
function OutageRetry({ of }: { of: Outage }): JSX.Element | null {
  const extent = useLoad(JSON.stringify(of), (signal) => extentDespiteAll("ACTION_RETRY", { filter: of.filter }, { recommended: true }, signal)).data;
  if (!extent?.jobs) return null;
  return (
    <div class="pager">
      <p class="row">
        <span class="grow">{extent.text} that use <b>{of.uses}</b> failed, with {of.causes} different errors.</span>
        <button type="button" class="small" aria-label={`Retry all of ${of.uses}`} onClick={() => void startBulk("ACTION_RETRY", { filter: of.filter }, { recommended: true })}>Retry all</button>
      </p>
    </div>
  );
}

const runColumns: Column<FailedRuns>[] = [
  { head: "Failed run", class: "bare whole quarter", cell: (r) => <WorkflowName of={r.latest!} /> },
  { head: "Cause", class: "bare whole wide", cell: (r) => <span class="error-line mono">{firstLine(r.latest?.error)}</span> },
  { head: "Failed jobs", class: "num", cell: (r) => count(r.failedJobs) },
  { head: "Failed", class: "fit bare", cell: (r) => <Ago at={r.latest?.finishedAt} none="on hold" /> },
  { head: "-Other runs", class: "fit bare", cell: ({ runs = 1, latest }) => (runs > 1 ? <a href={href("/workflows", { name: latest?.name, state: latest?.finishedAt && "failed" })}>and {plural(runs - 1, "more run")}</a> : null) },
];

const columns: Column<Problem>[] = [
  { head: "Problem", class: "bare whole quarter", cell: (p) => <b>{p.ongoing ? titleOf(p) : `${kindLabel(p.subject)} failed`}</b> },
  {
    head: "Cause", class: "bare whole wide",
    cell: (p) => (p.failures ? <span class="error-line mono" title={errorOf(p)}>{errorOf(p) || "(no text)"}</span> : p.until ? <>{p.cause ? `${p.cause}; ` : ""}opens <Ago at={p.until} /></> : p.cause),
  },
  { head: "Count", class: "num bare", cell: (p) => <Counted p={p} /> },
  { head: "First", class: "fit", cell: (p) => <Ago at={p.first} /> },
  { head: "Last", class: "fit", cell: (p) => (p.last ? <Ago at={p.last} /> : null) },
  { head: "-Actions", class: "fit bare", cell: (p) => (isOperator.value ? <Remedy p={p} /> : null) },
];

function Counted({ p }: { p: Problem }): JSX.Element | null {
  if (!p.count) return null;
  const noun = p.type?.includes("SCHEDULE") ? "time" : p.type === "PROBLEM_TYPE_STUCK" || p.type === "PROBLEM_TYPE_MAILBOX" || p.type === "PROBLEM_TYPE_UNREAD_FAILURE" || p.mark || isFlow(p.type === "PROBLEM_TYPE_DECLINED" ? p.subject : p.failures?.kind) ? "flow" : "job";
  const retrying = Number(p.failures?.retrying ?? 0);
  return (
    <>
      {count(p.count)} {p.count.n === "1" ? noun : `${noun}s`}
      {retrying > 0 ? <span class="muted">, {failedOf(p.failures!) > 0 ? `${number(retrying)} ` : ""}retrying</span> : null}
    </>
  );
}

function bulk(action: Bulk, filter: JobFilter, command: string, effect: string): Action {
  return { label: verb(action), command, effect, run: () => void startBulk(action, { filter }, { recommended: action === "ACTION_RETRY" }) };
}

/** The one action that is advised for all jobs of a problem, and the others under "More". */
function Remedy({ p }: { p: Problem }): JSX.Element | null {
  const g = p.type === "PROBLEM_TYPE_FAILURES" && p.failures?.error?.trim() ? p.failures : undefined; // without an error, no filter selects just these
  const filter: JobFilter = { kind: p.subject ?? "", ...(p.failures?.error?.trim() ? { errorGroup: p.failures.error } : {}) };
  const failed = g?.filter;
  // A retry does nothing for a flow that has undone its work, so the advice goes by one of the flows.
  const asked = g && failed && isFlow(g.kind) ? `${g.example} ${failedOf(g)}` : "";
  const example = useLoad(asked, (signal) => call("JobService/Get", { id: g?.example ?? "" }, signal));
  const actions: Action[] = [];
  let preferred = "trigger";
  if (p.mark) {
    const marked: JobFilter = { ...filter, mark: p.mark, markOpen: true };
    if (p.mark === "MARK_UNDO_FAILED") actions.push({ ...bulk("ACTION_RETRY", marked, "retry", ""), label: "Retry compensation" }, explicitBulkRetry(marked));
    actions.push(bulk("ACTION_DISMISS_MARK", marked, "dismiss-mark", "Confirms that you undid the remaining work manually"));
    preferred = p.mark === "MARK_UNDO_FAILED" ? "retry" : "dismiss-mark";
  }
  if (p.type === "PROBLEM_TYPE_STUCK") actions.push(bulk("ACTION_RUN_NOW", { ...filter, stuck: true }, "trigger", ""));
  if (g && Number(g.retrying ?? 0) > Number(g.due ?? 0)) actions.push(bulk("ACTION_RUN_NOW", filter, "trigger", "Immediately retries the jobs that have attempts left"));
  if (g && failed) {
    if (asked && !example.data && !example.error) return null;
    if (!isTolerated(g)) actions.push(bulk("ACTION_RETRY", failed, "retry", ""));
    actions.push(explicitBulkRetry(failed));
    actions.push(bulk("ACTION_GIVE_UP", failed, "give-up", "They stay failed, but are removed from the overview"));
    const isUndone = ["MARK_UNDONE", "MARK_UNDO_FAILED", "MARK_UNDO_SKIPPED"].includes(example.data?.job?.mark ?? ""); // an open mark has a row of its own
    preferred = isUndone ? "give-up" : "retry";
  }
  const best = actions.find((a) => a.command === preferred);
  const others = actions.filter((a) => a !== best && a.command !== "retry");
  return actions.length > 0 ? (
    <div class="row">
      {best ? <button type="button" class="small" onClick={best.run}>{best.label}</button> : null}
      {others.length > 0 ? <More actions={others} size="small" /> : null}
    </div>
  ) : null;
}
