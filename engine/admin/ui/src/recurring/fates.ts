// What became of the times of a schedule: word, icon and colour, and the sentence
// that answers "why did it not run?".
import { duration, millis, number } from "../format.ts";
import type { Fate, Fire } from "../gen/api.ts";
import { href } from "../router.ts";
import { stateIcons, stateName, type StateName } from "../state.ts";
import { timeIn } from "../zone.ts";

export type FateName = "started" | "waiting" | "skipped" | "joined" | "missed" | "failed";

/** How each is drawn, in the order of the filter; the colours are those of states. */
export const fates: Record<FateName, { icon: string; colour: StateName }> = {
  started: { icon: "M3 8h9.5M9 4.5 12.5 8 9 11.5", colour: "blocked" },
  waiting: { icon: stateIcons.scheduled, colour: "scheduled" },
  skipped: { icon: stateIcons.skipped, colour: "skipped" },
  joined: { icon: "M2.5 3.5 8 8M2.5 12.5 8 8h5.5M11 5.5 13.5 8 11 10.5", colour: "available" },
  missed: { icon: "M3 8h2M7 8h2M11 8h2", colour: "retryable" },
  failed: { icon: stateIcons.failed, colour: "failed" },
};

/** The word of a fate; one of a newer engine counts as waiting. */
export function fateName(f: Fate | undefined): FateName {
  const name = (f ?? "").replace("FATE_", "").toLowerCase();
  return name in fates ? (name as FateName) : "waiting";
}

/** The fate of a word in the address; undefined if there is none. */
export function fateOf(name: string): Fate | undefined {
  return name in fates ? (`FATE_${name.toUpperCase()}` as Fate) : undefined;
}

/** The label of a fate. "failed to start" tells it from a run that has failed. */
export function fateWord(name: FateName): string {
  return name === "failed" ? "failed to start" : name;
}

/** How a time went: how its run is doing, or else its fate. */
export function outcomeOf(f: Fire): { word: string; icon: string; colour: StateName } {
  if (f.onHold) return { word: "on hold", icon: stateIcons.failed, colour: "failed" };
  if (f.state) {
    const word = stateName(f.state);
    return { word, icon: stateIcons[word], colour: word };
  }
  const name = fateName(f.fate);
  return { word: fateWord(name), ...fates[name] };
}

/** Tells the times of one schedule apart, also after their fate has changed. */
export function fireId(f: Fire): string {
  return `${f.at} ${f.triggered ? 0 : f.times ?? 1}`;
}

/** "2026-12-21 02:30", or of several "10,079 times from … to …". */
export function timesOf(f: Fire, zone: string | undefined): string {
  const at = timeIn(zone, millis(f.at) ?? 0);
  const since = millis(f.since);
  return Number(f.times ?? 1) > 1 && since !== undefined ? `${number(f.times)} times from ${timeIn(zone, since)} to ${at}` : at;
}

/** How a time went and the reason, in words. */
export function describeFire(f: Fire, zone: string | undefined): string {
  return `${timesOf(f, zone)}: ${outcomeOf(f).word}${f.triggered ? ", started by hand" : ""}${f.reason ? `, ${f.reason}` : ""}`;
}

/** How much later than its time a run started; "" where that says nothing. */
export function lateness(f: Fire): string {
  const [at, decided] = [millis(f.at), millis(f.decidedAt)];
  if (fateName(f.fate) !== "started" || f.triggered || at === undefined || decided === undefined) return "";
  return duration(Math.max(0, decided - at));
}

/** Where the run is to be seen, or else what is known of the schedule's times. */
export function fireHref(f: Fire, name: string): string {
  return f.workflowId ? href(`/workflows/${f.workflowId}`) : scheduleHref(name, { fate: fateName(f.fate) });
}

/** The page of a schedule. Names may hold anything, so they stand in the query. */
export function scheduleHref(name: string | undefined, q: { fate?: FateName } = {}): string {
  return href("/recurring/schedule", { name, ...q });
}
