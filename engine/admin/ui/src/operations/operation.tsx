import type { JSX } from "preact";
import { isOperator } from "../access.ts";
import { perform } from "../perform.ts";
import { confirm } from "../components/dialog.tsx";
import { ErrorText } from "../components/failure.tsx";
import { Fold } from "../components/fold.tsx";
import { Loading, Notice } from "../components/notice.tsx";
import { At, Took } from "../components/time.tsx";
import { failuresOfTrial } from "../errtext.ts";
import { tokensOf, writeTokens } from "../filter.ts";
import { capital, number, plural } from "../format.ts";
import type { Operation, Selection } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { destinationText } from "../move.ts";
import { bulkOf, outcomeOf, progressOf, startBulk, verb, type Bulk } from "../operations.ts";
import { href } from "../router.ts";
import { call } from "../rpc.ts";
import { stateName } from "../state.ts";
import { OperationBar } from "./bar.tsx";

/** What stands between the verb of an action and its jobs. */
const joints: Partial<Record<Bulk, string>> = { SKIP: ":", ACTION_DISMISS_MARK: " of", ACTION_POST: " to", ACTION_RETRY_FROM: ":" };

export function OperationPage({ id }: { id: string }): JSX.Element {
  const read = useLoad(`operation ${id}`, async (signal) => (await call("OperationService/Get", { id }, signal)).operation ?? {}, 1000);
  return (
    <Loading of={read}>
      {(o) => {
        const [action, progress] = [bulkOf(o), progressOf(o)];
        const stop = (): void => void confirm({ title: "Stop this operation?", text: "It stops after the current chunk. Changes that it already made are not reverted.", action: "Stop", danger: true })
          .then((a) => a && perform(() => call("OperationService/Stop", { id }), ({ tooLate }) => (tooLate ? { warning: `It was too late to stop the operation: ${tooLate}.` } : "The operation is stopping")));
        return (
          <>
            <nav aria-label="Breadcrumbs"><ol class="crumbs"><li><a href={href("/operations")}>Bulk actions</a></li><li>{verb(action)}</li></ol></nav>
            <div class="heading">
              <h1>{verb(action)}{joints[action]} {plural(Number(o.total ?? 0), "job")}{o.more ? " or more" : ""}</h1>
              <span class={progress === "running" ? "tag" : progress === "done" ? "tag" : "tag warn"}>{progress}</span>
              {isOperator.value && progress === "running" ? <div class="aside"><button type="button" class="danger" onClick={stop}>Stop</button></div> : null}
            </div>
            <section class="panel" aria-label="Progress">
              <div class="body stack">
                {progress === "stopped" ? <Notice kind="warn">{outcomeOf(o).text}</Notice> : null}
                <OperationBar of={o} />
                <dl class="facts">
                  <dt>Processed</dt><dd class="num">{number(o.done ?? 0)} of {number(o.total ?? 0)}{o.more ? "+" : ""}</dd>
                  <dt>Changed</dt><dd class="num">{number(o.changed ?? 0)}</dd>
                  <dt>Passed over</dt><dd class="num">{number(o.passedOver ?? 0)} <span class="muted">{o.action === "ACTION_RETRY" || o.action === "ACTION_DISMISS" || o.action === "ACTION_RERUN" ? "omitted, refused, " : ""}deleted, or the action no longer applied</span></dd>
                  <dt>Failed</dt><dd class="num">{number(Number(o.failed ?? 0) + failuresOfTrial(o.error))}</dd>
                </dl>
                {o.trying ? <p>The operation is waiting for the first retried jobs. If none of them fails, it retries the rest.</p> : null}
                {o.tried?.length ? <p>Tried first: {o.tried.map((job, i) => <span key={job}>{i > 0 ? ", " : ""}<a href={href(`/jobs/${job}`)}>job {i + 1}</a></span>)}</p> : null}
                <SkippedFlows of={o} />
                <RefusedRuns of={o} />
                {o.error ? <ErrorText text={o.error} /> : null}
              </div>
            </section>
            <section class="panel" aria-labelledby="record">
              <header><h2 id="record">Details</h2></header>
              <div class="body">
                <dl class="facts">
                  <dt>By</dt><dd>{o.author}</dd>
                  {o.note ? <><dt>Note</dt><dd>{o.note}</dd></> : null}
                  {o.force ? <><dt>Forced</dt><dd>It skips cleanup jobs and undo functions.</dd></> : null}
                  {o.recommended ? <><dt>Recommended repair</dt><dd>It omits tolerated and resolved failures, cancelled work, and emails that may have been delivered.</dd></> : null}
                  {o.skipInDoubt ? <><dt>Skips</dt><dd>Emails that may have been delivered</dd></> : null}
                  {o.includeOmitted ? <><dt>Includes</dt><dd>The jobs that are omitted by default</dd></> : null}
                  {o.only ? <><dt>Only these items</dt><dd>It repeats nothing outside their batches.</dd></> : null}
                  {o.unstarted ? <><dt>Omits</dt><dd>Jobs whose dependents have started</dd></> : null}
                  {o.move ? <><dt>Moves to</dt><dd>{destinationText(o.move)}</dd></> : null}
                  {o.despite?.length ? <><dt>Despite</dt><dd>{o.despite.join(", ")}</dd></> : null}
                  {o.signal ? <><dt>Signal</dt><dd>{o.signal}</dd></> : null}
                  {o.fromCall ? <><dt>From the call</dt><dd>{o.fromCall}</dd></> : null}
                  <dt>Started</dt><dd><At at={o.createdAt} /></dd>
                  {o.finishedAt ? <><dt>Ended</dt><dd><At at={o.finishedAt} /></dd></> : null}
                  <dt>Took</dt><dd><Took from={o.createdAt} to={o.finishedAt} /></dd>
                  {o.stoppedBy ? <><dt>Stopped by</dt><dd>{o.stoppedBy}</dd></> : null}
                  <dt>Jobs</dt><dd><Chosen of={o.selection} o={o} /></dd>
                </dl>
              </div>
            </section>
          </>
        );
      }}
    </Loading>
  );
}

/** Lists the flows that were not restarted. It offers to restart only those, unless a later operation may have done so. */
function SkippedFlows({ of: o }: { of: Operation }): JSX.Element | null {
  const ids = o.skipped ?? [];
  const recent = useLoad(ids.length > 0 ? `restarts since ${o.id}` : "", (signal) => call("OperationService/List", {}, signal), 5000).data;
  if (ids.length === 0) return null;
  const isLatestRestart = recent?.operations?.find((other) => other.action === o.action && other.fromCall === o.fromCall)?.id === o.id;
  const restart = (): void => void startBulk("ACTION_RETRY_FROM", { ids }, { call: o.fromCall, repeats: o });
  return (
    <>
      <JobLinks name="skipped" ids={ids} summary={`${plural(ids.length, "flow")} could not be restarted`} />
      <p class="row">
        <span>Repeating the whole operation would restart the other flows a second time.</span>
        {isOperator.value && o.finishedAt && isLatestRestart ? <button type="button" class="small" onClick={restart}>Restart only the skipped flows</button> : null}
      </p>
    </>
  );
}

/** Lists the runs that a repair has left unchanged, by reason. */
function RefusedRuns({ of: { refused = [] } }: { of: Operation }): JSX.Element {
  const reasons = [...new Set(refused.map((run) => run.reason ?? ""))];
  return (
    <>
      {reasons.map((reason, i) => {
        const ids = refused.filter((run) => run.reason === reason).map((run) => run.id ?? "");
        return (
          <div key={reason} class="stack tight">
            <p class="warn-text">{capital(reason)}.</p>
            <JobLinks name={`refused-${i}`} page="workflows" ids={ids} summary={`${plural(ids.length, "run")} could not be repaired`} />
          </div>
        );
      })}
    </>
  );
}

const MAX_JOB_LINKS = 200;

function JobLinks({ name, page = "jobs", ids, summary }: { name: string; page?: "jobs" | "workflows"; ids: string[]; summary: string }): JSX.Element {
  return (
    <Fold class="fold" name={name} open={ids.length <= 10} summary={summary}>
      <ul>{ids.slice(0, MAX_JOB_LINKS).map((id) => <li key={id}><a class="mono" href={href(`/${page}/${id}`)}>{id}</a></li>)}</ul>
      {ids.length > MAX_JOB_LINKS ? <p class="muted">and {number(ids.length - MAX_JOB_LINKS)} more</p> : null}
    </Fold>
  );
}

/** What was chosen: ids, or the filter with a link to what matches it now. */
function Chosen({ of, o }: { of: Selection | undefined; o: Operation }): JSX.Element {
  const ids = of?.ids ?? [];
  if (ids.length > 0) return <JobLinks name="jobs" ids={ids} summary={`${plural(ids.length, "job")} selected one by one`} />;
  const f = of?.filter ?? {};
  const tokens = tokensOf(f);
  const isSearchable = !f.mergeBatches; // the term card: would find the jobs of only one item
  const state = (f.states ?? []).map(stateName).join(",");
  return (
    <div class="stack tight">
      <div class="row tokens">
        {state ? <span class="tag">state: {state.replaceAll(",", ", ")}</span> : null}
        {tokens.map((t) => <span key={t.name} class="tag">{t.name}: {t.value}</span>)}
        {of?.taggedWorkflows ? <span>and the workflows with that tag</span> : null}
        {of?.all ? <span>all jobs</span> : null}
      </div>
      {isSearchable ? <a href={href("/jobs", { state, q: writeTokens(tokens) })}>{o.finishedAt ? "What matches this filter today" : "What matches this filter now"}</a> : null}
    </div>
  );
}
