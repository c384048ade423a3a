// How a job is shown in a list, on every page.
import type { JSX } from "preact";
import type { Column } from "./components/table.tsx";
import { firstLine } from "./components/failure.tsx";
import { StateBadge } from "./components/state.tsx";
import { Ago, Took } from "./components/time.tsx";
import { token } from "./filter.ts";
import type { Job } from "./gen/api.ts";
import { href, withQuery } from "./router.ts";
import { FlowState, Stands } from "./flowrow.tsx";
import { capital, isKeyOfRow, kindLabel, shortId, unescaped } from "./format.ts";
import { ended, stateName, wordOf } from "./state.ts";
import { builtinKinds } from "./tables.ts";

/** The page of a job. */
export function jobHref(j: Job): string {
  return href(`/jobs/${j.id}`);
}

/** What people call a job. */
export function jobLabel(j: Job): string {
  return j.name || kindLabel(j.kind) || j.id || "job";
}

/** What questions and answers call a job: by the unique key of its run, if there is one. */
export function keyedLabel(label: string, key: string | undefined): string {
  return key ? `${label} of ${key}` : label;
}

/** Whether jobs of a kind are flows. */
export function isFlow(kind: string | undefined): boolean {
  return kind?.startsWith("flow:") ?? false;
}

/** The batches that contain a job, for the end of its label. */
export function InBatch({ of }: { of: { batchPath?: string } }): JSX.Element | null {
  return of.batchPath ? <span class="muted"> in {of.batchPath}</span> : null;
}

/** Kind, name and batch of a job. */
export function JobName({ job }: { job: Job }): JSX.Element {
  return <><b>{kindLabel(job.kind)}</b>{job.name && job.name !== job.kind ? <span class="muted"> {job.name}</span> : null}<InBatch of={job} /></>;
}

/** What tells a job from others of its kind: its unique key, and the start of its arguments. */
export function JobSummary({ job, args = shownArgs(job) }: { job: Job; args?: string | undefined }): JSX.Element | null {
  const text = [job.unique, unescaped(args)].filter(Boolean).join(" ");
  return text ? <span class="about mono muted" title={text}>{text}</span> : null;
}

/** The start of a job's arguments. Of a row of a workflow file, only the row. */
export function shownArgs(job: Job): string {
  return (job.argsStart ?? "").replace(/^\{"template":\{"args":.*/s, "").replace(/^\{"template":"(?:[^"\\]|\\.)*\/template","row":(\{.*?)(?:(\})(?:,"recheck":true)?\})?$/, "$1$2"); // as ShownArgs in package builtin
}

/** The time that says most about a job in its state. */
export function JobTime({ job }: { job: Job }): JSX.Element {
  if (job.standing && !job.stuck) return <>created <Ago at={job.createdAt} /></>;
  switch (stateName(job.state)) {
    case "running": return <>for <Took from={job.startedAt} /></>;
    case "scheduled":
    case "retryable": return <>due <Ago at={job.runAt} /></>;
    case "available": return <>due <Ago at={job.runAt ?? job.createdAt} /></>;
    case "blocked": return <>{job.createdAt ? "created " : ""}<Ago at={job.createdAt} /></>;
    default: return <>{job.dismissed ? "counted as succeeded" : job.leftOut && !["succeeded", "skipped"].includes(stateName(job.state)) ? "left out, ended" : "ended"} <Ago at={job.finishedAt} /></>;
  }
}

/** Whether a job has ended after an attempt, whose length is then known. Of a flow, a list knows only the last round. */
export function hasRunTime(j: Job): boolean {
  return ended(stateName(j.state)) && !isFlow(j.kind) && !!j.startedAt && !!j.finishedAt;
}

/** Attempts of a job, the one that runs included. */
export function countAttempts(j: Job): number {
  return (j.attempt ?? 0) + (stateName(j.state) === "running" ? 1 : 0);
}

/** "2 of 10". A flow has no limit, and counts only the rounds that have failed since it last got further. */
export function triesText(j: Job): string {
  if (isFlow(j.kind)) return j.attempt && !j.finishedAt ? String(j.attempt) : "";
  if (!j.queue) return ""; // a wait has no attempts
  return countAttempts(j) > (j.maxAttempts ?? 0) ? String(countAttempts(j)) : `${countAttempts(j)} of ${j.maxAttempts}`;
}

/** What a job that is no flow is waiting for, such as "for a signal". It is empty if the job is not waiting. */
function awaitedBy(job: Job): string {
  if (job.state === "STATE_BLOCKED") return "for other jobs";
  return job.state === "STATE_SCHEDULED" ? `for ${builtinKinds.find((k) => k.name === job.kind)?.awaits ?? "a time"}` : "";
}

/** The class that turns a job's icon and error grey, if its failure is tolerated or resolved. */
export function harmlessClass(job: Job): "harmless" | undefined {
  return job.state === "STATE_FAILED" && (job.tolerated || job.resolved) && !job.markOpen ? "harmless" : undefined;
}

/** What is special about a job besides its state, each with an explanation. */
function tagsOf(job: Job): [tag: string, title: string][] {
  const all: [boolean | undefined, string, string][] = [
    [job.resolved && job.state === "STATE_FAILED" && !job.mark, "resolved", "Somebody has resolved this failure, so bulk retries skip it"],
    [job.tolerated && !job.resolved, "tolerated", "A batch around it is within its tolerance"],
    [job.producer, "producer", "It adds the members of its batch, and its failure is never tolerated"],
    [job.stopped, "stopped by its batch", "Its batch failed fast. This job resumes when the batch's failed jobs are retried"],
    [job.replaced, "replaced", "This job no longer counts, because the job that added it was rerun"],
    [job.outOfDate, "out of date", "An upstream job was rerun after this job ran"],
  ];
  return all.filter(([holds]) => holds).map(([, tag, title]) => [tag, title]);
}

/** The state of a job or flow. A call says if its flow has handled its failure. A row of a table says what it waits for in another cell. */
export function JobState({ job, inRow = false }: { job: Job; inRow?: boolean }): JSX.Element {
  const word = job.leftOut && job.state === "STATE_SKIPPED" ? "left out" : wordOf(stateName(job.state));
  return (
    <>
      {isFlow(job.kind) ? <span class={harmlessClass(job)}><FlowState of={job} /></span> : <StateBadge state={job.state} harmless={Boolean(harmlessClass(job))}>{inRow ? word : `${word} ${awaitedBy(job)}`.trim()}</StateBadge>}
      {job.handled ? <> <span class="tag" title="Its flow handled this outcome and continued">handled</span></> : null}
      {tagsOf(job).map(([tag, title]) => <> <span key={tag} class="tag" title={title}>{tag}</span></>)}
    </>
  );
}

/** What went wrong with a job, who has it, or why nobody takes it. Of an open flow, where it stands. */
export function ErrorOrWorker({ job, waits }: { job: Job; waits: (j: Job) => string }): JSX.Element | null {
  if (job.standing && !waits(job)) return <Stands at={job.standing} />;
  if (job.liveRun) return <a href={href(`/workflows/${job.liveRun}`)}>The flow continues in a later run</a>;
  const error = job.stuck?.error || job.error;
  if (error && job.state === "STATE_SKIPPED") return <span class="muted lines" title={error}>{firstLine(error)}</span>;
  if (error) return <><span class={`error-line mono ${harmlessClass(job) ?? ""}`}>{firstLine(error)}</span>{job.worker ? <span class="muted about" title={job.worker}>on {job.worker}</span> : null}</>;
  if (job.worker) return <span class="muted lines" title={job.worker}>{job.worker}</span>;
  const why = waits(job);
  return why ? <span class="warn-text">{capital(why)}</span> : awaitedBy(job) ? <span class="muted">waits {awaitedBy(job)}</span> : null;
}

/** The columns of a list of jobs from many runs. */
export function jobColumns(waits: (j: Job) => string): Column<Job>[] {
  return [
    { head: "Job", class: "bare whole", cell: (j) => <><JobName job={j} /><JobSummary job={j} /></> },
    { head: "State", class: "bare", cell: (j) => <JobState job={j} inRow /> },
    { head: "Queue", class: "long", cell: (j) => (!j.queue ? j.queue : <a href={withQuery({ q: token("queue", j.queue), page: null, ticks: null })}>{j.queue}</a>) },
    {
      head: "Run", class: "long", cell: (j: Job) => <><a class={j.workflow ? "lines name" : "mono"} href={href(`/workflows/${j.workflowId}`)} title={`${j.workflow ?? ""} ${j.workflowId}`.trim()}>{j.workflow || shortId(j.workflowId ?? "")}</a>{j.workflowUnique && !isKeyOfRow(j.workflowUnique) ? <span class="lines name muted" title={j.workflowUnique}>{j.workflowUnique}</span> : null}</>,
    },
    { head: "Attempt", class: "num", cell: triesText },
    { head: "Took", class: "num roomy", cell: (j) => (hasRunTime(j) ? <Took from={j.startedAt} to={j.finishedAt} /> : null) },
    { head: "Time", class: "bare nowrap", cell: (j) => <JobTime job={j} /> },
    { head: "Details", class: "bare whole wide quarter", cell: (j) => <ErrorOrWorker job={j} waits={waits} /> },
  ];
}
