// The states of nodes: word, icon, order and colour. The colours are custom
// properties of theme.css, --state-running and so on, for both themes.
import type { Counts, State } from "./gen/api.ts";

/** A state by its word. */
export type StateName =
  | "succeeded" | "running" | "available" | "retryable" | "blocked" | "scheduled" | "skipped" | "cancelled" | "failed";

/** All states in the order in which bars show them. */
export const states: readonly StateName[] = [
  "succeeded", "running", "available", "retryable", "blocked", "scheduled", "skipped", "cancelled", "failed",
];

/** The colour of a share of jobs. Failures that are tolerated or resolved are harmless, and are not red. */
export type Tone = StateName | "harmless";

export const tones: readonly Tone[] = [...states.filter((s) => s !== "failed"), "harmless", "failed"];

/** The shares of a bar that are not empty, in their order. harmless is how many of the failed jobs are harmless. */
export function countsByTone(t: Record<StateName, number>, harmless: number): { tone: Tone; n: number }[] {
  const grey = Math.min(harmless, t.failed);
  const all = { ...t, harmless: grey, failed: t.failed - grey };
  return tones.map((tone) => ({ tone, n: all[tone] })).filter(({ n }) => n > 0);
}

/** States that a node can leave by itself. */
export const openStates: readonly StateName[] = ["blocked", "scheduled", "available", "running", "retryable"];

const names: Record<State, StateName | undefined> = {
  STATE_UNSPECIFIED: undefined,
  STATE_BLOCKED: "blocked",
  STATE_SCHEDULED: "scheduled",
  STATE_AVAILABLE: "available",
  STATE_RUNNING: "running",
  STATE_RETRYABLE: "retryable",
  STATE_SUCCEEDED: "succeeded",
  STATE_FAILED: "failed",
  STATE_CANCELLED: "cancelled",
  STATE_SKIPPED: "skipped",
};

/** The word of a state; an engine that knows more states than this page is shown as blocked. */
export function stateName(s: State | undefined): StateName {
  return (s && names[s]) || "blocked";
}

const words: Partial<Record<StateName, string>> = { blocked: "waiting", scheduled: "waiting", available: "queued", retryable: "retrying" };

/** What people see for the state of a node. Addresses, searches and exports keep the names of the API. */
export function wordOf(name: StateName): string {
  return words[name] ?? name;
}

/** The word of a state among all others, where the two kinds of waiting must differ. */
export function choiceWord(name: StateName): string {
  return name === "scheduled" ? name : wordOf(name);
}

/** The counts that are not zero, with one for all that is waiting. Each names its states as an address does. */
export function countsByWord(t: Record<StateName, number>): { icon: StateName; states: string; n: number; word: string }[] {
  const all = states.filter((s) => s !== "blocked").map((s) => (s === "scheduled"
    ? { icon: s, states: "blocked,scheduled", n: t.blocked + t.scheduled, word: wordOf(s) }
    : { icon: s, states: s, n: t[s], word: wordOf(s) }));
  return all.filter(({ n }) => n > 0);
}

/** The state of a word in the API. */
export function stateOf(name: string): State | undefined {
  const s = `STATE_${name.toUpperCase()}` as State;
  return names[s] ? s : undefined;
}

/** The state by its number in the API, as in a mosaic. */
export function stateByNumber(n: number): StateName {
  return Object.values(names)[n] ?? "blocked";
}

/** Whether a node in this state has ended. */
export function ended(name: StateName): boolean {
  return !openStates.includes(name);
}

/** Drawings of the icons, in a box of 16 by 16, to be stroked. */
export const stateIcons: Record<StateName, string> = {
  succeeded: "M3 8.5 6.5 12 13 4.5",
  running: "M5 3.2v9.6L12.8 8Z",
  available: "M8 3.5a4.5 4.5 0 1 0 .01 0Z",
  retryable: "M12.6 9.5A4.8 4.8 0 1 1 12 5M12.8 2.2v3.4H9.4",
  blocked: "M4.5 2.5h7M4.5 13.5h7M5.3 2.5c0 4 5.4 7 5.4 11M10.7 2.5c0 4-5.4 7-5.4 11",
  scheduled: "M8 2.5a5.5 5.5 0 1 0 .01 0ZM8 5v3.2l2.2 1.4",
  skipped: "M3 4l5 4-5 4ZM8.2 4l5 4-5 4Z",
  cancelled: "M8 2.5a5.5 5.5 0 1 0 .01 0ZM4.2 4.2l7.6 7.6",
  failed: "M4 4l8 8M12 4l-8 8",
};

/** The counts of a message, by state, as numbers. */
export function tally(c: Counts | undefined): Record<StateName, number> & { total: number } {
  const out = { total: Number(c?.total ?? 0) } as Record<StateName, number> & { total: number };
  for (const s of states) out[s] = Number(c?.[s] ?? 0);
  return out;
}
