// The state and the counts of a card, and the texts that the page makes of them.
import type { CardCounts, Counts, State } from "../gen/api.ts";
import { countsByWord, ended, openStates, stateName, states, tally, wordOf, type StateName } from "../state.ts";
import { kindLabel, millis, number, short } from "../format.ts";
import type { Card } from "./graph.ts";

export interface CardStatus {
  /** For a single node, its own state. For several, the result of dominantState. */
  state: StateName;
  counts: Record<StateName, number> & { total: number };
  /** The state of a batch itself, which may differ from that of its members. */
  own: StateName | undefined;
  /** A batch around the card has succeeded, so the card's failures were tolerated. */
  tolerated?: boolean;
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
export function timedStatusOf(card: Card, c: Pick<CardCounts, "counts" | "state" | "startedAt" | "finishedAt"> = {}): CardStatus {
  return { ...cardStatusOf(card, c.counts, c.state), startedAt: millis(c.startedAt), finishedAt: millis(c.finishedAt) };
}

/** The status of a card in a batch that has succeeded. If only some of its jobs have failed, it is a success with a count of failures. */
export function toleratedStatusOf(status: CardStatus): CardStatus {
  const isPartial = status.state === "failed" && !status.own && status.counts.succeeded > 0;
  return { ...status, tolerated: true, state: isPartial ? "succeeded" : status.state };
}

/** The status of a fold, from those of its cards and of the boxes around them. A collapsed batch passes its own status too. */
export function foldStatusOf(cards: readonly CardStatus[], boxes: readonly CardStatus[], batch?: CardStatus): CardStatus {
  const { counts } = combinedStatusOf(cards);
  const all = [...cards, ...boxes];
  const hasFailed = all.some((s) => !s.tolerated && (s.own ? s.own === "failed" : s.state === "failed" || s.counts.failed > 0));
  const ofCards = dominantState({ ...counts, failed: hasFailed ? Math.max(1, counts.failed) : 0 });
  // A batch may stay open although all of its jobs have finished.
  const openBox = ended(ofCards) && !hasFailed ? boxes.find((s) => !hasEnded(s)) : undefined;
  const state = batch && hasEnded(batch) ? batch.state : openBox?.state ?? ofCards;
  const starts = all.flatMap((s) => s.startedAt ?? []);
  const ends = all.flatMap((s) => s.finishedAt ?? []);
  return { state, counts, own: batch?.own, isOutOfDate: [...all, batch].some((s) => s?.isOutOfDate), startedAt: starts.length > 0 ? Math.min(...starts) : undefined, finishedAt: ends.length > 0 ? Math.max(...ends) : undefined };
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
export function contentsText(card: Card): string {
  if (card.folded) return `${card.isBatch ? "batch of " : ""}${short(card.size)} ${card.size === 1 ? "job" : "jobs"}`;
  const kind = kindLabel(card.kind);
  return [card.size > 1 ? `×${short(card.size)}` : "", card.isBatch ? (card.size > 1 ? "batches" : "batch") : kind === card.label ? "" : kind].filter(Boolean).join(" · ");
}

/** What there is to say about the state of a card, the most important first. Success needs no words. */
export function statusNotes(card: Card, status: CardStatus): string[] {
  return [...(status.isOutOfDate ? ["out of date"] : []), ...stateNotes(card, status)];
}

function stateNotes(card: Card, status: CardStatus): string[] {
  const t = status.counts;
  if ((card.node !== 0 && !card.isBatch) || t.total === 0) return status.state === "succeeded" ? [] : [wordOf(status.state)];
  const counted = (["failed", "cancelled", "skipped", "retryable"] as const).filter((s) => t[s] > 0).map((s) => `${short(t[s])} ${wordOf(s)}`);
  if (countEnded(t) < t.total) return counted.toSpliced(t.failed > 0 ? 1 : 0, 0, `${short(countEnded(t))} of ${short(t.total)}`);
  return status.state === "succeeded" || t[status.state] > 0 ? counted : [wordOf(status.state), ...counted];
}

/** How long the nodes of a card took, from the first start to the last end. It calls now only while they are running. */
export function durationOfCard(status: CardStatus, now: () => number): number | undefined {
  if (status.startedAt === undefined) return undefined;
  if (status.state === "running") return Math.max(0, Math.floor((now() - status.startedAt) / 1000) * 1000) || undefined;
  return hasEnded(status) && status.finishedAt !== undefined ? Math.max(0, status.finishedAt - status.startedAt) : undefined;
}

/** All there is to say of a card, for screen readers and titles. */
export function describeCard(card: Card, status: CardStatus, before: readonly string[]): string {
  const what = card.folded ? "jobs" : card.isBatch ? (card.node ? "batch" : "batches") : card.node ? `job, kind ${kindLabel(card.kind)}` : "jobs";
  const counts = card.node !== 0 && !card.isBatch ? wordOf(status.state)
    : countsByWord(status.counts).map(({ n, word }) => `${number(n)} ${word}`).join(", ") || "nothing in it";
  const own = status.own && card.isBatch ? `${wordOf(status.own)}, ` : "";
  const after = before.length === 0 ? "" : `; after ${before.slice(0, 3).join(", ")}${before.length > 3 ? ` and ${before.length - 3} more` : ""}`;
  const fold = card.folded ? (card.isBatch ? "collapsed batch of " : "fold of ") : "";
  const tolerated = status.state === "succeeded" && status.counts.failed > 0 ? " (tolerated)" : "";
  return `${card.fullName ?? card.label}, ${fold}${card.size > 1 || card.folded ? number(card.size) + " " : ""}${what}: ${own}${counts}${tolerated}${status.isOutOfDate ? ", out of date" : ""}${after}`;
}

/** Whether all nodes of a card have succeeded. */
export function allSucceeded(status: CardStatus): boolean {
  if (status.own && status.own !== "succeeded") return false;
  return status.counts.total > 0 ? status.counts.succeeded === status.counts.total : status.state === "succeeded";
}

export function hasEnded(status: CardStatus): boolean {
  return status.own ? ended(status.own) : status.counts.total > 0 ? countEnded(status.counts) === status.counts.total : ended(status.state);
}

/** Shares of a bar by state, in the order of bars; 0 to 1. */
export function stateShares(t: Record<StateName, number>): { state: StateName; from: number; to: number }[] {
  const all = states.reduce((sum, s) => sum + t[s], 0);
  const out: { state: StateName; from: number; to: number }[] = [];
  let counted = 0;
  for (const s of states) {
    if (t[s] === 0) continue;
    out.push({ state: s, from: counted / all, to: (counted + t[s]) / all });
    counted += t[s];
  }
  return out;
}
