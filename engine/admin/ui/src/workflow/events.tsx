// What happened to a workflow, newest first.
import type { JSX } from "preact";
import { Loading } from "../components/notice.tsx";
import { NewRowsButton, Pager } from "../components/pager.tsx";
import { firstLine } from "../components/failure.tsx";
import { Icon } from "../components/icon.tsx";
import { StateIcon } from "../components/state.tsx";
import { deedOf, noteOf, wasDone } from "../deeds.ts";
import { dateTime, millis, nodeLabels } from "../format.ts";
import type { Event } from "../gen/api.ts";
import { useList } from "../page.ts";
import { param, setQuery, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import type { StateName } from "../state.ts";
import { chosen } from "./choice.ts";
import { isHarmlessNode, type Model } from "./model.ts";
import { isInternal } from "./records.ts";

/** What a job is after an attempt that did not finish it. */
const stateAfterAttempt: Record<string, StateName> = { snoozed: "scheduled", released: "available" };

export function EventsView({ id, model }: { id: string; model: Model }): JSX.Element {
  const node = chosen()?.node ?? (param("mine") === "1" ? 0 : undefined);
  const onlyChosenNode = param("mine") === "1" && node !== undefined;
  const list = useList<Event>(`events ${id} ${onlyChosenNode ? node : ""}`, async (page, s) => {
    const a = await call("WorkflowService/Events", { workflowId: id, ...(onlyChosenNode ? { node } : {}), ...page }, s);
    return { rows: (a.events ?? []).filter((e) => onlyChosenNode || e.error || !isInternal(e)), next: a.nextPageToken ?? "" };
  }, (e) => `${e.at} ${e.what} ${e.node ?? 0} ${e.attempt ?? 0}`, model.running ? 2500 : 15_000);
  const paths = new Map((model.workflow?.batches ?? []).map((b) => [b.node ?? 0, b.path]));
  const labels = nodeLabels(list.rows.map((r) => r.row));
  const nameOf = ({ node: n }: Event, i: number): string => (n ? paths.get(n) || labels[i]! : model.workflow?.name || "workflow");
  return (
    <div class="wf-view wf-list">
      <div class="row">
        {node !== undefined ? <label class="row"><input type="checkbox" checked={onlyChosenNode} onChange={(e) => setQuery({ mine: e.currentTarget.checked, page: null }, { replace: true })} />Only events of {node ? "the selected node" : "the run itself"}</label> : null}
        {list.fresh > 0 ? <NewRowsButton list={list} word="event" /> : null}
      </div>
      <Loading of={list.read}>
        {() => (
          <div class="panel">
            {list.rows.length === 0 ? <p class="empty muted">Nothing is recorded {onlyChosenNode ? "for this node" : "yet"}.</p> : (
              <ol class="wf-events" aria-label="Events">
                {list.rows.map(({ row: e }, i) => <Line key={`${e.at} ${i}`} e={e} name={nameOf(e, i)} harmless={Boolean(e.node && (e.error || e.state === "STATE_FAILED")) && isHarmlessNode(model, { node: e.node ?? 0 }, e.kind)} previous={list.rows[i - 1]?.row} chosen={node !== undefined && e.node === node} />)}
              </ol>
            )}
            <Pager list={list} csv="events" />
          </div>
        )}
      </Loading>
    </div>
  );
}

function Line({ e, name, harmless, previous, chosen: on }: { e: Event; name: string; harmless: boolean; previous: Event | undefined; chosen: boolean }): JSX.Element {
  const at = millis(e.at);
  const text = at === undefined ? "" : dateTime(at, true);
  const before = previous && millis(previous.at) !== undefined ? dateTime(millis(previous.at)!, true) : "";
  const sameDay = text.slice(0, 10) === before.slice(0, 10);
  const icon = e.what === "submitted" ? "plus" : deedOf(e)?.icon;
  return (
    <li class={`${on ? "on" : ""} ${harmless ? "harmless" : ""}`}>
      <time class="num muted" dateTime={e.at} title={text}>{sameDay ? <span class="wf-day">{text.slice(0, 11)}</span> : text.slice(0, 11)}{sameDay ? text.slice(11, 23) : text.slice(11)}</time>
      <span class="wf-icon">{icon ? <Icon name={icon} /> : <StateIcon state={e.what === "attempt" ? stateAfterAttempt[e.how ?? ""] ?? "retryable" : e.state} />}</span>
      <span class="wf-said">
        <a href={withQuery({ fold: null, sel: e.node ? e.node : null })}>{name}</a> <span>{describeEvent(e)}</span>
        {e.worker ? <span class="muted"> on {e.worker}</span> : null}
        {e.author ? <span class="muted"> by {e.author}</span> : null}
        {noteOf(e) ? <span class="wf-quote">{noteOf(e)}</span> : null}
        {e.error ? <span class={e.state === "STATE_SKIPPED" ? "wf-quote" : "error-line mono"}>{firstLine(e.error)}</span> : null}
      </span>
    </li>
  );
}

function describeEvent(e: Event): string {
  const word = (e.state ?? "").replace("STATE_", "").toLowerCase();
  const state = word === "skipped" || word === "cancelled" ? `was ${word}` : word;
  switch (e.what) {
    case "submitted": return "was submitted";
    case "attempt": return `attempt ${e.attempt ?? 0} ${e.how === "snoozed" ? "was snoozed" : e.how === "released" ? "was handed back" : e.how === "lost" ? "was lost with its worker" : e.how === "timeout" ? "took too long" : e.how || "ended"}`;
    case "ended": return word === "succeeded" && !e.attempt && !e.worker && !e.kind?.startsWith("heddle.") ? "counts as succeeded" // dismissed
      : `${state}${e.attempt && e.attempt > 1 ? ` (attempt ${e.attempt})` : ""}`;
    case "batch ended": return state;
    case "workflow ended": return state;
  }
  if (e.what === "signal" && e.kind === "heddle.approval") return "was approved";
  const deed = deedOf(e);
  return deed ? wasDone(e, deed) : `: ${e.what ?? ""}`;
}
