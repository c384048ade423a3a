// A job's life as stretches of time, read from its row, its attempts and what
// people did to it.
import { deedOf, noteOf, wasDone } from "./deeds.ts";
import { capital, isWaitKind, millis, nodeLabel } from "./format.ts";
import type { Attempt, Event, Job } from "./gen/api.ts";
import { ended, stateName, type StateName } from "./state.ts";

export interface Stretch {
  /** The state whose icon and colour it has. */
  state: StateName;
  what: string;
  from: number;
  /** Undefined: not over. */
  to: number | undefined;
  /** Time passes without the job running. */
  waits: boolean;
  /** How long it took is not known; only when it ended. */
  untimed?: boolean;
  /** The job had ended, until somebody undid that. */
  over?: boolean;
  worker?: string;
  error?: string;
}

/** The stretches of a job's life, oldest first. */
export function stretches(j: Job): Stretch[] {
  if (j.kind?.startsWith("flow:") && j.startedAt) return stretchesOfFlow(j);
  if (isWaitKind(j.kind) && j.state !== "STATE_BLOCKED") return stretchesOfWait(j);
  const out: Stretch[] = [];
  const state = stateName(j.state);
  const finished = millis(j.finishedAt);
  const tries = [...(j.attempts ?? [])].reverse(); // they come newest first
  const started = millis(j.startedAt);
  const isAttemptRecorded = started !== undefined && tries.some((a) => millis(a.startedAt) === started);
  let lastEnd = millis(j.createdAt);
  let n = 0;
  for (const a of tries) {
    const from = millis(a.startedAt) ?? millis(a.finishedAt);
    if (from === undefined) continue;
    if (lastEnd !== undefined && from > lastEnd) out.push(...waitsBeforeAttempt(j, n === 0, lastEnd, from));
    lastEnd = millis(a.finishedAt) ?? from;
    out.push({ ...attemptStretch(a), from, to: lastEnd });
    const undone = millis(a.undoneAt);
    if (undone !== undefined) { // until somebody did something about it
      if (undone > lastEnd) out.push({ ...waitStretch(`Waited until somebody ${undone === finished ? remedyOf(j) : "retried it"}`, lastEnd, undone), over: true });
      lastEnd = undone;
    }
    n++;
  }
  if (started !== undefined && !isAttemptRecorded && (state === "running" || ended(state))) {
    if (lastEnd !== undefined && started > lastEnd) out.push(...waitsBeforeAttempt(j, n === 0, lastEnd, started));
    out.push({
      state, from: started, to: state === "running" ? undefined : finished, waits: false,
      what: state === "running" ? `Attempt ${(j.attempt ?? 0) + 1} runs` : `Attempt ${Math.max(1, j.attempt ?? 0, n + 1)} ${state}`,
      ...(j.worker ? { worker: j.worker } : {}),
      ...(j.error && state !== "running" && state !== "skipped" ? { error: j.error } : {}),
    });
  } else if (!ended(state) && state !== "running" && lastEnd !== undefined) {
    out.push({ state, what: waitsFor[state] ?? "Waits", from: lastEnd, to: undefined, waits: true });
  } else if (ended(state) && finished !== undefined && lastEnd !== undefined && !isAttemptRecorded && !j.dismissed && !skipOf(j)) {
    if (finished > lastEnd) out.push(waitStretch("Waited", lastEnd, finished));
    if (state === "failed") out.push({ ...attemptStretch({ how: "failed", worker: j.worker ?? "", error: j.error ?? "", attempt: j.attempt ?? 0 }), from: finished, to: finished });
  }
  return out;
}

/** A flow that has started is one stretch, with its failed rounds and its ends, each when it was over. Its calls say when it waited. */
function stretchesOfFlow(j: Job): Stretch[] {
  const end = (state: StateName, at: number, error: string | undefined): Stretch => (
    { state, what: `The flow ${state === "cancelled" ? "was cancelled" : state}`, from: at, to: at, waits: false, untimed: true, ...(error ? { error } : {}) }
  );
  const events = [...(j.attempts ?? [])].reverse().map((a): Stretch => {
    const [round, at] = [attemptStretch(a), millis(a.finishedAt ?? a.startedAt) ?? 0];
    return a.undoneAt ? end(round.state, at, a.error) : { ...round, what: `An attempt ${a.how === "lost" ? "was lost" : howOf(a)}`, from: at, to: at, untimed: true };
  });
  const finished = millis(j.finishedAt);
  if (finished !== undefined) events.push({ ...end(stateName(j.state), finished, j.error), ...(j.liveRun ? { what: "The flow continued as new in another run" } : {}) });
  const began = Math.min(millis(j.startedAt) ?? 0, ...(j.attempts ?? []).map((a) => millis(a.startedAt ?? a.finishedAt) ?? Infinity));
  return [{ state: "running", what: "The flow started", from: began, to: finished, waits: false }, ...events];
}

/** A wait, such as a sleep, is one stretch from its start, after its earlier ends. If its start is unknown, it has only an end. */
function stretchesOfWait(j: Job): Stretch[] {
  const end = (state: StateName, at: number, error: string | undefined): Stretch => (
    { state, what: capital(state), from: at, to: at, waits: false, untimed: true, ...(error ? { error } : {}) }
  );
  const out = (j.attempts ?? []).map((a) => end(attemptStretch(a).state, millis(a.finishedAt) ?? 0, a.error)).reverse();
  const [state, from, to] = [stateName(j.state), millis(j.startedAt), millis(j.finishedAt)];
  if (from !== undefined) out.push({ state, what: to === undefined ? "Waiting" : "Waited", from, to, waits: true });
  if (to !== undefined) out.push(end(state, to, j.error));
  return out;
}

const waitsFor: Partial<Record<StateName, string>> = {
  blocked: "Waiting for its dependencies",
  scheduled: "Waiting until it is due",
  available: "Due, waiting for its turn",
  retryable: "Waiting for the next attempt",
};

/** The wait before an attempt: until the job was due, where that is known and took long, and from then on for a worker or a limit; which of them is not recorded. */
function waitsBeforeAttempt(j: Job, first: boolean, from: number, to: number): Stretch[] {
  const dueAt = millis(j.runAt);
  if (dueAt === undefined || dueAt < from + 1000 || dueAt >= to) return [waitStretch(first ? "Waited to start" : "Waited for the next attempt", from, to)];
  return [waitStretch(!first ? "Waited for the next attempt" : j.releasedBy ? "Waited for its dependencies" : j.batch ? "Waited until it could start" : "Waited until it was due", from, dueAt), waitStretch("Waited for its turn", dueAt, to)];
}

function waitStretch(what: string, from: number, to: number): Stretch {
  return { state: "blocked", what, from, to, waits: true };
}

const DECLINED = "was declined";

/** A worker declines work that needs newer code. The engine records that as a failure. */
function howOf(a: Attempt): string {
  return a.errorCodes?.includes("heddle.declined") ? DECLINED : a.how ?? "failed";
}

function attemptStretch(a: Attempt): Omit<Stretch, "from" | "to"> {
  const how = howOf(a);
  const state: StateName = how === "snoozed" || how === DECLINED ? "scheduled" : how === "released" ? "available" : how === "succeeded" || how === "cancelled" ? how : "failed";
  return {
    state, what: a.worker || a.startedAt || how !== "failed" ? `Attempt ${a.attempt ?? 0} ${how}` : "Failed before a worker got it", waits: false,
    ...(a.startedAt ? {} : { untimed: true }), ...(a.worker ? { worker: a.worker } : {}), ...(a.error ? { error: a.error } : {}),
  };
}

/** Something in the history of a job: a stretch, or what somebody did. */
export type Entry = { at: number; stretch: Stretch; deed?: never } | { at: number; stretch?: never; deed: Event };

/** The history of a job, oldest first. What somebody did comes before what followed from it, and parts the wait in which it was done. */
export function historyOf(j: Job): Entry[] {
  const deeds = (j.actions ?? []).map((deed): Entry => ({ at: millis(deed.at) ?? 0, deed })).reverse();
  const out: Entry[] = [];
  for (let stretch of stretches(j)) {
    while (deeds.length > 0 && deeds[0]!.at < (stretch.waits ? stretch.to ?? Infinity : stretch.from + 1)) {
      const { at } = deeds[0]!;
      if (at > stretch.from) {
        out.push({ at: stretch.from, stretch: { ...stretch, what: "Waited", to: at } });
        stretch = { ...stretch, from: at };
      }
      out.push(deeds.shift()!);
    }
    out.push({ at: stretch.from, stretch });
  }
  return [...out, ...deeds];
}

/** By whom a dismissed job was dismissed, and why; undefined if that is no longer recorded. */
export function dismissalOf(j: Job): Event | undefined {
  return j.dismissed ? j.actions?.find((e) => e.what === "dismiss") : undefined;
}

/** The event with which somebody has skipped a job, if that is why it is skipped. */
export function skipOf(j: Job): Event | undefined {
  const latest = j.actions?.find((e) => e.what === "skip" || e.what === "retry" || e.what === "rerun");
  return j.state === "STATE_SKIPPED" && latest?.what === "skip" ? latest : undefined;
}

/** What somebody did about the last failure of a job. */
function remedyOf(j: Job): string {
  if (skipOf(j)) return "skipped it";
  return j.dismissed ? "counted it as succeeded" : "retried it";
}

/** What somebody did, as the history of a job says it. */
export function describeDeed(j: Job, e: Event): { what: string; note: string } {
  const deed = deedOf(e) ?? { icon: "info", done: e.what ?? "" };
  const own = e.node === j.node || e.what === "append";
  const name = e.node ? nodeLabel(e) : "The workflow";
  return { what: own ? capital(deed.done) : `${name} ${wasDone(e, deed)}`, note: noteOf(e) };
}
