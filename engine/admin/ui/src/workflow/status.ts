// The state and the counts of a card, and the texts that the page makes of them.
import type { CardCounts, Counts, Period, State } from "../gen/api.ts";
import { countsByTone, countsByWord, ended, openStates, stateName, states, tally, wordOf, type StateName, type Tone } from "../state.ts";
import { durationMillis, kindLabel, millis, number, short } from "../format.ts";
import type { Card } from "./graph.ts";

export interface CardStatus {
  /** For a single node, its own state. For several, the result of dominantState. */
  state: StateName;
  counts: Record<StateName, number> & { total: number };
  /** The batches on a card of several, by state. */
  batches?: Record<StateName, number>;
  /** The state of a batch itself, which may differ from that of its members. */
  own: StateName | undefined;
  /** The card's failures are tolerated, or a batch around it has succeeded. */
  tolerated?: boolean;
  /** How many of the failed jobs are tolerated, and how many others were resolved. Undefined if the engine has not counted them. */
  toleratedJobs?: number;
  resolvedJobs?: number;
  /** The time between the start and the end that was spent waiting for a repair. */
  idleMs?: number | undefined;
  /** One of its nodes has a result from before a repair. */
  isOutOfDate?: boolean;
  /** When the first node started, and when the last one finished so far, in milliseconds. */
  startedAt?: number | undefined;
  finishedAt?: number | undefined;
}

export function cardStatusOf(card: Card, counts: Counts | undefined, state: State | undefined): CardStatus {
  const t = tally(counts);
  const own = state && state !== "STATE_UNSPECIFIED" ? stateName(state) : undefined;
  return { state: card.node !== 0 && own ? own : dominantState(t), counts: t, own: card.isBatch ? own : undefined };
}

/** The status of a card with its times, from a card of the graph, a node of a lineage, or live data. */
export function timedStatusOf(card: Card, c: Pick<CardCounts, "counts" | "state" | "startedAt" | "finishedAt" | "current"> = {}): CardStatus {
  const { jobs = c.counts, tolerated = 0, resolved = 0, outOfDate, idle, duration } = c.current ?? {};
  const [startedAt, idleMs = 0, tookMs] = [millis((c.current ?? c).startedAt), durationMillis(idle), durationMillis(duration)];
  // A card of several batches counts the batches.
  const countsBatches = card.isBatch && card.node === 0 && !card.isBox;
  const status = {
    ...cardStatusOf(card, countsBatches ? c.counts : jobs, c.state), isOutOfDate: Boolean(outOfDate),
    ...(card.isBatch && card.node === 0 ? { batches: tally(c.counts) } : {}),
    ...(countsBatches || !c.current ? {} : { toleratedJobs: Number(tolerated), resolvedJobs: Number(resolved) }),
    startedAt, idleMs, finishedAt: startedAt === undefined || tookMs === undefined ? millis(c.finishedAt) : startedAt + idleMs + tookMs,
  };
  return Number(tolerated) > 0 && Number(tolerated) + Number(resolved) >= Number(jobs?.failed ?? 0) ? toleratedStatusOf(status) : status;
}

/** The failed jobs of a card: the tolerated ones, the resolved ones and the others. */
function failuresOf({ counts, own, tolerated, toleratedJobs, resolvedJobs = 0 }: CardStatus): Record<"open" | "tolerated" | "resolved", number> {
  const unresolved = counts.failed - resolvedJobs;
  const open = Math.max(0, unresolved - (toleratedJobs ?? (tolerated || own === "succeeded" ? unresolved : 0)));
  return { open, tolerated: unresolved - open, resolved: resolvedJobs };
}

/** How many failed jobs of some cards are tolerated or resolved. */
export function harmlessFailuresOf(statuses: readonly CardStatus[]): Record<"tolerated" | "resolved", number> {
  const sumOf = (kind: "tolerated" | "resolved"): number => statuses.reduce((sum, s) => sum + failuresOf(s)[kind], 0);
  return { tolerated: sumOf("tolerated"), resolved: sumOf("resolved") };
}

/** Whether a card has a failure that is neither tolerated nor resolved. */
export function needsRepair(status: CardStatus): boolean {
  return status.counts.failed > 0 ? failuresOf(status).open > 0 : status.state === "failed" && !status.tolerated;
}

/** Whether a card has failures, and all of them are tolerated or resolved. */
export function isHarmless(status: CardStatus | undefined): boolean {
  return status !== undefined && (status.counts.failed > 0 || status.state === "failed") && !needsRepair(status);
}

/**
 * Marks a card as tolerated, unless the engine has counted failures on it that need a repair. If only some of its jobs have
 * failed, it is a success with a count of failures.
 */
export function toleratedStatusOf(status: CardStatus): CardStatus {
  if (status.toleratedJobs !== undefined && failuresOf(status).open > 0) return status;
  const isPartial = status.state === "failed" && !status.own && status.counts.succeeded > 0;
  return { ...status, tolerated: true, state: isPartial ? "succeeded" : status.state };
}

/** The status of a fold, from those of its cards and of the boxes around them. A collapsed batch passes its own status, and keeps its figures. */
export function foldStatusOf(cards: readonly CardStatus[], boxes: readonly CardStatus[], batch?: CardStatus, idlePeriods: readonly Period[] = []): CardStatus {
  const { counts } = combinedStatusOf(cards);
  const all = [...cards, ...boxes];
  const hasFailed = all.some((s) => !s.tolerated && (s.own ? s.own === "failed" : s.state === "failed" || s.counts.failed > 0));
  const ofCards = dominantState({ ...counts, failed: hasFailed ? Math.max(1, counts.failed) : 0 });
  // A batch may stay open although all of its jobs have finished.
  const openBox = ended(ofCards) && !hasFailed ? boxes.find((s) => !hasEnded(s)) : undefined;
  const state = batch && hasEnded(batch) ? batch.state : openBox?.state ?? ofCards;
  const starts = all.flatMap((s) => s.startedAt ?? []);
  const ends = all.flatMap((s) => s.finishedAt ?? []);
  const [from, to] = [Math.min(...starts), Math.max(...ends)];
  const idleMs = idlePeriods.reduce((sum, p) => sum + Math.max(0, Math.min(ended(state) ? to : Infinity, millis(p.to)!) - Math.max(from, millis(p.from)!)), 0);
  const { tolerated, resolved } = harmlessFailuresOf(cards);
  return {
    counts, own: undefined, isOutOfDate: all.some((s) => s.isOutOfDate), toleratedJobs: tolerated, resolvedJobs: resolved,
    startedAt: starts.length > 0 ? from : undefined, finishedAt: ends.length > 0 ? to : undefined, idleMs,
    ...batch, state,
  };
}

/** The counts of several cards together. A card without counts is one node, and so is a batch that has failed although no member has. */
export function combinedStatusOf(statuses: readonly CardStatus[]): CardStatus {
  const counts = tally(undefined);
  for (const status of statuses) {
    for (const s of states) counts[s] += status.counts.total > 0 ? status.counts[s] : Number(s === status.state);
    const hasFailedItself = status.own === "failed" && status.counts.total > 0 && status.counts.failed === 0;
    counts.failed += Number(hasFailedItself);
    counts.total += (status.counts.total || 1) + Number(hasFailedItself);
  }
  return { state: dominantState(counts), counts, own: undefined };
}

/** The one state that is shown for many nodes. Active states come first, then failures, then the other outcomes. */
export function dominantState(t: Record<StateName, number>): StateName {
  for (const s of ["running", "retryable", "available"] as const) if (t[s] > 0) return s;
  if (openStates.every((s) => t[s] === 0)) {
    for (const s of ["failed", "cancelled", "succeeded", "skipped"] as const) if (t[s] > 0) return s;
    return "succeeded";
  }
  if (t.failed > 0 && t.blocked + t.scheduled === 0) return "failed";
  return t.scheduled > 0 ? "scheduled" : "blocked";
}

/** How many have ended. */
export function countEnded(t: Record<StateName, number>): number {
  return t.succeeded + t.failed + t.cancelled + t.skipped;
}

/** The state whose icon a card shows. A check mark would hide that some of its jobs were skipped, unless their batch has succeeded. */
export function markOf(status: CardStatus): StateName {
  return status.state === "succeeded" && !status.own && !status.tolerated && status.counts.failed === 0 && status.counts.skipped > 0 ? "skipped" : status.state;
}

/** What a card stands for, if its label does not say it. */
export function contentsText(card: Card, status?: CardStatus): string {
  const jobs = status?.counts.total ?? card.size;
  if (card.folded) return `${card.isBatch ? "batch of " : ""}${short(jobs)} ${jobs === 1 ? "job" : "jobs"}`;
  const kind = kindLabel(card.kind);
  return [card.size > 1 ? `×${short(card.size)}` : "", card.isBatch ? (card.size > 1 ? "batches" : "batch") : kind === card.label ? "" : kind].filter(Boolean).join(" · ");
}

/** What there is to say about the state of a card, the most important first. Success needs no words. */
export function statusNotes(card: Card, status: CardStatus): string[] {
  return [...(status.isOutOfDate ? ["out of date"] : []), ...stateNotes(card, status)];
}

function stateNotes(card: Card, status: CardStatus): string[] {
  const t = status.counts;
  const { open, tolerated, resolved } = failuresOf(status);
  if ((card.node !== 0 && !card.isBatch) || t.total === 0) return status.state === "succeeded" ? [] : [resolved ? "resolved" : tolerated ? "tolerated" : wordOf(status.state)];
  const byWord = { failed: open, resolved, tolerated, cancelled: t.cancelled, skipped: t.skipped, retrying: t.retryable };
  const counted = Object.entries(byWord).filter(([, n]) => n > 0).map(([word, n]) => `${short(n)} ${word}`);
  if (countEnded(t) < t.total) return counted.toSpliced(t.failed > 0 ? 1 : 0, 0, `${short(countEnded(t))} of ${short(t.total)}`);
  return status.state === "succeeded" || t[status.state] > 0 ? counted : [wordOf(status.state), ...counted];
}

/** How long the nodes of a card took, from the first start to the last end, without waiting for a repair. It calls now only while they are running. */
export function durationOfCard(status: CardStatus, now: () => number): number | undefined {
  if (status.startedAt === undefined) return undefined;
  const from = status.startedAt + (status.idleMs ?? 0);
  if (status.state === "running") return Math.max(0, Math.floor((now() - from) / 1000) * 1000) || undefined;
  return hasEnded(status) && status.finishedAt !== undefined ? Math.max(0, status.finishedAt - from) : undefined;
}

/** All there is to say of a card, for screen readers and titles. */
export function describeCard(card: Card, status: CardStatus, before: readonly string[]): string {
  const what = card.folded ? "jobs" : card.isBatch ? (card.node ? "batch" : "batches") : card.node ? `job, kind ${kindLabel(card.kind)}` : "jobs";
  const counts = card.node !== 0 && !card.isBatch ? wordOf(status.state)
    : countsByWord(status.counts).map(({ n, word }) => `${number(n)} ${word}`).join(", ") || "nothing in it";
  const own = status.own && card.isBatch ? `${wordOf(status.own)}, ` : "";
  const after = before.length === 0 ? "" : `; after ${before.slice(0, 3).join(", ")}${before.length > 3 ? ` and ${before.length - 3} more` : ""}`;
  const fold = card.folded ? (card.isBatch ? "collapsed batch of " : "fold of ") : "";
  const tolerated = status.counts.failed === 0 || needsRepair(status) ? "" : status.resolvedJobs ? " (resolved)" : " (tolerated)";
  return `${card.fullName ?? card.label}, ${fold}${card.size > 1 || card.folded ? number(card.size) + " " : ""}${what}: ${own}${counts}${tolerated}${status.isOutOfDate ? ", out of date" : ""}${after}`;
}

export function hasEnded(status: CardStatus): boolean {
  return status.own ? ended(status.own) : status.counts.total > 0 ? countEnded(status.counts) === status.counts.total : ended(status.state);
}

/** The shares of a card's bar, from 0 to 1. A card without counts is one share. */
export function sharesOf(status: CardStatus): { tone: Tone; from: number; to: number }[] {
  if (status.counts.total === 0) return [{ tone: isHarmless(status) ? "harmless" : status.state, from: 0, to: 1 }];
  const parts = countsByTone(status.counts, status.counts.failed - failuresOf(status).open);
  const all = parts.reduce((sum, { n }) => sum + n, 0);
  let counted = 0;
  return parts.map(({ tone, n }) => {
    counted += n;
    return { tone, from: (counted - n) / all, to: counted / all };
  });
}
