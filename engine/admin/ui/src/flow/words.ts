import type { FlowCall } from "../gen/api.ts";
import { stateName } from "../state.ts";

const types: Record<string, string> = {
  CALL_TYPE_CHILD: "job", CALL_TYPE_MAP: "map", CALL_TYPE_BATCH: "batch", CALL_TYPE_APPROVAL: "approval", CALL_TYPE_STEP: "step",
  CALL_TYPE_SLEEP: "sleep", CALL_TYPE_RECEIVE: "message", CALL_TYPE_FIRST: "first", CALL_TYPE_UNDO: "undoing begins",
};

/** What sort of call it is. */
export function typeWord(c: FlowCall): string {
  return c.type === "CALL_TYPE_CHILD" && c.kind?.startsWith("flow:") ? "flow" : types[c.type ?? ""] ?? "call";
}

/** The state of a call: what the engine calls blocked is waiting here. */
export function stateWord(c: FlowCall): string {
  const state = stateName(c.state);
  return state === "blocked" ? "waiting" : state === "scheduled" && !c.node ? "sleeping" : state;
}

/** An event of a First. */
export function eventWord(event: string): string {
  const [sort, name] = event.split(/:(.*)/s);
  return sort === "time" ? "its time limit" : sort === "signal" ? `message ${name}` : name ?? event;
}
