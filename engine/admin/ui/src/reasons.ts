import type { Job, Reason } from "./gen/api.ts";
import { ended, stateName, type StateName } from "./state.ts";

/** Whether the engine can say more about a job than its state does: it is waiting, is stopping or was skipped. */
export function needsExplanation(job: Job): boolean {
  const state = stateName(job.state);
  return state === "running" ? Boolean(job.cancelRequested) : state === "skipped" || !ended(state);
}

/** Omits the reasons that only repeat the state of a node. */
export function shownReasons(reasons: Reason[] | undefined, state: StateName): Reason[] {
  return (reasons ?? []).filter((r) => r.code !== "ended" && (r.code !== "running" || state !== "running"));
}

const isSkipReason = (code: string | undefined): boolean => code === "condition" || code === "obsolete";

/** What comes between a reason and the links to its nodes. The reason for a skip, or about one parent, has already named its node. */
export function linkPrefixOf(code: string | undefined, nodes: number[]): string {
  return isSkipReason(code) || (code === "parents" && nodes.length === 1) ? ". See " : ": ";
}

/** The heading above the reasons of a node. */
export function reasonsTitle(reasons: Reason[]): string {
  if (reasons.some((r) => isSkipReason(r.code))) return "Why it was skipped";
  return reasons.some((r) => r.code === "stopping") ? "What happens next" : "Why it is not running";
}
