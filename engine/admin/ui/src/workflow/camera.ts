// What part of a plane is seen, and how large: a point of the plane at (px, py)
// is seen at (x + k·px, y + k·py).
import { bounds, type Rect } from "./graph.ts";

export interface Camera {
  x: number;
  y: number;
  k: number;
}

export interface Extent {
  w: number;
  h: number;
}

export const MIN_ZOOM = 0.01;
export const MAX_ZOOM = 3;
/** On a wider screen, a small picture opens enlarged in proportion, up to MAX_INITIAL_ZOOM. */
const ORDINARY_SCREEN_PX = 1200;
const MAX_INITIAL_ZOOM = 1.6;

const clampZoom = (k: number): number => Math.min(MAX_ZOOM, Math.max(MIN_ZOOM, k));

/** Zooms by a factor around a point of the screen, which stays where it is. */
export function zoomAt(c: Camera, factor: number, sx: number, sy: number): Camera {
  const k = clampZoom(c.k * factor);
  const f = k / c.k;
  return { k, x: sx - (sx - c.x) * f, y: sy - (sy - c.y) * f };
}

/** Shows all of a rectangle, with a zoom of at most maxZoom. */
export function fit(r: Rect, screen: Extent, margin = 32, maxZoom = 1): Camera {
  const k = clampZoom(Math.min(maxZoom, (screen.w - 2 * margin) / Math.max(r.w, 1), (screen.h - 2 * margin) / Math.max(r.h, 1)));
  return { k, x: (screen.w - r.w * k) / 2 - r.x * k, y: (screen.h - r.h * k) / 2 - r.y * k };
}

/** Puts the middle of a rectangle into the middle of the screen. */
export function centre(c: Camera, r: Rect, screen: Extent): Camera {
  return { k: c.k, x: screen.w / 2 - (r.x + r.w / 2) * c.k, y: screen.h / 2 - (r.y + r.h / 2) * c.k };
}

/** The part of the plane that is seen. */
export function visibleRect(c: Camera, screen: Extent): Rect {
  return { x: -c.x / c.k, y: -c.y / c.k, w: screen.w / c.k, h: screen.h / c.k };
}

/** Moves as little as needed to show a rectangle within the margins. If it is too large, its upper left corner is shown. */
export function reveal(c: Camera, r: Rect, screen: Extent, margins: { x: number; y: number } = { x: 24, y: 24 }): Camera {
  const axis = (offset: number, from: number, length: number, room: number, margin: number): number => {
    const start = from * c.k + offset;
    const size = length * c.k;
    if (start < margin || size > room - 2 * margin) return offset + margin - start;
    return start + size > room - margin ? offset + (room - margin - size) - start : offset;
  };
  return { k: c.k, x: axis(c.x, r.x, r.w, screen.w, margins.x), y: axis(c.y, r.y, r.h, screen.h, margins.y) };
}

/** The camera that shows all of a picture, and fills a wide screen with a small one. */
export function wholeCamera(all: Rect, screen: Extent): Camera {
  return fit(all, screen, 24, Math.min(MAX_INITIAL_ZOOM, Math.max(1, screen.w / ORDINARY_SCREEN_PX)));
}

/**
 * The camera with which a picture opens. It shows all of it if that is legible. Otherwise it shows as many of the
 * important cards as fit at a legible size, or the left end if there are none.
 */
export function initialCamera(all: Rect, cards: readonly Rect[], importantCards: readonly Rect[], screen: Extent, legibleZoom = 0.5): Camera {
  const whole = wholeCamera(all, screen);
  if (whole.k >= legibleZoom) return whole;
  // A part is shown large enough for long names. A low picture, such as a chain, has room to be larger.
  const partZoom = Math.max(Math.min(0.9, 1.5 * legibleZoom), Math.min(0.85, (screen.h - 64) / Math.max(1, all.h)));
  const k = importantCards.length > 0 ? Math.max(whole.k, 0.8 * legibleZoom, Math.min(partZoom, fit(bounds(importantCards), screen).k)) : partZoom;
  const shownPart = boundsOfMostCards(importantCards.length > 0 ? importantCards : cards, { w: screen.w / k - 64, h: screen.h / k - 64 });
  return clampToPicture(centre({ ...whole, k }, shownPart, screen), all, screen);
}

/** Slides a window of this size down the left edge of the cards, and returns the bounds of the most cards that it holds at once. */
function boundsOfMostCards(cards: readonly Rect[], size: Extent): Rect {
  const left = Math.min(...cards.map((c) => c.x));
  const near = cards.filter((c) => c.x + c.w <= left + Math.max(size.w, c.w)).sort((a, b) => a.y - b.y);
  let best: Rect[] = [];
  for (const [i, top] of near.entries()) {
    const visible = near.slice(i).filter((c) => c === top || c.y + c.h <= top.y + size.h);
    if (visible.length > best.length) best = visible;
  }
  return bounds(best);
}

/** Moves the camera so that the picture fills as much of the screen as it can. */
export function clampToPicture(c: Camera, all: Rect, screen: Extent): Camera {
  return { k: c.k, x: clampOffset(c.x, all.x, all.w, c.k, screen.w), y: clampOffset(c.y, all.y, all.h, c.k, screen.h) };
}

/** Leaves no more than a margin empty beside the picture where it is larger than the screen. */
function clampOffset(offset: number, from: number, length: number, k: number, room: number): number {
  const margin = 32;
  if (length * k <= room - 2 * margin) return (room - length * k) / 2 - from * k;
  return Math.max(room - margin - (from + length) * k, Math.min(margin - from * k, offset));
}

/** A camera in the address, the same on every screen: the point in its middle, and the zoom in thousandths. */
export function writeCamera(c: Camera, screen: Extent): string {
  return [(screen.w / 2 - c.x) / c.k, (screen.h / 2 - c.y) / c.k, c.k * 1000].map(Math.round).join(",");
}

/** The camera that an address names; undefined if it names none. */
export function readCamera(text: string, screen: Extent): Camera | undefined {
  const m = /^(-?\d{1,9}),(-?\d{1,9}),(\d{1,5})$/.exec(text);
  if (!m) return undefined;
  const k = clampZoom(Number(m[3]) / 1000);
  return { k, x: screen.w / 2 - Number(m[1]) * k, y: screen.h / 2 - Number(m[2]) * k };
}

/** The camera at the point t, from 0 to 1, of an eased move from a to b. */
export function interpolateCamera(a: Camera, b: Camera, t: number): Camera {
  const s = t * t * (3 - 2 * t);
  return { x: a.x + (b.x - a.x) * s, y: a.y + (b.y - a.y) * s, k: a.k + (b.k - a.k) * s };
}

/** How an event of the wheel is meant: mice zoom, touch pads pan and pinch. */
export function wheelGesture(e: { ctrlKey: boolean; metaKey: boolean; shiftKey: boolean; deltaX: number; deltaY: number; deltaMode: number }): "zoom" | "pan" {
  if (e.ctrlKey || e.metaKey) return "zoom";
  if (e.shiftKey || e.deltaX !== 0) return "pan";
  return e.deltaMode === 1 || (Number.isInteger(e.deltaY) && Math.abs(e.deltaY) >= 50) ? "zoom" : "pan";
}

/** The factor of one event of the wheel. */
export function wheelFactor(deltaY: number, deltaMode: number): number {
  const pixels = deltaMode === 1 ? deltaY * 30 : deltaMode === 2 ? deltaY * 300 : deltaY;
  return Math.exp(-Math.max(-200, Math.min(200, pixels)) / 400);
}
