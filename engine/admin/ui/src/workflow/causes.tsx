// Why the jobs of a run, a batch or a card have failed or are waiting, as the engine groups them.
import type { JSX } from "preact";
import { isOperator } from "../access.ts";
import { More } from "../components/actions.tsx";
import { firstLine } from "../components/failure.tsx";
import { StateIcon } from "../components/state.tsx";
import { Sentence } from "../components/time.tsx";
import { capital, count, kindLabel, number, plural } from "../format.ts";
import type { Batch, BatchServiceFailuresResponse, FailureGroup, WaitingJobs } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { explicitBulkRetry, startBulk } from "../operations.ts";
import { isTolerated } from "../outages.ts";
import { href, withQuery, type Query } from "../router.ts";
import { call } from "../rpc.ts";
import type { Model } from "./model.ts";

/** A part of a run: a batch with its inner batches, a card, or with neither the whole run. A card is named by its first node. */
export interface Part {
  batch?: number | undefined;
  card?: number | undefined;
}

export type Causes = BatchServiceFailuresResponse | undefined;

/** How often to repeat a read that may scan all jobs of a run. Large runs are read less often. The interval changes in steps, since a change restarts the read. */
export function rescanMs(model: Model): number {
  return Math.max(model.running ? 2500 : 15_000, 2 ** Math.floor(Math.log2((model.workflow?.nodes ?? 0) / 20)));
}

/** Reads the causes of the failures in a part, if it has any. */
export function useCauses(id: string, model: Model, part: Part, hasFailures: boolean): Causes {
  const request = { workflowId: id, node: part.batch ?? 0, ...(part.card === undefined ? {} : { card: part.card }) };
  const key = hasFailures ? `causes ${JSON.stringify(request)} ${model.workflow?.finishedAt}` : "";
  const read = useLoad(key, async (signal) => ({ part: JSON.stringify(request), causes: await call("BatchService/Failures", request, signal) }), rescanMs(model));
  return hasFailures && read.data?.part === JSON.stringify(request) ? read.data.causes : undefined;
}

/** Whether people have resolved all failures that were not tolerated. */
export function areResolved(causes: Causes): boolean {
  return Number(causes?.resolved ?? 0) > 0 && (causes?.groups ?? []).every(isTolerated) && !causes?.more;
}

/** The values in the address that list the jobs of a part. */
export function jobsQuery(part: Part, more: Query = {}): Query {
  return { view: "table", batch: part.batch || null, card: part.card ?? null, state: null, kind: null, like: null, args: null, page: null, ticks: null, ...more };
}

/** "41 failed, 4 allowed". Cancelled members count against the tolerance too. */
export function toleranceText(b: Batch): string {
  const cancelled = Number(b.members?.cancelled ?? 0) - (b.stopped ?? 0);
  return `${number(b.members?.failed ?? 0)} failed, ${cancelled > 0 ? `${number(cancelled)} cancelled, ` : ""}${number(b.allowedFailures ?? 0)} allowed`;
}

/** The first causes, each with its count, a link to its jobs, and the recommended repair of those jobs. */
export function CauseList({ of, part, few }: { of: Causes; part: Part; few: number }): JSX.Element | null {
  if (!of) return null;
  const groups = (of.groups ?? []).slice(0, of.groupsTotal === few + 1 ? few + 1 : few); // one more takes no more room than a link to it
  const [more, resolved] = [(of.groupsTotal ?? 0) - groups.length, Number(of.resolved ?? 0)];
  const allFailed = withQuery(jobsQuery(part, { state: "failed" }));
  return (
    <ul class="wf-causes" aria-label="Failures by cause">
      {resolved > 0 ? <li><a href={allFailed}>{plural(resolved, "failure")} resolved</a></li> : null}
      {groups.map((g) => <Cause key={`${g.kind} ${g.error}`} of={g} part={part} />)}
      {more > 0 ? <li><a href={allFailed}>and {plural(more, "more cause")}</a></li> : null}
      {of.more ? <li class="muted">Not all failed jobs were read.</li> : null}
    </ul>
  );
}

function Cause({ of: g, part }: { of: FailureGroup; part: Part }): JSX.Element {
  const error = firstLine(g.commonError || g.error) || "(no text)";
  const isSingle = g.jobs?.n === "1" && !g.jobs.more;
  const link = isSingle ? { sel: g.example?.split("/")[1], fold: null } : jobsQuery(part, { state: "failed", kind: g.kind, like: g.error });
  const filter = isOperator.value ? g.filter : undefined;
  return (
    <li>
      <a class="num nowrap" href={withQuery(link)}><b>{count(g.jobs)}</b> × {kindLabel(g.kind)}</a>
      <span class={isTolerated(g) ? "grow clip mono muted" : "grow clip mono wf-err"} title={error}>{error}</span>
      {isTolerated(g) ? <span class="tag">tolerated</span> : null}
      {filter && isTolerated(g) ? <More actions={[explicitBulkRetry(filter)]} size="small" /> : null}
      {filter && !isTolerated(g)
        ? <button type="button" class="small" aria-label={`Retry these failures with the error ${error}`} onClick={() => void startBulk("ACTION_RETRY", { filter }, { recommended: true })}>Retry these</button>
        : null}
    </li>
  );
}

/** What the jobs that could run next are waiting for. A question or a signal has the way to answer it. */
export function WaitingList({ id, of, few }: { id: string; of: WaitingJobs[] | undefined; few: number }): JSX.Element | null {
  if (!of?.length) return null;
  return <ul class="wf-causes" aria-label="Why jobs are waiting">{of.slice(0, few).map((w) => <Waiting key={`${w.kind} ${w.state}`} id={id} of={w} />)}</ul>;
}

function Waiting({ id, of: w }: { id: string; of: WaitingJobs }): JSX.Element {
  const jobs = Number(w.jobs ?? 0);
  const isApproval = w.kind === "heddle.approval";
  const label = isApproval ? (jobs === 1 ? "Needs approval" : `Needs ${number(jobs)} approvals`) : `${number(jobs)} × ${kindLabel(w.kind)}`;
  const text = capital((w.reasons ?? []).map((r) => r.text).join("; "));
  return (
    <li>
      <StateIcon state={w.state} />
      <a class="num nowrap" href={withQuery({ sel: w.node, fold: null })}>{isApproval ? <b>{label}</b> : label}</a>
      <span class="grow wf-reason" title={text}><Sentence text={text} runs={w.reasons?.flatMap((r) => r.runs ?? [])} /></span>
      {isApproval && isOperator.value ? <a class="button small" href={href("/approvals", { ask: `${id}/${w.node}` })}>Decide</a> : null}
    </li>
  );
}
