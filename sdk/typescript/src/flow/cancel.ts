// A cancel stops the function of a flow at its next call, also if that is in a catch or finally block and would clean up.
import type { Call } from "./call.js";
import type { Round } from "./round.js";

const awaitInCatch = /\bcatch\s*(?:\([^)]*\)\s*)?\{[^}]*\bawait\b/;
const awaitBeforeRethrow = /\bcatch\s*(?:\([^)]*\)\s*)?\{[^}]*\bawait\b[^}]*\bthrow\b/;
const awaitInFinally = /\bfinally\s*\{[^}]*\bawait\b/;
const callInCatchArrow = /\.catch\(\s*(?:async\s*)?(?:\([^)]*\)|\w+)\s*=>\s*(?:\{[^}]*\bawait\b|await\b|[\w.]+\.(?:run|step)\(|\w+\(f\b)/;
const namedCatchHandler = /\.catch\(\s*(\w+)\s*\)/g;

/** What to do about a block that a cancel skips. */
export const cleanupAdvice = "register the cleanup with f.undo, before the call that it compensates";

/** Reports whether the source of a function has a catch or finally block that awaits something, or such an arrow in `.catch`. */
export function awaitsInCleanup(fn: Function): boolean {
  return [awaitInCatch, awaitInFinally, callInCatchArrow].some((block) => block.test(String(fn)));
}

/** Reports whether a call was made inside a function that the source of `fn` passes to `.catch` by its name. */
export function isInNamedCatchHandler(fn: Function, { trace }: Call): boolean {
  return [...String(fn).matchAll(namedCatchHandler)].some(([, name]) => trace?.stack?.includes(`at ${name} (`));
}

/** Warns if a function that a cancel has stopped seems to clean up in such a block. Only a test can afford to find out. */
export function warnOfSkippedCleanup(round: Round, fn: Function): void {
  // Beside undo functions, a catch block most likely handles a failure, unless it throws again.
  const seemsToCleanUp = round.undos.count === 0 ? awaitsInCleanup(fn) : [awaitInFinally, awaitBeforeRethrow].some((block) => block.test(String(fn)));
  if (!seemsToCleanUp) return;
  const text = "the flow was cancelled, so calls in its catch and finally blocks are skipped";
  round.host.context.log.warn(`${text}; ${cleanupAdvice}`);
}
