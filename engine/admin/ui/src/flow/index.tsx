// The page of a flow, whether it was submitted alone, is a run of a chain, or is inside a graph or another flow.
import type { JSX } from "preact";
import { me } from "../access.ts";
import { formActions, jobActions, loneFlowActions } from "../actions.ts";
import { useOffered } from "../components/actions.tsx";
import { JsonView } from "../components/json.tsx";
import { Failure } from "../components/notice.tsx";
import { useSubject } from "../frame.tsx";
import type { FlowServiceGetResponse } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { FailedWaiters } from "../otherruns.tsx";
import { Incomplete } from "../incomplete.tsx";
import { OutOfDate } from "../outofdate.tsx";
import { href, param, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { stateName } from "../state.ts";
import { Chosen } from "./call.tsx";
import { Calls, CALLS_PER_PAGE } from "./calls.tsx";
import { Header } from "./header.tsx";
import { stem } from "./layout.ts";
import { Mailbox } from "./mailbox.tsx";
import type { FlowPageProps } from "./props.ts";
import { Runs } from "./runs.tsx";
import { Status } from "./status.tsx";
import { subjectOf, type Subject } from "./subject.ts";

/** Messages on one page. */
const MESSAGES_PER_PAGE = 20;

export function FlowPage(of: FlowPageProps): JSX.Element {
  const id = of.job.id ?? "";
  const [before, mail] = [Number(param("before")) || 0, param("mail") || "0"];
  const read = useLoad(`flow ${id} ${before} ${mail}`, async (signal) => {
    return withErrorOfFailingChild(await call("FlowService/Get", { id, maxCalls: CALLS_PER_PAGE, callsBefore: before, maxMessages: MESSAGES_PER_PAGE, messagesBefore: mail }, signal));
  }, 1000);
  const flow = read.data;
  const subject = subjectOf(of, flow);
  const actions = useOffered(flow ? actionsOn(subject, of) : [], true);
  // The ways out stand beside the error, if there is one.
  const troubled = Boolean(subject.job.stuck || (subject.job.finishedAt && subject.job.markOpen) || subject.job.state === "STATE_FAILED");
  const isOutOfDate = of.workflow.outOfDateCalls?.some((c) => c.flow === of.job.node);
  useSubject(subject.label);
  return (
    <div class={of.view ? "wf-page flow-page" : "stack"}>
      <Header subject={subject} of={of} actions={troubled ? [] : actions} />
      {read.error ? <Failure error={read.error} retry={read.reload} /> : null}
      {flow ? <Status subject={subject} flow={flow} remedies={troubled ? actions : []} /> : null}
      {subject.alone ? <FailedWaiters of={of.workflow} /> : null}
      {subject.alone ? <Incomplete of={of.workflow} /> : null}
      {subject.alone || isOutOfDate ? <OutOfDate of={of.workflow} hrefOf={(node) => href(`/jobs/${of.workflow.id}/${node}`)} /> : null}
      {subject.alone ? <Views chain={Boolean(flow?.previousRun || flow?.firstRun || flow?.nextRun)} named={Boolean(of.workflow.name)} /> : null}
      {of.view ?? (subject.alone && param("view") === "runs" ? <Runs id={of.workflow.id ?? ""} />
        : flow ? <Panels subject={subject} flow={flow} of={of} before={before} />
        : read.error ? null : <p class="loading" role="status">Loading…</p>)}
    </div>
  );
}

/** A child that will be tried again has no error of its own yet. It gets that of its last attempt, which the flow's standing has. */
function withErrorOfFailingChild(flow: FlowServiceGetResponse): FlowServiceGetResponse {
  const { call: name, error, waitingFor } = flow.job?.standing ?? {};
  const failing = flow.calls?.filter((c) => c.state === "STATE_RETRYABLE" && !c.error && stem(c) === name) ?? [];
  if (waitingFor !== "WAITING_FOR_FAILING_JOB" || !error || failing.length !== 1) return flow;
  return { ...flow, calls: (flow.calls ?? []).map((c) => (c === failing[0] ? { ...c, error } : c)) };
}

/** An earlier run has no actions, since they would change a run that the page does not show. */
function actionsOn({ job, alone, label }: Subject, of: FlowPageProps): ReturnType<typeof jobActions> {
  if (job.liveRun) return [];
  const target = { workflowId: job.workflowId ?? "", label, state: stateName(job.state), kind: job.kind, trouble: { ...job, actions: of.job.actions ?? [], obsolete: of.job.obsolete ?? false } };
  const own = alone ? loneFlowActions({ ...target, paused: of.workflow.paused ?? false }) : jobActions({ ...target, node: job.node ?? 1, held: of.held ?? false, inGraph: !of.workflow.flow });
  const [last, others] = [own.filter((a) => a.label === "Delete"), own.filter((a) => a.label !== "Delete")];
  return [...others, ...formActions({ ...of.job, ...job }), ...last];
}

/** The history matches runs by their name, so a run without one has none. */
function Views({ chain, named }: { chain: boolean; named: boolean }): JSX.Element {
  const views = [["", "Calls"], ...(chain ? [["runs", "Runs"]] : []), ["table", "Jobs"], ["events", "Events"], ...(named ? [["history", "History"]] : [])];
  const now = views.find(([value]) => value === param("view"))?.[0] ?? "";
  return (
    <nav class="tabs wf-tabs" aria-label="Views">
      {views.map(([value, label]) => <a key={value} href={withQuery({ view: value, page: null, ticks: null })} aria-current={value === now ? "page" : undefined}>{label}</a>)}
    </nav>
  );
}

function Panels({ subject, flow, of, before }: { subject: Subject; flow: FlowServiceGetResponse; of: FlowPageProps; before: number }): JSX.Element {
  // Links from other pages name a call by its node.
  const chosen = flow.calls?.find((c) => (param("call") ? String(c.place ?? 0) === param("call") : c.node && String(c.node) === param("sel")));
  return (
    <div class="columns side flow-columns">
      <div class="stack">
        <Calls flow={flow} chosen={chosen} before={before} />
        {of.main}
      </div>
      <div class="stack">
        {chosen ? <Chosen c={chosen} flow={flow} subject={subject} /> : null}
        {flow.published ? <Value id="published" title="Published state" text={flow.stateJson} raw={flow.state} /> : null}
        {flow.args ? <Value id="again" title="Arguments since it continued as new" text={flow.argsJson} raw={flow.args} /> : null}
        <Mailbox flow={flow} subject={subject} />
        {of.side}
      </div>
    </div>
  );
}

function Value({ id, title, text, raw }: { id: string; title: string; text: string | undefined; raw: string | undefined }): JSX.Element {
  return (
    <section class="panel" aria-labelledby={id}>
      <header><h2 id={id}>{title}</h2></header>
      <div class="body">{me.value?.payloadsHidden ? <p class="muted">You are not allowed to see the state.</p> : <JsonView text={text} raw={raw} label={title} />}</div>
    </section>
  );
}
