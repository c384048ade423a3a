// Why the jobs of a run, a batch or a card have failed or are waiting, as the engine groups them.
import type { ComponentChildren, JSX } from "preact";
import { isOperator } from "../access.ts";
import { errorOfGroup } from "../components/failure.tsx";
import { Fold } from "../components/fold.tsx";
import { StateIcon } from "../components/state.tsx";
import { Sentence } from "../components/time.tsx";
import { capital, count, kindLabel, number, plural } from "../format.ts";
import type { Batch, BatchServiceFailuresResponse, FailureGroup, WaitingJobs } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { isTolerated } from "../outages.ts";
import { href, param, withQuery, type Query } from "../router.ts";
import { call } from "../rpc.ts";
import { tally } from "../state.ts";
import { harmlessFailures, hasOnlyHarmlessFailures, type Model } from "./model.ts";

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
export function CauseList({ of, model, part, few }: { of: Causes; model: Model; part: Part; few: number }): JSX.Element {
  const { groups = [], groupsTotal = 0, more: isPartial } = of ?? {};
  const [tolerated, others] = [groups.filter(isTolerated), groups.filter((g) => !isTolerated(g))];
  const list = (all: FailureGroup[]): JSX.Element | null => {
    const total = all.length + (all.at(-1) === groups.at(-1) ? groupsTotal - groups.length : 0);
    const shown = all.slice(0, total > few ? few - 1 : few);
    return all.length === 0 ? null : (
      <ul class="wf-causes" aria-label="Failures by cause">
        {shown.map((g) => <Cause key={`${g.kind} ${g.error}`} of={g} model={model} part={part} />)}
        {total > few ? <li><a href={withQuery(jobsQuery(part, { state: "failed" }))}>and {plural(total - shown.length, "more cause")}</a></li> : null}
      </ul>
    );
  };
  // The groups may be capped, but the count of a whole run is exact.
  const ofRun = part.batch || part.card !== undefined ? 0 : harmlessFailures(model).tolerated;
  const isCut = groupsTotal > groups.length || tolerated.some((g) => g.jobs?.more);
  const summary = ofRun === 0 && isCut ? "Tolerated failures" : plural(ofRun || tolerated.reduce((n, g) => n + Number(g.tolerated), 0), "tolerated failure");
  return (
    <>
      {list(others)}
      {isPartial && !hasOnlyHarmlessFailures(model) ? <p class="muted">Not all failed jobs were read.</p> : null}
      {tolerated.length > 0 ? <Fold name="tolerated" class="fold wf-waiters" summary={summary}>{list(tolerated)}</Fold> : null}
    </>
  );
}

/** The name of a job that has a card of its own. */
export function nameOnCard(model: Model, node: number | undefined): string | undefined {
  return node ? model.scene?.graph.cards.find((c) => c.node === node)?.label : undefined;
}

function Cause({ of: g, model, part }: { of: FailureGroup; model: Model; part: Part }): JSX.Element {
  const error = errorOfGroup(g) || g.error || "(no text)";
  const isSingle = g.jobs?.n === "1" && !g.jobs.more;
  const node = g.example?.split("/")[1];
  const name = isSingle ? nameOnCard(model, Number(node)) : undefined;
  const link = isSingle ? { sel: node, fold: null } : jobsQuery(part, { state: "failed", kind: g.kind, like: g.error });
  return (
    <li>
      <a class="num nowrap" href={withQuery(link)}>{name ?? <><b>{count(g.jobs)}</b> × {kindLabel(g.kind)}</>}{g.tolerated && !isTolerated(g) ? ` (${number(g.tolerated)} tolerated)` : ""}</a>
      <span class={isTolerated(g) ? "grow clip mono muted" : "grow clip mono wf-err"} title={error}>{error}</span>
    </li>
  );
}

const isApprovalWait = (w: WaitingJobs): boolean => w.kind === "heddle.approval";
const needsPerson = (w: WaitingJobs): boolean => w.state === "STATE_FAILED" || isApprovalWait(w);

/** What the jobs that could run next are waiting for. Holds and approvals come first, and a link shows the reasons beyond the first few. */
export function WaitingList({ id, model, of, few }: { id: string; model: Model; of: WaitingJobs[] | undefined; few: number }): JSX.Element | null {
  if (!of?.length) return null;
  const showsAll = param("waits") === "all";
  const shown = of.toSorted((a, b) => Number(needsPerson(b)) - Number(needsPerson(a))).slice(0, showsAll ? undefined : few);
  const toggle = of.length > few ? <a class="nowrap" href={withQuery({ waits: showsAll ? null : "all" })}>{showsAll ? "Show fewer" : plural(of.length - few, "more reason")}</a> : null;
  return (
    <ul class="wf-causes" aria-label="Why jobs are waiting">
      {shown.map((w) => <Waiting key={`${w.kind} ${w.state}`} id={id} model={model} of={w}>{w === shown.at(-1) ? toggle : null}</Waiting>)}
    </ul>
  );
}

function Waiting({ id, model, of: w, children }: { id: string; model: Model; of: WaitingJobs; children: ComponentChildren }): JSX.Element {
  const jobs = Number(w.jobs ?? 0);
  const isApproval = isApprovalWait(w);
  const name = (jobs === 1 && nameOnCard(model, w.node)) || `${number(jobs)} × ${kindLabel(w.kind)}`;
  const label = w.state === "STATE_FAILED" ? "On hold" : isApproval ? (jobs === 1 ? "Needs approval" : `Needs ${number(jobs)} approvals`) : name;
  const text = capital((w.reasons ?? []).map((r) => r.text).join("; "));
  return (
    <li>
      <StateIcon state={w.state} />
      <a class="num nowrap" href={withQuery({ sel: w.node, fold: null })}>{isApproval ? <b>{label}</b> : label}</a>
      <span class="grow wf-reason" title={text}><Sentence text={text} runs={w.reasons?.flatMap((r) => r.runs ?? [])} /></span>
      {isApproval && isOperator.value ? <a class="button small" href={href("/approvals", { ask: `${id}/${w.node}` })}>Decide</a> : null}
      {children}
    </li>
  );
}
