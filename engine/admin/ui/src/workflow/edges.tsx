// Edges as SVG: a few long paths instead of one element each, and marks where a
// condition or a number is to be told.
import type { JSX } from "preact";
import { useMemo } from "preact/hooks";
import { short } from "../format.ts";
import { stateIcons, type StateName } from "../state.ts";
import { CARD_W, COLUMN_PX, conditionWord, MEMBER, outcomesOf, type Edge, type Graph, type Rect } from "./graph.ts";
import { ARROW_HEAD_PX, headOf, pathOf, placeLabels, wayBounds, type Point, type Segment } from "./route.ts";
import { rectsOverlap, type Detail } from "./plane.ts";
import { measureText } from "./text.ts";

interface Props {
  graph: Graph;
  ways: readonly Segment[][];
  window: Rect;
  detail: Detail;
  /** Edges drawn in the colour of what is highlighted. */
  lit: (e: Edge) => boolean;
  /** Something is highlighted, so the other edges are dimmed. */
  dim: boolean;
  critical: (e: Edge) => boolean;
}

/** Whether an edge fires on success, on something else, or on both; or only says that one lies in the other. */
function edgeStyle(on: number): "member" | "plain" | "other" | "both" {
  return on === MEMBER ? "member" : on === 1 ? "plain" : (on & 1) === 0 ? "other" : "both";
}

/** If one side of a card has at least this many edges, they are drawn as a fan. */
const MIN_FAN_EDGES = 9;

const classes = ["member", "plain", "both", "other", "lit", "critical"] as const;

export function Edges({ graph, ways, window, detail, lit, dim, critical }: Props): JSX.Element {
  const paths: Record<string, string> = {};
  const heads: Record<string, string> = {};
  const marks: JSX.Element[] = [];
  const labels = useMemo(() => placeLabels(graph.edges, ways), [graph, ways]);
  graph.edges.forEach((e, i) => {
    const way = ways[i]!;
    if (!rectsOverlap(wayBounds(way), window)) return;
    const kind = critical(e) ? "critical" : lit(e) ? "lit" : edgeStyle(e.on);
    const style = kind === "lit" && e.on > 1 ? "lit other" : kind;
    paths[style] = (paths[style] ?? "") + pathOf(way, graph.out[e.from]!.length >= MIN_FAN_EDGES || graph.into[e.to]!.length >= MIN_FAN_EDGES);
    heads[style] = (heads[style] ?? "") + headOf(way);
    if (detail === "near" && labels[i]) marks.push(<Mark key={i} edge={e} way={way} at={labels[i]} dim={dim && kind !== "lit" && kind !== "critical"} />);
  });
  const order = (style: string): number => classes.indexOf(style.split(" ")[0] as (typeof classes)[number]);
  const styles = Object.keys(paths).sort((a, b) => order(a) - order(b));
  return (
    <g class={dim ? "edges behind" : "edges"} aria-hidden="true">
      {styles.map((s) => (
        <g key={s} class={`edge ${s}`}>
          <path class="way" d={paths[s]} />
          <path class="head" d={heads[s]} />
        </g>
      ))}
      {marks}
    </g>
  );
}

/** The condition of an edge, and how many edges it stands for. */
function Mark({ edge, way, at: { x, y }, dim }: { edge: Edge; at: Point; way: readonly Segment[]; dim: boolean }): JSX.Element {
  const word = conditionWord(edge.on);
  const size = edge.size > 1 ? `×${short(edge.size)}` : "";
  if (word === "") return <text class={`many${dim ? " dim" : ""}`} x={x} y={y - 5}>{size}</text>;
  const outcomes = outcomesOf(edge.on);
  // What there is room for between the columns: a mark that is wider would lie under the cards.
  const room = Math.min(COLUMN_PX - CARD_W - 8, way.at(-1)!.from - way.at(-2)!.to + ARROW_HEAD_PX);
  // "if" keeps a condition from looking like something that has happened.
  const saysIf = outcomes.length === 1 && measureText(`if ${word} ${size}`.trim(), 10.5) + 13 <= room;
  const icons: StateName[] = !saysIf && (word.includes(" ") || outcomes.length === 1) ? outcomes : []; // where no single word says it
  const widthOf = (t: string): number => (t ? measureText(t, 10.5) + 4 : 0) + icons.length * 13 + 9;
  const name = saysIf ? `if ${word}` : icons.length > 1 ? "" : word;
  const text = [`${name} ${size}`.trim(), size, name].find((t) => widthOf(t) <= room && (t !== size || icons.length > 0)) ?? (icons.length > 0 ? "" : name);
  const w = widthOf(text);
  return (
    <g class={`on ${edgeStyle(edge.on)}${dim ? " dim" : ""}`} transform={`translate(${Math.round(x - w / 2)} ${Math.round(y - 9)})`}>
      <title>{`Fires on ${outcomesOf(edge.on).join(", ")}`}</title>
      <rect width={w} height="18" rx="9" />
      {icons.map((s, i) => <path key={s} class="mark" data-state={s} d={stateIcons[s]} transform={`translate(${5 + i * 13} 3.5) scale(0.7)`} />)}
      {text ? <text x={icons.length * 13 + 6} y="12.8">{text}</text> : null}
    </g>
  );
}
