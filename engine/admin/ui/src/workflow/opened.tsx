// Open cards: up to 30 members as cards of their own, more as a mosaic. The
// mosaic is HTML that lies over the drawing and moves with it.
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { nodeLabels, number } from "../format.ts";
import type { MembersResponse } from "../gen/api.ts";
import { useLoad, type Loaded } from "../load.ts";
import { useKeys } from "../keyboard.ts";
import { call } from "../rpc.ts";
import { param, setQuery } from "../router.ts";
import { choiceWord, stateByNumber, stateName, states, type StateName } from "../state.ts";
import { StateIcon } from "../components/state.tsx";
import { choose, chosen } from "./choice.ts";
import { MiniCard, miniColumns, miniExtent, miniSize } from "./cards.tsx";
import { CARD_H, CARD_W, type Card, type Rect } from "./graph.ts";
import { hasEnded, isHarmless, type CardStatus } from "./status.ts";
import { dotAt, dotRect, mosaicOf, paintMosaic, tile, type Mosaic, type Tiling } from "./mosaic.ts";
import { CARD_OPTIONS } from "../plan.ts";
import type { Signal } from "@preact/signals";
import { differences } from "./names.ts";
import type { Plane } from "./plane.ts";
import { coloursOf, redrawOnThemeChange } from "./redraw.ts";

/** A card with more members than this opens as a mosaic. */
export const MAX_MINI_CARDS = 30;
const PADDING_PX = 12;
/** Height of the chips above a mosaic. */
export const CHIPS_HEIGHT_PX = 34;

/** Extent of a card when it is open. */
export function openExtent(card: Card): { w: number; h: number } {
  if (card.size <= MAX_MINI_CARDS) return miniExtent(card.size);
  const t = tilingOf(card.size);
  return { w: t.w + 2 * PADDING_PX, h: CARD_H + CHIPS_HEIGHT_PX + t.h + PADDING_PX };
}

export function tilingOf(size: number): Tiling {
  const n = Math.min(size, 200_000);
  const w = n > 20_000 ? 720 : n > 2000 ? 540 : n > 200 ? 380 : Math.max(CARD_W, 300);
  return tile(n, w, w * 0.6);
}

/** The states that the user has chosen; empty means all. Lists leave the others out, and open cards dim them. */
export function chosenStates(): ReadonlySet<StateName> {
  return new Set(param("state").split(",").filter((s): s is StateName => states.includes(s as StateName)));
}

export function toggleState(s: StateName): void {
  const now = new Set(chosenStates());
  if (now.has(s)) now.delete(s);
  else now.add(s);
  setQuery({ state: [...now].join(","), page: null, ticks: null }, { replace: true });
}

/** The members of a card that has few. */
export function useMembers(id: string, card: Card, cardHasEnded: boolean): Loaded<MembersResponse> {
  return useLoad(`members ${id} ${card.index} ${card.first}`, (s) => call("WorkflowService/Members", { workflowId: id, ...CARD_OPTIONS, group: card.index, pageSize: MAX_MINI_CARDS }, s), cardHasEnded ? undefined : 1500);
}

/** The members of an open card as cards, as SVG. */
export function MiniCards({ id, card, rect, status }: { id: string; card: Card; rect: Rect; status: Signal<CardStatus> }): JSX.Element {
  const read = useMembers(id, card, hasEnded(status.value));
  const shown = chosenStates();
  const sel = chosen();
  const columns = miniColumns(card.size);
  const members = membersOf(read.data);
  const differs = differences(members.map((m) => m.label));
  const { h, gap, pad } = miniSize;
  const w = (rect.w - 2 * pad - (columns - 1) * gap) / columns;
  return (
    <g class={isHarmless(status.value) ? "harmless" : undefined}>
      {members.map((m, i) => (
        <g key={m.node} class={shown.size > 0 && !shown.has(m.state) ? "dim" : ""}>
          <MiniCard
            x={rect.x + pad + (i % columns) * (w + gap)} y={rect.y + CARD_H + Math.floor(i / columns) * (h + gap)} w={w} h={h}
            label={m.label} differs={differs[i]!} state={m.state} node={m.node} chosen={sel?.node === m.node}
          />
        </g>
      ))}
      {read.error ? <text class="sub" x={rect.x + pad} y={rect.y + CARD_H + 14}>{read.error.message}</text> : null}
    </g>
  );
}

interface Member {
  node: number;
  label: string;
  state: StateName;
}

function membersOf(answer: MembersResponse | undefined): Member[] {
  const labels = nodeLabels(answer?.jobs ?? []);
  const jobs = (answer?.jobs ?? []).map((j, i) => ({ node: j.node ?? 0, label: labels[i]!, state: stateName(j.state) }));
  const batches = (answer?.batches ?? []).map((b) => ({ node: b.node ?? 0, label: b.name || `batch ${b.node ?? 0}`, state: stateName(b.state) }));
  return [...jobs, ...batches].sort((a, b) => a.node - b.node);
}

/** The members of an open card as a mosaic, with its states to choose among. */
export function MosaicPanel({ id, card, rect, status, plane }: { id: string; card: Card; rect: Rect; status: Signal<CardStatus>; plane: Plane }): JSX.Element {
  const counts = status.value.counts;
  const cardHasEnded = hasEnded(status.value);
  const harmless = isHarmless(status.value);
  // When the card ends, this changes, and so useLoad reads once more.
  const refreshMs = cardHasEnded ? undefined : card.size > 20_000 ? 4000 : 1500;
  const read = useLoad(`mosaic ${id} ${card.index} ${card.first}`, (s) => call("WorkflowService/Mosaic", { workflowId: id, ...CARD_OPTIONS, group: card.index }, s), refreshMs);
  const t = tilingOf(card.size);
  const shown = chosenStates();
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (!box.current) return;
    box.current.style.transform = `translate(${rect.x}px, ${rect.y + CARD_H}px)`;
    box.current.style.width = `${rect.w}px`;
    box.current.style.height = `${rect.h - CARD_H}px`;
  }, [rect]);
  return (
    <div class={harmless ? "wf-open harmless" : "wf-open"} ref={box} data-mosaic={card.first}>
      <div class="wf-chips" role="group" aria-label={`States of ${card.label}`} data-still="">
        {states.filter((s) => counts[s] > 0).map((s) => (
          <button key={s} type="button" class={shown.has(s) ? "small on" : "small"} aria-pressed={shown.has(s)} onClick={() => toggleState(s)} title={`${number(counts[s])} ${choiceWord(s)}`}>
            <StateIcon state={s} /><span class="num">{number(counts[s])}</span>
          </button>
        ))}
      </div>
      {read.data ? <Dots card={card} origin={{ x: rect.x, y: rect.y + CARD_H }} tiling={t} answer={read.data} plane={plane} shown={shown} harmless={harmless} /> : <p class="muted">{read.error ? read.error.message : "Loading…"}</p>}
    </div>
  );
}

function Dots({ card, origin, tiling, answer, plane, shown, harmless }: {
  card: Card; /** Where the panel lies on the plane. */ origin: { x: number; y: number }; tiling: Tiling; answer: Parameters<typeof mosaicOf>[0]; plane: Plane; shown: ReadonlySet<StateName>;
  /** The colour of failures depends on this, through the class of the panel. */ harmless: boolean;
}): JSX.Element {
  const canvas = useRef<HTMLCanvasElement>(null);
  const mosaic = useRef<{ of: unknown; m: Mosaic }>({ of: undefined, m: { states: new Uint8Array(0), node: () => 0, place: () => -1, leftOut: 0 } });
  if (mosaic.current.of !== answer) mosaic.current = { of: answer, m: mosaicOf(answer) };
  const m = mosaic.current.m;
  const [tip, setTip] = useState<{ x: number; y: number; place: number } | undefined>(undefined);
  const sel = chosen();
  const chosenIndex = sel?.node !== undefined && (sel.card === undefined || sel.card === card.first) ? m.place(sel.node) : -1;
  // The chosen dot comes into view when it or its panel changes. Panning does not bring it back. It also does when the
  // stage is resized, as by a warning that appears above it, because that can reset the camera.
  const screen = plane.screen.value;
  useEffect(() => {
    const box = canvas.current?.parentElement;
    if (chosenIndex < 0 || !box) return;
    const dot = dotRect(tiling, chosenIndex);
    plane.reveal({ x: origin.x + box.offsetLeft + dot.x, y: origin.y + box.offsetTop + dot.y, w: dot.w, h: dot.h }, true);
  }, [chosenIndex, origin.x, origin.y, screen.w, screen.h]);
  // Arrow keys move from the chosen dot to its neighbours. Past the last dot, the graph handles the key.
  const step = (by: number) => (): void | boolean => {
    const active = document.activeElement;
    if (chosenIndex < 0 || (active !== document.body && active?.id !== "main" && !canvas.current?.closest(".wf-stage")?.contains(active))) return false;
    const to = chosenIndex + by;
    if (to < 0 || to >= m.states.length) return false;
    choose({ card: card.first, node: m.node(to) });
    return undefined;
  };
  useKeys(chosenIndex < 0 ? [] : [
    { key: "ArrowRight", label: "Next dot", run: step(1) },
    { key: "ArrowLeft", label: "Previous dot", run: step(-1) },
    { key: "ArrowDown", label: "Dot below", run: step(tiling.columns) },
    { key: "ArrowUp", label: "Dot above", run: step(-tiling.columns) },
  ]);
  // The resolution follows the zoom in powers of two, up to the size that a canvas can have.
  const zoom = plane.detail.value === "near" ? Math.max(1, 2 ** Math.ceil(Math.log2(plane.camera.value.k))) : 1;
  const scale = Math.min((window.devicePixelRatio || 1) * zoom, 4096 / tiling.w);
  const statesKey = [...shown].join();
  useEffect(() => {
    const draw = (): void => {
      const c = canvas.current;
      const to = c?.getContext("2d");
      if (!c || !to) return;
      const [w, h] = [Math.ceil(tiling.w * scale), Math.ceil(tiling.h * scale)];
      if (c.width !== w || c.height !== h) [c.width, c.height] = [w, h];
      c.style.width = `${tiling.w}px`;
      c.style.height = `${tiling.h}px`;
      const colours = coloursOf(c, states, "--state-");
      paintMosaic(to, tiling, m, scale, (s) => colours[s], shown);
    };
    draw();
    return redrawOnThemeChange(draw);
  }, [m, scale, statesKey, harmless, tiling.w, tiling.h]);
  const place = (e: { clientX: number; clientY: number }): number => {
    const box = canvas.current!.getBoundingClientRect();
    const k = box.width / tiling.w;
    return dotAt(tiling, m.states.length, (e.clientX - box.left) / k, (e.clientY - box.top) / k);
  };
  return (
    <div class="wf-dots">
      <canvas
        ref={canvas} role="img" aria-label={`${number(m.states.length)} members of ${card.label}, one dot each. The inspector lists them.`}
        onPointerMove={(e) => {
          const p = place(e);
          const box = e.currentTarget.getBoundingClientRect();
          setTip(p < 0 ? undefined : { x: ((e.clientX - box.left) / box.width) * tiling.w, y: ((e.clientY - box.top) / box.height) * tiling.h, place: p });
        }}
        onPointerLeave={() => setTip(undefined)}
        onClick={(e) => {
          const p = place(e);
          if (p < 0) return;
          e.stopPropagation();
          choose({ card: card.first, node: m.node(p) });
        }}
      />
      {chosenIndex >= 0 ? <Ring dot={dotRect(tiling, chosenIndex)} /> : null}
      {tip ? <Tip x={tip.x} y={tip.y} text={`${number(m.node(tip.place))} ${stateByNumber(m.states[tip.place]!)}`} /> : null}
      {m.leftOut > 0 ? <p class="muted">{number(m.leftOut)} more are not drawn</p> : null}
    </div>
  );
}

/** The ring around the chosen dot. It is not on the canvas, so choosing another dot repaints nothing. */
function Ring({ dot }: { dot: Rect }): JSX.Element {
  const size = Math.max(8, dot.w + 3);
  return <span class="wf-ring" style={{ transform: `translate(${dot.x + (dot.w - size) / 2}px, ${dot.y + (dot.h - size) / 2}px)`, width: `${size}px`, height: `${size}px` }} />;
}

function Tip({ x, y, text }: { x: number; y: number; text: string }): JSX.Element {
  const box = useRef<HTMLSpanElement>(null);
  useEffect(() => {
    if (box.current) box.current.style.transform = `translate(${x + 10}px, ${y - 30}px)`;
  }, [x, y]);
  return <span class="wf-tip num" ref={box}>{text}</span>;
}
