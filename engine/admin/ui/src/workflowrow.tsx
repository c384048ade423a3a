// How a workflow stands in a list.
import type { JSX } from "preact";
import { StackedBar, StateBadge } from "./components/state.tsx";
import type { Column } from "./components/table.tsx";
import { Ago, Took } from "./components/time.tsx";
import { number, plural, shortId } from "./format.ts";
import type { Workflow } from "./gen/api.ts";
import { href } from "./router.ts";
import { stateName, tally } from "./state.ts";
import { Troubles } from "./trouble.tsx";

export function workflowHref(w: Workflow): string {
  return href(`/workflows/${w.id}`);
}

/** Name of a workflow, or the end of its id. */
export function WorkflowName({ of }: { of: Workflow }): JSX.Element {
  return <><b>{of.name || "unnamed"}</b> <span class="muted mono" title={of.id}>{shortId(of.id ?? "")}</span>{of.unique ? <span class="about mono muted" title={of.unique}>{of.unique}</span> : null}</>;
}

/** "812 of 1,000": jobs that have ended. */
export function progress(w: Workflow): string {
  const t = tally(w.jobs);
  return `${number(t.succeeded + t.failed + t.cancelled + t.skipped)} of ${number(t.total)}`;
}

/** State of a workflow; one of whose jobs none runs just now says so. */
export function WorkflowState({ of }: { of: Workflow }): JSX.Element {
  const paused = of.paused ?? false;
  const t = tally(of.jobs);
  const waits = stateName(of.state) === "running" && !paused && !of.flow && t.total > 0 && t.running === 0;
  // Its own flow is among those that are counted.
  const [stuck, marked] = [(of.stuckFlows ?? 0) - (of.stuck ? 1 : 0), (of.openMarks ?? 0) - (of.markOpen ? 1 : 0)];
  const inside = (n: number, word: string, problem: string): JSX.Element | null => (n > 0
    ? <> <a class="tag warn" href={href("/jobs", { q: `workflow:${of.id} problem:${problem}` })}>{plural(n, word)}</a></> : null);
  if (of.stuck || of.mark || stuck > 0 || marked > 0) {
    return <StateBadge state={of.state} paused={paused}>{stateName(of.state)} <Troubles of={of} />{inside(stuck, "stuck flow", "stuck")}{inside(marked, "marked flow", "mark")}</StateBadge>;
  }
  return <StateBadge state={of.state} paused={paused}>{waits ? <>running <span class="tag" title="None of its jobs is running right now">waiting</span></> : undefined}</StateBadge>;
}

export const workflowColumns: Column<Workflow>[] = [
  { head: "Workflow", class: "bare whole", cell: (w) => <WorkflowName of={w} /> },
  { head: "State", class: "bare", cell: (w) => <WorkflowState of={w} /> },
  { head: "Jobs", class: "num", cell: progress },
  { head: "-By state", class: "bare whole wide", cell: (w) => <StackedBar counts={w.jobs} /> },
  { head: "Started", class: "nowrap", cell: (w) => <Ago at={w.createdAt} /> },
  { head: "Took", class: "num", cell: (w) => <Took from={w.createdAt} to={w.finishedAt} /> },
];
