// The header above every view of a workflow: its name, its state and its actions.
import type { JSX } from "preact";
import { useRef } from "preact/hooks";
import { workflowActions } from "../actions.ts";
import { now } from "../clock.ts";
import { ActionBar } from "../components/actions.tsx";
import { Fold } from "../components/fold.tsx";
import { Holds, TimeLeft, useForecast } from "../components/forecast.tsx";
import { Notice } from "../components/notice.tsx";
import { Legend, StackedBar } from "../components/state.tsx";
import { Icon } from "../components/icon.tsx";
import { token } from "../filter.ts";
import { useCopy, useSubject } from "../frame.tsx";
import { Ago, ExecutionTime } from "../components/time.tsx";
import { dateTime, keyOfRun, millis, number, perSecondText as paceText, plural, scheduledTime, shortId } from "../format.ts";
import type { Batch, Workflow } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { FailedWaiters, useWaiters, Waiters, waitersTitle } from "../otherruns.tsx";
import { isTolerated } from "../outages.ts";
import { Incomplete } from "../incomplete.tsx";
import { OutOfDate } from "../outofdate.tsx";
import { call } from "../rpc.ts";
import { href, withQuery } from "../router.ts";
import { tally } from "../state.ts";
import { countEnded } from "./status.ts";
import { Repaired, WorkflowState } from "../workflowrow.tsx";
import { areResolved, batchLabel, CAUSES_IN_HEADER, CauseList, jobsQuery, nameOnCard, toleranceText, useCauses, WaitingList, type Causes } from "./causes.tsx";
import { harmlessFailures, type Model } from "./model.ts";
import { RateMeter } from "./rate.ts";

export function Header({ id, model }: { id: string; model: Model }): JSX.Element {
  const w = model.workflow;
  const copy = useCopy(id);
  useSubject(keyOfRun(w) || w?.name);
  const t = tally(w?.jobs);
  const lone = model.scene?.graph.cards.length === 1 ? model.scene.graph.cards[0] : undefined;
  const name = w?.name || (lone?.size === 1 ? lone.label : "") || "workflow";
  // The workflow is its root batch, which alone has its tolerance.
  const root = useLoad(model.state === "failed" && w?.members?.failed && (w.nodes ?? 0) > 1 ? `root ${id} ${w.finishedAt}` : "", (s) => call("BatchService/Get", { workflowId: id, node: 0 }, s));
  const open = model.running && (w?.open ?? false);
  const forecast = useForecast(id, 0, model.running && ((w?.nodes ?? 0) > 1 || Boolean(w?.name))); // a lone job has no batch
  const causes = useCauses(id, model, {}, t.failed > 0);
  const waiters = useWaiters(id, Boolean(w?.finishedAt));
  const heldNode = forecast?.waiting?.find((waiting) => waiting.state === "STATE_FAILED")?.node;
  const holder = heldNode ? { node: heldNode, label: nameOnCard(model, heldNode) || "the failure that holds the run" } : undefined;
  const actions = w ? workflowActions({ workflowId: id, label: keyOfRun(w) || name, state: model.state, paused: w.paused ?? false, failed: t.failed, cancelled: t.cancelled, open, isStopping: w.stopping ?? false, isForced: w.forced ?? false, isResolved: areResolved(causes) }, holder) : [];
  return (
    <header class="wf-head">
      <div class="wf-title wf-inline">
        <div class="row">
          <h1 class="clip" title={w?.unique}>{keyOfRun(w) || name}</h1>
          {w?.unique && w.unique !== name ? <span class="muted clip">{name}</span> : null}
          {w?.fireTime ? <span class="num nowrap wf-when">{scheduledTime(w)}</span> : null}
          {w ? <WorkflowState of={w} /> : null}
          {w?.forced ? <span class="tag warn" title="The forced cancellation skipped cleanup jobs and undo functions">forced</span> : null}
          {open ? <span class="tag">open</span> : null}
        </div>
        <p class="wf-facts muted">
          <span class="row wf-id"><code class="clip" title={id}>{shortId(id)}</code><button type="button" class="quiet small" onClick={copy} aria-label="Copy the id" title="Copy the id (c)"><Icon name="copy" /></button></span>
          {w?.tags?.map((tag) => <a key={tag} class="tag clip" href={href("/find", { q: token("tag", tag) })}>{tag}</a>)}
          {w?.schedule ? <span>from <a href={href("/recurring/schedule", { name: w.schedule })}>the schedule {w.schedule}</a></span> : null}
          {w && !model.running ? <span>submitted <Ago at={w.createdAt} /></span> : null}
          {w ? <span title={`Submitted ${dateTime(millis(w.createdAt) ?? 0)}`}>{model.running ? "open for" : "took"} <ExecutionTime of={w} /></span> : null}
          {w ? <Repaired of={w} /> : null}
          {model.running ? <Speed id={id} workflow={w} /> : null}
          <TimeLeft of={forecast} />
          {w?.cancelledBy ? <span class="clip" title={w.cancelNote}>cancelled by {w.cancelledBy}{w.cancelNote ? `: ${w.cancelNote}` : ""}</span> : null}
        </p>
      </div>
      <div class="wf-do"><ActionBar actions={actions} label={`Actions on ${name}`} /></div>
      <Failures model={model} root={model.state === "failed" ? root.data?.batch?.batch : undefined} causes={causes} />
      <Incomplete of={w} />
      {w ? <OutOfDate of={w} hrefOf={(node) => withQuery({ sel: node, fold: null })} /> : null}
      {waiters ? <Fold name="waiters" class="wf-waiters" summary={waitersTitle(waiters)}><Waiters of={waiters} /></Fold> : null}
      {w ? <FailedWaiters of={w} /> : null}
      {w?.paused ? null : <WaitingList id={id} model={model} of={forecast?.waiting} few={1} />}
      <Holds of={forecast} few={1} lead="Held back by " onlyNow />
    </header>
  );
}

/** The progress of a run. Each count leads to its jobs. */
export function JobCounts({ model }: { model: Model }): JSX.Element {
  const of = model.workflow?.jobs;
  const t = tally(of);
  const harmless = harmlessFailures(model);
  return (
    <div class="row wf-counts">
      {model.running ? <span class="num"><b>{number(countEnded(t))}</b> <span class="muted">of {plural(t.total, "job")}</span></span> : null}
      <StackedBar counts={of} harmless={harmless} />
      <Legend counts={of} harmless={harmless} link={(s) => withQuery(jobsQuery({}, { state: s }))} />
    </div>
  );
}

/** The batches that the header has room for. */
const BATCHES_SHOWN = 3;

/** The failures of a run by cause, under the verdict of its batches. Tolerated failures take one line. */
function Failures({ model, root, causes }: { model: Model; root: Batch | undefined; causes: Causes }): JSX.Element | null {
  const hasFailed = model.state === "failed";
  const hasCauses = !(causes?.groups ?? []).every(isTolerated);
  const list = <CauseList of={causes} model={model} part={{}} few={CAUSES_IN_HEADER} />;
  if (!hasFailed && !hasCauses) return list;
  const batches = [...(root ? [root] : []), ...(model.workflow?.batches ?? [])];
  const judged = batches.filter((b) => (b.toleranceCount || b.tolerancePercent || b.failedFast) && Boolean(b.members?.failed || b.members?.cancelled) && b.state !== "STATE_SUCCEEDED");
  return (
    <Notice kind={hasFailed ? "error" : "warn"}>
      {judged.length > 0 || causes?.resolved ? (
        <p>
          {judged.slice(0, BATCHES_SHOWN).map((b) => (
            <>{b.node ? <a href={withQuery({ sel: b.node, fold: null })}>{batchLabel(b)}</a> : "The run"}: {toleranceText(b, model)}{b.stopped ? `, ${number(b.stopped)} stopped` : ""}{b.failedProducers ? ", and its producer did not succeed" : ""}. </>
          ))}
          {judged.length > BATCHES_SHOWN ? "Other batches have failures too. " : ""}
          {causes?.resolved ? `${plural(Number(causes.resolved), "failure")} resolved.` : ""}
        </p>
      ) : null}
      {hasCauses ? null : <p><a href={withQuery(jobsQuery({}, { state: "failed,cancelled" }))}>List the failed and cancelled jobs</a></p>}
      {list}
    </Notice>
  );
}

/** Jobs ended per second, as long as that is to be seen. */
function Speed({ id, workflow }: { id: string; workflow: Workflow | undefined }): JSX.Element | null {
  const meter = useRef<RateMeter>(undefined);
  meter.current ??= new RateMeter();
  const pace = meter.current.note(id, workflow?.jobs, now.value);
  return pace ? <span class="num">{paceText(pace.rate)} jobs/s</span> : null;
}
