// What the top box finds for a text: workflows and jobs by their tags and unique keys, workflows by a part of
// their names, and jobs by their arguments and errors.
import type { ComponentChildren, JSX } from "preact";
import { useEffect } from "preact/hooks";
import { me } from "../access.ts";
import { Loading, Notice } from "../components/notice.tsx";
import { Searching } from "../components/pager.tsx";
import { Table } from "../components/table.tsx";
import { globalSearchOf, ID_HINT, token } from "../filter.ts";
import { isRecord } from "../format.ts";
import { useSubject } from "../frame.tsx";
import type { Job, JobFilter, ListRequest, Workflow } from "../gen/api.ts";
import { findIds, listedRun } from "../ids.ts";
import { jobColumns, jobHref } from "../jobrow.tsx";
import { useLoad, type Loaded } from "../load.ts";
import { useList, type List } from "../page.ts";
import { go, href, param } from "../router.ts";
import { call } from "../rpc.ts";
import { useWaits } from "../waits.ts";
import { workflowColumns, workflowHref } from "../workflowrow.tsx";

/** Rows of each part; a link leads to the rest. */
const ROWS_PER_SECTION = 10;
/** Bytes of the longest name, tag or key. */
const MAX_NAME_BYTES = 200;

export function Page(): JSX.Element {
  const [line, asked] = [param("q"), globalSearchOf(param("q"))];
  useEffect(() => { if (line && !globalSearchOf(line)) go("/jobs", { q: line }, { replace: true }); }, [line]);
  useSubject(asked?.text ?? "Search");
  if (!asked) return <><h1>Search</h1><Notice>Type a value from a job's arguments, a tag, a unique key or a name into the box at the top.</Notice></>;
  return <Results key={line} text={asked.text} as={asked.as} />;
}

function Results({ text, as }: { text: string; as: string | undefined }): JSX.Element {
  const fitsName = new TextEncoder().encode(text).length <= MAX_NAME_BYTES;
  const wanted = (way: string): boolean => fitsName && (as ?? way) === way;
  const hidden = me.value?.payloadsHidden ?? false;
  const workflows = { unique: useWorkflows(wanted("unique") && { unique: text }), tag: useWorkflows(wanted("tag") && { tag: text }), name: useWorkflows(wanted("name") && { name: text }) };
  const byNamePart = useWorkflows(wanted("name") && { search: text });
  const [keyed, tagged] = [useJobs(wanted("unique") && { unique: text }), useJobs(wanted("tag") && { tag: text })];
  const withName = useJobs(wanted("name") && { name: text });
  const ofKind = useJobs(wanted("kind") && { kind: text });
  const flowsOfKind = useJobs(wanted("kind") && text.length < MAX_NAME_BYTES - 5 && { kind: `flow:${text}` });
  const byArgs = useJobs(!as && !hidden && { args: text });
  const byError = useJobs(!as && !hidden && { error: text, states: ["STATE_FAILED", "STATE_RETRYABLE"] });
  // A row that was left out when its list was read has no job. Its run keeps it.
  const leftOutRecords = useJobs(!as && !hidden && { kind: "template", args: text }).rows.map((r) => r.row).filter((j) => isRecord(j) && j.name !== "template");
  const leftOutOf = [...new Map(leftOutRecords.map((j) => [j.workflowId, j])).values()];
  const byId = useIds(as ? "" : text);

  const named = [...new Map([...(byId.data?.workflows ?? []), ...distinct([...Object.values(workflows), byNamePart])].map((w) => [w.id, w])).values()];
  const exact = oncePerFlow([...(byId.data?.jobs ?? []), ...distinct([keyed, tagged])], named);
  const others = oncePerFlow([...exact, ...distinct([byError, byArgs])], named).slice(exact.length);
  const indexed = [...Object.values(workflows), keyed, tagged, ofKind, flowsOfKind] as List<unknown>[];
  const onlyKind = ofKind.rows.length > 0 && !byId.loading && named.length + exact.length + flowsOfKind.rows.length === 0 && byNamePart.read.data !== undefined && indexed.every((l) => !l.read.loading || l === ofKind);
  useEffect(() => { if (onlyKind) go("/jobs", { q: token("kind", text) }, { replace: true }); }, [onlyKind, text]);

  const all = [...indexed, byNamePart, withName, byArgs, byError] as List<unknown>[];
  const failed = all.find((l) => l.read.error);
  const busy = byId.loading || all.some((l) => l.read.loading);
  const jobsLink = (name: "tag" | "unique" | "kind" | "name" | "args" | "error", list: List<Job>, words: string): JSX.Element | null => (
    list.rows.length > 0 || list.next ? <a href={href("/jobs", { q: token(name, text) })}>{words}</a> : null
  );
  const workflowsLink = (name: string, list: List<Workflow>, words: string): JSX.Element | null => (
    list.rows.length > 0 || list.next ? <a href={href("/workflows", { [name]: text })}>{words}</a> : null
  );
  return (
    <>
      <h1 class="clip">Results for {text}</h1>
      {failed ? <Loading of={failed.read}>{() => null}</Loading> : null}
      {flowsOfKind.rows.length > 0 ? <p><a href={href("/flows", { kind: text })}>Where the flows of the kind {text} are</a></p> : null}
      {leftOutOf.length > 0 ? (
        <Notice>
          <p>A row with this text was left out of {leftOutOf.slice(0, ROWS_PER_SECTION).map((j, i) => <>{i > 0 ? ", " : ""}<a href={href(`/workflows/${j.workflowId}`, { view: "account", who: text })}>{j.workflow || "a run"}</a></>)}{leftOutOf.length > ROWS_PER_SECTION ? " and others" : ""}.</p>
        </Notice>
      ) : null}
      {named.length > 0 || byNamePart.next ? (
        <Part title="Runs" lists={[workflows.tag, byNamePart]} more={named.length - ROWS_PER_SECTION} links={[
          workflowsLink("unique", workflows.unique, "All with this unique key"), workflowsLink("tag", workflows.tag, "All with this tag"), workflowsLink("search", byNamePart, "All with this text in their name or key"),
        ]}>
          {named.length > 0 ? <Table label="Runs" columns={workflowColumns} rows={named.slice(0, ROWS_PER_SECTION)} id={(w) => w.id ?? ""} link={workflowHref} /> : null}
        </Part>
      ) : null}
      {exact.length > 0 || tagged.next ? (
        <Part title={byId.data?.jobs.length ? "Jobs" : "Jobs with this tag or unique key"} lists={[tagged]} more={exact.length - ROWS_PER_SECTION} links={[jobsLink("unique", keyed, "All with this unique key"), jobsLink("tag", tagged, "All with this tag")]}>
          <Jobs label="Jobs with this tag or unique key" jobs={exact} />
        </Part>
      ) : null}
      {ofKind.rows.length > 0 ? <p>{jobsLink("kind", ofKind, `Jobs of the kind ${text}`)}</p> : null}
      {withName.rows.length > 0 || withName.next ? (
        <Part title="Jobs with this name" lists={[withName]} more={withName.rows.length - ROWS_PER_SECTION} links={[jobsLink("name", withName, "All with this name")]}>
          <Jobs label="Jobs with this name" jobs={distinct([withName])} />
        </Part>
      ) : null}
      {others.length > 0 || byArgs.next || byError.next ? (
        <Part title={`${exact.length > 0 ? "Other jobs" : "Jobs"} with this text in their arguments or errors`} lists={[byArgs, byError]} more={others.length - ROWS_PER_SECTION} links={[jobsLink("args", byArgs, "All with this text"), jobsLink("error", byError, "All with this error")]}>
          <Jobs label="Jobs with this text" jobs={others} />
        </Part>
      ) : null}
      {named.length + exact.length + others.length + leftOutOf.length + flowsOfKind.rows.length + withName.rows.length > 0 || failed || all.some((l) => l.next) ? null : busy ? <p class="loading" role="status">Searching…</p> : (
        <div class="panel empty">
          <h2>Nothing matches</h2>
          <p class="muted">
            No run has this text in its name or unique key. Tags, kinds and job names must match exactly.{as || hidden ? "" : ` No job has this text in its arguments or its error. ${ID_HINT}`}
            {!as && /^[a-z]+:/i.test(text) ? ` ${text.split(":")[0]}: is not a filter.` : ""}
          </p>
        </div>
      )}
      {hidden && !as ? <p class="muted">Arguments are hidden from you, so they were not searched.</p> : null}
    </>
  );
}

function useWorkflows(ask: ListRequest | false): List<Workflow> {
  return useList<Workflow>(ask ? JSON.stringify(ask) : "", async (page, signal) => {
    const answer = await call("WorkflowService/List", { ...page, ...ask, wholeFlows: true, withCauses: true }, signal);
    return { rows: answer.workflows ?? [], next: answer.nextPageToken ?? "", searchedBackTo: answer.searchedBackTo };
  }, (w) => w.id ?? "", 30_000);
}

function useJobs(filter: JobFilter | false): List<Job> {
  return useList<Job>(filter ? JSON.stringify(filter) : "", async (page, signal) => {
    const answer = await call("JobService/List", { ...page, filter: filter || {} }, signal);
    return { rows: answer.jobs ?? [], next: answer.nextPageToken ?? "", searchedBackTo: answer.searchedBackTo };
  }, (j) => j.id ?? "", 30_000);
}

/** What has an id that begins or ends with the text. A node may follow, behind a slash. */
function useIds(text: string): Loaded<{ workflows: Workflow[]; jobs: Job[] }> {
  return useLoad(text && `ids ${text}`, async (signal) => {
    const ids = await findIds(text, signal);
    const [runs, nodes] = [ids.filter((id) => !id.includes("/")), ids.filter((id) => id.includes("/"))];
    return {
      workflows: await Promise.all(runs.map((id) => listedRun(id, signal))),
      jobs: await Promise.all(nodes.map(async (id) => (await call("JobService/Get", { id }, signal)).job ?? {})),
    };
  });
}

/** Jobs, each once. The runs of a chain count as one, and a flow that is listed as a workflow is left out. */
function oncePerFlow(jobs: Job[], listed: Workflow[]): Job[] {
  const seen = new Set(listed.filter((w) => w.flow).map((w) => `${w.id}/1`));
  return jobs.filter((j) => {
    const id = j.liveRun ? `${j.liveRun}/1` : j.id ?? "";
    return !seen.has(id) && seen.add(id);
  });
}

/** The rows of lists, each once. */
function distinct<T extends { id?: string }>(lists: List<T>[]): T[] {
  return [...new Map(lists.flatMap((l) => l.rows.map((r) => [r.row.id, r.row] as const))).values()];
}

function Part<T>({ title, lists, more, links, children }: { title: string; lists: List<T>[]; more: number; links: (JSX.Element | null)[]; children: ComponentChildren }): JSX.Element {
  const searching = lists.find((l) => l.read.data?.stop);
  return (
    <section class="panel" aria-label={title}>
      <header><h2>{title}</h2></header>
      {children}
      <div class="pager">
        {searching ? <Searching list={searching} /> : null}
        <p class="row">{more > 0 || (!searching && lists.some((l) => l.next)) ? <span class="muted">There may be more.</span> : null}{links}</p>
      </div>
    </section>
  );
}

function Jobs({ label, jobs }: { label: string; jobs: Job[] }): JSX.Element | null {
  const shown = jobs.slice(0, ROWS_PER_SECTION);
  const waits = useWaits(shown);
  return shown.length > 0 ? <Table label={label} columns={jobColumns(waits)} rows={shown} id={(j) => j.id ?? ""} link={jobHref} /> : null;
}
