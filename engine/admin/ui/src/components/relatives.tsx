import type { JSX } from "preact";
import { isRecord, kindLabel, nodeLabels, number } from "../format.ts";
import type { Relative, State } from "../gen/api.ts";
import { href } from "../router.ts";
import { stateName } from "../state.ts";
import { StateBadge } from "./state.tsx";

const outcomes = [[1, "succeeded"], [2, "failed"], [4, "cancelled"], [8, "skipped"]] as const;

/** The condition of an edge in words: "" for the usual one. */
export function conditionText(on: number | undefined): string {
  switch (on ?? 1) {
    case 0:
    case 1: return "";
    case 2: return "on failure";
    case 7: return "when finished";
    case 15: return "always";
    default: return "when " + outcomes.filter(([bit]) => ((on ?? 1) & bit) !== 0).map(([, word]) => word).join(" or ");
  }
}

/** Says why an edge can no longer fire, by the state of the node at its start. */
export function DeadEdgeTag({ parent }: { parent: State | undefined }): JSX.Element {
  const state = stateName(parent);
  return <span class="tag" title="This dependency can no longer be satisfied">{state === "succeeded" ? "condition not met" : `upstream ${state}`}</span>;
}

/** What to call a node that is usually one of these relatives. Any other node has only its number. */
export function relativeLabel(node: number, relatives: readonly Relative[] = []): string {
  return nodeLabels(relatives)[relatives.findIndex((r) => r.node === node)] ?? `node ${node}`;
}

/** The page of a node: a job has a kind, a batch has none. */
export function nodeHref(workflowId: string, node: number, isJob: boolean): string {
  return href(`/${isJob ? "jobs" : "batches"}/${workflowId}/${node}`);
}

/** Nodes at the other end of edges. If they are continuations, parent is the state of the node that they follow. */
export function Relatives({ workflowId, list: all = [], total: ofAll, none, parent }: { workflowId: string; parent?: State | undefined; list: Relative[] | undefined; total: number; none: string }): JSX.Element {
  const list = all.filter((r) => !isRecord(r) || r.state === "STATE_FAILED");
  const total = ofAll - (all.length - list.length);
  if (list.length === 0) return <p class="body muted">{none}</p>;
  return (
    <>
      <ul class="list">
        {list.map((r) => (
          <li key={r.node}>
            <a class="grow clip" href={nodeHref(workflowId, r.node ?? 0, !!r.kind)}>{r.name || kindLabel(r.kind) || "batch"} <span class="muted">{r.kind ? (r.name ? kindLabel(r.kind) : `#${r.node}`) : "batch"}{r.batchPath ? ` in ${r.batchPath}` : ""}</span></a>
            {conditionText(r.on) ? <span class="tag">{conditionText(r.on)}</span> : null}
            {r.died ? <DeadEdgeTag parent={parent ?? r.state} /> : null}
            <StateBadge state={r.state} />
          </li>
        ))}
      </ul>
      {total > list.length ? <p class="body muted">The first {number(list.length)} of {number(total)}.</p> : null}
    </>
  );
}
