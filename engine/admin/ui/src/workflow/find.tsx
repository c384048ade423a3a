// Finds a job in a workflow, and the card that it is on.
import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { me } from "../access.ts";
import { useSettled } from "../components/field.tsx";
import { StateIcon } from "../components/state.tsx";
import { ID_HINT } from "../filter.ts";
import { nodeLabel, number } from "../format.ts";
import type { Batch, Job } from "../gen/api.ts";
import { useKeys } from "../keyboard.ts";
import { useLoad } from "../load.ts";
import { call } from "../rpc.ts";
import { stateName, type StateName } from "../state.ts";
import { cardOf, choiceOf, choose, chosen, itemQuery, shownItem, writeChoice, type Choice } from "./choice.ts";
import type { Graph } from "./graph.ts";
import { CARD_OPTIONS } from "../plan.ts";
import { isHarmlessNode, type Scene } from "./model.ts";
import { mosaicOf } from "./mosaic.ts";
import { partsOf, trimmed, withoutShared } from "./names.ts";
import { isInternal } from "./records.ts";

/** The page reads the names of this many nodes, and finds any part of them. Beyond them, the engine finds whole names. */
const MAX_INDEXED_NODES = 2000;
const MAX_LISTED_MATCHES = 10;
/** One search makes at most so many calls each for names, arguments and errors. */
const MAX_SEARCH_PAGES = 10;

interface Match {
  choice: Choice;
  name: string;
  note: string;
  state: StateName;
  /** The node of a batch that shares its card with others. Such a match opens the batch's own graph. */
  item?: number;
}

export function Finder({ id, scene }: { id: string; scene: Scene }): JSX.Element {
  const field = useRef<HTMLInputElement>(null);
  const [text, setText] = useState("");
  const [active, setActive] = useState(false);
  const [place, setPlace] = useState(0);
  const [entered, setEntered] = useState(false);
  const sought = active ? text.trim() : "";
  const { matches, pending, partial, gaveUp, error } = useMatches(id, scene, sought, active);
  const listed = matches.slice(0, MAX_LISTED_MATCHES);
  const pick = (match: Match): void => {
    choose(match.choice, match.item ? itemQuery(match.item, match.choice) : { only: writeChoice(match.choice), side: null, in: null, cam: null, hide: null }, {});
    setText("");
    field.current?.blur();
  };
  // Enter may come before the answers do. It waits for them, unless the choice is clear.
  useEffect(() => {
    if (!entered || (pending && place === 0 && listed[0]?.name.toLowerCase() !== sought.toLowerCase())) return;
    setEntered(false);
    if (listed[place]) pick(listed[place]);
  });
  useKeys([{ key: "s", label: "Find a job in this workflow", run: () => field.current?.focus() }]);
  const onKey = (e: KeyboardEvent): void => {
    if (e.key === "ArrowDown" || e.key === "ArrowUp") setPlace((place + (e.key === "ArrowDown" ? 1 : listed.length - 1)) % Math.max(1, listed.length));
    else if (e.key === "Enter") setEntered(true);
    else if (e.key === "Escape") field.current?.blur();
    else return;
    e.preventDefault();
  };
  const names = withoutShared([...listed.map((m) => m.name), ...scene.graph.cards.map((c) => c.label)]);
  const footer = error ?? (pending ? "Searching…"
    : matches.length > MAX_LISTED_MATCHES ? "There are more. Add a word to narrow them down."
    : gaveUp ? "This run is too large to search all of it here. Use the Jobs page to search further."
    : [
      matches.length === 0 ? `No job matches by its name${me.value?.payloadsHidden ? "." : `, arguments or error. ${ID_HINT}`}` : "",
      partial ? `Beyond the first ${number(MAX_INDEXED_NODES)} nodes, a name must be given in full.` : "",
    ].join(" ").trim());
  return (
    <div class="wf-find">
      <input
        ref={field} type="text" role="combobox" placeholder="Find a job" aria-label="Find a job in this workflow" autocomplete="off" spellcheck={false} value={text}
        aria-expanded={listed.length > 0} aria-controls="wf-matches" aria-autocomplete="list" aria-activedescendant={listed[place] ? `wf-match-${place}` : undefined}
        onInput={(e) => { setText(e.currentTarget.value); setPlace(0); setEntered(false); }} onFocus={() => setActive(true)} onBlur={() => setActive(false)} onKeyDown={onKey}
      />
      <div class="wf-matches" hidden={sought === ""} onMouseDown={(e) => e.preventDefault()}>
        <ul id="wf-matches" role="listbox" aria-label="Jobs that match" hidden={listed.length === 0}>
          {listed.map((m, i) => (
            <li key={writeChoice(m.choice)} id={`wf-match-${i}`} role="option" aria-selected={i === place} title={m.name} onClick={() => pick(m)}>
              <StateIcon state={m.state} harmless={m.state === "failed" && isHarmlessNode({ scene }, m.choice)} /><Name text={names[i]!} /><span class="muted num clip">{m.note}</span>
            </li>
          ))}
        </ul>
        <p class="muted" role="status">{footer}</p>
      </div>
    </div>
  );
}

/** A long name begins with its last part, which says the most. */
function Name({ text }: { text: string }): JSX.Element {
  const last = text.length > 40 ? partsOf(text).at(-1)! : text;
  return <span class="grow clip">{last}{last === text ? null : <span class="muted"> in {trimmed(text.slice(0, -last.length))}</span>}</span>;
}

/** The cards and jobs that have all words of a text in their name or kind, or the text in their arguments or error. An exact name comes first. */
function useMatches(id: string, scene: Scene, sought: string, active: boolean): { matches: Match[]; pending: boolean; partial: boolean; gaveUp: boolean; error: string | undefined } {
  const index = useLoad(active ? `names ${id}` : "", async (signal) => {
    const jobs: Job[] = [];
    const batches: Batch[] = [];
    let pageToken = "";
    for (let read = 0; read < MAX_INDEXED_NODES && (read === 0 || pageToken); read += 500) {
      const page = await call("WorkflowService/Nodes", { workflowId: id, pageSize: 500, pageToken }, signal);
      jobs.push(...(page.jobs ?? []));
      batches.push(...(page.batches ?? []));
      pageToken = page.nextPageToken ?? "";
    }
    return { jobs, batches, partial: pageToken !== "" };
  });
  const partial = index.data?.partial ?? false;
  const settled = useSettled(sought);
  const searched = useLoad<{ text: string; jobs: Job[]; done: boolean; gaveUp?: boolean }>(settled && index.data ? `search ${id} ${settled}` : "", async (signal, show) => {
    const jobs: Job[] = [];
    let gaveUp = false;
    for (const filter of [...(partial ? [{ name: settled }] : []), ...(me.peek()?.payloadsHidden ? [] : [{ args: settled }, { error: settled }])]) {
      // One call reads only a part of a large workflow.
      let [pageToken, pages] = ["", 0];
      do {
        const page = await call("JobService/List", { filter: { workflowId: id, ...filter }, pageSize: MAX_LISTED_MATCHES + 1, pageToken }, signal);
        jobs.push(...(page.jobs ?? []).filter((job) => !isInternal(job)));
        pageToken = page.nextPageToken ?? "";
        show({ text: settled, jobs: [...jobs], done: false });
      } while (pageToken && jobs.length <= MAX_LISTED_MATCHES && ++pages < MAX_SEARCH_PAGES);
      gaveUp ||= pages === MAX_SEARCH_PAGES;
    }
    return { text: settled, jobs, done: true, gaveUp };
  });
  const error = (index.error ?? searched.error)?.message;
  if (sought === "") return { matches: [], pending: false, partial, gaveUp: false, error };

  const words = sought.toLowerCase().split(/\s+/);
  const has = (...texts: (string | undefined)[]): boolean => words.every((word) => texts.some((text) => text?.toLowerCase().includes(word)));
  const ofJob = (job: Job, note: string): Match => ({ choice: { node: job.node ?? 0 }, name: nodeLabel(job), note, state: stateName(job.state) });
  const answered = searched.data?.text === sought ? searched.data : undefined;
  const all = [
    ...scene.graph.cards.filter((c) => !c.hidden && has(c.label, c.kind)).map((c): Match => (
      { choice: choiceOf(c), name: c.label, note: c.size > 1 ? `×${number(c.size)}` : c.isBatch ? "batch" : "", state: scene.statuses[c.index]!.value.state })),
    ...(index.data?.batches ?? []).filter((b) => has(b.name)).map(({ node = 0, name = "", state }): Match => (
      { choice: { node }, name, note: "batch", state: stateName(state), item: node })),
    ...(index.data?.jobs ?? []).filter((job) => !isInternal(job) && has(nodeLabel(job), job.kind, job.name ? "" : `${job.batchPath}/${job.kind} ${job.node}`)).map((job) => ofJob(job, job.name ? "" : job.argsStart ?? "")),
    ...(answered?.jobs ?? []).map((job) => ofJob(job, job.name === sought ? "" : job.argsStart ?? "")),
  ];
  const seen = new Set<string | null>();
  const matches = all.filter((m) => !seen.has(writeChoice(m.choice)) && seen.add(writeChoice(m.choice)));
  const rank = (m: Match): number => (`/${m.name}`.toLowerCase().endsWith(`/${sought}`.toLowerCase()) ? 0 : m.name.toLowerCase().endsWith(sought.toLowerCase()) ? 1 : 2);
  return { matches: matches.sort((a, b) => rank(a) - rank(b)), pending: !answered?.done && !error, partial, gaveUp: answered?.gaveUp ?? false, error };
}

/** Adds the card to a selected node. The numbers of the nodes on different cards may alternate, and then only the engine knows it. */
export function useCardOfChosen(id: string, g: Graph | undefined): void {
  const sel = chosen();
  const node = g && sel?.card === undefined && sel?.node !== shownItem() && !cardOf(g, sel) ? sel?.node : undefined;
  const found = useLoad(node ? `card of ${id} ${node}` : "", async (signal) => {
    const { job } = await call("JobService/Get", { id: `${id}/${node}` }, signal);
    const candidates = g!.cards.filter((c) => c.node === 0 && !c.isBox && c.first <= node! && node! <= c.last && (c.kind === "" || c.kind === job?.kind));
    const isLikely = (label: string): number => Number(job?.name?.startsWith(label.split("…")[0]!) ?? false);
    for (const card of candidates.sort((a, b) => isLikely(b.label) - isLikely(a.label))) {
      const members = await call("WorkflowService/Mosaic", { workflowId: id, ...CARD_OPTIONS, group: card.index }, signal);
      if (mosaicOf(members).place(node!) >= 0) return { card: card.first, node: node! };
    }
    return undefined;
  }).data;
  useEffect(() => {
    if (found && found.node === node) choose(found);
  }, [found, node]);
}
