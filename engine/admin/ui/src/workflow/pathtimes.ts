// How the time of a critical path was spent.
import { durationMillis, millis } from "../format.ts";
import type { PathStep, Workflow } from "../gen/api.ts";

export interface PathTime {
  step: PathStep;
  /** The run time of its attempts, in milliseconds. */
  ran: number;
  /** The rest of the time since the end of the step before, without waiting for a repair. */
  before: number;
}

/** The node to blame for the time of a job. The last job of a batch has mostly waited for the others, so then that is the batch. */
export function blamedFor(time: PathTime, steps: readonly PathStep[]): PathStep {
  const next = steps[steps.indexOf(time.step) + 1];
  return next?.isBatch && next.node && time.before > time.ran ? next : time.step;
}

/** The times of the jobs on a path. They follow one another, so together they are all of its time. */
export function pathTimes(steps: readonly PathStep[], now: number, run: Workflow = {}): PathTime[] {
  const repairedAt = millis(run.lastRepair?.at) ?? Infinity;
  let previousEnd: number | undefined;
  return steps.filter((s) => !s.isBatch).map((step, i, jobs) => {
    const started = millis(step.startedAt);
    // A path may start at the repaired job, which has then waited only since the repair. Otherwise, the first job's idle time counts from the run's creation.
    const startsAtRepair = previousEnd === undefined && repairedAt <= (started ?? now);
    const idle = startsAtRepair ? 0 : durationMillis(step.idle) ?? 0;
    const began = startsAtRepair ? repairedAt : previousEnd ?? (idle > 0 ? millis(run.createdAt) : undefined) ?? millis(step.releasedAt) ?? started ?? now;
    // A job that calls AddNow holds up the added job only until that one starts.
    const end = Math.max(began, Math.min(millis(step.finishedAt) ?? now, millis(jobs[i + 1]?.startedAt) ?? Infinity));
    const lastAttempt = started === undefined ? 0 : end - Math.min(end, Math.max(began, started));
    const earlier = durationMillis(step.earlierAttempts) ?? 0;
    const total = Math.max(0, end - began - idle) + (startsAtRepair && run.lastRepair?.what !== "rerun" ? earlier : 0);
    const ran = Math.min(total, lastAttempt + earlier);
    previousEnd = end;
    return { step, ran, before: total - ran };
  });
}
