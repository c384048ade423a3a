// When the nodes ran: a row per card with a strip, below an open one a row per
// job with its waits and attempts.
import type { JSX } from "preact";
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { thisInstant } from "../clock.ts";
import { Icon } from "../components/icon.tsx";
import { Failure } from "../components/notice.tsx";
import { StateIcon } from "../components/state.tsx";
import { dateTime, duration, isWaitKind, millis, number, plural } from "../format.ts";
import type { Period, TimelineJob, TimelineResponse, Workflow } from "../gen/api.ts";
import { useKeys } from "../keyboard.ts";
import { useLoad } from "../load.ts";
import { param, setQuery, withQuery } from "../router.ts";
import { call } from "../rpc.ts";
import { tones, type StateName } from "../state.ts";
import { cardOf, choiceOf, choose, chosen, toggleNumber, writeChoice } from "./choice.ts";
import { Finder } from "./find.tsx";
import { hasEnded, isHarmless } from "./status.ts";
import { CARD_OPTIONS } from "../plan.ts";
import type { Model, Scene } from "./model.ts";
import { coloursOf, redrawOnThemeChange } from "./redraw.ts";
import { DIAMOND_RADIUS_PX, paintRows, type TimelineColours } from "./timepaint.ts";
import { cutToWidth, measureText } from "./text.ts";
import { namesOf, rowAt, rowsOf, stripsOf, type RowName, type Strips, type TimeRow } from "./timerows.ts";
import { spanToFetch, panTime, parseSpan, axisTicks, timeAt, writeSpan, xOf, zoomTime, type Scale, type Span } from "./timescale.ts";

const JOBS_PER_PAGE = 50;
const BUCKETS = 300;
/** The buckets of a zoomed strip. It covers twice the visible time. */
const ZOOMED_BUCKETS = 600;

export function TimelineView({ id, model }: { id: string; model: Model }): JSX.Element {
  const scene = model.scene;
  const periods = activePeriods(model.workflow);
  const period = periods[Number(param("period")) - 1] ?? periods.at(-1);
  const read = useLoad(scene && model.workflow ? `timeline ${id} ${period?.from} ${scene.graph.cards.length}` : "", async (s) => {
    // The response has the times of the whole run, but its buckets divide the period.
    return { ...await call("WorkflowService/Timeline", { workflowId: id, ...CARD_OPTIONS, buckets: BUCKETS, ...period }, s), ...period };
  }, model.running ? 2000 : undefined);
  const wasRunning = useRef(model.running);
  useEffect(() => {
    if (wasRunning.current && !model.running) read.reload();
    wasRunning.current = model.running;
  }, [model.running]);
  if (!scene) return <p class="loading" role="status">Loading…</p>;
  if (!read.data) return read.error ? <Failure error={read.error} retry={read.reload} /> : <p class="loading" role="status">Loading…</p>;
  return (
    <div class="wf-view">
      {read.error ? <Failure error={read.error} retry={read.reload} /> : null}
      {Number(read.data.leftOut ?? 0) > 0 ? <div class="wf-note" role="note"><Icon name="info" /><span>The timeline omits {plural(Number(read.data.leftOut), "job")}: reading all of them would take too long.</span></div> : null}
      {periods.length > 1 ? (
        <nav class="row" aria-label="Periods">
          <span class="segments">
            {periods.map((p, i) => <a key={p.from} href={withQuery({ period: i + 1, time: null })} aria-current={p === period ? "true" : undefined}>{i === 0 ? "Kept from before the repair" : `After repair ${i}`}</a>)}
          </span>
        </nav>
      ) : null}
      <Chart id={id} model={model} scene={scene} answer={read.data} />
    </div>
  );
}

/** The periods in which the current execution of a repaired run was active. The last one has no end. */
function activePeriods(w: Workflow | undefined): Period[] {
  const { startedAt, idlePeriods = [] } = w?.current ?? {};
  if (!w?.lastRepair || !startedAt) return [];
  const starts = [startedAt, ...idlePeriods.map((idle) => idle.to!)];
  return starts.map((from, i): Period => (idlePeriods[i] ? { from, to: idlePeriods[i].from! } : { from })).filter((p) => (millis(p.to ?? w.finishedAt) ?? Infinity) > millis(p.from)! + 1);
}

function Chart({ id, model, scene, answer }: { id: string; model: Model; scene: Scene; answer: TimelineResponse }): JSX.Element {
  const g = scene.graph;
  const openParam = param("open");
  const open = useMemo(() => {
    const wanted = new Set(openParam.split(",").map(Number));
    return g.cards.filter((c) => wanted.has(c.first) && !c.isBox && !c.isBatch).map((c) => c.index);
  }, [g, openParam]);
  const [jobs, setJobs] = useState<ReadonlyMap<number, { list: readonly TimelineJob[]; next: string }>>(new Map());
  const from = millis(answer.from) ?? 0;
  const until = Math.max(millis(answer.to) ?? from + 1, from + 1);
  const all = { from, to: until + (until - from) * 0.02 };
  const [view, setView] = useVisibleSpan(from, all);
  const fine = useZoomedStrips(id, model.running, view, all);
  const whole = useMemo(() => stripsOf(answer.rows ?? [], from, until), [answer]);
  const rows = useMemo(() => rowsOf(g, answer.rows ?? [], fine ?? whole, new Map(open.map((n) => [n, jobs.get(n)?.list ?? []]))), [g, answer, whole, fine, jobs, open]);
  const names = useMemo(() => namesOf(rows), [g, jobs, open]);
  const box = useRef<HTMLDivElement>(null);
  const canvas = useRef<HTMLCanvasElement>(null);
  const [size, setSize] = useState({ w: 0, h: 0 });
  const [namesWidth, setNamesWidth] = useState(260);
  useEffect(() => {
    const c = canvas.current!.parentElement!;
    const scroller = box.current!;
    const watch = new ResizeObserver(() => {
      setSize({ w: c.clientWidth, h: Math.max(60, scroller.clientHeight - AXIS_HEIGHT_PX) });
      setNamesWidth(scroller.clientWidth - c.clientWidth);
    });
    watch.observe(c);
    watch.observe(scroller);
    return () => watch.disconnect();
  }, []);
  const scale: Scale = { ...(view ?? all), width: Math.max(1, size.w) };
  const marks = axisTicks(scale, from);
  const sel = chosen();
  const card = cardOf(g, sel);
  const chosenKey = sel?.node !== undefined && rows.some((r) => r.node === sel.node) ? `n${sel.node}` : card ? `c${card.first}${card.isBox ? "b" : ""}` : "";
  const [tip, setTip] = useState<{ x: number; y: number; lines: string[] } | undefined>(undefined);

  const paint = (): void => {
    const c = canvas.current;
    const to = c?.getContext("2d");
    if (!c || !to || size.w === 0) return;
    const ratio = window.devicePixelRatio || 1;
    const [w, h] = [Math.ceil(size.w * ratio), Math.ceil(size.h * ratio)];
    if (c.width !== w || c.height !== h) {
      [c.width, c.height] = [w, h];
      c.style.height = `${size.h}px`;
    }
    const scrolled = box.current!.scrollTop;
    let first = rows.findIndex((r) => r.top + r.height > scrolled);
    if (first < 0) first = rows.length;
    paintRows(to, rows, first, scrolled, size.h, ratio, {
      scale, to: until, now: model.running ? thisInstant() : undefined, ticks: marks, chosen: chosenKey, lead: (n) => stripState(scene, n),
      isHarmless: (n) => isHarmless(scene.statuses[n]!.value), isWait: (n) => isWaitKind(g.cards[n]!.kind),
    }, inkOf(c));
  };
  const latest = useRef(paint);
  latest.current = paint;
  useEffect(() => latest.current());
  useEffect(() => {
    const repaint = (): void => latest.current();
    const stopTheme = redrawOnThemeChange(repaint);
    const repaintTimer = window.setInterval(() => { if (model.running && document.visibilityState === "visible") repaint(); }, 500);
    return () => {
      stopTheme();
      window.clearInterval(repaintTimer);
    };
  }, [model.running]);
  // The chosen row comes into view when it is another.
  useEffect(() => {
    const r = rows.find((x) => x.key === chosenKey);
    const b = box.current;
    if (!r || !b) return;
    if (r.top < b.scrollTop) b.scrollTop = r.top;
    else if (r.top + r.height > b.scrollTop + b.clientHeight - AXIS_HEIGHT_PX) b.scrollTop = r.top + r.height - b.clientHeight + AXIS_HEIGHT_PX + 8;
  }, [chosenKey]);

  const zoom = (factor: number, x = scale.width / 2): void => {
    const z = zoomTime(scale, factor, x, all);
    setView(z.to - z.from >= all.to - all.from ? undefined : { from: z.from, to: z.to });
  };
  const pan = (pixels: number): void => {
    if (!view) return;
    const p = panTime(scale, pixels, all);
    setView({ from: p.from, to: p.to });
  };
  useTimeGestures(canvas, zoom, pan);
  const step = (by: number) => (): void | boolean => {
    const active = document.activeElement;
    if (active !== document.body && active?.id !== "main" && !box.current?.contains(active)) return false;
    const rowIndex = rows.findIndex((r) => r.key === chosenKey);
    const next = rows[rowIndex < 0 ? 0 : Math.min(rows.length - 1, Math.max(0, rowIndex + by))];
    if (next) chooseRow(scene, next);
    return undefined;
  };
  useKeys([
    { key: "ArrowDown", label: "Next row", run: step(1) },
    { key: "ArrowUp", label: "Previous row", run: step(-1) },
    { key: "ArrowRight", label: "Later", run: () => (view ? pan(80) : false) },
    { key: "ArrowLeft", label: "Earlier", run: () => (view ? pan(-80) : false) },
    { key: "+", label: "Zoom in", run: () => zoom(1.5) },
    { key: "=", run: () => zoom(1.5) },
    { key: "-", label: "Zoom out", run: () => zoom(1 / 1.5) },
    { key: "0", label: "Show the whole time", run: () => setView(undefined) },
    { key: "f", run: () => setView(undefined) },
    { key: "Enter", label: "Open the row", run: () => {
      const active = document.activeElement;
      if (active?.closest("a, button") || !card || card.isBox || card.isBatch) return false;
      toggleNumber("open", card.first);
      return undefined;
    } },
    { key: "Escape", label: "Clear the selection", run: () => (sel ? choose(undefined) : false) },
  ]);
  const rowUnder = (e: { clientY: number; clientX: number }): { row: TimeRow; x: number; y: number } | undefined => {
    const b = canvas.current!.getBoundingClientRect();
    const y = e.clientY - b.top;
    const i = rowAt(rows, y + box.current!.scrollTop);
    return i < 0 ? undefined : { row: rows[i]!, x: e.clientX - b.left, y };
  };
  return (
    <div class="wf-time">
      <div class="wf-bar">
        <div class="wf-tools" role="toolbar" aria-label="Timeline">
          <span class="wf-group">
            <button type="button" class="small" aria-label="Zoom out (−)" title="Zoom out (−)" onClick={() => zoom(1 / 1.5)} disabled={!view}><Icon name="minus" /></button>
            <button type="button" class="small" aria-label="Zoom in (+)" title="Zoom in (+), or hold Ctrl and turn the wheel" onClick={() => zoom(1.5)}><Icon name="plus" /></button>
            <button type="button" class="small" aria-label="Show the whole time (f)" title="Show the whole time (f)" onClick={() => setView(undefined)} disabled={!view}><Icon name="fit" /></button>
          </span>
          <span class="muted num wf-period">{dateTime(scale.from)} · {duration(Math.max(0, Math.min(scale.to, until) - scale.from))}</span>
          <span class="grow" />
          <span class="wf-key muted" aria-hidden="true"><i data-what="waiting" />waits<i data-what="delayed" />not due yet<i data-what="attempt" />runs{rows.some((r) => r.pieces.some((p) => p.what === "dismissed")) ? <><i data-what="dismissed" />counted as succeeded</> : null}</span>
        </div>
        <Finder id={id} scene={scene} />
      </div>
      {open.map((n) => <JobLoader key={n} id={id} group={n} cardHasEnded={hasEnded(scene.statuses[n]!.value)} set={(list, next) => setJobs((m) => new Map(m).set(n, { list, next }))} wanted={jobs.get(n)?.list.length ?? 0} />)}
      <div class={names.some((n) => n.text.length > 24) ? "wf-rows long" : "wf-rows"} ref={box} tabIndex={0} role="group" aria-label="Rows of the timeline" onScroll={() => latest.current()}>
        <div class="wf-axis" aria-hidden="true">
          <span class="wf-axis-name" />
          <Axis marks={marks} scale={scale} />
        </div>
        <ul class="wf-names" aria-label="Nodes">
          {rows.map((r, i) => <Name key={r.key} row={r} name={names[i]!} room={namesWidth} scene={scene} open={open.includes(r.group)} on={r.key === chosenKey} />)}
          {open.map((n) => jobs.get(n)?.next ? <li key={`more ${n}`} class="wf-more"><MoreJobs label={g.cards[n]!.label} more={() => more(n)} /></li> : null)}
        </ul>
        <div class="wf-track">
          <canvas
            ref={canvas} role="img" aria-label="When each of the rows ran"
            onPointerMove={(e) => {
              const hit = rowUnder(e);
              const lines = hit ? tooltipLines(hit.row, timeAt(scale, hit.x), timeAt(scale, hit.x + DIAMOND_RADIUS_PX), from, until, model.running, isWaitKind(g.cards[hit.row.group]!.kind)) : [];
              setTip(hit && lines.length > 0 ? { x: hit.x, y: hit.y, lines } : undefined);
            }}
            onPointerLeave={() => setTip(undefined)}
            onClick={(e) => {
              const hit = rowUnder(e);
              if (hit) chooseRow(scene, hit.row);
            }}
            onDblClick={(e) => zoom(2, e.clientX - canvas.current!.getBoundingClientRect().left)}
          />
          {tip ? <TimeTip at={tip} width={size.w} /> : null}
        </div>
      </div>
    </div>
  );

  function more(n: number): void {
    const now = jobs.get(n);
    if (!now?.next) return;
    call("WorkflowService/Timeline", { workflowId: id, ...CARD_OPTIONS, group: n, pageSize: JOBS_PER_PAGE, pageToken: now.next }).then(
      (a) => setJobs((m) => new Map(m).set(n, { list: [...now.list, ...(a.jobs ?? [])], next: a.nextPageToken ?? "" })),
      () => {},
    );
  }
}

const AXIS_HEIGHT_PX = 30;
/** How long the view must rest before it is written into the address and its strips are read. */
const VIEW_DELAY_MS = 120;

/** The part of the time that is seen, undefined for all of it. The address has it as soon as it rests. */
function useVisibleSpan(start: number, all: Span): [Span | undefined, (v: Span | undefined) => void] {
  const written = param("time");
  const given = parseSpan(written, start, all);
  const [view, set] = useState({ of: written, at: given, turn: 0 });
  const turn = useRef(0);
  // If a link or the browser's buttons have changed the address, the address wins.
  const now = view.of === written ? view.at : given;
  useEffect(() => {
    const text = writeSpan(now, start);
    if (text === written) return undefined;
    const timer = window.setTimeout(() => {
      if (turn.current !== view.turn) return; // another view is on its way, and may not be drawn yet
      set({ of: text, at: parseSpan(text, start, all), turn: view.turn }); // as a reload would have it
      setQuery({ time: text }, { replace: true });
    }, VIEW_DELAY_MS);
    return () => window.clearTimeout(timer);
  }, [now?.from, now?.to, written, view.turn]);
  // The setter reads the address again, because it may have changed since this render.
  return [now, (at) => set({ of: param("time"), at, turn: ++turn.current })];
}

/** The strips of what is seen, once they are there: finer ones than those of all of the time. */
function useZoomedStrips(id: string, running: boolean, view: Span | undefined, all: Span): Strips | undefined {
  const [asked, ask] = useState<Span | undefined>(undefined);
  const wanted = spanToFetch(view, all, asked);
  useEffect(() => {
    const timer = window.setTimeout(() => ask(wanted), asked ? VIEW_DELAY_MS : 0);
    return () => window.clearTimeout(timer);
  }, [wanted?.from, wanted?.to]);
  const read = useLoad(asked ? `strips ${id} ${asked.from} ${asked.to}` : "", async (s) => {
    const answer = await call("WorkflowService/Timeline", {
      workflowId: id, ...CARD_OPTIONS, buckets: ZOOMED_BUCKETS, from: new Date(asked!.from).toISOString(), to: new Date(asked!.to).toISOString(),
    }, s);
    return { ...asked!, strips: stripsOf(answer.rows ?? [], asked!.from, asked!.to) };
  }, running ? 2000 : undefined);
  const got = read.data;
  return view && got && got.from <= view.from && got.to >= view.to ? got.strips : undefined;
}

/** The state whose colour a strip has. It is "running" until the card has ended. */
function stripState(scene: Scene, group: number): StateName {
  const status = scene.statuses[group]!.value;
  if (!hasEnded(status)) return "running";
  return status.counts.succeeded > 0 || status.state === "succeeded" ? "succeeded" : status.state;
}

function chooseRow(scene: Scene, r: TimeRow): void {
  const card = scene.graph.cards[r.group]!;
  choose(r.node === 0 ? choiceOf(card) : card.node === r.node ? { node: r.node } : { card: card.first, node: r.node });
}

/** Reads the jobs of an open card, again and again while it runs. */
function JobLoader({ id, group, cardHasEnded, set, wanted }: { id: string; group: number; cardHasEnded: boolean; set: (list: readonly TimelineJob[], next: string) => void; wanted: number }): null {
  const size = Math.min(500, Math.max(JOBS_PER_PAGE, wanted));
  const read = useLoad(`timeline ${id} ${group} ${cardHasEnded}`, (s) => call("WorkflowService/Timeline", { workflowId: id, ...CARD_OPTIONS, group, pageSize: size }, s), cardHasEnded ? undefined : 2000);
  useEffect(() => {
    if (read.data && !read.stale && (wanted <= 500)) set(read.data.jobs ?? [], read.data.nextPageToken ?? "");
  }, [read.data]);
  return null;
}

const MIN_NAME_PX = 70;

function Name({ row, name, room, scene, open, on }: { row: TimeRow; name: RowName; room: number; scene: Scene; open: boolean; on: boolean }): JSX.Element {
  const card = scene.graph.cards[row.group]!;
  const status = scene.statuses[row.group]!.value;
  const sel = row.node === 0 ? choiceOf(card) : card.node === row.node ? { node: row.node } : { card: card.first, node: row.node };
  // The button, the icon and the indent take the rest. The count is omitted if it would leave too little of the name.
  const forBoth = room - 64 - 14 * Math.min(row.depth, 5);
  const size = `×${number(card.size)}`;
  const besideCount = forBoth - measureText(size, 12) - 6;
  const count = row.node === 0 && card.size > 1 && besideCount >= Math.min(measureText(name.text, 13), MIN_NAME_PX) ? size : "";
  const free = count ? besideCount : forBoth;
  return (
    <li class={`${on ? "on" : ""} ${row.node ? "job" : ""}`} data-depth={Math.min(row.depth, 5)}>
      {row.opens
        ? <button type="button" class="quiet wf-twist" aria-expanded={open} aria-label={`${open ? "Close" : "Open"} ${row.label}`} onClick={() => toggleNumber("open", card.first)}><Icon name={open ? "down" : "right"} /></button>
        : <span class="wf-twist" />}
      <StateIcon state={row.state ?? status.own ?? status.state} harmless={isHarmless(status)} />
      <a class="clip" href={withQuery({ fold: null, sel: writeChoice(sel) })} title={row.label} aria-current={on ? "true" : undefined}>{cutToWidth(name.text, free, row.node ? 12.5 : 13, 400, name.differs)}</a>
      {count ? <span class="muted num">{count}</span> : null}
    </li>
  );
}

function MoreJobs({ label, more }: { label: string; more: () => void }): JSX.Element {
  return <button type="button" class="small" onClick={more}>More of {label}</button>;
}

function Axis({ marks, scale }: { marks: readonly { at: number; text: string }[]; scale: Scale }): JSX.Element {
  return (
    <svg class="wf-ticks" width="100%" height={AXIS_HEIGHT_PX}>
      {marks.map((m) => {
        const x = Math.round(xOf(scale, m.at)) + 0.5;
        return <g key={m.at}><line x1={x} x2={x} y1={AXIS_HEIGHT_PX - 6} y2={AXIS_HEIGHT_PX} />{x + 4 + measureText(m.text, 11) <= scale.width ? <text x={x + 4} y={AXIS_HEIGHT_PX - 10}>{m.text}</text> : null}</g>;
      })}
    </svg>
  );
}

/** The lines of the tooltip for a row at a time. The mark of a dismissal counts if it is no further away than markReach is. */
function tooltipLines(r: TimeRow, time: number, markReach: number, from: number, to: number, running: boolean, isWait: boolean): string[] {
  const when = `${time >= from ? "+" : "−"}${duration(Math.abs(time - from))}`;
  if (r.node !== 0) {
    const end = running ? thisInstant() : to;
    const mark = r.pieces.find((x) => x.what === "dismissed" && Math.abs(time - x.from) <= markReach - time);
    if (mark) return [`${r.label} · counted as succeeded`, `${mark.from >= from ? "+" : "−"}${duration(Math.abs(mark.from - from))}`];
    const p = r.pieces.find((x) => time >= x.from && time <= (x.to ?? end));
    if (!p) return [];
    const length = duration((p.to ?? end) - p.from);
    const what = p.what === "waiting" ? "waited" : p.what === "delayed" ? "not due yet" : `attempt ${p.how || "runs"}`;
    return [`${r.label} · ${what}`, `${length}${p.worker ? ` on ${p.worker}` : ""}`, when];
  }
  if (r.isBox) return r.from === undefined ? [] : [r.label, `ran ${duration(Math.max(0, Math.min(to, r.to ?? to) - Math.max(from, r.from)))}`, when];
  const s = r.strip;
  if (!s) return [];
  const i = Math.floor(((time - s.from) / (s.to - s.from)) * s.running.length);
  const n = s.running[i];
  if (n === undefined) return [];
  const failed = s.failed[i] ?? 0;
  if (n === 0 && failed === 0) return [];
  return [r.label, `${number(n)} ${isWait ? "waited" : "ran"}${failed > 0 ? `, ${number(failed)} failed` : ""}`, when];
}

function TimeTip({ at, width }: { at: { x: number; y: number; lines: string[] }; width: number }): JSX.Element {
  const box = useRef<HTMLDivElement>(null);
  useEffect(() => {
    if (!box.current) return;
    const left = at.x + 14 + box.current.offsetWidth > width ? at.x - 14 - box.current.offsetWidth : at.x + 14;
    box.current.style.transform = `translate(${Math.max(0, left)}px, ${at.y + AXIS_HEIGHT_PX - 10}px)`;
  });
  return <div class="wf-tip num" ref={box}>{at.lines.map((l, i) => <span key={i}>{l}</span>)}</div>;
}

/** Ctrl and wheel zoom, a sideways wheel pans, drags pan, two fingers zoom. */
function useTimeGestures(canvas: { current: HTMLCanvasElement | null }, zoom: (factor: number, x: number) => void, pan: (pixels: number) => void): void {
  const latest = useRef({ zoom, pan });
  latest.current = { zoom, pan };
  useEffect(() => {
    const el = canvas.current!;
    const stop = new AbortController();
    const x = (e: { clientX: number }): number => e.clientX - el.getBoundingClientRect().left;
    el.addEventListener("wheel", (e) => {
      if (e.ctrlKey || e.metaKey) latest.current.zoom(Math.exp(-Math.max(-100, Math.min(100, e.deltaY)) / 200), x(e));
      else if (e.shiftKey || Math.abs(e.deltaX) > Math.abs(e.deltaY)) latest.current.pan(e.deltaX || e.deltaY);
      else return;
      e.preventDefault();
    }, { signal: stop.signal, passive: false });
    const fingers = new Map<number, number>();
    let moved = false;
    el.addEventListener("pointerdown", (e) => {
      if (fingers.size === 0) moved = false;
      fingers.set(e.pointerId, x(e));
    }, { signal: stop.signal });
    el.addEventListener("pointermove", (e) => {
      const was = fingers.get(e.pointerId);
      if (was === undefined) return;
      const now = x(e);
      if (fingers.size === 1) {
        if (!moved && Math.abs(now - was) < 4) return;
        moved = true;
        el.setPointerCapture(e.pointerId);
        latest.current.pan(was - now);
      } else {
        const other = [...fingers].find(([id]) => id !== e.pointerId)![1];
        const before = Math.abs(was - other);
        moved = true;
        if (before > 8) latest.current.zoom(Math.abs(now - other) / before, (now + other) / 2);
      }
      fingers.set(e.pointerId, now);
    }, { signal: stop.signal });
    for (const name of ["pointerup", "pointercancel"] as const) el.addEventListener(name, (e) => fingers.delete(e.pointerId), { signal: stop.signal });
    el.addEventListener("click", (e) => {
      if (!moved) return;
      moved = false;
      e.stopImmediatePropagation();
    }, { signal: stop.signal, capture: true });
    return () => stop.abort();
  }, []);
}

function inkOf(el: HTMLCanvasElement): TimelineColours {
  return { ...coloursOf(el, tones, "--state-"), ...coloursOf(el, ["line", "muted", "selected", "accent"]) };
}
