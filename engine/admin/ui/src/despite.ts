// The engine refuses a retry or dismissal until its field despite names the work that has started after the failure.
import type { Plan } from "./gen/api.ts";

/** A plan as a question shows it. Its despite has all the names that the user is asked about. */
export interface ShownPlan extends Plan {
  /** The number of runs that a bulk repair would leave unchanged. */
  refusedRuns?: number;
  /** Nothing can be planned or confirmed until the user has entered or accepted more. */
  isIncomplete?: boolean;
  /** No connected worker would run the jobs after a move. */
  lacksWorker?: boolean;
}

/**
 * Plans a command with the known names, and again if the engine asks for others or the user has rejected some.
 * Send only names from the result, because the user has seen no others.
 */
export async function planDespite(plan: (despite: string[]) => Promise<ShownPlan>, known: string[], isAccepted: (name: string) => boolean = () => true): Promise<ShownPlan> {
  const first = await plan(known);
  const despite = [...new Set([...known, ...(first.despite ?? [])])];
  const accepted = despite.filter(isAccepted);
  const isUnchanged = accepted.length === known.length && known.every(isAccepted);
  return { ...(isUnchanged ? first : await plan(accepted)), despite };
}

/** Whether the engine would carry out a command, at least after the user has accepted some names. */
export function canProceed(plan: Plan | undefined): boolean {
  return !plan?.refused || Boolean(plan.despite?.length);
}
