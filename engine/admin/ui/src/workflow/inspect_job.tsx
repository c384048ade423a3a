import type { JSX } from "preact";
import { me } from "../access.ts";
import { formActions, jobActions } from "../actions.ts";
import { now } from "../clock.ts";
import { ActionBar, useOffered } from "../components/actions.tsx";
import { ErrorText } from "../components/failure.tsx";
import { Dismissal, JobHistory } from "../components/history.tsx";
import { Icon } from "../components/icon.tsx";
import { JsonView } from "../components/json.tsx";
import { LongName } from "../components/longname.tsx";
import { Failure } from "../components/notice.tsx";
import { relativeLabel } from "../components/relatives.tsx";
import { token } from "../filter.ts";
import { duration, isWaitKind, keyOfRun, kindLabel, millis, nodeLabel } from "../format.ts";
import type { Job, Relative } from "../gen/api.ts";
import { harmlessClass, isFlow, jobHref, jobLabel, JobState, keyedLabel, triesText } from "../jobrow.tsx";
import { useLoad } from "../load.ts";
import { TargetFact } from "../otherruns.tsx";
import { needsExplanation, shownReasons } from "../reasons.ts";
import { call } from "../rpc.ts";
import { href } from "../router.ts";
import { ended, stateName } from "../state.ts";
import { ProgressAndLog } from "../told.tsx";
import { InspectBatch } from "./inspect_batch.tsx";
import { ReasonList, RelativeList, EnclosingBatches, Isolate, NodeLink, InspectorSection } from "./inspect_parts.tsx";
import type { Model } from "./model.ts";

export function InspectJob({ id, node, model }: { id: string; node: number; model: Model }): JSX.Element {
  const name = `${id}/${node}`;
  const read = useLoad(`job ${name}`, async (s) => (await call("JobService/Get", { id: name }, s)).job ?? {}, model.running ? 1500 : 5000);
  const job = read.data;
  const state = job && stateName(job.state);
  const isExplained = job !== undefined && needsExplanation(job);
  const relatives = useLoad(state ? `relatives ${name} ${state}` : "", (s) => call("JobService/Relatives", { id: name }, s));
  const explanation = useLoad(isExplained ? `explain ${name} ${state}` : "", (s) => call("JobService/Explain", { id: name }, s), 4000);
  const label = job ? nodeLabel(job) : "";
  const isHeld = state === "failed" && (relatives.data?.after ?? []).some((r) => !r.fired && !r.died);
  const isInFlow = Boolean(model.workflow?.flow) || (relatives.data?.around ?? []).some((b) => b.flow);
  const actions = useOffered(
    state ? [...jobActions({ workflowId: id, node, label: keyedLabel(label, keyOfRun(model.workflow)), state, held: isHeld, kind: job.kind, trouble: job, inGraph: !isInFlow }), ...formActions(job, true)] : [],
    isFlow(job?.kind) || isInFlow,
  );
  if (read.error?.code === "not_found" && !job) return <InspectBatch id={id} node={node} model={model} />;
  if (!job || !state) return read.error ? <Failure error={read.error} retry={read.reload} /> : <p class="loading" role="status">Loading…</p>;
  const took = millis(job.startedAt) !== undefined ? Math.max(0, (millis(job.finishedAt) ?? now.value) - millis(job.startedAt)!) : undefined;
  const shownError = job.stuck?.error || job.error;
  const reasons = isExplained ? shownReasons(explanation.data?.reasons, state) : [];
  const hasNoReasons = reasons.length === 0 && Boolean(explanation.data ?? explanation.error);
  return (
    <>
      <div class="wf-what">
        <h2><LongName text={jobLabel(job)} /></h2>
        <p class="row"><JobState job={job} />{job.cancelRequested && !ended(state) && !isFlow(job.kind) ? <span class="tag warn">cancel requested</span> : null}{isHeld ? <span class="tag warn">on hold</span> : null}</p>
        <EnclosingBatches around={relatives.data?.around} />
        <Dismissal job={job} />
      </div>
      {state === "skipped" && !job.leftOut && !job.replaced ? hasNoReasons && <WhySkipped reason={shownError} parents={relatives.data && (relatives.data.before ?? [])} /> : shownError ? <div class={harmlessClass(job)}><ErrorText text={shownError} /></div> : null}
      <div class="row wf-acts">
        {relatives.data || relatives.error ? ( // one that came later would move the others
          <>
            <ActionBar small label={`Actions on ${label}`} actions={actions} />
            <Isolate node={node} />
            <a class="button small" href={jobHref(job)}>{isFlow(job.kind) ? "Open flow" : "Job page"}<Icon name="out" /></a>
          </>
        ) : null}
      </div>
      <ReasonList reasons={reasons} parents={relatives.data?.before} />
      <dl class="facts">
        <dt>Kind</dt><dd><a href={href("/jobs", { q: token("kind", job.kind) })}>{kindLabel(job.kind)}</a></dd>
        <TargetFact of={job.target} />
        {job.queue ? <><dt>Queue</dt><dd>{job.queue}, priority {job.priority ?? 0}</dd>{triesText(job) ? <><dt>Attempts</dt><dd class="num">{triesText(job)}</dd></> : null}</> : null}
        {took !== undefined ? <><dt>{isWaitKind(job.kind) ? ended(state) ? "Waited" : "Waiting for" : ended(state) ? "Ran" : "Running for"}</dt><dd class="num">{duration(took)}</dd></> : null}
        {job.worker ? <><dt>Worker</dt><dd>{job.worker}</dd></> : null}
        {job.releasedBy ? <><dt>Came after</dt><dd><NodeLink node={job.releasedBy}>{relativeLabel(job.releasedBy, relatives.data?.before)}</NodeLink></dd></> : null}
        <dt>Number</dt><dd class="num">{node}</dd>
      </dl>
      <InspectorSection title="What happened"><JobHistory job={shownError ? { ...job, error: "" } : job} /></InspectorSection>
      <ProgressAndLog workflowId={id} node={node} running={state === "running"} job={job} />
      <RelativeList model={model} title="Comes after" list={relatives.data?.before} total={relatives.data?.beforeTotal ?? 0} />
      <RelativeList model={model} title="Continues with" parent={job.state} list={relatives.data?.after} total={relatives.data?.afterTotal ?? 0} />
      {me.value?.payloadsHidden ? <p class="muted">You are not allowed to see arguments and results.</p> : <Payloads job={job} over={ended(state)} />}
    </>
  );
}

/** Says why a job was skipped if the engine gives no reason: the job has skipped itself, or its stored row has no reason. */
function WhySkipped({ reason, parents }: { reason: string | undefined; parents: Relative[] | undefined }): JSX.Element {
  const parent = parents?.find((r) => r.died);
  return (
    <InspectorSection title="Why it was skipped">
      <p>
        {reason || (parent
          ? <><NodeLink node={parent.node ?? 0}>{nodeLabel(parent)}</NodeLink> ended as {stateName(parent.state)}, so the condition of this job was not met.</>
          : parents && "The job skipped itself, or an enclosing batch was skipped.")}
      </p>
    </InspectorSection>
  );
}

function Payloads({ job, over }: { job: Job; over: boolean }): JSX.Element {
  return (
    <>
      <InspectorSection title="Arguments"><JsonView text={job.argsJson} raw={job.args} label="Arguments" /></InspectorSection>
      {over ? <InspectorSection title="Result"><JsonView text={job.resultJson} raw={job.result} label="Result" /></InspectorSection> : null}
    </>
  );
}
