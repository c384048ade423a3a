// The calls as a graph: the boxes are links, over a drawing of the edges.
import type { JSX } from "preact";
import { useEffect, useMemo, useRef } from "preact/hooks";
import { StackedBar, StateIcon } from "../components/state.tsx";
import { Ago, Took } from "../components/time.tsx";
import { number, plural } from "../format.ts";
import type { Counts, FlowCall } from "../gen/api.ts";
import { withQuery } from "../router.ts";
import { stateName, type StateName } from "../state.ts";
import { arrange, foldName, tallyOf, type Box } from "./layout.ts";
import { eventWord, notesOf, stateWord, toleratedIn, typeWord } from "./words.ts";

const [BOX_WIDTH_PX, BOX_HEIGHT_PX, GAP_X_PX, GAP_Y_PX, MARGIN_PX] = [236, 58, 20, 26, 16];
const left = (b: Box): number => MARGIN_PX + b.lane * (BOX_WIDTH_PX + GAP_X_PX);
const top = (b: Box): number => MARGIN_PX + b.row * (BOX_HEIGHT_PX + GAP_Y_PX);

/** The state of a fold is the first of these that one of its calls has. */
const statesByPriority: StateName[] = ["running", "retryable", "available", "scheduled", "blocked", "failed", "cancelled", "skipped", "succeeded"];

export function Graph({ calls, chosen, follow }: { calls: FlowCall[]; chosen: FlowCall | undefined; follow: boolean }): JSX.Element {
  const boxes = useMemo(() => arrange(calls), [calls]);
  const width = Math.max(...boxes.map(left)) + BOX_WIDTH_PX + MARGIN_PX;
  const height = Math.max(...boxes.map(top)) + BOX_HEIGHT_PX + MARGIN_PX;
  const stage = useRef<HTMLDivElement>(null);
  const atEnd = useRef(follow && !chosen);
  useEffect(() => {
    if (stage.current && atEnd.current) stage.current.scrollTop = height;
  }, [height]);
  useEffect(() => {
    const card = stage.current?.querySelector<HTMLElement>("[aria-current]")?.parentElement;
    if (card) stage.current!.scrollTo(card.offsetLeft - (stage.current!.clientWidth - BOX_WIDTH_PX) / 2, card.offsetTop - 2 * BOX_HEIGHT_PX);
  }, []);
  const scrolled = ({ currentTarget: s }: { currentTarget: HTMLElement }): void => {
    atEnd.current = s.scrollHeight - s.scrollTop - s.clientHeight < BOX_HEIGHT_PX;
  };
  return (
    <div class="flow-stage" ref={stage} onScroll={scrolled}>
      <div class="flow-plane" style={{ width: `${width}px`, height: `${height}px` }}>
        <svg width={width} height={height} aria-hidden="true">
          <path class="way" d={boxes.flatMap((b) => b.after.map((k) => edgePath(boxes[k]!, b))).join("")} />
          <path class="head" d={boxes.filter((b) => b.after.length > 0).map((b) => `M${left(b) + BOX_WIDTH_PX / 2} ${top(b)}l-4 -6h8Z`).join("")} />
        </svg>
        <ol>
          {boxes.map((b) => (
            <li key={b.calls[0]!.place ?? 0} style={{ left: `${left(b)}px`, top: `${top(b)}px`, width: `${BOX_WIDTH_PX}px`, height: `${BOX_HEIGHT_PX}px` }}>
              <Card calls={b.calls} on={chosen !== undefined && b.calls.includes(chosen)} />
            </li>
          ))}
        </ol>
      </div>
    </div>
  );
}

/** Down the lane of the earlier box, and across in the gap above the later one. */
function edgePath(from: Box, to: Box): string {
  const [x, end, y] = [left(from) + BOX_WIDTH_PX / 2, left(to) + BOX_WIDTH_PX / 2, top(to) - GAP_Y_PX / 2 - 3];
  const r = Math.sign(end - x) * 6;
  return `M${x} ${top(from) + BOX_HEIGHT_PX}V${y - 6}q0 6 ${r} 6H${end - r}q${r} 0 ${r} 6V${top(to) - 5}`;
}

function Card({ calls, on }: { calls: FlowCall[]; on: boolean }): JSX.Element {
  const first = calls[0]!;
  const folded = calls.length > 1;
  const states = tallyOf(calls.map((c) => stateName(c.state)));
  const state = statesByPriority.find((s) => states.has(s));
  const name = folded ? foldName(calls) : first.name ?? "";
  const notes = calls.flatMap(notesOf);
  const note = notes.find((n) => n.warn) ?? notes[0];
  const counts: Counts | undefined = folded ? Object.fromEntries([...states].map(([s, n]) => [s, String(n)])) : first.members;
  return (
    <a
      class={`flow-card${folded ? " folded" : ""}${first.unreached ? " unreached" : ""}`} data-state={state} title={name} aria-current={on ? "true" : undefined}
      href={withQuery(folded ? { as: null, calls: `${first.place ?? 0}-${calls.at(-1)!.place}` } : { call: on ? null : first.place ?? 0, sel: null })}
    >
      <span class="line">
        <StateIcon state={state} />
        <b class="clip">{name}</b>
        {note ? <span class={note.warn ? "tag warn" : "tag"}>{note.tag}</span> : first.undo && first.type !== "CALL_TYPE_UNDO" ? <span class="tag">undo</span> : null}
      </span>
      <span class="sub muted clip">{folded ? plural(calls.length, "call") : <About c={first} />}</span>
      {counts ? <StackedBar counts={counts} harmless={folded ? {} : toleratedIn(first)} class="thin" /> : null}
    </a>
  );
}

/** The second line of a call. */
function About({ c }: { c: FlowCall }): JSX.Element {
  const type = c.members ? `${typeWord(c)} of ${number(c.members.total ?? 0)}` : typeWord(c);
  if (c.type === "CALL_TYPE_SINCE") return <>{type}</>;
  if (c.type === "CALL_TYPE_UNDO") return <>{type} · {stateWord(c)}</>;
  if (c.type === "CALL_TYPE_FIRST" && c.winner) return <>ended by {eventWord(c.winner)}</>;
  if (c.type === "CALL_TYPE_RECEIVE" && c.winner?.startsWith("time:")) return <>no message in time</>;
  if (c.state === "STATE_SUCCEEDED") return <>{type} · <Took from={c.madeAt} to={c.finishedAt} /></>;
  if (c.dueAt && c.state !== "STATE_CANCELLED") return <>{type} · ends <Ago at={c.dueAt} /></>;
  return <>{type} · {stateWord(c)}</>;
}
