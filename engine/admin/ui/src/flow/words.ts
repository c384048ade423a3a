import { toleratedIf, type Harmless } from "../components/state.tsx";
import { isLockKind } from "../format.ts";
import type { FlowCall, Standing } from "../gen/api.ts";
import { stateName, wordOf, type StateName } from "../state.ts";
import { markText, shownMark } from "../trouble.tsx";

const types: Record<string, string> = {
  CALL_TYPE_CHILD: "job", CALL_TYPE_MAP: "map", CALL_TYPE_BATCH: "batch", CALL_TYPE_APPROVAL: "approval", CALL_TYPE_STEP: "step",
  CALL_TYPE_SLEEP: "sleep", CALL_TYPE_RECEIVE: "message", CALL_TYPE_FIRST: "first", CALL_TYPE_UNDO: "undoing", CALL_TYPE_SINCE: "new branch of a change",
  CALL_TYPE_AWAIT: "wait for a run", CALL_TYPE_TELL: "message to a flow", CALL_TYPE_DETACH: "detached run",
};

/** Whether a call asks for a lock, or releases one. */
export function isLockCall(c: FlowCall): boolean {
  return isLockKind(c.kind) || (c.kind === "changed" && Boolean(c.recipient?.startsWith("key lock:")));
}

/** Which lock such a call has got, has given up on, or has released. It is empty while the call is open. */
export function lockAnswer(c: FlowCall): string {
  const answer = JSON.parse(c.resultJson ?? "{}") as { KeeperKey?: string; Busy?: boolean };
  const lock = (c.recipient ?? answer.KeeperKey)?.replace(/^(?:key )?lock:([^:#]*)(?::(.+)|.*)/s, (_, name: string, key?: string) => (key ? `${name}/${key}` : name));
  return !lock ? "" : c.recipient ? `released ${lock}` : answer.Busy ? `${lock} was not free in time` : `got ${lock}`;
}

/** What sort of call it is. */
export function typeWord(c: FlowCall): string {
  if (isLockCall(c)) return "lock";
  return c.type === "CALL_TYPE_CHILD" && c.kind?.startsWith("flow:") ? "flow" : types[c.type ?? ""] ?? "call";
}

/** The state of a call, in the words of all other pages. */
export function stateWord(c: FlowCall): string {
  if (c.type === "CALL_TYPE_SINCE") return "passed";
  const state = stateName(c.state);
  return state === "retryable" ? "will be tried again" : wordOf(state);
}

/** The state whose icon and colour a call has. One that waits looks as a flow that waits does. */
export function iconOf(c: FlowCall): StateName {
  const state = stateName(c.state);
  return state === "blocked" ? "scheduled" : state;
}

/** The failures that a batch or map has tolerated. The engine does not count them for a call that is still open. */
export function toleratedIn(c: FlowCall): Harmless {
  return toleratedIf(c.state === "STATE_SUCCEEDED", c.members);
}

/** What is unusual about a call, the most important first. A warning is something that somebody should check. */
export function notesOf(c: FlowCall): { tag: string; text: string; warn: boolean }[] {
  const mark = markText(c.mark);
  return [
    ...(c.stuck ? [{ tag: "stuck", text: "This flow is stuck.", warn: true }] : []),
    ...(mark ? [{ tag: shownMark(c.mark), text: `This flow has the compensation status "${mark}".`, warn: c.mark !== "MARK_UNDONE" }] : []),
    ...(c.mayHaveRun ? [{ tag: "may have run", text: "One of its attempts was lost or timed out, so its work may have been done.", warn: true }] : []),
    ...(c.unreached ? [{ tag: "not reached", text: "The last replay did not reach this call.", warn: true }] : []),
    ...(c.late ? [{ tag: "late", text: "A deploy added this call at a point in the code that the flow had already passed.", warn: false }] : []),
  ];
}

/** Whether a job inside a waiting flow may be waiting for its next attempt. Only then can "Run now" save a wait. */
export function mayHaveFailingJob(standing: Standing | undefined, calls: readonly FlowCall[]): boolean {
  const holdsJobs = (c: FlowCall): boolean => !c.finishedAt && ["flow", "map", "batch"].includes(typeWord(c));
  return standing?.waitingFor === "WAITING_FOR_FAILING_JOB" || calls.some((c) => c.state === "STATE_RETRYABLE" || holdsJobs(c));
}

/** An event of a First. */
export function eventWord(event: string): string {
  const [sort, name] = event.split(/:(.*)/s);
  return sort === "time" ? "its time limit" : sort === "signal" ? `the message ${name}` : name ?? event;
}
