// Undo functions decide by the variables of the flow's function, such as whether the parcel has left. Each round rebuilds those
// from the stored answers. If the function ends before it has got back to its place, they are only half rebuilt.
import { Outcome } from "../gen/heddle/v1/common_pb.js";
import { CallType } from "../gen/heddle/v1/flow_pb.js";
import type { Call } from "./call.js";
import type { Exit } from "./exit.js";
import type { Ledger } from "./ledger.js";
import { quote } from "./text.js";

/** Says why the undo functions of a function that has ended would not know all that the flow has done, or returns undefined. */
export function describeMissedCall(round: Ledger, end: Exit): string | undefined {
  const missed = findMissedCall(round);
  if (!missed) return undefined;
  const [action, advice] = describeEnd(end);
  const consequence = "so that call's work would not be undone";
  return `the flow has stored the call ${quote(missed.name)}, but its code now ${action} before reaching the stored call, ${consequence}; ${advice}`;
}

function describeEnd(end: Exit): [action: string, advice: string] {
  if (end.type === "stuck") return ["fails", "fix the code"];
  if (end.type !== "stopped") return ["throws", "if new code throws that error, wrap the code in f.since"];
  if (end.newCall) return [`stops at the new call ${quote(end.newCall)}`, "wrap that call in f.since"];
  return ["stops", "restore the old code, or use f.since to keep the old behaviour for existing flows"];
}

/** Returns a stored step, child or ended wait that the function has ended before. */
function findMissedCall(round: Ledger): Call | undefined {
  const { calls, position, state, undoMarker } = round;
  // After a late call, one that the release has removed may lie ahead for ever.
  if (calls.some((call) => call.notes.late)) return undefined;
  const undoingBeganWithout = new Set(undoMarker ? state.unreached : []);
  for (const call of calls.slice(position.highestReached + 1)) {
    if ((!call.canLieAhead && call !== undoMarker) || undoingBeganWithout.has(call.place)) continue;
    // If compensation starts in a stuck flow, the marker of an SDK up to 0.10.0 also lists an answer that could not be decoded.
    const mayListUnreadable = call.notes.undoing?.codeFailed && !round.isStrictCall(call);
    const isUnseen = (read: Call) => !read.answerRead || (read.isUnreadable && !mayListUnreadable);
    const unread = call.data.after.map((place) => calls[place]).find((read) => read && isUnseen(read) && tellsWhatHappened(read));
    if (unread) return unread;
    if (tellsWhatHappened(call)) return call;
  }
  const awaited = position.firstAwaited;
  return awaited && tellsWhatHappened(awaited) && !undoMarker ? awaited : undefined;
}

/**
 * Describes a call that the function skips although it had reached it when the compensation started, or the reverse. Undo functions
 * could then make other calls, which would get each other's stored answers and idempotency keys.
 */
export function describeChangeSinceStart({ calls, state }: Ledger): string | undefined {
  const unreached = new Set(state.unreached);
  const changed = calls.find((call) => call.reached === unreached.has(call.place) && tellsWhatHappened(call));
  if (!changed) return undefined;
  if (changed.reached) return `without the call ${quote(changed.name)}, but its code now makes that call`;
  return `after the call ${quote(changed.name)}, but its code now skips that call`;
}

/** An undo function may have to know of work, and of a wait that has got its answer. */
function tellsWhatHappened(call: Call): boolean {
  const isWait = call.isWait || call.data.type === CallType.APPROVAL;
  return call.canLieAhead && (call.isWork || (isWait && call.hasEnded && call.data.outcome !== Outcome.CANCELLED));
}
