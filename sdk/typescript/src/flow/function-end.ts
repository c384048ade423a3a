// Judges what the function of a flow, or an undo function, has returned or thrown.
import { Job } from "../jobs/job.js";
import { isStandIn } from "../values/stand-in.js";
import { Again } from "./again.js";
import { asksForAnotherTry, BugError, endsFlow, type Exit, stuck } from "./exit.js";
import { Future } from "./future.js";

/** Some values show that a function has not done what it was meant to. This describes such a value, with the cure. */
export function describeWrongResult(value: unknown): string | undefined {
  if (isStandIn(value)) return undefined;
  for (const each of Array.isArray(value) ? value : [value]) {
    if (isStandIn(each)) continue;
    if (each instanceof Job) return "a job, which nothing would run; use run(f, ...) instead of job()";
    if (each instanceof Future) return "a future instead of its result; await its get(), or use run instead of start";
  }
  if (typeof value === "function") return "another function, which nothing would call; call it, and return its result";
  return value instanceof Error ? "an error; throw it, or return its message" : undefined;
}

/** Returns the exit of a function that has returned. */
export function exitAfterReturn(value: unknown): Exit {
  const wrongResult = describeWrongResult(value);
  return wrongResult ? stuck(`the flow function returned ${wrongResult}`).exit : { type: "returned", value };
}

/** Returns the exit of a function that has thrown. */
export function exitAfterThrow(thrown: unknown): Exit {
  if (endsFlow(thrown)) return { type: "failed", error: thrown };
  if (thrown instanceof Again) return stuck("the flow function threw the result of again(); return it instead").exit;
  if (asksForAnotherTry(thrown)) {
    return stuck("the flow function threw snooze, throttled or retryAfter; throw that inside a step, or wait with f.sleep").exit;
  }
  return { type: "stuck", error: new BugError(thrown) };
}
