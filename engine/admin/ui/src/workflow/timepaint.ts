// Paints the part of the timeline that is seen.
import type { StateName, Tone } from "../state.ts";
import type { TimeRow } from "./timerows.ts";
import { xOf, type Scale } from "./timescale.ts";

export type TimelineColours = Record<Tone | "line" | "muted" | "selected" | "accent", string>;

export interface PaintOptions {
  scale: Scale;
  /** When the workflow ended, or the last time that is known of it. */
  to: number;
  now: number | undefined;
  ticks: readonly { at: number }[];
  /** Key of the chosen row. */
  chosen: string;
  /** The state that colours the strip of a group; "running" until it is over. */
  lead: (group: number) => StateName;
  /** Whether the failures of a group are all tolerated or resolved. */
  isHarmless: (group: number) => boolean;
  /** Whether a group has waits, such as sleeps, instead of jobs that run. */
  isWait: (group: number) => boolean;
}

export function paintRows(c: CanvasRenderingContext2D, rows: readonly TimeRow[], first: number, scrolled: number, height: number, ratio: number, s: PaintOptions, ink: TimelineColours): void {
  const width = s.scale.width;
  c.setTransform(ratio, 0, 0, ratio, 0, 0);
  c.clearRect(0, 0, width, height);
  c.strokeStyle = ink.line;
  c.lineWidth = 1;
  c.beginPath();
  for (const t of s.ticks) {
    const x = Math.round(xOf(s.scale, t.at)) + 0.5;
    c.moveTo(x, 0);
    c.lineTo(x, height);
  }
  c.stroke();
  for (let i = Math.max(0, first); i < rows.length; i++) {
    const r = rows[i]!;
    const y = r.top - scrolled;
    if (y > height) break;
    if (r.key === s.chosen) {
      c.fillStyle = ink.selected;
      c.fillRect(0, y, width, r.height);
    }
    const rowInk = s.isHarmless(r.group) ? { ...ink, failed: ink.harmless } : ink;
    if (r.isBox) paintBracket(c, r, y, s, ink);
    else if (r.node !== 0) paintPieces(c, r, y, s, rowInk);
    else paintStrip(c, r, y, s, rowInk);
  }
  if (s.now !== undefined) {
    const x = xOf(s.scale, s.now);
    if (x >= 0 && x <= width) {
      c.strokeStyle = ink.accent;
      c.setLineDash([4, 3]);
      c.beginPath();
      c.moveTo(x, 0);
      c.lineTo(x, height);
      c.stroke();
      c.setLineDash([]);
    }
  }
}

const WAITING_ALPHA = 0.45;

/** When a row ended; now, if it has not. */
function endOf(r: TimeRow, s: PaintOptions): number {
  const open = s.now !== undefined && s.lead(r.group) === "running";
  return (open ? undefined : r.to) ?? s.now ?? s.to;
}

/** From the first start in a box to its last end. */
function paintBracket(c: CanvasRenderingContext2D, r: TimeRow, y: number, s: PaintOptions, ink: TimelineColours): void {
  if (r.from === undefined) return;
  const x = xOf(s.scale, r.from);
  const to = Math.max(x + 2, xOf(s.scale, endOf(r, s)));
  c.strokeStyle = ink.muted;
  c.globalAlpha = 0.55;
  c.lineWidth = 2;
  c.beginPath();
  const mid = y + r.height / 2;
  c.moveTo(x + 1, mid + 5);
  c.lineTo(x + 1, mid);
  c.lineTo(to - 1, mid);
  c.lineTo(to - 1, mid + 5);
  c.stroke();
  c.lineWidth = 1;
  c.globalAlpha = 1;
}

/** How many ran when, and where some ended failed. */
function paintStrip(c: CanvasRenderingContext2D, r: TimeRow, y: number, s: PaintOptions, ink: TimelineColours): void {
  const base = y + r.height - 5;
  const maxHeight = r.height - 11;
  if (r.from !== undefined) {
    const x = xOf(s.scale, r.from);
    c.fillStyle = ink.line;
    c.fillRect(x, base, Math.max(2, xOf(s.scale, endOf(r, s)) - x), 1.5);
  }
  const of = r.strip;
  if (!of || of.running.length === 0) return;
  const bucketMs = (of.to - of.from) / of.running.length;
  c.fillStyle = ink[s.isWait(r.group) ? "available" : s.lead(r.group)];
  c.globalAlpha = s.isWait(r.group) ? WAITING_ALPHA : 1;
  // The scale is that of the highest visible bucket, so that a zoomed strip uses the full height.
  const first = Math.max(0, Math.floor((s.scale.from - of.from) / bucketMs));
  const seen = of.running.slice(first, Math.ceil((s.scale.to - of.from) / bucketMs));
  const top = seen.reduce((a, b) => Math.max(a, b), 1);
  for (let i = first; i < first + seen.length; i++) {
    const v = of.running[i]!;
    if (v === 0) continue;
    // The ends of a strip are known better than its buckets.
    const from = Math.max(of.from + i * bucketMs, r.from ?? -Infinity);
    const to = Math.min(of.from + (i + 1) * bucketMs, endOf(r, s));
    const x = Math.round(xOf(s.scale, from)); // on whole pixels, so that no seams show
    const w = Math.max(1, Math.round(xOf(s.scale, Math.max(to, from))) - x);
    if (x > s.scale.width || x + w < 0) continue;
    const h = Math.max(2, (v / top) * maxHeight);
    c.fillRect(x, base - h, w, h);
  }
  c.globalAlpha = 1;
  c.fillStyle = ink.failed;
  for (let i = 0; i < of.failed.length; i++) {
    if (!of.failed[i]) continue;
    const x = xOf(s.scale, of.from + (i + 0.5) * bucketMs);
    c.beginPath();
    c.moveTo(x - 4, y + 3);
    c.lineTo(x + 4, y + 3);
    c.lineTo(x, y + 9);
    c.fill();
  }
}

/** Half the size of the mark of a dismissal. */
export const DIAMOND_RADIUS_PX = 6;

/** A job: what it waited for, its attempts, and when it was dismissed. */
function paintPieces(c: CanvasRenderingContext2D, r: TimeRow, y: number, s: PaintOptions, ink: TimelineColours): void {
  const mid = y + r.height / 2;
  for (const p of r.pieces) {
    const x = xOf(s.scale, p.from);
    const w = Math.max(p.what === "attempt" ? 2 : 1, xOf(s.scale, p.to ?? s.now ?? s.to) - x);
    if (x > s.scale.width + DIAMOND_RADIUS_PX || x + w < -DIAMOND_RADIUS_PX) continue;
    c.fillStyle = ink[p.state];
    if (p.what === "dismissed") {
      c.beginPath();
      for (const [dx, dy] of [[0, -DIAMOND_RADIUS_PX], [DIAMOND_RADIUS_PX, 0], [0, DIAMOND_RADIUS_PX], [-DIAMOND_RADIUS_PX, 0]] as const) c.lineTo(x + dx, mid + dy);
      c.fill();
    } else if (p.what === "attempt") {
      c.beginPath();
      c.roundRect(x, mid - 6, w, 12, Math.min(3, w / 2));
      c.fill();
    } else {
      c.globalAlpha = p.what === "waiting" ? WAITING_ALPHA : 0.7;
      if (p.what === "waiting") c.fillRect(x, mid - 2, w, 4);
      else for (let at = Math.max(x, 0); at < Math.min(x + w, s.scale.width); at += 6) c.fillRect(at, mid - 1, 3, 2);
      c.globalAlpha = 1;
    }
  }
}
