// The critical path: what waited for what, back from the node that ended last.
import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import { duration, durationMillis, isWaitKind, nodeLabels, plural } from "../format.ts";
import type { PathStep } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { call } from "../rpc.ts";
import { choose } from "./choice.ts";
import type { Edge, Graph } from "./graph.ts";
import { isInBox } from "./graph.ts";
import type { Level } from "./level.ts";
import { CARD_OPTIONS } from "../plan.ts";
import type { Model } from "./model.ts";
import { withoutShared } from "./names.ts";

export interface CriticalPath {
  groups: ReadonlySet<number>;
  edges: ReadonlySet<Edge>;
  summary: JSX.Element | null;
}

const nothing: CriticalPath = { groups: new Set(), edges: new Set(), summary: null };

export function useCriticalPath(id: string, level: Level, on: boolean, { running, workflow }: Model): CriticalPath {
  const read = useLoad(on ? `critical ${id} ${workflow?.lastRepair?.at}` : "", (s) => call("WorkflowService/CriticalPath", { workflowId: id, ...CARD_OPTIONS }, s), running ? 3000 : undefined);
  const answer = on ? read.data : undefined;
  return useMemo((): CriticalPath => {
    if (!on) return nothing;
    if (read.error) return { ...nothing, summary: <p class="wf-note error" role="alert">{read.error.message}</p> };
    if (!answer) return nothing;
    const steps = answer.steps ?? [];
    const cards = steps.map((s) => level.groupsByCard.findIndex((groups) => groups.includes(s.group ?? 0))).filter((n) => n >= 0);
    return { groups: new Set(cards), edges: edgesAlong(level.graph, cards), summary: <Summary steps={steps} more={answer.more ?? false} /> };
  }, [on, level, answer, read.error]);
}

/** The edges that lead from step to step: between the cards, or the boxes around them. */
function edgesAlong(g: Graph, steps: readonly number[]): Set<Edge> {
  const out = new Set<Edge>();
  const covers = (end: number, card: number): boolean => end === card || isInBox(g, card, end);
  for (let i = 1; i < steps.length; i++) {
    const [a, b] = [steps[i - 1]!, steps[i]!];
    for (const e of g.edges) if (covers(e.from, a) && covers(e.to, b) && a !== b) out.add(e);
  }
  return out;
}

function Summary({ steps, more }: { steps: readonly PathStep[]; more: boolean }): JSX.Element {
  const time = (d: string | undefined): number => durationMillis(d) ?? 0;
  const total = (part: "ran" | "waited"): string => duration(steps.reduce((sum, s) => sum + time(s[part]), 0));
  const longest = steps.filter((s) => time(s.share) > 0).sort((a, b) => time(b.share) - time(a.share)).slice(0, 3);
  const names = withoutShared(nodeLabels([...longest, ...steps.filter((s) => !s.isBatch && !longest.includes(s))].slice(0, 50)));
  if (steps.length === 0) return <p class="wf-note">No job has been released yet, so there is no critical path.</p>;
  return (
    <div class="wf-note wf-critical">
      <span><b>Critical path</b> · {more ? "last " : ""}{plural(steps.length, "step")} · ran {total("ran")} · waited {total("waited")}</span>
      {longest.length > 0 ? <span class="muted">longest:</span> : null}
      {longest.map((s, i) => (
        <button key={s.node} type="button" class="link" onClick={() => choose({ node: s.node ?? 0 })}>
          {s.isBatch ? "batch " : ""}{names[i]} <span class="num">{duration(time(s.share))}</span>{!s.isBatch && !isWaitKind(s.kind) && time(s.waited) > time(s.ran) ? " (mostly waiting)" : ""}
        </button>
      ))}
    </div>
  );
}
