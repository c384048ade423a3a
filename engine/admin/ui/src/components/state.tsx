import type { ComponentChildren, JSX } from "preact";
import { number } from "../format.ts";
import type { Counts, State } from "../gen/api.ts";
import { countsByWord, stateIcons, stateName, states, tally, wordOf, type StateName } from "../state.ts";
import { Drawing } from "./icon.tsx";

/** A state: icon and word. */
export function StateBadge({ state, paused, children }: { state: State | StateName | undefined; paused?: boolean; children?: ComponentChildren }): JSX.Element {
  const name = byWord(state);
  return (
    <span class="badge" data-state={name}>
      <Drawing path={stateIcons[name]} />
      <span>{children ?? wordOf(name)}</span>
      {paused ? <span class="tag warn">paused</span> : null}
    </span>
  );
}

/** The icon alone, where the word stands elsewhere: in a heading, for example. */
export function StateIcon({ state }: { state: State | StateName | undefined }): JSX.Element {
  const name = byWord(state);
  return (
    <span class="badge" data-state={name} role="img" aria-label={wordOf(name)} title={wordOf(name)}>
      <Drawing path={stateIcons[name]} />
    </span>
  );
}

/** Counts by state as one bar; the text says the same. */
export function StackedBar({ counts, class: extra }: { counts: Counts | undefined; class?: string }): JSX.Element {
  const t = tally(counts);
  const known = states.reduce((sum, s) => sum + t[s], 0);
  // What is counted in the total alone (batches inside a batch that have not
  // ended) leaves the bar empty.
  const all = Math.max(known, t.total);
  const text = countsByWord(t).map(({ n, word }) => `${number(n)} ${word}`).join(", ") || "nothing";
  return (
    <div class={extra ? `bar ${extra}` : "bar"} role="img" aria-label={text} title={text}>
      {states.filter((s) => t[s] > 0).map((s) => <span key={s} data-state={s} style={{ flexGrow: String(t[s] / all), flexBasis: "0" }} />)}
      {all > known ? <i style={{ flexGrow: String((all - known) / all) }} /> : null}
    </div>
  );
}

/** The counts in words: only those that are not zero. With link, each leads somewhere. Harmless failures are counted under their own words, and are not red. */
export function Legend({ counts, link, harmless = {} }: { counts: Counts | undefined; link?: (states: string) => string; harmless?: Record<string, number> }): JSX.Element {
  const t = tally(counts);
  const apart = Object.entries(harmless).filter(([, n]) => n > 0).map(([word, n]) => ({ icon: "failed" as const, states: "failed", n, word }));
  const failed = apart.reduce((rest, c) => rest - c.n, t.failed);
  return (
    <ul class="legend">
      {[...countsByWord({ ...t, failed }), ...apart].map((c) => {
        const text = <StateBadge state={c.icon}><b class="num">{number(c.n)}</b> {c.word}</StateBadge>;
        return <li key={c.word} class={c.word in harmless ? "harmless" : undefined}>{link ? <a href={link(c.states)}>{text}</a> : text}</li>;
      })}
    </ul>
  );
}

function byWord(state: State | StateName | undefined): StateName {
  return state && states.includes(state as StateName) ? (state as StateName) : stateName(state as State | undefined);
}
