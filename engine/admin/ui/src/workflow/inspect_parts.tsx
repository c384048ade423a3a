// Pieces that the inspector is made of.
import type { ComponentChildren, JSX } from "preact";
import { LongName } from "../components/longname.tsx";
import { conditionText, DeadEdgeTag, relativeLabel } from "../components/relatives.tsx";
import { StateIcon } from "../components/state.tsx";
import { Sentence } from "../components/time.tsx";
import { nodeLabels, number } from "../format.ts";
import type { BatchName, Reason, Relative, State } from "../gen/api.ts";
import { linkPrefixOf, reasonsTitle } from "../reasons.ts";
import { param, setQuery, withQuery } from "../router.ts";
import { shownItem } from "./choice.ts";
import { isHarmlessNode, type Model } from "./model.ts";
import { isInternal } from "./records.ts";

export function InspectorSection({ title, children, count }: { title: string; children: ComponentChildren; count?: string }): JSX.Element {
  return (
    <section class="wf-part">
      <h3>{title}{count ? <span class="num"> {count}</span> : null}</h3>
      {children}
    </section>
  );
}

/** A link that chooses a node and stays on the page. */
export function NodeLink({ node, children }: { node: number; children: ComponentChildren }): JSX.Element {
  return <a class="clip" href={withQuery({ fold: null, sel: node })}>{children}</a>;
}

/** Lists the nodes that come directly before or after a node. If they come after it, parent is its state. */
export function RelativeList({ title, model, list: all = [], total: ofAll, parent }: { title: string; model: Model; parent?: State | undefined; list: Relative[] | undefined; total: number }): JSX.Element | null {
  const list = all.filter((r) => !isInternal(r));
  const total = ofAll - (all.length - list.length);
  if (list.length === 0) return null;
  const labels = nodeLabels(list.map((r) => ({ ...r, kind: r.kind || "batch" })));
  return (
    <InspectorSection title={title} count={number(total)}>
      <ul class="wf-nodes">
        {list.slice(0, 50).map((r, i) => (
          <li key={r.node}>
            <StateIcon state={r.state} harmless={isHarmlessNode(model, { node: r.node ?? 0 }, r.kind)} />
            <NodeLink node={r.node ?? 0}>{labels[i]}</NodeLink>
            {conditionText(r.on) ? <span class="tag">{conditionText(r.on)}</span> : null}
            {r.died ? <DeadEdgeTag parent={parent ?? r.state} /> : null}
          </li>
        ))}
      </ul>
      {total > Math.min(50, list.length) ? <p class="muted">The first {number(Math.min(50, list.length))} of {number(total)}.</p> : null}
    </InspectorSection>
  );
}

/** The batches around a node, from the workflow inwards. */
export function EnclosingBatches({ around }: { around: BatchName[] | undefined }): JSX.Element | null {
  const batches = (around ?? []).filter((b) => (b.node ?? 0) !== 0);
  if (batches.length === 0) return null;
  return (
    <p class="wf-inside muted">in {batches.map((b, i) => <>{i > 0 ? " / " : ""}<NodeLink node={b.node ?? 0}><LongName text={b.name || `${b.flow ? "flow" : "batch"} ${b.node}`} /></NodeLink></>)}</p>
  );
}

/** Draws only this node with what is before and behind it. */
export function Isolate({ node }: { node: number }): JSX.Element {
  const on = param("only") === String(node) && shownItem() === 0;
  return (
    <button type="button" class="small" aria-pressed={on} title="Show only this node, with everything before and after it" onClick={() => setQuery({ only: on ? null : node, side: null, view: null, sel: node, cam: null })}>
      {on ? "Show all" : "Isolate"}
    </button>
  );
}

const MAX_LINKED_NODES = 8;

/** The engine's explanation of a job or batch. */
export function ReasonList({ reasons, parents }: { reasons: Reason[]; parents: Relative[] | undefined }): JSX.Element | null {
  if (reasons.length === 0) return null;
  return (
    <InspectorSection title={reasonsTitle(reasons)}>
      <ul class="wf-why">
        {reasons.map(({ code, text, runs, nodes = [] }) => (
          <li key={text}>
            <Sentence text={text ?? code} runs={runs} />
            <span class="muted">
              {nodes.slice(0, MAX_LINKED_NODES).map((n, i) => <>{i > 0 ? ", " : linkPrefixOf(code, nodes)}<NodeLink node={n}>{relativeLabel(n, parents)}</NodeLink></>)}
              {nodes.length > MAX_LINKED_NODES ? ` and ${nodes.length - MAX_LINKED_NODES} more` : ""}
            </span>
          </li>
        ))}
      </ul>
    </InspectorSection>
  );
}
