// The critical path: what released what, back from the node that ended last.
import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import { thisInstant } from "../clock.ts";
import { duration, nodeLabels, plural } from "../format.ts";
import type { PathStep, Workflow } from "../gen/api.ts";
import { useLoad } from "../load.ts";
import { call } from "../rpc.ts";
import { choose } from "./choice.ts";
import type { Edge, Graph } from "./graph.ts";
import { isInBox } from "./graph.ts";
import type { Level } from "./level.ts";
import { CARD_OPTIONS } from "../plan.ts";
import type { Model } from "./model.ts";
import { withoutShared } from "./names.ts";
import { blamedFor, pathTimes } from "./pathtimes.ts";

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
    return { groups: new Set(cards), edges: edgesAlong(level.graph, cards), summary: <Summary run={workflow} steps={steps} more={answer.more ?? false} /> };
  }, [on, level, answer, read.error, workflow?.lastRepair?.at]);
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

function Summary({ run, steps, more }: { run: Workflow | undefined; steps: readonly PathStep[]; more: boolean }): JSX.Element {
  const all = pathTimes(steps, thisInstant(), run);
  const [ran, before] = [all.reduce((n, s) => n + s.ran, 0), all.reduce((n, s) => n + s.before, 0)];
  const longest = [...all].sort((a, b) => b.ran + b.before - a.ran - a.before).slice(0, 3).filter((s) => s.ran + s.before > 0);
  const blamed = longest.map((s) => blamedFor(s, steps));
  const names = withoutShared(nodeLabels([...blamed, ...all.map((s) => s.step)].slice(0, 50)));
  if (steps.length === 0) return <p class="wf-note">No job has been released yet, so there is no critical path.</p>;
  return (
    <div class="wf-note wf-critical">
      <span><b>Critical path</b> · {more ? "last " : ""}{plural(steps.length, "step")} · ran {duration(ran)} · waited {duration(before)}</span>
      {longest.length > 0 ? <span class="muted">longest:</span> : null}
      {longest.map((s, i) => (
        <button key={s.step.node} type="button" class="link" onClick={() => choose({ node: blamed[i]!.node ?? 0 })}>
          {blamed[i]!.isBatch ? "batch " : ""}{names[i]} <span class="num">{duration(s.ran + s.before)}</span>{!blamed[i]!.isBatch && s.before > s.ran ? " (mostly waiting)" : ""}
        </button>
      ))}
    </div>
  );
}
