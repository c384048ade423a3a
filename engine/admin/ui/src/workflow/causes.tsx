// Why the jobs of a run, a batch or a card have failed or are waiting, as the engine groups them.
import type { JSX } from "preact";
import { isOperator } from "../access.ts";
import { errorOfGroup } from "../components/failure.tsx";
import { Fold } from "../components/fold.tsx";
import { StateIcon } from "../components/state.tsx";
import { Sentence } from "../components/time.tsx";
import { capital, count, kindLabel, number, plural } from "../format.ts";
import type { Batch, BatchServiceFailuresResponse, FailureGroup, WaitingJobs } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { isTolerated } from "../outages.ts";
import { href, withQuery, type Query } from "../router.ts";
import { call } from "../rpc.ts";
import { tally } from "../state.ts";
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
  const request = { workflowId: id, node: part.batch ?? 0, ...(part.card === undefined ? {} : { card: part.card, mergeBatches: true }) };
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
export function toleranceText(b: Batch, model: Model): string {
  const t = tally(b.items ?? b.members);
  const cancelled = t.cancelled - (b.stopped ?? 0);
  const failedBatches = model.workflow?.batches?.filter((inner) => inner.parent === b.node && inner.state === "STATE_FAILED").length ?? 0;
  const failed = failedBatches === 0 ? number(t.failed) : failedBatches < t.failed ? plural(t.failed, "member") : plural(t.failed, "batch", "batches");
  return `${failed} failed, ${cancelled > 0 ? `${number(cancelled)} cancelled, ` : ""}${number(b.allowedFailures ?? 0)} allowed`;
}

export function batchLabel(b: Batch): string {
  return b.path || b.name || `batch ${b.node ?? 0}`;
}

/** The causes that the header of a run has room for. */
export const CAUSES_IN_HEADER = 3;

/** At most few lines of causes, each with its count and a link to its jobs. Tolerated failures follow as one collapsed line. */
export function CauseList({ of, part, few }: { of: Causes; part: Part; few: number }): JSX.Element {
  const { groups = [], groupsTotal = 0, more: isPartial } = of ?? {};
  const [tolerated, others] = [groups.filter(isTolerated), groups.filter((g) => !isTolerated(g))];
  const list = (all: FailureGroup[]): JSX.Element | null => {
    const total = all.length + (all.at(-1) === groups.at(-1) ? groupsTotal - groups.length : 0);
    const shown = all.slice(0, total > few ? few - 1 : few);
    return all.length === 0 ? null : (
      <ul class="wf-causes" aria-label="Failures by cause">
        {shown.map((g) => <Cause key={`${g.kind} ${g.error}`} of={g} part={part} />)}
        {total > few ? <li><a href={withQuery(jobsQuery(part, { state: "failed" }))}>and {plural(total - shown.length, "more cause")}</a></li> : null}
      </ul>
    );
  };
  const summary = plural(tolerated.reduce((n, g) => n + Number(g.tolerated), 0), "tolerated failure");
  const isCut = groupsTotal > groups.length || tolerated.some((g) => g.jobs?.more);
  return (
    <>
      {list(others)}
      {isPartial ? <p class="muted">Not all failed jobs were read.</p> : null}
      {tolerated.length > 0 ? <Fold name="tolerated" class="fold wf-waiters" summary={isCut ? `At least ${summary}` : summary}>{list(tolerated)}</Fold> : null}
    </>
  );
}

function Cause({ of: g, part }: { of: FailureGroup; part: Part }): JSX.Element {
  const error = errorOfGroup(g) || g.error || "(no text)";
  const isSingle = g.jobs?.n === "1" && !g.jobs.more;
  const link = isSingle ? { sel: g.example?.split("/")[1], fold: null } : jobsQuery(part, { state: "failed", kind: g.kind, like: g.error });
  return (
    <li>
      <a class="num nowrap" href={withQuery(link)}><b>{count(g.jobs)}</b> × {kindLabel(g.kind)}{g.tolerated && !isTolerated(g) ? ` (${number(g.tolerated)} tolerated)` : ""}</a>
      <span class={isTolerated(g) ? "grow clip mono muted" : "grow clip mono wf-err"} title={error}>{error}</span>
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
  const label = w.state === "STATE_FAILED" ? "On hold" : isApproval ? (jobs === 1 ? "Needs approval" : `Needs ${number(jobs)} approvals`) : `${number(jobs)} × ${kindLabel(w.kind)}`;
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
