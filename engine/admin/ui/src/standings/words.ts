// The words for a row of the table of a flow kind.
import type { StandingRow } from "../gen/api.ts";
import { flowState, waitText } from "../standing.ts";
import type { StateName } from "../state.ts";
import { markText, shownMark } from "../trouble.tsx";

/** What names a row in the address. */
export function keyOf({ standing, mark }: StandingRow): string {
  if (!standing) return markText(mark);
  const waits = (standing.waitingFor ?? "").replace("WAITING_FOR_", "").toLowerCase();
  return `${standing.undoing ? "undo" : "do"}/${waits}/${standing.call ?? ""}`;
}

export function flowsIn(row: StandingRow): number {
  return Number(row.flows?.n ?? 0);
}

/** Where the flows of a row are: at a call, or at their end. */
export function placeOf({ standing, mark }: StandingRow): string {
  if (!standing) return `ended, ${shownMark(mark)}`;
  return (standing.undoing ? "undo: " : "") + (standing.call || "the start");
}

/** What the flows of a row are waiting for. */
export function reasonOf({ standing, signals = [] }: StandingRow): string {
  if (!standing) return "somebody to resolve the compensation problem";
  if (signals.length === 0) return waitText(standing);
  return `${standing.waitingFor === "WAITING_FOR_MESSAGE" ? "the message" : `${waitText(standing)}, such as the message`} ${signals.join(" or ")}`;
}

export function iconOf({ standing }: StandingRow): StateName {
  return standing ? flowState({ state: "STATE_RUNNING", standing }).icon : "failed";
}
