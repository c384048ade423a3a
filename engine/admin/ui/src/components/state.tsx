import type { ComponentChildren, JSX } from "preact";
import { number } from "../format.ts";
import type { Counts, State } from "../gen/api.ts";
import { countsByTone, countsByWord, stateIcons, stateName, states, tally, wordOf, type StateName } from "../state.ts";
import { Drawing } from "./icon.tsx";

/** A state: icon and word. */
export function StateBadge({ state, paused, harmless, children }: { state: State | StateName | undefined; paused?: boolean; harmless?: boolean; children?: ComponentChildren }): JSX.Element {
  const name = byWord(state);
  return (
    <span class={harmless ? "badge harmless" : "badge"} data-state={name}>
      <Drawing path={stateIcons[name]} />
      <span>{children ?? wordOf(name)}</span>
      {paused ? <span class="tag warn">paused</span> : null}
    </span>
  );
}

/** The icon alone, where the word stands elsewhere: in a heading, for example. A harmless failure is grey. */
export function StateIcon({ state, harmless }: { state: State | StateName | undefined; harmless?: boolean | undefined }): JSX.Element {
  const name = byWord(state);
  return (
    <span class={harmless ? "badge harmless" : "badge"} data-state={name} role="img" aria-label={wordOf(name)} title={wordOf(name)}>
      <Drawing path={stateIcons[name]} />
    </span>
  );
}

/** How many of the failed jobs are not red, by the word under which they are counted. */
export type Harmless = Partial<Record<"tolerated" | "resolved", number>>;

/** All failures among the counts as tolerated, or none. */
export function toleratedIf(areTolerated: boolean, counts: Counts | undefined): Harmless {
  return areTolerated ? { tolerated: Number(counts?.failed ?? 0) } : {};
}

function legendOf(counts: Counts | undefined, harmless: Harmless): ReturnType<typeof countsByWord> {
  const t = tally(counts);
  const apart = Object.entries(harmless).filter(([, n]) => n > 0).map(([word, n]) => ({ icon: "failed" as const, states: "failed", n, word }));
  return [...countsByWord({ ...t, failed: apart.reduce((rest, c) => rest - c.n, t.failed) }), ...apart];
}

/** Counts by state as one bar; the text says the same. */
export function StackedBar({ counts, harmless = {}, class: extra }: { counts: Counts | undefined; harmless?: Harmless; class?: string }): JSX.Element {
  const t = tally(counts);
  const known = states.reduce((sum, s) => sum + t[s], 0);
  // What is counted in the total alone (batches inside a batch that have not
  // ended) leaves the bar empty.
  const all = Math.max(known, t.total);
  const text = legendOf(counts, harmless).map(({ n, word }) => `${number(n)} ${word}`).join(", ") || "nothing";
  const shares = countsByTone(t, (harmless.tolerated ?? 0) + (harmless.resolved ?? 0));
  return (
    <div class={extra ? `bar ${extra}` : "bar"} role="img" aria-label={text} title={text}>
      {shares.map(({ tone, n }) => <span key={tone} data-state={tone} style={{ flexGrow: String(n / all), flexBasis: "0" }} />)}
      {all > known ? <i style={{ flexGrow: String((all - known) / all) }} /> : null}
    </div>
  );
}

/** The counts in words: only those that are not zero. With link, each leads somewhere. */
export function Legend({ counts, link, harmless = {} }: { counts: Counts | undefined; link?: (states: string) => string; harmless?: Harmless }): JSX.Element {
  return (
    <ul class="legend">
      {legendOf(counts, harmless).map((c) => {
        const text = <StateBadge state={c.icon}><b class="num">{number(c.n)}</b> {c.word}</StateBadge>;
        return <li key={c.word} class={c.word in harmless ? "harmless" : undefined}>{link ? <a href={link(c.states)}>{text}</a> : text}</li>;
      })}
    </ul>
  );
}

function byWord(state: State | StateName | undefined): StateName {
  return state && states.includes(state as StateName) ? (state as StateName) : stateName(state as State | undefined);
}
