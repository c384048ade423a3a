import type { JSX } from "preact";
import { useEffect } from "preact/hooks";
import { formActions, jobActions, remove } from "../actions.ts";
import type { Action } from "../perform.ts";
import { isOperator, me } from "../access.ts";
import { stretches } from "../attempts.ts";
import { ActionBar, useOffered } from "../components/actions.tsx";
import { Dismissal, JobHistory } from "../components/history.tsx";
import { JsonView } from "../components/json.tsx";
import { Loading, Notice } from "../components/notice.tsx";
import { nodeHref, relativeLabel, Relatives } from "../components/relatives.tsx";
import { At, Sentence } from "../components/time.tsx";
import { ErrorText, firstLine } from "../components/failure.tsx";
import { Icon } from "../components/icon.tsx";
import { token } from "../filter.ts";
import { Flow } from "../flow.tsx";
import { kindLabel, millis, nodeLabel } from "../format.ts";
import { useCopy, useSubject } from "../frame.tsx";
import type { GetResponse, Job, JobServiceRelativesResponse, Reason, Relative, Workflow } from "../gen/api.ts";
import { harmlessClass, isFlow, jobLabel, JobState, keyedLabel, triesText } from "../jobrow.tsx";
import { useLoad, type Loaded } from "../load.ts";
import { optionFacts } from "../options.ts";
import { FailedWaiters, TargetFact, TargetLink, useWaiters, Waiters, waitersTitle } from "../otherruns.tsx";
import { go, href, query } from "../router.ts";
import { linkPrefixOf, needsExplanation, reasonsTitle, shownReasons } from "../reasons.ts";
import { call } from "../rpc.ts";
import { flowKindName } from "../standing.ts";
import { ended, stateName } from "../state.ts";
import { ProgressAndLog } from "../told.tsx";

export function JobPage({ id }: { id: string }): JSX.Element {
  const read = useJob(id);
  const job = read.data;
  const state = job && stateName(job.state);
  const flow = isFlow(job?.kind);
  // What stands around a job changes with it; both are read again with its state.
  const around = useLoad(job ? `relatives ${id} ${state}` : "", (signal) => call("JobService/Relatives", { id }, signal));
  const run = useLoad(job && (flow || (around.data && !isLone(around.data))) ? `run ${id}` : "", (signal) => call("WorkflowService/Get", { workflowId: job?.workflowId ?? "" }, signal));
  const workflow = run.data?.workflow;
  // A flow that was submitted alone has one page, which is that of its run.
  const alone = flow && job?.node === 1 && workflow?.flow;
  useEffect(() => {
    if (alone) go(`/workflows/${workflow.id}`, Object.fromEntries(query.peek()), { replace: true });
  }, [alone]);
  return (
    <Loading of={read}>
      {(j) => (!flow ? <PlainJob j={j} around={around} run={run} />
        : alone || !(workflow || run.error) ? <p class="loading" role="status">Loading…</p>
        : <Flow job={j} workflow={workflow ?? {}} held={isHeld(j, around.data)} crumbs={<Crumbs j={j} around={around.data} runKey={workflow?.unique} />} graph={graphHref(j, around.data)} main={<MainPanels j={j} />} side={<SidePanels j={j} around={hasRelatives(around.data) ? around : undefined} />} />)}
    </Loading>
  );
}

function useJob(id: string): Loaded<Job> {
  return useLoad(`job ${id}`, async (signal) => (await call("JobService/Get", { id }, signal)).job ?? {}, 2000);
}

/** A job that is not a flow. */
function PlainJob({ j, around, run }: { j: Job; around: Loaded<JobServiceRelativesResponse>; run: Loaded<GetResponse> }): JSX.Element {
  const runKey = j.unique || run.data?.workflow?.unique;
  const state = stateName(j.state);
  const isExplained = needsExplanation(j);
  const why = useLoad(isExplained ? `explain ${j.id} ${state}` : "", (signal) => call("JobService/Explain", { id: j.id ?? "" }, signal), 5000);
  const caller = callerOf(j, around.data, run.data?.workflow);
  // A button that came later would move the others.
  const known = around.error || run.error || run.data || (around.data && isLone(around.data));
  const offered = useOffered(actions(j, around.data, runKey, around.data !== undefined && !isLone(around.data) && !caller), caller !== undefined);
  const graph = graphHref(j, around.data);
  // The ways out stand below the error.
  const failed = state === "failed" && !j.handled;
  useSubject(nodeLabel(j));
  return (
    <>
      <Crumbs j={j} around={around.data} runKey={runKey} />
      <div class="heading">
        <h1>{jobLabel(j)}</h1>
        <JobState job={j} />
        {j.cancelRequested && !ended(state) ? <span class="tag warn">cancel requested</span> : null}
        {j.unique ? <span class="muted clip" title={j.unique}>unique key {j.unique}</span> : null}
        <div class="aside row">
          {known && (caller || graph) ? <a class="button" href={caller ?? graph}>{caller ? "Show in its flow" : "Show in the graph"}</a> : null}
          {known && !failed ? <ActionBar actions={offered} /> : null}
        </div>
      </div>
      {failed ? (
        <Notice kind={harmlessClass(j) ? "info" : "error"}>
          <div class="stack tight">
            <p><b>The job failed.</b> {firstLine(j.error)}</p>
            {known ? <ActionBar actions={offered} /> : null}
          </div>
        </Notice>
      ) : null}
      <Dismissal job={j} />
      {around.data && isLone(around.data) ? <FailedWaiters of={{ id: j.workflowId ?? "", state: j.state ?? "STATE_UNSPECIFIED", createdAt: j.createdAt ?? "" }} /> : null}
      {j.handled && caller ? (
        <Notice><p>Its <a href={caller}>flow</a> handled this outcome and continued, so the job is not a problem and cannot be retried alone.</p></Notice>
      ) : null}
      {isExplained ? <Reasons reasons={shownReasons(why.data?.reasons, state)} workflowId={j.workflowId ?? ""} parents={around.data?.before} /> : null}
      <div class="columns side">
        <div class="stack"><MainPanels j={j} /></div>
        <div class="stack"><SidePanels j={j} around={caller && !hasRelatives(around.data) ? undefined : around} /></div>
      </div>
    </>
  );
}

/** The facts of a job, and what comes before and after it. Without around, that is left out. */
function SidePanels({ j, around }: { j: Job; around?: Loaded<JobServiceRelativesResponse> | undefined }): JSX.Element {
  const copy = useCopy(j.id ?? "");
  const waiters = useWaiters(j.workflowId ?? "", ended(stateName(j.state)));
  return (
    <>
      <section class="panel" aria-labelledby="facts">
        <header><h2 id="facts">{isFlow(j.kind) ? "Flow" : "Job"}</h2><button type="button" class="quiet small" onClick={copy} aria-label="Copy the id" title="Copy the id (c)"><Icon name="copy" /></button></header>
        <div class="body"><Facts j={j} parents={around?.data?.before} /></div>
      </section>
      {waiters ? <section class="panel" aria-labelledby="waiters"><header><h2 id="waiters">{waitersTitle(waiters)}</h2></header><Waiters of={waiters} /></section> : null}
      {around ? (
        <>
          <section class="panel" aria-labelledby="before">
            <header><h2 id="before">Comes after</h2></header>
            {around.error ? <p class="body muted">{around.error.message}</p> : <Relatives workflowId={j.workflowId ?? ""} list={around.data?.before} total={around.data?.beforeTotal ?? 0} none={inBatch(around.data) ? "Nothing directly: it starts with its batch." : "Nothing comes before it."} />}
          </section>
          <section class="panel" aria-labelledby="after">
            <header><h2 id="after">Continues with</h2></header>
            <Relatives workflowId={j.workflowId ?? ""} parent={j.state} list={around.data?.after} total={around.data?.afterTotal ?? 0} none={inBatch(around.data) ? "Nothing directly: whatever comes after its batch waits for all members of the batch." : waiters ? "Nothing in its own run." : "Nothing waits for it."} />
          </section>
        </>
      ) : null}
    </>
  );
}

/** The page of the flow that has called a job, with that call selected. It is undefined if no flow has. */
function callerOf(j: Job, around: JobServiceRelativesResponse | undefined, workflow: Workflow | undefined): string | undefined {
  const path = (around?.around ?? []).filter((b) => b.node);
  const flow = path.findLastIndex((b) => b.flow);
  const sel = path[flow + 1]?.node ?? j.node;
  if (flow >= 0) return href(`/jobs/${j.workflowId}/${path[flow]!.node}`, { sel });
  return workflow?.flow ? href(`/workflows/${j.workflowId}`, { sel }) : undefined;
}

function hasRelatives(around: JobServiceRelativesResponse | undefined): boolean {
  return Boolean(around?.beforeTotal || around?.afterTotal);
}

/** Where a job, or the flow that it is in, is drawn. A lone job is in no graph. */
function graphHref(j: Job, around: JobServiceRelativesResponse | undefined): string | undefined {
  return around && !isLone(around) ? href(`/workflows/${j.workflowId}`, { sel: around.around?.find((b) => b.flow)?.node ?? j.node }) : undefined;
}

/** What a job was given, and what has become of it. */
function MainPanels({ j }: { j: Job }): JSX.Element {
  const history = <section class="panel" aria-labelledby="history"><header><h2 id="history">What happened</h2></header><div class="body"><JobHistory job={j} /></div></section>;
  const flow = isFlow(j.kind);
  return (
    <>
      {flow ? null : history}
      <ProgressAndLog workflowId={j.workflowId!} node={j.node!} running={flow ? !ended(stateName(j.state)) : stateName(j.state) === "running"} job={j} />
      {j.error && !stretches(j).some((s) => firstLine(s.error) === firstLine(j.error))
        ? <section class="panel" aria-labelledby="error"><header><h2 id="error">{j.state === "STATE_SKIPPED" ? "Why it was skipped" : "Error"}</h2></header><div class={`body ${harmlessClass(j) ?? ""}`}><ErrorText text={j.error} /></div></section> : null}
      <Payload title="Arguments" text={j.argsJson} raw={j.args} />
      {j.formerArgs?.length ? (
        <section class="panel" aria-labelledby="former">
          <header><h2 id="former">Earlier arguments</h2></header>
          {j.formerArgs.map((f, i) => (
            <div key={f.changedAt} class="body stack tight">
              <p>Changed by <b>{f.changedBy}</b>, <At at={f.changedAt} />{f.note ? `: ${f.note}` : ""}</p>
              {me.value?.payloadsHidden ? null : <JsonView text={f.argsJson} raw={f.args} label={`Earlier arguments ${i + 1}`} />}
            </div>
          ))}
        </section>
      ) : null}
      {ended(stateName(j.state)) && (!flow || (j.state === "STATE_SUCCEEDED" && !j.liveRun)) ? <Payload title="Result" text={j.resultJson} raw={j.result} /> : null}
      {flow ? history : null}
    </>
  );
}

/** A flow that was submitted alone, on the page of its run. The view stands in the place of its calls. */
export function LoneFlow({ workflow, view }: { workflow: Workflow; view: JSX.Element | undefined }): JSX.Element {
  const read = useJob(`${workflow.id}/1`);
  if (!read.data) return <Loading of={read}>{() => null}</Loading>;
  return <Flow job={read.data} workflow={workflow} view={view} main={<MainPanels j={read.data} />} side={<SidePanels j={read.data} />} />;
}

function actions(j: Job, around: JobServiceRelativesResponse | undefined, runKey: string | undefined, inGraph: boolean): Action[] {
  const state = stateName(j.state);
  const t = { workflowId: j.workflowId ?? "", node: j.node ?? 1, label: keyedLabel(nodeLabel(j), runKey), state, kind: j.kind, held: isHeld(j, around), trouble: j, inGraph };
  const [own, forms] = [jobActions(t), formActions(j, inGraph)];
  const retries = (a: Action): boolean => Boolean(a.commands?.[0]?.retry) || a.label.startsWith("Retry");
  const list = [...own.filter(retries), ...forms.filter(retries), ...[...own, ...forms].filter((a) => !retries(a))];
  if (isOperator.value && ended(state) && around && isLone(around)) list.push(remove(t, "job"));
  return list;
}

/** Whether the job has failed, and what comes after it waits for a decision. */
function isHeld(j: Job, around: JobServiceRelativesResponse | undefined): boolean {
  return j.state === "STATE_FAILED" && (around?.after ?? []).some((r) => !r.fired && !r.died);
}

/** Whether the job is in a batch below the workflow. */
function inBatch(around: JobServiceRelativesResponse | undefined): boolean {
  return (around?.around ?? []).some((b) => (b.node ?? 0) !== 0);
}

/** A lone job has no batches around it: it is its own workflow. */
function isLone(around: JobServiceRelativesResponse): boolean {
  return (around.around ?? []).length === 0;
}

function Crumbs({ j, around, runKey }: { j: Job; around: JobServiceRelativesResponse | undefined; runKey: string | undefined }): JSX.Element {
  return (
    <nav aria-label="Breadcrumbs">
      <ol class="crumbs">
        <li><a href={href("/jobs")}>Jobs</a></li>
        {(around?.around ?? []).map((b) => (
          <li key={b.node ?? 0}>
            <a href={b.node ? nodeHref(j.workflowId ?? "", b.node, b.flow ?? false) : href(`/workflows/${j.workflowId}`)}>{(!b.node && runKey) || b.name || (b.node ? `${b.flow ? "flow" : "batch"} ${b.node}` : "workflow")}</a>
          </li>
        ))}
        <li>{jobLabel(j)}</li>
      </ol>
    </nav>
  );
}

/** Why a job is not running, or why it was skipped. */
function Reasons({ reasons, workflowId, parents }: { reasons: Reason[]; workflowId: string; parents: Relative[] | undefined }): JSX.Element | null {
  if (reasons.length === 0) return null;
  return (
    <section class="panel" aria-labelledby="why">
      <header><h2 id="why">{reasonsTitle(reasons)}</h2></header>
      <ul class="list">
        {reasons.map((r) => (
          <li key={r.code}>
            <span class="grow"><Sentence text={r.text ?? r.code} runs={r.runs} />
              {r.nodes?.length ? <span class="muted">{linkPrefixOf(r.code, r.nodes)}{r.nodes.slice(0, 20).map((n, i) => <>{i > 0 ? ", " : ""}<a href={href(`/workflows/${workflowId}`, { sel: n })}>{relativeLabel(n, parents)}</a></>)}{r.nodes.length > 20 ? ` and ${r.nodes.length - 20} more` : ""}</span> : null}
            </span>
          </li>
        ))}
      </ul>
    </section>
  );
}

function Payload({ title, text, raw }: { title: string; text: string | undefined; raw: string | undefined }): JSX.Element {
  const id = title.toLowerCase();
  return (
    <section class="panel" aria-labelledby={id}>
      <header><h2 id={id}>{title}</h2></header>
      <div class="body">{me.value?.payloadsHidden ? <p class="muted">You are not allowed to see arguments and results.</p> : <JsonView text={text} raw={raw} label={title} />}</div>
    </section>
  );
}

function Facts({ j, parents }: { j: Job; parents: Relative[] | undefined }): JSX.Element {
  const o = j.options ?? {};
  return (
    <dl class="facts">
      <dt>Kind</dt><dd><a href={isFlow(j.kind) ? href("/flows", { kind: flowKindName(j.kind) }) : href("/jobs", { q: token("kind", j.kind) })}>{kindLabel(j.kind)}</a></dd>
      {j.name ? <><dt>Name</dt><dd>{j.name}</dd></> : null}
      <TargetFact of={j.target} />
      {j.queue ? <><dt>Queue</dt><dd><a href={href("/jobs", { q: token("queue", j.queue) })}>{j.queue}</a>, priority {j.priority ?? 0}</dd></> : null}
      {j.key ? <><dt>Key</dt><dd>{j.key}</dd></> : null}
      {j.tenant ? <><dt>Tenant</dt><dd>{j.tenant}</dd></> : null}
      {j.uses?.length ? <><dt>Uses</dt><dd>{j.uses.join(", ")}</dd></> : null}
      {j.queue && triesText(j) ? <><dt>{isFlow(j.kind) ? "Failed attempts" : "Attempts"}</dt><dd class="num">{triesText(j)}</dd></> : null}
      {j.worker ? <><dt>Worker</dt><dd>{j.worker}</dd></> : null}
      {j.createdAt ? <><dt>Created</dt><dd><At at={j.createdAt} /></dd></> : null}
      {!(isFlow(j.kind) && j.startedAt) && (millis(j.runAt) ?? 0) > (millis(j.createdAt) ?? 0) + 1000 ? <><dt>Due</dt><dd><At at={j.runAt} /></dd></> : null}
      {j.startedAt ? <><dt>Started</dt><dd><At at={j.startedAt} /></dd></> : null}
      {j.finishedAt ? <><dt>{j.dismissed ? "Counted as succeeded" : "Ended"}</dt><dd><At at={j.finishedAt} /></dd></> : null}
      {j.releasedBy ? <><dt>Came after</dt><dd><a href={href(`/workflows/${j.workflowId}`, { sel: j.releasedBy })}>{relativeLabel(j.releasedBy, parents)}</a></dd></> : null}
      {optionFacts(o).map(([label, text]) => <><dt>{label}</dt><dd>{text}</dd></>)}
      {j.startedBy ? <><dt>Started by</dt><dd><TargetLink to={{ id: j.startedBy, unique: j.startedByUnique ?? "" }} /></dd></> : null}
      {o.tags?.length ? <><dt>Tags</dt><dd class="row">{o.tags.map((t) => <a key={t} class="tag" href={href("/jobs", { q: token("tag", t) })}>{t}</a>)}</dd></> : null}
      {Object.entries(o.headers ?? {}).map(([k, v]) => <><dt>{k}</dt><dd class="mono">{v}</dd></>)}
      <dt>Id</dt><dd class="mono">{j.id}</dd>
    </dl>
  );
}
