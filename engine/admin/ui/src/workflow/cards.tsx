// Cards and boxes as SVG. Each reads its own status, so that a change of state redraws only one card.
import type { Signal } from "@preact/signals";
import type { JSX } from "preact";
import { now } from "../clock.ts";
import { duration, short } from "../format.ts";
import { targetHref, targetRun } from "../otherruns.tsx";
import { stateIcons, wordOf, type StateName, type Tone } from "../state.ts";
import { CARD_PADDING_PX, FOLD_ARROW_PX } from "./arrange.ts";
import { CARD_H, CARD_W, type Card, type Rect } from "./graph.ts";
import { contentsText, describeCard, durationOfCard, hasEnded, isHarmless, markOf, needsRepair, sharesOf, statusNotes, type CardStatus } from "./status.ts";
import type { Detail } from "./plane.ts";
import type { PlannedWork } from "./preview.ts";
import type { Difference } from "./names.ts";
import { cutToWidth, measureText, wrapToWidth } from "./text.ts";

interface Props {
  card: Card;
  rect: Rect;
  status: Signal<CardStatus>;
  detail: Detail;
  chosen: boolean;
  /** Takes part in the order of Tab. */
  isTabStop: boolean;
  /** Not part of what is highlighted. */
  dim: boolean;
  /** On the critical path. */
  critical: boolean;
  planned?: PlannedWork | undefined;
  open: boolean;
  parentLabels: readonly string[];
}

export function CardView(p: Props): JSX.Element {
  return <><CardButton {...p} />{p.card.target && p.detail === "near" ? <OtherRun {...p} /> : null}</>;
}

/** The link from a wait to its run. It lies over the card and not in it, since a button must not contain a link. */
function OtherRun({ card, rect }: Props): JSX.Element {
  return (
    <a href={targetHref(card.target!)} aria-label={`Open ${targetRun(card.target!)}`} tabindex={-1} data-still>
      <text class="sub" x={round(rect.x + STATUS_LINE.x)} y={round(rect.y + STATUS_LINE.y)}>{cutToWidth(targetRun(card.target!), rect.w - STATUS_LINE.x - CARD_PADDING_PX, SUB_PX)}</text>
    </a>
  );
}

function CardButton(p: Props): JSX.Element {
  const { card, rect, detail, planned } = p;
  const status = p.status.value;
  const isStacked = card.size > 1 || card.folded;
  const classes = {
    [card.isBox ? "box" : "card"]: true, folded: card.folded, chosen: p.chosen, dim: p.dim, critical: p.critical, open: p.open,
    broken: status.state === "failed" && needsRepair(status), harmless: isHarmless(status), outdated: status.isOutOfDate, runs: planned, repeats: planned?.repeats,
  };
  return (
    <g
      class={Object.entries(classes).filter(([, applies]) => applies).map(([name]) => name).join(" ")}
      data-group={card.index} data-state={status.state} transform={`translate(${round(rect.x)} ${round(rect.y)})`}
      role="button" tabindex={p.isTabStop ? 0 : -1} aria-pressed={card.folded ? undefined : p.chosen}
    >
      <title>{describeCard(card, status, p.parentLabels) + (planned ? `; planned: ${plannedText(planned)}` : "")}</title>
      {isStacked && !card.isBox && detail !== "far" && !p.open ? (
        <>
          <rect class="under" x="7" y="7" width={rect.w - 3} height={rect.h - 3} rx="6" />
          <rect class="under" x="3.5" y="3.5" width={rect.w - 1.5} height={rect.h - 1.5} rx="6" />
        </>
      ) : null}
      <rect class="face" width={rect.w} height={rect.h} rx={card.isBox ? 9 : 6} />
      {card.isBox ? <BoxTitle card={card} rect={rect} status={status} detail={detail} /> : <Face card={card} w={rect.w} status={status} detail={detail} />}
      {planned ? <PlannedBadge text={plannedText(planned)} w={rect.w} maxSize={detail === "near" ? 13 : 19} /> : null}
    </g>
  );
}

function plannedText({ jobs, repeats, isConditional, isUpperBound }: PlannedWork): string {
  if (isConditional) return `may repeat ${short(jobs)}`;
  const hasTwoCounts = repeats > 0 && jobs > repeats; // the badge has no room to say "up to" twice
  const upTo = !isUpperBound ? "" : hasTwoCounts ? "≤" : "up to ";
  return [repeats > 0 && `repeat ${upTo}${short(repeats)}`, jobs > repeats && `run ${upTo}${short(jobs - repeats)}`].filter(Boolean).join(", ");
}

/** The badge covers the bar at the bottom of its card. A long text shrinks, so that it does not reach the next card. */
function PlannedBadge({ text, w, maxSize }: { text: string; w: number; maxSize: number }): JSX.Element {
  const size = Math.floor(maxSize * Math.min(1, (w + 12) / measureText(text, maxSize, 600)));
  const width = measureText(text, size, 600) + size;
  return (
    <g class="plan" transform={`translate(${round(w / 2)} ${round(CARD_H - 10)})`}>
      <rect x={-width / 2} width={width} height={1.4 * size} rx={0.7 * size} />
      <text y={1.03 * size} font-size={size}>{text}</text>
    </g>
  );
}

/** The size of the smaller texts, and where the line with the state begins. */
const SUB_PX = 11.5;
const STATUS_LINE = { x: 27, y: 50 };

function Face({ card, w, status, detail }: { card: Card; w: number; status: CardStatus; detail: Detail }): JSX.Element {
  if (detail === "far") return <Bar status={status} x={3} y={3} w={w - 6} h={CARD_H - 6} />;
  if (detail === "mid") return <DistantFace card={card} w={w} status={status} />;
  const room = w - 2 * CARD_PADDING_PX;
  const lines = wrapToWidth(card.label, room - (card.folded ? FOLD_ARROW_PX : 0), 12, 600, card.differs);
  const notes = statusNotes(card, status);
  // A label on two lines leaves no line for the number of jobs.
  if (lines.length > 1 && card.size > 1 && hasEnded(status)) notes.push(card.folded ? `${short(card.size)} jobs` : `×${short(card.size)}`);
  return (
    <>
      {lines.map((line, i) => <text key={i} class="label" x={CARD_PADDING_PX} y={17 + 15 * i}>{line}</text>)}
      {lines.length === 1 ? <text class="sub" x={CARD_PADDING_PX} y="32">{cutToWidth(contentsText(card, status), room, SUB_PX)}</text> : null}
      {card.folded ? <path class="enter" d={`M${w - 13} 9l4 4-4 4`} /> : null}
      <StateMark state={markOf(status)} x={CARD_PADDING_PX} y={STATUS_LINE.y - 11} size={14} />
      {card.target ? null : <StatusLine notes={notes} status={status} x={STATUS_LINE.x} y={STATUS_LINE.y} right={w - CARD_PADDING_PX} />}
      <Bar status={status} x={CARD_PADDING_PX} y={CARD_H - 9} w={room} h={4} />
    </>
  );
}

/** The notes on a state, and the duration at the right end. The first note has priority, then the duration, then the other notes. */
function StatusLine({ notes, status, x, y, right }: { notes: readonly string[]; status: CardStatus; x: number; y: number; right: number }): JSX.Element {
  const took = durationOfCard(status, () => now.value);
  const time = took === undefined ? "" : duration(took);
  const roomBesideTime = right - x - (time ? measureText(time, SUB_PX) + 5 : 0);
  const showsTime = time !== "" && measureText(notes[0] ?? "", SUB_PX) <= roomBesideTime;
  const room = showsTime ? roomBesideTime : right - x;
  const text = notes.map((_, i) => notes.slice(0, i + 1).join(" · ")).findLast((joined) => measureText(joined, SUB_PX) <= room) ?? "";
  return (
    <>
      {text ? <text class="sub note" x={x} y={y}>{text}</text> : null}
      {showsTime ? <text class="sub took" x={right} y={y}>{time}</text> : null}
    </>
  );
}

/** From a distance the label is larger, and takes all the room but for the icon and the bar. */
function DistantFace({ card, w, status }: { card: Card; w: number; status: CardStatus }): JSX.Element {
  const lines = wrapToWidth(card.label, w - 14, 17, 600, card.differs);
  const size = card.size > 1 ? `×${short(card.size)}` : "";
  return (
    <>
      {lines.map((line, i) => <text key={i} class="label distant" x="7" y={lines.length === 1 ? 29 : 19 + 18 * i}>{line}</text>)}
      <StateMark state={markOf(status)} x={6} y={CARD_H - 22} size={19} />
      {size ? <text class="size" x={w - 8} y={CARD_H - 6}>{size}</text> : null}
      <Bar status={status} x={29} y={CARD_H - 16} w={w - 38 - (size ? measureText(size, 16) + 4 : 0)} h={9} />
    </>
  );
}

function BoxTitle({ card, rect, status, detail }: { card: Card; rect: Rect; status: CardStatus; detail: Detail }): JSX.Element | null {
  if (detail === "far") return null;
  const state = status.own ?? status.state;
  const name = card.size > 1 && card.label !== `${card.size} batches` ? `${card.label} ×${short(card.size)}` : card.label;
  if (detail === "mid") {
    return (
      <>
        <StateMark state={state} x={10} y={6} size={20} />
        <text class="label big" x="36" y="24">{cutToWidth(name, rect.w - 48, 19, 600, card.differs)}</text>
      </>
    );
  }
  const label = cutToWidth(name, rect.w - 42, 12.5, 600, card.differs);
  return (
    <>
      <StateMark state={state} x={11} y={8} size={15} />
      <text class="label box-label" x="31" y="20.5">{label}</text>
      <StatusLine notes={statusNotes(card, status)} status={status} x={39 + measureText(label, 12.5, 600)} y={20.5} right={rect.w - 12} />
    </>
  );
}

/** The icon of a state, in its colour. */
export function StateMark({ state, x, y, size }: { state: StateName; x: number; y: number; size: number }): JSX.Element {
  return <path class="mark" data-state={state} d={stateIcons[state]} transform={`translate(${x} ${y})${size === 16 ? "" : ` scale(${size / 16})`}`} />;
}

/** Counts as shares of a bar. */
export function Bar({ status, x, y, w, h }: { status: CardStatus; x: number; y: number; w: number; h: number }): JSX.Element {
  return (
    <>
      {sharesOf(status).map((s) => {
        const from = Math.min(s.from * w, w - 2);
        const width = Math.max(2, (s.to - s.from) * w - (s.to < 1 ? 1 : 0));
        return <rect key={s.tone} class="part" data-state={s.tone} x={round(x + from)} y={y} width={round(width)} height={h} rx={h < 12 ? h / 2.5 : 4} fill={fillOf(s.tone)} />;
      })}
    </>
  );
}

/** Cancelled and skipped are patterns, not colours alone. */
export function fillOf(s: Tone): string | undefined {
  return s === "cancelled" ? "url(#wf-hatched)" : s === "skipped" ? "url(#wf-dotted)" : undefined;
}

/** A member of an open card. */
export function MiniCard({ x, y, w, h, label, differs, state, node, chosen }: { x: number; y: number; w: number; h: number; label: string; differs: Difference; state: StateName; node: number; chosen: boolean }): JSX.Element {
  return (
    <g class={`mini${chosen ? " chosen" : ""}`} data-node={node} data-state={state} transform={`translate(${round(x)} ${round(y)})`} role="button" tabindex={-1} aria-pressed={chosen}>
      <title>{`${label}, node ${node}: ${wordOf(state)}`}</title>
      <rect class="face" width={w} height={h} rx="4" />
      <rect class="part" data-state={state} width="4" height={h} rx="2" fill={fillOf(state)} />
      <StateMark state={state} x={11} y={(h - 14) / 2} size={14} />
      <text class="label" x="31" y={h / 2 + 4.5}>{cutToWidth(label, w - 40, 12, 500, differs)}</text>
    </g>
  );
}

/** Patterns that cards use; once in the drawing. */
export function Patterns(): JSX.Element {
  return (
    <defs>
      <pattern id="wf-hatched" width="5" height="5" patternUnits="userSpaceOnUse" patternTransform="rotate(45)">
        <rect class="pattern-ground" width="5" height="5" />
        <rect class="pattern-ink" width="2.5" height="5" />
      </pattern>
      <pattern id="wf-dotted" width="4" height="4" patternUnits="userSpaceOnUse">
        <rect class="pattern-ground" width="4" height="4" />
        <circle class="pattern-ink" cx="2" cy="2" r="1.1" />
      </pattern>
    </defs>
  );
}

export const miniSize = { w: 168, h: 30, gap: 6, pad: 12 };

/** How many members stand beside each other in an open card. */
export function miniColumns(n: number): number {
  return n <= 5 ? 1 : n <= 12 ? 2 : 3;
}

/** Extent of an open card that shows n members as cards. */
export function miniExtent(n: number): { w: number; h: number } {
  const columns = miniColumns(n);
  const rows = Math.ceil(n / columns);
  const { w, h, gap, pad } = miniSize;
  return { w: Math.max(CARD_W, columns * w + (columns - 1) * gap + 2 * pad), h: CARD_H + rows * (h + gap) - gap + pad };
}

export function round(v: number): number {
  return Math.round(v * 100) / 100;
}
