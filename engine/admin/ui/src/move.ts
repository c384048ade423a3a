// Moves waiting jobs to another priority or queue. It is a bulk operation, even for one job.
import { confirm, type Answer, type Input, type Option, type Options } from "./components/dialog.tsx";
import { toast } from "./components/toast.tsx";
import type { ShownPlan } from "./despite.ts";
import type { Move, Selection } from "./gen/api.ts";
import { amountOf, extentOf, scopeText, startOperation, tellOutcome } from "./operations.ts";
import type { Action } from "./perform.ts";
import { explain, RpcError } from "./rpc.ts";
import type { Target } from "./target.ts";

const inputs: Input[] = [
  { name: "priority", label: "New priority", isPlanned: true, choices: [["", "unchanged"], ["1", "1 (first)"], ["2", "2 (default)"], ["3", "3"], ["4", "4 (last)"]] },
  { name: "queue", label: "New queue", isPlanned: true, hint: "Unchanged if empty" },
];

const options: Option[] = [
  { name: "withoutWorker", label: ({ lacksWorker }: ShownPlan, isTicked) => (lacksWorker || isTicked ? "Move them even if no worker takes them from that queue" : "") },
];

/** The codes with which the engine refuses a destination, both when it counts and when it starts the operation. */
const REFUSALS = new Set(["invalid_argument", "permission_denied", "failed_precondition"]);

/** The destination that the user has entered, if any. */
function destinationOf(entered: Answer["inputs"], { withoutWorker }: Options): Move | undefined {
  const [queue, priority] = [entered.queue?.trim(), Number(entered.priority)];
  return queue || priority ? { ...(queue ? { queue } : {}), ...(priority ? { priority } : {}), ...(withoutWorker ? { withoutWorker } : {}) } : undefined;
}

/** "queue bulk and priority 4" */
export function destinationText({ queue, priority }: Move = {}): string {
  return [queue && `queue ${queue}`, priority && `priority ${priority}`].filter(Boolean).join(" and ");
}

async function planMove(selection: Selection, move: Move | undefined, signal: AbortSignal): Promise<ShownPlan> {
  if (!move) return { isIncomplete: true };
  try {
    const { jobs, more, notes, lacksWorker } = await extentOf("ACTION_MOVE", selection, { move }, signal);
    return { jobs: String(jobs), more, notes, lacksWorker, isIncomplete: lacksWorker && !move.withoutWorker, ...(jobs === 0 ? { refused: "no job would move" } : {}) };
  } catch (e) {
    if (e instanceof RpcError && REFUSALS.has(e.code)) return { refused: explain(e) };
    throw e;
  }
}

/** Asks for the destination, previews the move, and starts it. It resolves to whether the move was started. */
export async function startMove(selection: Selection, title = "Move the selected jobs?"): Promise<boolean> {
  const answer = await confirm({
    title,
    text: `${scopeText(selection)}Waiting jobs keep their start times and attempts. Running jobs are not moved.`,
    action: "Move",
    note: true,
    inputs,
    options,
    plan: (ticked, signal, _despite, entered) => planMove(selection, destinationOf(entered, ticked), signal),
    wording: ({ jobs, more }) => ({ title, action: Number(jobs) > 0 ? `Move ${amountOf(Number(jobs), "job", more)}` : "Move" }),
  });
  const move = answer && destinationOf(answer.inputs, answer.options);
  if (!move) return false;
  try {
    const id = await startOperation({ action: "ACTION_MOVE", selection, move, note: answer.note });
    void tellOutcome(id, `Move to ${destinationText(move)}`);
    return true;
  } catch (e) {
    toast(explain(e), "error");
    return false;
  }
}

/** Moves a job, or the waiting jobs of a batch or run. */
export function moveAction({ workflowId, node, label }: Target, word: "job" | "batch" | "workflow"): Action {
  const isJob = word === "job";
  const selection = isJob ? { ids: [`${workflowId}/${node}`] } : { filter: { workflowId, ...(node ? { within: node } : {}) } };
  return {
    label: isJob ? "Move" : "Move waiting jobs",
    effect: "Changes the priority or the queue",
    isSecondary: true,
    run: () => void startMove(selection, isJob ? `Move ${label}?` : `Move the waiting jobs of ${label}?`),
  };
}
