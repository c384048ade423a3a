// How the time of a critical path was spent.
import { millis } from "../format.ts";
import type { PathStep } from "../gen/api.ts";

export interface PathTime {
  step: PathStep;
  /** The attempt that ended it, in milliseconds. */
  ran: number;
  /** From the end of the step before until that attempt: waits, earlier attempts, and the time until somebody stepped in. */
  before: number;
}

/** The node to blame for the time of a job. The last job of a batch has mostly waited for the others, so then that is the batch. */
export function blamedFor(time: PathTime, steps: readonly PathStep[]): PathStep {
  const next = steps[steps.indexOf(time.step) + 1];
  return next?.isBatch && next.node && time.before > time.ran ? next : time.step;
}

/** The times of the jobs on a path. They follow one another, so together they are all of its time. */
export function pathTimes(steps: readonly PathStep[], now: number): PathTime[] {
  let previousEnd: number | undefined;
  return steps.filter((s) => !s.isBatch).map((step) => {
    const began = previousEnd ?? millis(step.releasedAt) ?? millis(step.startedAt) ?? now;
    const started = millis(step.startedAt);
    const end = Math.max(began, millis(step.finishedAt) ?? now);
    const ran = started === undefined ? 0 : end - Math.min(end, Math.max(began, started));
    previousEnd = end;
    return { step, ran, before: end - began - ran };
  });
}
