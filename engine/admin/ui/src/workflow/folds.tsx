// Which screen of a graph the address asks for, and the way back from it.
import { computed, type ReadonlySignal } from "@preact/signals";
import type { JSX } from "preact";
import { useLayoutEffect, useMemo } from "preact/hooks";
import { LongName } from "../components/longname.tsx";
import { workflowLive } from "../live.ts";
import { param, setQuery, withQuery } from "../router.ts";
import { cardOf, chosen, numbersIn } from "./choice.ts";
import { cardByFirst, type Card } from "./graph.ts";
import { openFolds, topLevel, unfolded, type GraphPart, type Level, type Step } from "./level.ts";
import { trimmed } from "./names.ts";
import { foldStatusOf, type CardStatus } from "./status.ts";
import type { Scene } from "./model.ts";

/** The value of the parameter "in" that shows all cards. */
const ALL = "all";

export interface ShownLevel {
  level: Level;
  /** The cards of the level, with their statuses. */
  scene: Scene;
  trail: Step[];
  /** The value of "in" that leads here. */
  path: string;
  /** Whether the graph has folds, open or not. */
  foldable: boolean;
}

/**
 * The screen that the address names. If that does not show the selected card, it is the one that does, so every link to
 * a job opens the folds around it. The result is undefined until the address has followed.
 */
export function useShownLevel(whole: Scene, part: GraphPart): ShownLevel | undefined {
  const g = whole.graph;
  const askedPath = param("in");
  const top = useMemo(() => topLevel(g, part), [g, part]);
  const foldable = top.graph.cards.some((c) => c.folded);
  const isUnfolded = askedPath === ALL;
  const wanted = cardOf(g, chosen()) ?? (askedPath === "" ? cardByFirst(g, [...numbersIn("open")][0] ?? -1) : undefined);
  const found = useMemo(() => {
    if (isUnfolded) return { level: unfolded(g, part), trail: [] };
    const firsts = askedPath === "" ? [] : askedPath.split(",").map(Number);
    const named = openFolds(g, part, top, (depth) => cardByFirst(g, firsts[depth] ?? -1));
    const shows = (level: Level, card: Card): boolean => level.groupsByCard.some((groups) => groups.length === 1 && groups[0] === card.index);
    if (!wanted || shows(named.level, wanted) || !top.groupsByCard.flat().includes(wanted.index)) return named;
    return openFolds(g, part, top, () => wanted);
  }, [top, askedPath, wanted]);
  const path = isUnfolded ? ALL : found.trail.map((step) => step.first).join(",");
  useLayoutEffect(() => {
    if (path !== askedPath) setQuery({ in: path, cam: null }, { replace: true });
  }, [path, askedPath]);
  const shown = useMemo((): ShownLevel => {
    const { graph, groupsByCard } = found.level;
    const statuses = graph.cards.map((card) => statusOf(whole, card, groupsByCard[card.index]!));
    return { ...found, path, scene: { graph, statuses }, foldable };
  }, [whole, top, path]);
  return path === askedPath ? shown : undefined;
}

/** The status of a card that shows some groups of the whole graph. */
function statusOf({ graph, statuses }: Scene, card: Card, groups: readonly number[]): ReadonlySignal<CardStatus> {
  const first = statuses[groups[0]!]!;
  if (!card.folded) return first;
  const valuesOf = (isBox: boolean): CardStatus[] => groups.filter((n) => graph.cards[n]!.isBox === isBox).map((n) => statuses[n]!.value);
  return computed(() => foldStatusOf(valuesOf(false), valuesOf(true), card.isBatch ? first.value : undefined, workflowLive.peek()?.workflow.current?.idlePeriods));
}

/** The change of the address that leads to a screen. */
function toScreen(path: string): Parameters<typeof setQuery>[0] {
  return { in: path, sel: null, open: null, cam: null };
}

export function openFold(shown: ShownLevel, card: Card): void {
  setQuery(toScreen([...shown.trail, card].map((step) => step.first).join(",")));
}

export function closeFold(shown: ShownLevel): void {
  setQuery(toScreen(shown.trail.slice(0, -1).map((step) => step.first).join(",")));
}

/** The open folds as links back, and the switch between folds and all cards. */
export function Trail({ shown }: { shown: ShownLevel }): JSX.Element | null {
  const head = trimmed(shown.level.head);
  if (!shown.foldable && !head) return null;
  const steps = [{ first: 0, label: param("only") ? "Isolated part" : "Whole graph" }, ...shown.trail];
  const pathTo = (i: number): string => shown.trail.slice(0, i).map((step) => step.first).join(",");
  const all = shown.path === ALL;
  return (
    <nav class="wf-trail" aria-label="Folds">
      <ol class="crumbs">
        {steps.map((step, i) => <li key={i}>{i < shown.trail.length ? <a href={withQuery(toScreen(pathTo(i)))}><LongName text={step.label} /></a> : <b aria-current="location"><LongName text={step.label} /></b>}</li>)}
      </ol>
      <span class="muted clip grow" title="The names of these cards begin with this">{head && !head.endsWith(steps.at(-1)!.label) ? `${head}…` : ""}</span>
      {shown.foldable ? <a href={withQuery(toScreen(all ? "" : ALL))}>{all ? "Fold" : "Unfold all"}</a> : null}
    </nav>
  );
}
