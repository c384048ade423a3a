// Runs that wait for each other: the link to the run that a wait names, and the waits for a run.
import type { JSX } from "preact";
import { useState } from "preact/hooks";
import { Notice } from "./components/notice.tsx";
import { token } from "./filter.ts";
import { shortId } from "./format.ts";
import type { GetResponse, Job, JobFilter, Target, Workflow } from "./gen/api.ts";
import { useLoad } from "./load.ts";
import { href } from "./router.ts";
import { call } from "./rpc.ts";

/** The page of the other run. While the engine has not looked its key up, that is the search for the key. */
export function targetHref(t: Target): string {
  const [run, sel] = (t.id ?? "").split("/");
  return run ? href(`/workflows/${run}`, { sel }) : href("/find", { q: token("unique", t.unique) });
}

/** What people call the other run. */
export function targetRun(t: Target): string {
  return t.unique || `run ${shortId((t.id ?? "").split("/")[0]!)}`;
}

/** The node that a wait names in the other run. It is empty for the whole run. */
function targetPart(t: Target | undefined): string {
  const node = t?.id?.split("/")[1];
  return t?.path || (node ? `node ${node}` : "");
}

export function TargetLink({ to }: { to: Target }): JSX.Element {
  return <>{targetPart(to) ? `${targetPart(to)} of ` : ""}<a href={targetHref(to)} title={to.id}>{targetRun(to)}</a></>;
}

/** A row of a list of facts, if the node waits for another run. */
export function TargetFact({ of }: { of: Target | undefined }): JSX.Element | null {
  return of ? <><dt>Waits for</dt><dd><TargetLink to={of} /></dd></> : null;
}

/** The open waits for a run, or undefined if there are none. Most runs have none, and are then read again only when they end. */
export function useWaiters(workflowId: string, runHasEnded: boolean): GetResponse | undefined {
  const [hasWaiters, setHasWaiters] = useState(false);
  const read = useLoad(`waiters ${workflowId} ${runHasEnded}`, async (signal) => {
    const run = await call("WorkflowService/Get", { workflowId, withWaiters: true }, signal);
    setHasWaiters(Boolean(run.waiters?.length));
    return run;
  }, hasWaiters ? 3000 : undefined);
  return read.data?.waiters?.length ? read.data : undefined;
}

/** How many failed waits are checked for one run. */
const MAX_FAILED_WAITS = 50;

/** The run that each failed wait has waited for, by the wait's id and end. So a wait is read once, however many runs are opened. */
const awaitedRuns = new Map<string, string>();

async function runAwaitedBy(wait: Job, signal: AbortSignal): Promise<string | undefined> {
  const key = `${wait.id} ${wait.finishedAt}`;
  if (awaitedRuns.size > 20 * MAX_FAILED_WAITS) awaitedRuns.clear();
  if (!awaitedRuns.has(key)) awaitedRuns.set(key, (await call("JobService/Get", { id: wait.id ?? "" }, signal)).job?.target?.id?.split("/")[0] ?? "");
  return awaitedRuns.get(key);
}

/** Names the runs whose waits for a run have failed, because it had failed before a repair or has taken too long. They need a retry of their own. */
export function FailedWaiters({ of }: { of: Workflow }): JSX.Element | null {
  const read = useLoad(of.state !== "STATE_FAILED" && of.state !== "STATE_CANCELLED" ? `failed waits ${of.id} ${of.state}` : "", async (signal) => {
    const filter: JobFilter = { kind: "heddle.ended", states: ["STATE_FAILED"], endedFrom: of.createdAt ?? "" };
    const { jobs = [], nextPageToken } = await call("JobService/List", { filter, pageSize: MAX_FAILED_WAITS }, signal);
    // The arguments of most waits have the id of their run. For the others, only the target says which it is.
    const likely = jobs.filter((j) => !j.handled && (!j.argsStart?.startsWith('{"id":') || j.argsStart.includes(of.id ?? "")));
    const waits: Job[] = [];
    for (const wait of likely) if (await runAwaitedBy(wait, signal) === of.id) waits.push(wait);
    return { waits, more: Boolean(nextPageToken) };
  });
  const waits = read.stale || of.state === "STATE_FAILED" ? [] : read.data?.waits ?? [];
  if (waits.length === 0) return null;
  return (
    <Notice kind="warn">
      <p>
        In these runs, the wait for this run failed, so retry them separately:{" "}
        {waits.map((j, i) => <>{i > 0 ? ", " : ""}<a href={href(`/workflows/${j.workflowId}`, { sel: j.node })}>{j.workflowUnique || j.workflow || shortId(j.workflowId ?? "")}</a></>)}.
        {read.data?.more ? <> There may be more among <a href={href("/jobs", { q: token("kind", "heddle.ended"), state: "failed" })}>all failed waits</a>.</> : null}
      </p>
    </Notice>
  );
}

/** Such as "2 runs are waiting for this run". */
export function waitersTitle(of: GetResponse): string {
  const runs = new Set(of.waiters?.map((w) => w.workflowId)).size;
  return `${of.moreWaiters ? "At least " : ""}${runs} ${runs === 1 ? "run is" : "runs are"} waiting for this run`;
}

export function Waiters({ of }: { of: GetResponse }): JSX.Element {
  return (
    <ul class="list waiters">
      {of.waiters?.map((w) => (
        <li key={`${w.workflowId}/${w.node}`}>
          <a class="clip" href={href(`/workflows/${w.workflowId}`, { sel: w.node })}>{w.unique || <>{w.workflow || "run"} <span class="muted mono">{shortId(w.workflowId ?? "")}</span></>}</a>
          {targetPart(w.target) ? <span class="muted clip">for {targetPart(w.target)}</span> : null}
          {w.blocked ? <span class="tag" title="That run has not reached this wait yet">not reached</span> : null}
        </li>
      ))}
    </ul>
  );
}
